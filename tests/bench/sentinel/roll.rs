//! `portolan cluster roll` restarts twelve nodes while clients write. Each write has a key of its own, and is read back.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use portolan_tests::{
    ClusterClient, ClusterLoad, Flavour, ManagedCluster, RedisOptions, RedisServer, Setup, binary,
    lacks_kvrocks,
};
use tokio::process::Command;
use tokio::time::sleep;

use super::all_are_well;
use crate::progress;
use crate::verdict::{Verdict, at_most};

const NODES: usize = 12;
const WRITERS: usize = 4;
/// Between two writes of a writer.
const INTERVAL: Duration = Duration::from_millis(4);

/// Stops a node and waits for its return. This process starts it again, as a service manager would.
const RESTART: &str = r#"
    node() { redis-cli -h 127.0.0.1 -p "${PORTOLAN_NODE_PORT:?}" "$@" 2>&1; }
    node shutdown
    until sleep 0.1; [ "$(node ping)" = PONG ]; do :; done"#;

pub(super) async fn measure(setup: &Setup) -> Vec<Verdict> {
    let replica_set = RedisOptions::standalone(Flavour::Redis7).with_config_file();
    let mut cases = vec![(replica_set, NODES), (RedisOptions::new(Flavour::Valkey9), 3)];
    if !lacks_kvrocks() {
        cases.push((RedisOptions::new(Flavour::Kvrocks), 3));
    }
    // They mostly wait, so they run side by side.
    let rolls =
        cases.iter().map(|(options, per_shard)| lost_writes(setup.clone(), options, *per_shard));
    join_all(rolls).await
}

async fn lost_writes(setup: Setup, options: &RedisOptions, per_shard: usize) -> Verdict {
    let mode = if options.cluster { "sharded" } else { "a replica set" };
    let case = format!("rolling restart of {NODES} nodes ({}, {mode})", options.flavour);
    progress(&case);
    let mut nodes = RedisServer::start_many(NODES, options).await;
    let portolan = ManagedCluster::create(setup, &nodes, per_shard).await;
    let mut client = ClusterClient::of(&nodes);
    if !options.cluster {
        client = client.through(&portolan.group.sentinel_addresses(), "c");
    }
    let load = ClusterLoad::start_like(&client, WRITERS, INTERVAL);
    load.goes_on_for(1_000).await;
    all_are_well(&portolan, 1).await;

    let began = Instant::now();
    roll(&portolan, &mut nodes).await;
    let took = began.elapsed();
    load.goes_on_for(100).await;
    let report = load.stop().await;
    progress(&format!(
        "{case} took {took:.0?}; a slot had no write for {:.0?} at most; {} writes got no reply; refused: {:?}",
        report.longest_slot_gap, report.unknown, report.errors
    ));
    let losses = report.verify_with(client).await;
    let what = format!("{case}: lost writes of {}", report.acknowledged);
    at_most(what, 0.0, (losses.lost.len() + losses.wrong.len()) as f64)
}

async fn roll(portolan: &ManagedCluster, nodes: &mut [RedisServer]) {
    let before: Vec<u32> = nodes.iter().map(RedisServer::pid).collect();
    let mut command = Command::new(binary());
    command.args(["cluster", "roll", "ns/c", "--timeout", "1m", "--", "sh", "-c", RESTART]);
    command.env("PORTOLAN_SERVER", portolan.client().address());
    let rolling = tokio::spawn(command.kill_on_drop(true).output());
    while !rolling.is_finished() {
        for node in &mut *nodes {
            if node.has_ended() {
                node.restart().await;
            }
        }
        sleep(Duration::from_millis(20)).await;
    }
    let output = rolling.await.unwrap().expect("run the command line");
    assert!(output.status.success(), "{output:?}\n{:#?}", portolan.events().await);
    let is_restarted = |node: &RedisServer| !before.contains(&node.pid());
    assert!(nodes.iter().all(is_restarted), "a node was left out");
}
