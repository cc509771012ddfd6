//! Each step takes the quickest method that is safe, and measures only what can change that decision.

use std::time::Duration;

use portolan_tests::{Flavour, RedisOptions, RedisServer, Resp, lacks_redis_8};
use serde_json::json;

use super::cluster::{MIB, SLOTS, calls, figure, two_shards, with_data};
use crate::scene::{Scene, portolan, throughout};
use crate::stage::{config_set, key_in, on_servers};

/// Writes so many small keys into each of the first slots of a node. `ttl` is an expression in Lua for the `n`th key.
async fn populate(node: &RedisServer, slots: u16, per_slot: u32, ttl: &str) {
    let script = format!(
        "for n = 1, {per_slot} do redis.call('SET', '{{' .. KEYS[1] .. '}}' .. n, n, 'PX', {ttl}) end"
    );
    let mut client = node.client().await;
    for slot in 0..slots {
        assert_eq!(client.call(&["EVAL", &script, "1", &key_in(slot)]).await, Resp::Nil);
    }
}

on_servers!(steps_grow_and_measure_no_key_if_the_target_has_no_limit: redis_8, valkey);
async fn steps_grow_and_measure_no_key_if_the_target_has_no_limit(flavour: Flavour) {
    let scene = two_shards(&RedisOptions::new(flavour), 1).await;
    let (source, target) = (&scene.nodes[0], &scene.nodes[1]);
    scene.serves().await;
    populate(source, 1_000, 100, "3600000").await;
    scene.answers(200, "PATCH", "/shards/0", json!({"weight": 0})).await;
    scene.probed().await;
    let plan = scene.rebalance(json!({"policy": "even-slots", "dry_run": false})).await;
    assert_eq!(plan["moves"][0]["method"], "atomic", "{plan}");
    let plan = scene.plan_ends(&plan["id"], "done").await;
    assert_eq!(target.call(&["DBSIZE"]).await.number(), 100_000, "{plan}");
    assert_eq!(calls(source, "memory|usage").await + calls(source, "scan").await, 0);
    let forks = figure(source, "total_forks").await;
    assert!((2..25).contains(&forks), "{forks} steps, where equal ones would be 50");
}

on_servers!(keys_that_expire_meanwhile_fail_no_step: redis_7, redis_8, valkey);
async fn keys_that_expire_meanwhile_fail_no_step(flavour: Flavour) {
    let scene = with_data(flavour, 1).await;
    let source = &scene.nodes[0];
    // The server leaves expired keys in their slots until a command names them.
    assert_eq!(source.call(&["DEBUG", "SET-ACTIVE-EXPIRE", "0"]).await, Resp::ok());
    populate(source, 64, 200, "n * 10").await;
    let job = scene.moves(json!({"target": 1, "slot": SLOTS})).await;
    scene.has_no_event("migration-failed").await;
    scene.has_lost_nothing().await;
    let batches = calls(source, "migrate").await;
    assert!(batches <= if flavour == Flavour::Redis7 { 64 * 8 } else { 0 }, "{batches}: {job}");
}

on_servers!(a_frozen_replica_gets_no_master_reported_down: redis_7, redis_8, valkey);
async fn a_frozen_replica_gets_no_master_reported_down(flavour: Flavour) {
    let nodes = RedisServer::start_many(6, &RedisOptions::new(flavour)).await;
    let mut scene = Scene::of(crate::scene::brisk(), nodes, 3).await;
    scene.fill(0..=63, 32).await;
    [2, 5].into_iter().for_each(|replica| scene.nodes[replica].pause());
    scene.moves(json!({"target": 1, "slot": SLOTS})).await;
    let (story, events) = (scene.story().await, scene.events().await.unwrap());
    for down in events.iter().filter(|it| it["kind"] == "node-down") {
        let names = |node: usize| down["text"].to_string().contains(&scene.nodes[node].addr());
        assert!(!names(0) && !names(3), "{story}");
    }
    assert_eq!(calls(&scene.nodes[0], "migrate").await > 0, flavour == Flavour::Redis7, "{story}");
    [2, 5].into_iter().for_each(|replica| scene.nodes[replica].resume());
    scene.has_lost_nothing().await;
}

/// A slow removal of the keys that have left stands in for a module. The server puts an import off for either.
#[tokio::test]
async fn an_import_that_the_server_puts_off_is_waited_for() {
    if lacks_redis_8() {
        return;
    }
    let scene = with_data(Flavour::Redis8, 1).await;
    let trim =
        async |delay| scene.nodes[0].call(&["DEBUG", "ASM-TRIM-METHOD", "active", delay]).await;
    assert_eq!(trim("-1").await, Resp::ok());
    scene.moves(json!({"target": 1, "slot": "0-3"})).await;
    let id = scene.migrate(json!({"target": 0, "slot": "0-3"})).await[0];
    throughout(Duration::from_secs(3), async || {
        let job = scene.job(id).await.unwrap();
        assert!(job["state"] != "done" && job["attempts"] == 0, "{job}");
    })
    .await;
    assert_eq!(trim("0").await, Resp::ok());
    scene.job_ends(id, "done").await;
    assert_eq!(calls(&scene.nodes[1], "migrate").await, 0);
    scene.has_lost_nothing().await;
}

on_servers!(the_replica_of_a_full_cache_keeps_to_its_limit: valkey);
async fn the_replica_of_a_full_cache_keeps_to_its_limit(flavour: Flavour) {
    let mut scene = with_data(flavour, 2).await;
    scene.fill(9_000..=9_063, 32).await;
    let (target, replica) = (&scene.nodes[2], &scene.nodes[3]);
    let limit = figure(target, "used_memory").await + MIB;
    for node in [target, replica] {
        config_set(node, "maxmemory-policy", "allkeys-lru").await;
        config_set(node, "maxmemory", &limit.to_string()).await;
    }
    scene.set(json!({"accept_evictions": true})).await;
    scene.moves(json!({"target": 1, "slot": SLOTS})).await;
    assert!(figure(target, "evicted_keys").await > 0);
    scene.is_copy(3, 2).await;
}

on_servers!(a_plan_says_why_its_keys_move_one_by_one: redis_7);
async fn a_plan_says_why_its_keys_move_one_by_one(flavour: Flavour) {
    let scene = with_data(flavour, 1).await;
    scene.answers(200, "PATCH", "/shards/0", json!({"weight": 50})).await;
    let said = portolan(&scene.group, "rebalance ns/c --policy even-slots").await;
    assert!(said.contains("key-by-key") && said.contains("needs Valkey 9 or Redis 8.4"), "{said}");
}
