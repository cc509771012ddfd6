//! Tests of evacuating a site and undoing the evacuation, while clients write and leaders die.

use std::sync::Arc;
use std::time::Duration;

use portolan_engine::twin::TwinSettings;
use portolan_engine::{EngineKind, NodeAddr};
use portolan_shards::{HandoverReport, Node, ObstacleKind, Placement, Relocation};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::stage::{CLUSTER, NAMESPACE, Stage};
use crate::writer::write;
use crate::{seeds, simulate};

const SITES: [&str; 4] = ["east", "EAST", "north", "west"];
const LEAVE: Relocation<'_> = Relocation::Evacuate { site: "East", to: Some("West") };
const RETURN: Relocation<'_> = Relocation::Return("east");
const SECOND: Duration = Duration::from_secs(1);

/// Sets up shards with one node at each of [`SITES`], a leader and a writing client. Returns the nodes in that order.
async fn begin(seed: u64, shards: u64) -> (Arc<Stage>, Vec<NodeAddr>) {
    let stage = Arc::new(Stage::new(seed, ""));
    let settings = TwinSettings {
        can_pause: seed & 1 == 0,
        compares_histories: seed & 2 == 0,
        ..TwinSettings::default()
    };
    let addrs: Vec<_> = (0..shards * 4).map(|_| stage.twin.start_with("", settings).addr).collect();
    let mut nodes = stage.new_nodes(&addrs);
    for (addr, site) in addrs.iter().zip(SITES.into_iter().cycle()) {
        stage.twin.set_lag(addr, Duration::from_millis(30));
        nodes
            .placement
            .insert(addr.to_string(), Placement { site: Some(site.into()), priority: None });
    }
    stage.create_placed(EngineKind::Kvrocks, nodes, SITES.len()).await;
    stage.history.reasons.lock().asked.extend(0..shards);
    stage.elect(Duration::ZERO);
    tokio::spawn(write(stage.clone(), seed));
    sleep(3 * SECOND).await;
    (stage, addrs)
}

async fn attempt(stage: &Stage, relocation: Relocation<'_>, force: bool) -> HandoverReport {
    let (mut report, stop) = (HandoverReport::default(), CancellationToken::new());
    stage.at_sites().relocate(relocation, force, &stop, &mut report).await.unwrap();
    report
}

async fn complete(stage: &Stage, relocation: Relocation<'_>, force: bool) {
    let mut errors = vec![];
    for _ in 0..100 {
        errors = attempt(stage, relocation, force).await.errors;
        if errors.is_empty() {
            return;
        }
        sleep(SECOND / 2).await;
    }
    panic!("{errors:?}\n{}", stage.trace.lines.lock().join("\n"));
}

/// A letter for each node: `M` for a master, `d` for a drained replica, and `r` for another one.
fn roles(stage: &Stage) -> String {
    let cluster = stage.stored();
    let letter = |(index, node): (usize, &Node)| match node.is_drained {
        _ if cluster.shards[index].master() == Some(node) => 'M',
        true => 'd',
        false => 'r',
    };
    cluster.nodes().map(letter).collect()
}

#[test]
fn a_site_leaves_and_returns_without_a_loss_whenever_its_leader_dies() {
    for seed in seeds(8) {
        println!("PORTOLAN_SEED={seed}");
        simulate(async {
            let (mut random, (stage, nodes)) = (StdRng::seed_from_u64(seed), begin(seed, 2).await);
            stage
                .shards
                .failovers
                .drain_node(NAMESPACE, CLUSTER, nodes[1].as_str(), false)
                .await
                .unwrap();

            for (relocation, expected) in [(LEAVE, "ddrMddrM"), (RETURN, "MdrrMrrr")] {
                for _ in 0..2 {
                    let life = Duration::from_millis(random.random_range(0..300));
                    let _ = timeout(life, complete(&stage, relocation, false)).await;
                    stage.elect(SECOND);
                    sleep(SECOND).await;
                }
                complete(&stage, relocation, false).await;
                assert_eq!(roles(&stage), expected);
            }

            sleep(3 * SECOND).await;
            assert!(!RETURN.concerns(&stage.stored()));
            let writes = stage.history.ledger().audit(&stage.stored());
            assert_eq!(*stage.trace.failure.lock(), None);
            assert_eq!(Vec::from_iter(writes.keys()), ["writes kept"]);
        });
    }
}

#[tokio::test(start_paused = true)]
async fn a_lagging_replica_stops_no_master_and_only_force_picks_another_site() {
    let (stage, nodes) = begin(0, 2).await;
    stage.twin.set_lag(&nodes[3], 2 * SECOND);
    sleep(SECOND).await;
    let report = attempt(&stage, LEAVE, false).await;
    assert!(matches!((&report.errors[..], &report.stalls[..]), ([(0, _)], [(1, _)])), "{report:?}");

    stage.twin.kill(&nodes[3]);
    sleep(5 * SECOND).await;
    let forecast = stage.at_sites().forecast(&stage.stored(), LEAVE).await.unwrap();
    assert_eq!(forecast[0].obstacle.as_ref().unwrap().kind, ObstacleKind::Unfit);
    assert_eq!(forecast[0].successor.as_ref().unwrap().node.addr, nodes[2]);
    attempt(&stage, LEAVE, false).await;
    assert_eq!(roles(&stage), "MdrrddrM");
    complete(&stage, LEAVE, true).await;
    assert_eq!(roles(&stage), "ddMrddrM");
}

#[tokio::test(start_paused = true)]
async fn a_dead_site_is_evacuated_by_failover_and_returns_when_its_nodes_do() {
    let (stage, nodes) = begin(0, 1).await;
    nodes[..2].iter().for_each(|it| stage.twin.kill(it));
    complete(&stage, LEAVE, false).await;
    assert_eq!(attempt(&stage, RETURN, false).await.errors.len(), 1);
    assert_eq!(roles(&stage), "ddMr");

    // The operator keeps one of the site's nodes drained.
    stage.shards.failovers.drain_node(NAMESPACE, CLUSTER, nodes[1].as_str(), false).await.unwrap();
    stage.twin.restart(&nodes[0]);
    complete(&stage, RETURN, false).await;
    assert_eq!(roles(&stage), "Mdrr");
}

#[tokio::test(start_paused = true)]
async fn a_master_joins_its_followers_at_the_first_site_with_a_replica() {
    let (stage, _) = begin(0, 1).await;
    let (down, to) = (["East".to_owned()].into(), ["south", "west", "north"].map(String::from));
    stage.at_sites().join(&down, &to, &mut HandoverReport::default()).await.unwrap();
    assert_eq!(roles(&stage), "rrrM");
    assert_eq!(*stage.trace.failure.lock(), None);
}
