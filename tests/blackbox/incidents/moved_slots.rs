//! A replaced master of a Redis cluster returns after its shard has lost or gained slots, and Portolan reaches it first.

use std::sync::Arc;

use portolan_tests::{Flavour, Network, RedisOptions, RedisServer, Setup};
use serde_json::{Value, json};

use crate::scene::{Scene, brisk};
use crate::stage::config_set;

/// Each push turns it off, after any pause has begun.
const MIGRATES: &str = "cluster-allow-replica-migration";

/// Returns whether it was paused. The member has host 0, and that master host 1.
async fn follows_its_successor(flavour: Flavour, migration: Option<&Value>) -> bool {
    let network = Arc::new(Network::new(7));
    let nodes = RedisServer::start_on(&network, 1..7, &RedisOptions::new(flavour)).await;
    let setup = Setup { network: Some(Arc::clone(&network)), ..brisk() };
    let mut scene = Scene::of(setup, nodes, 2).await;
    scene.write(1_000).await;
    scene.is_copy(1, 0).await;
    scene.probed().await;
    [0, 2, 3, 4, 5, 6].into_iter().for_each(|host| network.cut(host, 1));
    scene.is_master(0, 1).await;
    if let Some(migration) = migration {
        let id = scene.migrate(migration.clone()).await[0];
        scene.job_is(id, "done").await;
    }

    let old = &scene.nodes[0];
    config_set(old, MIGRATES, "yes").await;
    network.mend(0, 1);
    let is_pushed = async || {
        let setting = old.config(MIGRATES).await;
        (setting == "no").then_some(()).ok_or(setting)
    };
    scene.until("it is being given its topology", is_pushed).await;
    network.mend(2, 1);
    let has_heard = async || {
        let nodes = old.call(&["CLUSTER", "NODES"]).await.text();
        let has_slots = nodes.lines().any(|it| it.contains("myself") && it.contains("-5460"));
        (!has_slots).then_some(()).ok_or(nodes)
    };
    scene.until("it has heard of its successor", has_heard).await;
    (3..7).for_each(|host| network.mend(host, 1));
    scene.is_copy(0, 1).await;
    assert_eq!(scene.missing().await, 0);
    old.call(&["INFO", "commandstats"]).await.text().contains("cmdstat_client|pause")
}

#[tokio::test]
async fn it_becomes_a_whole_copy_if_its_shard_has_lost_slots() {
    let migration = json!({"slot": "0-99", "target": 1});
    for flavour in Flavour::redis_releases() {
        assert!(!follows_its_successor(flavour, Some(&migration)).await);
    }
}

#[tokio::test]
async fn it_becomes_a_whole_copy_if_its_shard_has_gained_slots() {
    let migration = json!({"slot": "16000-16009", "target": 0, "force": true});
    for flavour in Flavour::redis_releases() {
        assert!(!follows_its_successor(flavour, Some(&migration)).await);
    }
}

#[tokio::test]
async fn it_is_paused_if_its_shard_has_the_same_slots() {
    for flavour in Flavour::redis_releases() {
        assert!(follows_its_successor(flavour, None).await);
    }
}
