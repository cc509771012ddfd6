//! Migrated keys must not end on one node that a replica without them replaces.

use std::time::Duration;

use portolan_tests::{Flavour, RedisOptions, needs_kvrocks};
use serde_json::json;

use super::migration_source::{SLOTS, finish_sending, slow_to_migrate};
use crate::scene::{Scene, throughout};
use crate::stage::{CLUSTER, is_sending, kvrocks};

const TARGET: usize = 2;
const ITS_REPLICA: usize = 3;

async fn two_shards(options: &RedisOptions) -> Scene {
    let mut scene = Scene::new(options, 2, 2).await;
    scene.write(1_000).await;
    scene.is_copy(ITS_REPLICA, TARGET).await;
    scene.probed().await;
    scene
}

/// The target dies as the only node with the migrated keys, and its replica returns first.
async fn the_stale_replica_waits_for_its_master(mut scene: Scene) {
    scene.nodes[TARGET].kill();
    scene.nodes[ITS_REPLICA].restart().await;
    scene.probed().await;
    throughout(Duration::from_secs(2), async || {
        scene.has_no_event("failover").await;
    })
    .await;
    scene.event("failover-refused").await;

    scene.nodes[TARGET].restart().await;
    scene.is_copy(ITS_REPLICA, TARGET).await;
    scene.has_lost_nothing().await;

    // With the keys it is a candidate again.
    scene.is_calm().await;
    scene.probed().await;
    scene.nodes[TARGET].kill();
    scene.is_master(1, ITS_REPLICA).await;
    scene.has_lost_nothing().await;
}

/// Returns when the slots have moved by force.
async fn only_force_moves_slots_to_a_lone_master(options: &RedisOptions) -> Scene {
    let mut scene = two_shards(options).await;
    scene.nodes[ITS_REPLICA].kill();
    let (path, mut wanted) = (format!("{CLUSTER}/migrate"), json!({"slot": SLOTS, "target": 1}));
    let reply = scene.client().post(&path, &wanted).await;
    assert_eq!(reply.status, 409, "{}", reply.body);
    assert!(reply.body.contains("force"), "{}", reply.body);

    wanted["force"] = json!(true);
    let id = scene.migrate(wanted).await[0];
    scene.job_is(id, "done").await;
    scene.has_lost_nothing().await;
    scene
}

#[tokio::test]
async fn kvrocks_gets_no_slots_while_its_replicas_are_down() {
    needs_kvrocks!();
    only_force_moves_slots_to_a_lone_master(&kvrocks()).await;
}

#[tokio::test]
async fn a_valkey_replica_that_missed_a_forced_migration_is_not_promoted() {
    let valkey = RedisOptions::new(Flavour::Valkey9);
    let scene = only_force_moves_slots_to_a_lone_master(&valkey).await;
    the_stale_replica_waits_for_its_master(scene).await;
}

#[tokio::test]
async fn a_kvrocks_replica_that_died_during_a_migration_is_not_promoted() {
    needs_kvrocks!();
    let mut scene = two_shards(&slow_to_migrate()).await;
    let id = scene.migrate(json!({"slot": SLOTS, "target": 1})).await[0];
    is_sending(&scene.nodes[0], "start").await;
    scene.nodes[ITS_REPLICA].kill();
    finish_sending(&scene.nodes[0]).await;
    scene.job_is(id, "done").await;
    the_stale_replica_waits_for_its_master(scene).await;
}
