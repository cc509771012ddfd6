//! A slot that is half moved is finished or undone, and goes nowhere else meanwhile.

use portolan_tests::{Flavour, RedisOptions, RedisServer, Resp};
use portolan_types::TroubleKind::MigrationStalled;
use serde_json::{Value, json};

use super::cluster::{calls, refusals, with_policies};
use crate::remedies::Remedy;
use crate::scene::{Scene, assert_refused};
use crate::stage::{CLUSTER, config_set, on_servers};

/// The slot of `{b}`, which the first shard has.
const SLOT: &str = "3300";
const KEYS: usize = 6_000;

/// Three shards of this many nodes each, whose keys move one by one. The first has [`KEYS`] in [`SLOT`].
async fn three_shards(options: &RedisOptions, per_shard: usize) -> Scene {
    let nodes = RedisServer::start_many(3 * per_shard, options).await;
    for node in &nodes {
        match node.flavour() {
            Flavour::Redis8 => change_rights(node, "-cluster|migration").await,
            Flavour::Valkey9 => change_rights(node, "-cluster|getslotmigrations").await,
            _ => {}
        }
    }
    let mut scene = Scene::of(with_policies(), nodes, per_shard).await;
    let pairs = (0..KEYS).map(|n| (format!("{{b}}{n}"), format!("{n:01000}")));
    scene.write_pairs(pairs.collect()).await;
    scene
}

async fn of_redis_7(per_shard: usize) -> Scene {
    three_shards(&RedisOptions::new(Flavour::Redis7), per_shard).await
}

async fn change_rights(node: &RedisServer, rule: &str) {
    assert_eq!(node.call(&["ACL", "SETUSER", "default", rule]).await, Resp::ok());
}

async fn keys_in_slot(node: &RedisServer) -> i64 {
    node.call(&["CLUSTER", "COUNTKEYSINSLOT", SLOT]).await.number()
}

impl Scene {
    /// Moves [`SLOT`] to the second shard, whose master, the node `target`, runs full after some of the keys. Returns the id
    /// of the migration once an attempt has failed.
    async fn runs_full(&self, target: usize) -> u64 {
        let (source, target) = (&self.nodes[0], &self.nodes[target]);
        // The step is admitted while the target has no limit, and the source holds back its keys until it has one.
        assert_eq!(source.call(&["CLIENT", "PAUSE", "60000", "WRITE"]).await, Resp::ok());
        let id = self.migrate(json!({"target": 1, "slot": SLOT})).await[0];
        self.job_has("begun", id, |job| job["state"] == "running").await;
        let used: usize = target.info("used_memory").await.unwrap().parse().unwrap();
        config_set(target, "maxmemory", &(used + KEYS * 1_000 / 2).to_string()).await;
        assert_eq!(source.call(&["CLIENT", "UNPAUSE"]).await, Resp::ok());
        self.job_has("failed once", id, |job| job["attempts"] != 0).await;
        assert!(calls(target, "restore-asking").await > 0, "keys have moved");
        id
    }

    /// Like [`Scene::runs_full`], with a target that cannot give the keys back.
    async fn gets_stuck(&self, target: usize) -> u64 {
        for node in &self.nodes {
            change_rights(node, "-unlink").await;
        }
        let id = self.runs_full(target).await;
        self.job_has("got stuck", id, |job| job["reason"].to_string().contains("nor undone")).await;
        assert!(
            keys_in_slot(&self.nodes[0]).await > 0 && keys_in_slot(&self.nodes[target]).await > 0
        );
        id
    }

    /// Moves a hundred keys of [`SLOT`] to a node, as a tool would that is interrupted.
    async fn half_moves_by_hand(&self, target: usize) {
        let (source, target) = (&self.nodes[0], &self.nodes[target]);
        for (node, state, other) in [(target, "IMPORTING", source), (source, "MIGRATING", target)] {
            let words = ["CLUSTER", "SETSLOT", SLOT, state, &other.id().await];
            let is_marked = async || {
                let reply = node.call(&words).await;
                (reply == Resp::ok()).then_some(()).ok_or(reply.text())
            };
            self.until("the slot is marked", is_marked).await;
        }
        let (host, port) = (target.host().to_string(), target.port().to_string());
        let keys = Vec::from_iter((0..100).map(|n| format!("{{b}}{n}")));
        let mut words = vec!["MIGRATE", &host, &port, "", "0", "5000", "KEYS"];
        words.extend(keys.iter().map(String::as_str));
        assert_eq!(source.call(&words).await, Resp::ok());
    }

    /// No request moves [`SLOT`] to the third shard, and the status says why.
    async fn keeps_slot_from_third_shard(&self, refusal: &str) {
        for (slots, force) in [(SLOT, false), (SLOT, true), ("3000-4000", false)] {
            let request = json!({"target": 2, "slot": slots, "force": force});
            assert_refused(&self.ask_to_migrate(request).await, refusal);
        }
        let request = json!({"target": 2, "slot": SLOT, "slot_only": true});
        assert_eq!(self.ask_to_migrate(request).await.status, 400);
        assert!(self.trouble("migration-stalled").await.contains("3300 are half moved"));
    }

    async fn gets_room(&self) {
        for node in &self.nodes {
            config_set(node, "maxmemory", "0").await;
        }
    }

    /// Waits until no slot is half moved. Clients then read every key.
    async fn is_whole(&self) {
        self.until("no slot is half moved", async || self.open_slot().await.map_or(Ok(()), Err))
            .await;
        self.has_lost_nothing().await;
    }
}

on_servers!(a_slot_whose_target_runs_full_returns_and_can_go_elsewhere: redis_7, redis_8, valkey);
async fn a_slot_whose_target_runs_full_returns_and_can_go_elsewhere(flavour: Flavour) {
    let scene = three_shards(&RedisOptions::new(flavour), 1).await;
    let id = scene.runs_full(1).await;
    assert_eq!(scene.missing().await, 0, "clients get every key meanwhile");
    let job = scene.job_ends(id, "failed").await;
    scene.has_no_open_slot().await;
    assert_eq!(keys_in_slot(&scene.nodes[1]).await, 0);
    assert_eq!(job["keys_moved"].as_u64().unwrap_or(0), 0, "{job}");
    scene.has_lost_nothing().await;

    scene.answers(200, "POST", &format!("/migrations/{id}/cancel"), json!({})).await;
    scene.moves(json!({"target": 2, "slot": SLOT})).await;
    scene.has_lost_nothing().await;
    scene.is_calm().await;
}

on_servers!(the_replica_of_the_source_gets_the_keys_that_return: redis_7, redis_8);
async fn the_replica_of_the_source_gets_the_keys_that_return(flavour: Flavour) {
    let mut scene = three_shards(&RedisOptions::new(flavour), 2).await;
    let id = scene.runs_full(2).await;
    scene.job_ends(id, "failed").await;
    scene.is_copy(1, 0).await;
    scene.nodes[0].kill();
    scene.is_master(0, 1).await;
    assert_eq!(scene.missing().await, 0, "{}", scene.story().await);
}

#[tokio::test]
async fn a_slot_that_cannot_return_waits_for_room_across_a_cancel_and_a_restart() {
    let mut scene = of_redis_7(1).await;
    let id = scene.gets_stuck(1).await;
    scene.answers(200, "POST", &format!("/migrations/{id}/cancel"), json!({})).await;
    scene.keeps_slot_from_third_shard("3300 is not over").await;

    scene.group.kill9_all();
    scene.group.restart_all().await;
    scene.keeps_slot_from_third_shard("3300 is not over").await;
    scene.job_is(id, "cancelling").await;
    scene.gets_room().await;
    scene.is_whole().await;
    scene.is_calm().await;
}

#[tokio::test]
async fn a_slot_whose_target_dies_moves_when_that_returns() {
    let durable = RedisOptions::new(Flavour::Redis7).with("appendonly", "yes");
    let mut scene = three_shards(&durable.with("appendfsync", "always"), 1).await;
    let id = scene.gets_stuck(1).await;
    scene.nodes[1].kill();
    assert_eq!(scene.ask_to_migrate(json!({"target": 2, "slot": SLOT})).await.status, 409);
    // The target forgets its rights and its limit.
    change_rights(&scene.nodes[0], "+@all").await;
    scene.nodes[1].restart().await;
    scene.job_ends(id, "done").await;
    scene.is_whole().await;
}

#[tokio::test]
async fn a_slot_that_was_half_moved_by_hand_goes_to_no_third_shard_and_the_advice_works() {
    let scene = of_redis_7(1).await;
    scene.half_moves_by_hand(1).await;
    scene.keeps_slot_from_third_shard("3300 are half moved to shard 1").await;
    Remedy::of(MigrationStalled, &scene.group.members[0], "migrate").await.works().await;
    scene.job_ends(0, "done").await;
    scene.moves(json!({"target": 2, "slot": SLOT})).await;
    scene.is_whole().await;
}

#[tokio::test]
async fn a_plan_leaves_a_half_moved_slot_out() {
    let scene = of_redis_7(1).await;
    scene.half_moves_by_hand(1).await;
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
    let mut scene = of_redis_7(1).await;
    scene.nodes.push(RedisServer::start(RedisOptions::new(Flavour::Redis7)).await);
    scene.answers(201, "POST", "/shards", json!({"nodes": [scene.nodes[3].addr()]})).await;
    scene.serves().await;
    scene.half_moves_by_hand(3).await;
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
    let scene = three_shards(&RedisOptions::new(flavour), 2).await;
    let id = scene.gets_stuck(2).await;
    scene.answers(200, "POST", &format!("/migrations/{id}/cancel"), json!({})).await;
    scene.daemon().pause();
    for shard in shards {
        let (master, replica) = (&scene.nodes[2 * shard], &scene.nodes[2 * shard + 1]);
        replica.caught_up_with(master).await;
        assert_eq!(replica.call(&["CLUSTER", "FAILOVER"]).await, Resp::ok());
        let follows = async || {
            let role = master.info("role").await.unwrap();
            (role == "slave").then_some(()).ok_or(role)
        };
        portolan_tests::eventually("the master is replaced", follows).await;
    }
    for node in scene.nodes.iter().filter(|_| flavour == Flavour::Redis8) {
        // An atomic migration would replace the keys that have moved.
        change_rights(node, "+cluster|migration").await;
    }
    scene.daemon().resume();
    scene.gets_room().await;
    scene.job_has("ended", id, |job| job["state"] == "done" || job["state"] == "cancelled").await;
    scene.has_no_open_slot().await;
    assert_eq!(scene.missing().await, 0, "{}", scene.story().await);
}

#[tokio::test]
async fn a_half_moved_slot_outlasts_a_failover_of_its_source() {
    a_half_moved_slot_outlasts_failovers(Flavour::Redis7, &[0]).await;
}

// Redis 8 hides the keys of a slot that it neither owns nor imports.
on_servers!(a_half_moved_slot_outlasts_a_failover_of_its_target: redis_7, redis_8);
async fn a_half_moved_slot_outlasts_a_failover_of_its_target(flavour: Flavour) {
    a_half_moved_slot_outlasts_failovers(flavour, &[1]).await;
}

#[tokio::test]
async fn a_half_moved_slot_outlasts_failovers_of_both_ends() {
    a_half_moved_slot_outlasts_failovers(Flavour::Redis7, &[0, 1]).await;
}
