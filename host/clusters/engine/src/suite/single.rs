//! Scenarios for a single node.

use std::time::Duration;

use tokio::time::Instant;
use zeroize::Zeroizing;

use super::rig::Rig;
use super::{ScenarioResult, Stage, ensure, failure};
use crate::contents::Depth;
use crate::kind::EngineKind;
use crate::node::{NodeAccess, NodeError};
use crate::slots::SlotRange;

/// How long it may take to notice that nothing listens at an address.
const AT_ONCE: Duration = Duration::from_secs(2);

/// A fresh node can join a cluster, and belongs to none.
pub async fn a_fresh_node_is_fit(stage: &dyn Stage) -> ScenarioResult {
    const STEP: &str = "inspecting a fresh node";
    let node = stage.node().await;
    let inspection = stage.engine().inspect(&node).await;
    let inspection = inspection.map_err(|error| failure(STEP, error))?;
    let has_id = stage.kind() == EngineKind::Redis;
    let is_fit = inspection.is_empty && !inspection.in_cluster && inspection.id.is_some() == has_id;
    ensure(STEP, is_fit, || format!("{inspection:?}"))?;
    let topology = stage.engine().topology(&node).await;
    ensure(STEP, topology == Ok(None), || format!("it has the topology {topology:?}"))?;
    stage.engine().probe(&node).await.map_err(|error| failure(STEP, error))?;
    Ok(())
}

/// Checks that a wrong password fails with a specific error, and that the right password still works afterwards.
pub async fn a_wrong_password_is_named(stage: &dyn Stage) -> ScenarioResult {
    const STEP: &str = "a wrong password";
    let node = stage.node().await;
    if node.password.is_none() {
        return Err(failure(STEP, "the stage has to start its nodes with passwords"));
    }
    for password in [Some("another one"), None] {
        let wrong = NodeAccess {
            password: password.map(|text| Zeroizing::new(text.to_owned())),
            ..node.clone()
        };
        let probe = stage.engine().probe(&wrong).await;
        ensure(STEP, matches!(probe, Err(NodeError::Password(_))), || {
            format!("{password:?} is answered with {probe:?}")
        })?;
        let right = stage.engine().probe(&node).await;
        right.map_err(|error| failure(STEP, format!("the right one: {error}")))?;
    }
    Ok(())
}

/// A dead node is reported as unreachable quickly, and answers after a restart.
pub async fn a_dead_node_is_unreachable_at_once(stage: &dyn Stage) -> ScenarioResult {
    const STEP: &str = "a dead node";
    let node = stage.node().await;
    stage.engine().probe(&node).await.map_err(|error| failure(STEP, error))?;
    stage.kill(&node).await;
    for _ in 0..2 {
        let start = Instant::now();
        let probe = stage.engine().probe(&node).await;
        let is_unreachable = matches!(probe, Err(NodeError::Unreachable(_)));
        ensure(STEP, is_unreachable, || format!("{probe:?}"))?;
        let took = start.elapsed();
        ensure(STEP, took < AT_ONCE, || format!("that took {took:?}"))?;
    }
    stage.restart(&node).await;
    super::rig::until(STEP, async || {
        let probe = stage.engine().probe(&node).await;
        probe.map(drop).map_err(|error| failure(STEP, format!("after a restart: {error}")))
    })
    .await
}

/// Checks that a master reports the right number of keys in its slots, if this kind of server counts keys.
pub async fn keys_are_counted(stage: &dyn Stage) -> ScenarioResult {
    const STEP: &str = "counting keys";
    const KEYS: usize = 50;
    let rig = Rig::new(stage, 2, 1).await?;
    let slots = rig.topology.members[0].slots.clone();
    rig.fill(STEP, 0, &slots, KEYS).await?;
    let reported = stage.engine().statistics(rig.access(0)).await;
    let reported = reported.map_err(|error| failure(STEP, error))?;
    // Kvrocks has only an estimate.
    let counts = stage.kind() == EngineKind::Redis;
    ensure(STEP, !counts || reported.keys == Some(KEYS as u64), || {
        format!("{KEYS} keys were written, and {:?} counted", reported.keys)
    })?;
    let by_slot = stage.engine().slot_statistics(rig.access(0)).await;
    let by_slot = by_slot.map_err(|error| failure(STEP, error))?;
    if !by_slot.is_empty() {
        let sum: u64 = by_slot.iter().map(|slot| slot.keys).sum();
        ensure(STEP, sum == KEYS as u64, || {
            format!("{KEYS} keys were written, and the slots have {sum}")
        })?;
        let all_its = by_slot.iter().all(|counted| {
            let slot = SlotRange::single(counted.slot);
            slot.is_some_and(|slot| slots.contains(slot))
        });
        ensure(STEP, all_its, || "slots of other masters are counted".into())?;
    }
    let mut found = 0;
    for range in slots.ranges() {
        let depth = Depth::Survey(Instant::now() + Duration::from_secs(60));
        let contents = stage.engine().contents(rig.access(0), *range, depth).await;
        let contents = contents.map_err(|error| failure(STEP, error))?;
        found += contents.filled.iter().map(|slot| slot.keys).sum::<u64>();
    }
    ensure(STEP, found == KEYS as u64, || {
        format!("{KEYS} keys were written, and a scan has found {found}")
    })
}
