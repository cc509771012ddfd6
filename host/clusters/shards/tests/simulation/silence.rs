//! Tests of how long a master may be silent, on virtual time and with default options. The silence begins at every
//! point between two probes.

use std::time::Duration;

use portolan_engine::{EngineKind, NodeAddr};
use portolan_shards::EventKind;
use tokio::time::sleep;

use crate::stage::{Stage, master};

/// Sets up one shard of two nodes and lets it run for `ms` milliseconds. Returns the simulated environment (`Stage`)
/// and the master's address.
async fn after(ms: u64) -> (Stage, NodeAddr) {
    let stage = Stage::new(ms, "");
    let nodes: Vec<_> = (0..2).map(|_| stage.twin.start("").addr).collect();
    stage.create(EngineKind::Kvrocks, &nodes, 2).await;
    stage.elect(Duration::ZERO);
    sleep(Duration::from_millis(ms)).await;
    let first = master(&stage.stored(), 0).clone();
    (stage, first)
}

fn moments() -> impl Iterator<Item = u64> {
    (5_000..6_000).step_by(100)
}

#[tokio::test(start_paused = true)]
async fn a_master_is_down_when_two_timeouts_have_passed() {
    for ms in moments() {
        for (hangs_ms, is_down) in [(1_900, false), (3_200, true)] {
            let (stage, master) = after(ms).await;
            stage.twin.set_hung(&master, true);
            sleep(Duration::from_millis(hangs_ms)).await;
            stage.twin.set_hung(&master, false);
            sleep(Duration::from_secs(5)).await;
            let events = stage.history.events.lock();
            let has = |kind| events.iter().any(|(it, _)| *it == kind);
            assert_eq!(
                (has(EventKind::NodeDown), has(EventKind::Failover)),
                (is_down, false),
                "{events:?}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_master_whose_machine_is_silent_is_replaced_soon_after_five_seconds() {
    for ms in moments() {
        let (stage, first) = after(ms).await;
        stage.twin.set_cut_off(&first, true);
        stage.twin.set_hung(&first, true);
        sleep(Duration::from_secs(5)).await;
        assert_eq!(*master(&stage.stored(), 0), first, "at {ms} ms");
        sleep(Duration::from_millis(2_400)).await;
        assert_ne!(
            *master(&stage.stored(), 0),
            first,
            "at {ms} ms: {:?}",
            stage.history.events.lock()
        );
    }
}
