//! A move key by key fails in the middle of a slot, because its target is full. The slot can then only be finished.

use portolan_tests::{Flavour, RedisOptions, RedisServer, Resp, lacks_redis_8};
use portolan_types::TroubleKind::MigrationStalled;
use serde_json::{Value, json};

use super::cluster::{refusals, with_policies};
use crate::remedies::Remedy;
use crate::scene::{Scene, assert_refused};
use crate::stage::{CLUSTER, config_set};

/// The slot of `{b}`, which the first shard has.
const SLOT: &str = "3300";
const KEYS: usize = 6_000;

/// Three shards of this many nodes each. The first has [`KEYS`] in [`SLOT`].
async fn three_shards(flavour: Flavour, per_shard: usize) -> Scene {
    let options = RedisOptions::new(flavour);
    let nodes = RedisServer::start_many(3 * per_shard, &options).await;
    for node in nodes.iter().filter(|_| flavour == Flavour::Redis8) {
        let reply = node.call(&["ACL", "SETUSER", "default", "-cluster|migration"]).await;
        assert_eq!(reply, Resp::ok(), "the keys move one by one");
    }
    let mut scene = Scene::of(with_policies(), nodes, per_shard).await;
    let pairs = (0..KEYS).map(|n| (format!("{{b}}{n}"), format!("{n:01000}")));
    scene.write_pairs(pairs.collect()).await;
    scene
}

impl Scene {
    /// Moves [`SLOT`] to a shard whose master, the node `target`, runs full after some of the keys. Returns the id of the
    /// migration once an attempt has failed.
    async fn runs_full(&self, shard: usize, target: usize) -> u64 {
        let (source, target) = (&self.nodes[0], &self.nodes[target]);
        // The step is admitted while the target has no limit, and the source holds back its keys until it has one.
        assert_eq!(source.call(&["CLIENT", "PAUSE", "60000", "WRITE"]).await, Resp::ok());
        let id = self.migrate(json!({"target": shard, "slot": SLOT})).await[0];
        self.job_has("begun", id, |job| job["state"] == "running").await;
        let used: usize = target.info("used_memory").await.unwrap().parse().unwrap();
        config_set(target, "maxmemory", &(used + KEYS * 1_000 / 2).to_string()).await;
        assert_eq!(source.call(&["CLIENT", "UNPAUSE"]).await, Resp::ok());
        self.job_has("failed once", id, |job| job["attempts"] != 0).await;
        for node in [source, target] {
            assert!(node.call(&["CLUSTER", "COUNTKEYSINSLOT", SLOT]).await.number() > 0);
        }
        id
    }

    /// Like [`Scene::runs_full`], until the migration is given up.
    async fn fails_half_way(&self, shard: usize, target: usize) -> u64 {
        let id = self.runs_full(shard, target).await;
        self.job_ends(id, "failed").await;
        id
    }

    async fn cancel(&self, id: u64) {
        self.answers(200, "POST", &format!("/migrations/{id}/cancel"), json!({})).await;
        self.job_ends(id, "cancelled").await;
    }

    /// No request moves [`SLOT`] to the third shard, and the status says why.
    async fn keeps_slot_from_third_shard(&self) {
        for (slots, force) in [(SLOT, false), (SLOT, true), ("3000-4000", false)] {
            let request = json!({"target": 2, "slot": slots, "force": force});
            assert_refused(&self.ask_to_migrate(request).await, "3300 are half moved to shard 1");
        }
        let request = json!({"target": 2, "slot": SLOT, "slot_only": true});
        assert_eq!(self.ask_to_migrate(request).await.status, 400);
        assert!(self.trouble("migration-stalled").await.contains("3300 are half moved"));
    }

    /// Once the target has room, the command that the status prints brings all keys within reach.
    async fn is_finished_by(&self, command: &str) {
        for node in self.nodes.iter().filter(|it| it.is_running()) {
            config_set(node, "maxmemory", "0").await;
        }
        Remedy::of(MigrationStalled, &self.group.members[0], command).await.works().await;
        let jobs = self.client().get(&format!("{CLUSTER}/migrations")).await.json();
        let last = jobs["data"]["migrations"].as_array().unwrap().last().unwrap();
        self.job_ends(last["id"].as_u64().unwrap(), "done").await;
        self.has_lost_nothing().await;
        assert_eq!(self.troubles("migration-stalled").await, [""; 0]);
    }
}

#[tokio::test]
async fn a_half_moved_slot_goes_to_no_third_shard() {
    let mut scene = three_shards(Flavour::Redis7, 1).await;
    let id = scene.fails_half_way(1, 1).await;
    scene.cancel(id).await;
    scene.keeps_slot_from_third_shard().await;

    scene.group.kill9_all();
    scene.group.restart_all().await;
    scene.keeps_slot_from_third_shard().await;
    scene.is_finished_by("migrate").await;
    scene.moves(json!({"target": 2, "slot": SLOT})).await;
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn the_advice_for_a_migration_that_fails_in_the_middle_of_a_slot_works() {
    let scene = three_shards(Flavour::Redis7, 1).await;
    let id = scene.fails_half_way(1, 1).await;
    let reason = scene.job(id).await.unwrap()["reason"].to_string();
    assert!(reason.contains("half moved") && !reason.contains("another shard"), "{reason}");
    scene.is_finished_by("resume").await;
}

#[tokio::test]
async fn a_cancel_between_two_attempts_waits_for_room_and_says_so() {
    let scene = three_shards(Flavour::Redis7, 1).await;
    let id = scene.runs_full(1, 1).await;
    scene.answers(200, "POST", &format!("/migrations/{id}/cancel"), json!({})).await;
    assert!(scene.trouble("migration-stalled").await.contains("3300 are half moved"));
    config_set(&scene.nodes[1], "maxmemory", "0").await;
    scene.is_calm().await;
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn a_plan_leaves_a_half_moved_slot_out() {
    let scene = three_shards(Flavour::Redis7, 1).await;
    let id = scene.fails_half_way(1, 1).await;
    scene.cancel(id).await;
    scene.set(json!({"excluded_slots": ["0-3289", "3311-16383"]})).await;
    scene.answers(200, "PATCH", "/shards/1", json!({"draining": true})).await;
    let plan = scene.plan_to_drain(json!({"dry_run": false})).await;
    for id in plan["moves"].as_array().unwrap().iter().filter_map(|it| it["migration"].as_u64()) {
        scene.job_ends(id, "done").await;
    }
    scene.has_lost_nothing().await;
    let is_left_out = |(slots, why): &(&str, &str)| *slots == SLOT && why.contains("half moved");
    assert!(refusals(&plan).iter().any(is_left_out), "{plan}");
}

#[tokio::test]
async fn a_shard_with_half_a_slot_is_not_deleted() {
    let mut scene = three_shards(Flavour::Redis7, 1).await;
    scene.nodes.push(RedisServer::start(RedisOptions::new(Flavour::Redis7)).await);
    scene.answers(201, "POST", "/shards", json!({"nodes": [scene.nodes[3].addr()]})).await;
    let id = scene.fails_half_way(3, 3).await;
    scene.cancel(id).await;
    let path = format!("{CLUSTER}/shards/3");
    let delete =
        async |scene: &Scene| scene.client().send_json("DELETE", &path, &Value::Null).await;
    assert_refused(&delete(&scene).await, "half moved");
    scene.has_lost_nothing().await;

    // Only the operator gives up the keys of a target that is lost.
    scene.nodes[3].kill();
    assert_refused(&delete(&scene).await, "CLUSTER SETSLOT SLOT STABLE");
    let elsewhere = json!({"target": 2, "slot": SLOT});
    assert_refused(&scene.ask_to_migrate(elsewhere.clone()).await, "half moved");
    assert_eq!(scene.nodes[0].call(&["CLUSTER", "SETSLOT", SLOT, "STABLE"]).await, Resp::ok());
    assert_eq!(delete(&scene).await.status, 200);
    scene.moves(elsewhere).await;
}

/// The servers fail over by themselves, so that the new masters of these shards have no marks.
async fn a_half_moved_slot_outlasts_failovers(flavour: Flavour, shards: &[usize]) {
    let scene = three_shards(flavour, 2).await;
    let id = scene.fails_half_way(1, 2).await;
    scene.cancel(id).await;
    for shard in shards {
        let (master, replica) = (&scene.nodes[2 * shard], &scene.nodes[2 * shard + 1]);
        replica.caught_up_with(master).await;
        assert_eq!(replica.call(&["CLUSTER", "FAILOVER"]).await, Resp::ok());
        scene.is_master(*shard, 2 * shard + 1).await;
    }
    scene.keeps_slot_from_third_shard().await;
    for node in scene.nodes.iter().filter(|_| flavour == Flavour::Redis8) {
        let reply = node.call(&["ACL", "SETUSER", "default", "+cluster|migration"]).await;
        assert_eq!(reply, Resp::ok(), "an atomic migration would replace the keys that have moved");
    }
    scene.is_finished_by("migrate").await;
}

#[tokio::test]
async fn a_half_moved_slot_outlasts_a_failover_of_its_source() {
    a_half_moved_slot_outlasts_failovers(Flavour::Redis7, &[0]).await;
}

#[tokio::test]
async fn a_half_moved_slot_outlasts_a_failover_of_its_target() {
    a_half_moved_slot_outlasts_failovers(Flavour::Redis7, &[1]).await;
}

#[tokio::test]
async fn a_half_moved_slot_outlasts_failovers_of_both_ends() {
    a_half_moved_slot_outlasts_failovers(Flavour::Redis7, &[0, 1]).await;
}

/// Redis 8 hides the keys of a slot that it neither owns nor imports.
#[tokio::test]
async fn a_half_moved_slot_outlasts_a_failover_of_its_target_on_redis_8() {
    if !lacks_redis_8() {
        a_half_moved_slot_outlasts_failovers(Flavour::Redis8, &[1]).await;
    }
}
