//! Only the process of a Kvrocks source knows that keys have left. It is restarted or replaced in mid-migration.

use std::time::Duration;

use portolan_tests::{RedisOptions, RedisServer, hash_slot, needs_kvrocks};
use serde_json::json;

use crate::scene::Scene;
use crate::stage::{config_set, is_sending, key_in, kvrocks, old_kvrocks};

/// Half of the slots of the first of two shards.
pub(super) const SLOTS: &str = "0-4095";
const LAST_SLOT: u16 = 4_095;

const PERSISTS: &str = "persist-cluster-nodes-enabled";
const BATCH_RATE: &str = "migrate-batch-rate-limit-mb";

/// Kvrocks that sends ten keys a second, until [`finish_sending`].
pub(super) fn slow_to_migrate() -> RedisOptions {
    old_kvrocks()
        .with("migrate-type", "redis-command")
        .with("migrate-pipeline-size", "1")
        .with("migrate-speed", "10")
}

/// Lifts the limit on a source's speed.
pub(super) async fn finish_sending(source: &RedisServer) {
    config_set(source, "migrate-speed", "0").await;
    config_set(source, BATCH_RATE, "1024").await;
}

/// Two shards, of which the first is sending [`SLOTS`]; and the migration's id.
async fn migrating(options: &RedisOptions, per_shard: usize) -> (Scene, u64) {
    start_sending(Scene::new(options, 2, per_shard).await).await
}

async fn start_sending(mut scene: Scene) -> (Scene, u64) {
    scene.write(2_000).await;
    let id = scene.migrate(json!({"slot": SLOTS, "target": 1})).await[0];
    is_sending(&scene.nodes[0], "start").await;
    (scene, id)
}

/// The daemon stands still while the last key leaves.
async fn arrives_unnoticed(scene: &Scene) {
    scene.daemon().pause();
    finish_sending(&scene.nodes[0]).await;
    is_sending(&scene.nodes[0], "success").await;
}

/// Offers a node writes to the migrating slots; returns how many it took.
async fn offer_writes(scene: &mut Scene, node: usize, prefix: &str) -> usize {
    let keys = (0..).map(|n| format!("{prefix}:{n}"));
    let mut taken = 0;
    for key in keys.filter(|key| hash_slot(key) <= LAST_SLOT).take(20) {
        taken += usize::from(scene.offer(node, &key, prefix).await.is_ok());
    }
    taken
}

async fn persists_again(scene: &Scene, node: usize) {
    let node = &scene.nodes[node];
    scene
        .until("the node keeps its topology on disk", async || {
            let setting = node.config(PERSISTS).await;
            let is_kept = setting == "yes" && node.data().join("nodes.conf").exists();
            is_kept.then_some(()).ok_or(setting)
        })
        .await;
}

#[tokio::test]
async fn a_source_that_restarts_after_the_last_key_loses_no_write() {
    needs_kvrocks!();
    let (mut scene, id) = migrating(&slow_to_migrate(), 1).await;
    let load = scene.load(Duration::from_millis(10)).await;
    arrives_unnoticed(&scene).await;
    scene.nodes[0].restart().await;
    offer_writes(&mut scene, 0, "at the source").await;
    assert_eq!(offer_writes(&mut scene, 1, "at the target").await, 20);
    scene.daemon().resume();

    scene.job_is(id, "done").await;
    scene.has_served(load).await;
    persists_again(&scene, 0).await;
    scene.is_calm().await;
}

#[tokio::test]
async fn a_source_sends_its_keys_again_to_a_target_that_was_emptied_after_the_last_one() {
    needs_kvrocks!();
    let (mut scene, id) = migrating(&slow_to_migrate(), 1).await;
    let leaving = scene.nodes[0].keys().await.into_iter().filter(|key| hash_slot(key) <= LAST_SLOT);
    arrives_unnoticed(&scene).await;
    scene.nodes[1].wipe();
    scene.daemon().resume();
    scene.event("node-down").await;
    scene.nodes[1].restart().await;

    scene.job_is(id, "done").await;
    assert!(scene.nodes[1].keys().await == leaving.collect(), "{}", scene.story().await);
}

/// Neither end remembers that the keys have arrived, and only the target has the writes that it took since.
#[tokio::test]
async fn writes_at_the_target_are_kept_or_counted_when_both_ends_restart() {
    needs_kvrocks!();
    let (mut scene, id) = migrating(&slow_to_migrate(), 1).await;
    arrives_unnoticed(&scene).await;
    assert_eq!(offer_writes(&mut scene, 1, "at the target").await, 20);
    scene.nodes[0].configure("migrate-speed", "0");
    for node in &mut scene.nodes {
        node.restart().await;
    }
    scene.daemon().resume();

    scene.job_is(id, "done").await;
    let missing = scene.missing().await;
    let is_counted = scene.count_events("writes-lost").await > 0;
    assert!(missing == 0 || is_counted, "{missing} lost\n{}", scene.story().await);
}

#[tokio::test]
async fn a_source_that_restarts_before_the_last_key_sends_again() {
    needs_kvrocks!();
    let (mut scene, id) = migrating(&slow_to_migrate(), 1).await;
    let load = scene.load(Duration::from_millis(10)).await;
    assert_eq!(scene.nodes[0].config(PERSISTS).await, "no");
    scene.nodes[0].configure("migrate-speed", "0");
    scene.nodes[0].restart().await;

    scene.job_is(id, "done").await;
    scene.has_served(load).await;
    persists_again(&scene, 0).await;
}

#[tokio::test]
async fn the_replica_of_a_source_that_dies_after_the_last_key_loses_no_write() {
    needs_kvrocks!();
    let (mut scene, id) = migrating(&slow_to_migrate(), 2).await;
    scene.is_copy(1, 0).await;
    arrives_unnoticed(&scene).await;
    scene.nodes[0].kill();
    scene.daemon().resume();
    let load = scene.load(Duration::from_millis(2)).await;

    scene.job_is(id, "done").await;
    scene.is_master(0, 1).await;
    scene.has_served(load).await;
}

/// Waits until a former source has the keys and the sequence number of its successor. That one keeps the keys which the
/// source has sent, if it was replaced before it deleted them. No client can read those, so values are not compared.
async fn follows_successor(scene: &Scene, old: usize, new: usize) {
    let (old, new) = (&scene.nodes[old], &scene.nodes[new]);
    let state = async |node: &RedisServer| (node.offset().await, node.keys().await);
    scene
        .until("the former source is a copy of its successor", async || {
            let (follows, ours, theirs) = (old.follows().await, state(old).await, state(new).await);
            let is_copy = follows == Some(new.addr()) && ours == theirs;
            let found = format!("it follows {follows:?}, at {} of {}", ours.0, theirs.0);
            is_copy.then_some(()).ok_or(found)
        })
        .await;
}

/// `shard` is the source or the target.
async fn a_forced_failover_loses_no_write(shard: usize) {
    // The replaced master may need a resync, which takes `APPLYBATCH`. So 5 MB in the last slot slow the migration down.
    let mut scene = Scene::new(&kvrocks().with(BATCH_RATE, "1"), 2, 2).await;
    let tag = key_in(LAST_SLOT);
    let ballast = (0..50).map(|n| (format!("{{{tag}}}{n}"), "x".repeat(100_000)));
    scene.write_pairs(ballast.collect()).await;
    let (scene, id) = start_sending(scene).await;
    let load = scene.load(Duration::from_millis(1)).await;
    finish_sending(&scene.nodes[1]).await;
    // The migration ends at about the time of the failover: before, or after.
    let failover = || scene.fail_over(shard, json!({"force": true}));
    let (mut reply, ()) = tokio::join!(failover(), finish_sending(&scene.nodes[0]));
    // A source is not fenced between its last key and the moment at which its slots have their new owner.
    if reply.status == 409 && reply.complaint().contains("has just sent the slots") {
        scene.job_is(id, "done").await;
        reply = failover().await;
    }
    assert_eq!(reply.status, 200, "{}", reply.complaint());

    scene.job_is(id, "done").await;
    scene.has_served(load).await;
    let (old, new) = (2 * shard, 2 * shard + 1);
    scene.is_master(shard, new).await;
    match shard {
        0 => follows_successor(&scene, old, new).await,
        _ => scene.is_copy(old, new).await,
    }
    persists_again(&scene, 0).await;
    persists_again(&scene, 1).await;
    scene.is_calm().await;
}

#[tokio::test]
async fn a_forced_failover_of_the_source_loses_no_write() {
    needs_kvrocks!();
    a_forced_failover_loses_no_write(0).await;
}

#[tokio::test]
async fn a_forced_failover_of_the_target_loses_no_write() {
    needs_kvrocks!();
    a_forced_failover_loses_no_write(1).await;
}

/// The first source has the setting on, the second one off; the leader that changed it is not there at the end.
#[tokio::test]
async fn each_source_has_its_operators_setting_again_after_a_migration() {
    needs_kvrocks!();
    let (mut scene, id) = migrating(&slow_to_migrate(), 1).await;
    assert_eq!(scene.nodes[0].config(PERSISTS).await, "no");
    scene.group.kill9_all();
    finish_sending(&scene.nodes[0]).await;
    scene.group.restart_all().await;
    scene.job_is(id, "done").await;
    persists_again(&scene, 0).await;

    config_set(&scene.nodes[1], PERSISTS, "no").await;
    finish_sending(&scene.nodes[1]).await;
    let id = scene.migrate(json!({"slot": "9000-9999", "target": 0})).await[0];
    scene.job_is(id, "done").await;
    scene.probed().await;
    assert_eq!(scene.nodes[1].config(PERSISTS).await, "no");

    // What the first source has on disk is the newest topology: it serves without a daemon's help.
    scene.daemon().pause();
    scene.nodes[0].restart().await;
    assert_eq!(scene.missing().await, 0);
}
