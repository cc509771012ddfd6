//! A replaced master of a Redis cluster returns, and Portolan reaches it before the other nodes do. Its shard may have
//! lost or gained slots by the time that it hears of them.

use portolan_tests::{Flavour, RedisOptions};
use serde_json::{Value, json};

use crate::scene::Scene;
use crate::stage::config_set;

/// Each push turns it off, after any fence is in place.
const MIGRATES: &str = "cluster-allow-replica-migration";

/// `before` is a migration while that master is away, and `after` one that is requested once it is fenced.
async fn follows_its_successor(flavour: Flavour, before: Option<&Value>, after: Option<&Value>) {
    let (scene, network) = Scene::on_own_hosts(&RedisOptions::new(flavour), 1_000).await;
    let migrate = async |migration: Option<&Value>| {
        if let Some(migration) = migration {
            let id = scene.migrate(migration.clone()).await[0];
            scene.job_is(id, "done").await;
        }
    };
    [0, 2, 3, 4, 5, 6].into_iter().for_each(|host| network.cut(host, 1));
    scene.is_master(0, 1).await;
    migrate(before).await;

    let old = &scene.nodes[0];
    config_set(old, MIGRATES, "yes").await;
    network.mend(0, 1);
    let is_pushed = async || {
        let setting = old.config(MIGRATES).await;
        (setting == "no").then_some(()).ok_or(setting)
    };
    scene.until("it is being given its topology", is_pushed).await;
    migrate(after).await;
    network.mend(2, 1);
    let has_heard = async || {
        let nodes = old.call(&["CLUSTER", "NODES"]).await.text();
        let has_slots = nodes.lines().any(|it| it.contains("myself") && it.contains("-5460"));
        (!has_slots).then_some(()).ok_or(nodes)
    };
    scene.until("it has heard of its successor", has_heard).await;
    (3..7).for_each(|host| network.mend(host, 1));
    scene.is_copy(0, 1).await;
    scene.probed().await;
    scene.has_lost_nothing().await;
    let calls = old.call(&["INFO", "commandstats"]).await.text();
    assert!(
        !calls.contains("cmdstat_client|pause"),
        "Redis 8 aborts if its slots change in a pause"
    );
    let is_lifted = async || {
        let fence =
            [old.config("min-replicas-to-write").await, old.config("min-replicas-max-lag").await];
        (fence == ["0", "10"]).then_some(()).ok_or(format!("{fence:?}"))
    };
    scene.until("it has its own settings back", is_lifted).await;
}

#[tokio::test]
async fn a_replaced_master_becomes_a_full_replica_if_its_shard_has_the_same_slots() {
    for flavour in Flavour::redis_releases() {
        follows_its_successor(flavour, None, None).await;
    }
}

#[tokio::test]
async fn a_replaced_master_becomes_a_full_replica_if_its_shard_has_lost_slots() {
    let migration = json!({"slot": "0-99", "target": 1});
    for flavour in Flavour::redis_releases() {
        follows_its_successor(flavour, Some(&migration), None).await;
    }
}

#[tokio::test]
async fn a_replaced_master_becomes_a_full_replica_if_its_shard_has_gained_slots() {
    let migration = json!({"slot": "16000-16009", "target": 0, "force": true});
    for flavour in Flavour::redis_releases() {
        follows_its_successor(flavour, Some(&migration), None).await;
    }
}

#[tokio::test]
async fn a_replaced_master_survives_a_migration_requested_while_it_is_fenced() {
    let migration = json!({"slot": "0-9", "target": 1});
    for flavour in Flavour::redis_releases() {
        follows_its_successor(flavour, None, Some(&migration)).await;
    }
}

#[tokio::test]
async fn a_replaced_master_refuses_writes_until_it_has_heard_of_its_successor() {
    for flavour in Flavour::redis_releases() {
        let options = RedisOptions { node_timeout_ms: 600_000, ..RedisOptions::new(flavour) };
        let (mut scene, network) = Scene::on_own_hosts(&options, 100).await;
        [0, 2, 3, 4, 5, 6].into_iter().for_each(|host| network.cut(host, 1));
        scene.is_master(0, 1).await;
        network.mend(0, 1);
        let old = &scene.nodes[0];
        let is_fenced = async || {
            let required = old.config("min-replicas-to-write").await;
            (required == "1").then_some(()).ok_or(required)
        };
        scene.until("it is fenced", is_fenced).await;
        let refusal = scene.offer(0, "{b}late", "value").await.unwrap_err();
        assert!(refusal.starts_with("NOREPLICAS"), "{refusal}");
    }
}
