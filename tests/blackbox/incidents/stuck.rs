//! A master of Redis or Valkey answers, and serves nobody.

use portolan_tests::{Flavour, RedisOptions};
use serde_json::json;

use super::append_only::filled;
use crate::stage::{config_set, put};

async fn a_master_that_loads_is_replaced(options: RedisOptions) {
    let mut scene = filled(&options, 2).await;
    scene.write(10_000).await;
    scene.nodes[1].caught_up_with(&scene.nodes[0]).await;
    scene.probed().await;
    // It answers after each 1,024 commands, and takes five seconds for all.
    scene.nodes[0].configure("key-load-delay", "500");
    scene.set(json!({"failover_after": 8})).await;
    scene.nodes[0].restart().await;
    scene.is_master(0, 1).await;
    assert!(scene.told("node-down").await.contains(&scene.nodes[0].addr()));
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn a_master_that_loads_is_replaced_in_a_replica_set() {
    a_master_that_loads_is_replaced(RedisOptions::standalone(Flavour::Valkey9)).await;
}

#[tokio::test]
async fn a_master_that_loads_is_replaced_in_a_sharded_cluster() {
    a_master_that_loads_is_replaced(RedisOptions::new(Flavour::Redis7)).await;
}

async fn a_master_in_a_script_is_replaced(options: RedisOptions) {
    let mut scene = filled(&options, 2).await;
    config_set(&scene.nodes[0], "lua-time-limit", "10").await;
    let mut client = scene.nodes[0].client().await;
    client.send(&["EVAL", "while true do end", "0"]).await.unwrap();
    scene.is_master(0, 1).await;
    put(&scene.nodes[1], "after", "the failover").await;
    scene.nodes[0].call(&["SCRIPT", "KILL"]).await;
    scene.all_follow(1).await;
    scene.write(20).await;
    assert_eq!(scene.missing().await, 0);
}

#[tokio::test]
async fn a_master_in_a_script_is_replaced_in_a_replica_set() {
    a_master_in_a_script_is_replaced(RedisOptions::standalone(Flavour::Redis7)).await;
}

#[tokio::test]
async fn a_master_in_a_script_is_replaced_in_a_sharded_cluster() {
    for flavour in [Flavour::Redis7, Flavour::Valkey9] {
        a_master_in_a_script_is_replaced(RedisOptions::new(flavour)).await;
    }
}
