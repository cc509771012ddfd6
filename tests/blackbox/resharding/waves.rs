//! Several pairs of shards move slots at once, and no shard gives before the others know what it has received.

use std::sync::Arc;
use std::time::Duration;

use portolan_tests::{Flavour, Network, RedisOptions, RedisServer, Resp};
use serde_json::json;

use super::cluster::SLOTS;
use crate::scene::{Scene, brisk, throughout};
use crate::stage::{config_set, on_servers};

/// So many shards of one node, each on its own host. The first has the data.
async fn apart(flavour: Flavour, shards: u8) -> (Scene, Arc<Network>) {
    let network = Arc::new(Network::new(shards));
    let options = RedisOptions::new(flavour).with("cluster-node-timeout", "15000");
    let nodes = RedisServer::start_on(&network, 0..shards, &options).await;
    let mut scene = Scene::of(brisk(), nodes, 1).await;
    scene.fill(0..=63, 8).await;
    (scene, network)
}

on_servers!(a_shard_gives_only_when_all_masters_know_its_epoch: redis_7, redis_8, valkey);
async fn a_shard_gives_only_when_all_masters_know_its_epoch(flavour: Flavour) {
    let (scene, _network) = apart(flavour, 3).await;
    // The receiver has to raise its epoch, because another master has the highest.
    scene.moves(json!({"target": 2, "slot": "100"})).await;
    scene.nodes[0].call(&["CLIENT", "PAUSE", "60000", "WRITE"]).await;
    config_set(&scene.nodes[0], "rdb-key-save-delay", "10000").await;
    let first = scene.migrate(json!({"target": 1, "slot": "0-15"})).await[0];
    scene.job_has("begun", first, |job| job["state"] == "running").await;
    scene.nodes[1].cut_from(&scene.nodes[2]);
    assert_eq!(scene.nodes[0].call(&["CLIENT", "UNPAUSE"]).await, Resp::ok());
    scene.job_ends(first, "done").await;

    let second = scene.migrate(json!({"target": 0, "slot": "0-15"})).await[0];
    scene
        .job_has("a reason", second, |job| job["reason"].to_string().contains("cluster bus"))
        .await;
    throughout(Duration::from_secs(1), async || {
        assert_eq!(scene.job(second).await.unwrap()["slots_done"], 0);
    })
    .await;
    scene.nodes[1].reconnect_to(&scene.nodes[2]);
    scene.job_ends(second, "done").await;
    scene.has_lost_nothing().await;
}

on_servers!(slots_that_are_passed_on_over_a_lossy_bus_keep_their_keys: redis_7, redis_8, valkey);
async fn slots_that_are_passed_on_over_a_lossy_bus_keep_their_keys(flavour: Flavour) {
    let (scene, network) = apart(flavour, 3).await;
    network.lose(5);
    for target in [1, 2, 0, 2, 1] {
        scene.moves(json!({"target": target, "slot": SLOTS})).await;
    }
    network.lose_nothing();
    scene.has_lost_nothing().await;
    assert_eq!(scene.nodes[1].keys().await.len(), 64 * 8);
}

on_servers!(separate_pairs_move_at_the_same_time: redis_8, valkey);
async fn separate_pairs_move_at_the_same_time(flavour: Flavour) {
    let mut scene = Scene::new(&RedisOptions::new(flavour), 4, 1).await;
    scene.fill(0..=0, 32).await;
    scene.fill(5_000..=5_000, 32).await;
    // The first pair takes an hour.
    config_set(&scene.nodes[0], "rdb-key-save-delay", "120000000").await;
    let slow = scene.migrate(json!({"target": 2, "slot": "0"})).await[0];
    scene.job_has("begun", slow, |job| job["state"] == "running").await;
    scene.moves(json!({"target": 3, "slot": "5000"})).await;
    assert_eq!(scene.job(slow).await.unwrap()["state"], "running");

    scene.answers(200, "POST", &format!("/migrations/{slow}/cancel"), json!({})).await;
    scene.job_ends(slow, "cancelled").await;
    scene.has_lost_nothing().await;
}
