//! A master stalls while 20 clients wait for their replies. Each client writes on until its server refuses or hangs up.

use std::sync::Arc;
use std::time::Duration;

use portolan_tests::needs_kvrocks;
use portolan_tests::{Flavour, Network, RedisOptions, RedisServer, RespClient, Setup};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::scene::{Scene, as_sentinels};
use crate::stage::{alone, kvrocks};

const CLIENTS: usize = 20;
/// How many writes a client makes if nothing stops it.
const WRITES: usize = 100;

/// A master and its replica under one member with default options.
async fn scene(options: &RedisOptions) -> Scene {
    let nodes = RedisServer::start_many(2, options).await;
    let mut scene = Scene::of(Setup { sentinel: true, ..alone() }, nodes, 2).await;
    scene.write(10).await;
    scene.is_copy(1, 0).await;
    scene.probed().await;
    scene
}

async fn connect(master: &RedisServer) -> Vec<RespClient> {
    let mut clients = vec![];
    for _ in 0..CLIENTS {
        let mut client = master.client().await;
        client.call(&["PING"]).await;
        clients.push(client);
    }
    clients
}

/// Each task returns the keys that were acknowledged.
fn write(clients: Vec<RespClient>) -> JoinSet<Vec<String>> {
    let writers = clients.into_iter().enumerate().map(|(number, mut client)| async move {
        let mut acknowledged = vec![];
        for key in (0..WRITES).map(|n| format!("{number}:{n}")) {
            match client.try_call(&["SET", &key, "value"]).await {
                Ok(reply) if reply.error().is_none() => acknowledged.push(key),
                _ => break,
            }
        }
        acknowledged
    });
    writers.collect()
}

/// How many of the acknowledged writes a master lacks.
async fn lost(writers: JoinSet<Vec<String>>, master: &RedisServer) -> usize {
    let acknowledged = writers.join_all().await.concat();
    let keys = master.keys().await;
    let lost = acknowledged.iter().filter(|key| !keys.contains(*key)).count();
    println!(
        "{:?}: {lost} of {} acknowledged writes are lost",
        master.flavour(),
        acknowledged.len()
    );
    lost
}

async fn is_sat_out(scene: Scene, stall: Duration) {
    let (master, clients) = (&scene.nodes[0], connect(&scene.nodes[0]).await);
    master.pause();
    let writers = write(clients);
    sleep(stall).await;
    master.resume();
    assert_eq!(lost(writers, master).await, 0);
    scene.is_calm().await;
    scene.has_no_event("failover").await;
    assert_eq!(scene.nodes[1].follows().await, Some(master.addr()));
    assert!(master.keys().await.len() > CLIENTS * WRITES, "clients were stopped");
}

#[tokio::test]
async fn a_stall_of_redis_that_ends_by_itself_costs_no_write() {
    let scene = scene(&RedisOptions::standalone(Flavour::Redis7)).await;
    is_sat_out(scene, Duration::from_secs(6)).await;
}

/// The timeout is longer than those of the connections, which are 2 and 3 seconds.
#[tokio::test]
async fn a_stall_within_a_long_probe_timeout_causes_no_failover() {
    let scene = scene(&RedisOptions::standalone(Flavour::Redis7)).await;
    scene.set(json!({"probe_timeout_ms": 30_000, "failover_after": 1})).await;
    scene.probed().await;
    is_sat_out(scene, Duration::from_secs(12)).await;
}

#[tokio::test]
async fn a_stall_of_kvrocks_that_ends_by_itself_costs_no_write() {
    needs_kvrocks!();
    is_sat_out(scene(&kvrocks()).await, Duration::from_millis(8_500)).await;
}

/// Returns how many writes are lost if the master wakes up after its successor has taken over.
async fn outlasts_the_patience(scene: &Scene) -> usize {
    let clients = connect(&scene.nodes[0]).await;
    scene.nodes[0].pause();
    let writers = write(clients);
    scene.is_master(0, 1).await;
    scene.nodes[0].resume();
    lost(writers, &scene.nodes[1]).await
}

#[tokio::test]
async fn the_early_fence_keeps_a_replaced_redis_from_acknowledging_anything() {
    let cluster = RedisOptions { node_timeout_ms: 1_000, ..RedisOptions::new(Flavour::Valkey9) };
    for options in [RedisOptions::standalone(Flavour::Redis7), cluster] {
        let scene = scene(&options).await;
        scene.set(json!({"failover_after": 3})).await;
        assert_eq!(outlasts_the_patience(&scene).await, 0);
        scene.is_copy(0, 1).await;
    }
}

/// Kvrocks answers each command at once, so the write that was waiting before the fence is acknowledged.
#[tokio::test]
async fn the_early_fence_keeps_a_replaced_kvrocks_from_taking_further_writes() {
    needs_kvrocks!();
    for options in [RedisOptions::standalone(Flavour::Kvrocks), kvrocks()] {
        let scene = scene(&options).await;
        let lost = outlasts_the_patience(&scene).await;
        assert!(lost <= CLIENTS, "{lost} writes are lost");
        scene.is_copy(0, 1).await;
    }
}

/// No packet reaches a paused machine, so the fence races the clients' writes when TCP sends them again.
#[tokio::test]
async fn writes_that_a_paused_master_acknowledges_after_its_replacement_are_counted() {
    let network = Arc::new(Network::new(3));
    let options = RedisOptions::standalone(Flavour::Redis7).with_config_file();
    let nodes = RedisServer::start_on(&network, 1..3, &options).await;
    let scene =
        Scene::of(Setup { network: Some(Arc::clone(&network)), ..as_sentinels(1) }, nodes, 2).await;
    scene.probed().await;
    let clients = connect(&scene.nodes[0]).await;
    network.unplug(1);
    scene.nodes[0].pause();
    let writers = write(clients);
    scene.is_master(0, 1).await;
    scene.nodes[0].resume();
    network.plug_in(1);
    let lost = lost(writers, &scene.nodes[1]).await;
    scene.is_copy(0, 1).await;
    assert!(lost == 0 || scene.count_events("writes-lost").await > 0, "{}", scene.story().await);
}
