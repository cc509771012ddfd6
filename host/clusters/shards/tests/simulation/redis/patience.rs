//! Tests that, with default settings, a server stall of less than 10 s and a network outage of less than 5 s cause no
//! failover and lose no write.

use std::sync::Arc;
use std::time::Duration;

use portolan_engine::simulated::{Cut, ServerId};
use portolan_shards::{ClusterSettings, EventKind};
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::time::sleep;

use super::layout::one_of;
use super::stage::{RedisStage, WARM_UP, up_to_ms};
use super::{Defect, audit, clients, recovery};
use crate::bystanders::{CUT_MS, STALL_MS};
use crate::stage::{CLUSTER, NAMESPACE};

const FAULTS: usize = 4;

/// The minimum time between two injected faults. It lets a probe succeed in between, so that Portolan does not see them
/// as one long outage.
const CALM: Duration = Duration::from_secs(3);

pub(super) async fn run(stage: &Arc<RedisStage>, mut random: StdRng) {
    stage.create(&mut random).await;
    if stage.defect == Some(Defect::Impatient) {
        let settings = ClusterSettings { failover_after: Some(3), ..ClusterSettings::default() };
        stage.shards().configurator.set_settings(NAMESPACE, CLUSTER, settings).await.unwrap();
    }
    let clients = clients::start(stage, &mut random);
    sleep(WARM_UP).await;
    let roles = || Vec::from_iter(stage.servers().iter().map(|it| stage.world.view(*it).is_master));
    let before = roles();
    for _ in 0..FAULTS {
        short_fault(stage, stage.victim(&mut random), &mut random).await;
        sleep(CALM + up_to_ms(&mut random, 2_000)).await;
        let failover = stage.journal.events().into_iter().find(|it| it.kind == EventKind::Failover);
        if failover.is_some() || roles() != before {
            return stage.trace.fail(format!("a short fault has caused a failover: {failover:?}"));
        }
    }
    drop(clients);
    if recovery::comes_to_rest(stage).await {
        stage.trace.check(audit::nothing_is_lost(stage));
    }
}

/// Briefly stalls a server, cuts it off, or does both at once, as when a machine is paused.
async fn short_fault(stage: &RedisStage, server: ServerId, random: &mut StdRng) {
    let (stalls, cut) = one_of(
        random,
        &[
            (true, None),
            (true, None),
            (true, Some(Cut::FromAll)),
            (false, Some(Cut::FromAll)),
            (false, Some(Cut::FromPortolan)),
        ],
    );
    let most_ms = if cut.is_some() { CUT_MS } else { STALL_MS };
    let shorter_by_ms = one_of(random, &[0, 1_000, most_ms]);
    let time = Duration::from_millis(most_ms) - up_to_ms(random, shorter_by_ms);
    stage.trace.note(format!("{server} for {time:?}: stalled {stalls}, cut {cut:?}"));
    stage.world.set_stalled(server, stalls);
    stage.world.set_cut(server, cut);
    sleep(time / 2).await;
    if random.random_ratio(1, 8) {
        stage.trace.note("the leader dies");
        stage.elect(up_to_ms(random, 1_500));
    }
    sleep(time / 2).await;
    stage.world.set_stalled(server, false);
    stage.world.set_cut(server, None);
    stage.trace.note(format!("{server} is back"));
    stage.count("short faults", 1);
}
