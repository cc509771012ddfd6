//! The keys must fit into the target's master and replicas, when a move is planned and as it proceeds.

use portolan_tests::{Flavour, RedisOptions, RedisServer, Reply, Resp, needs_kvrocks};
use portolan_types::TroubleKind::MigrationFailed;
use serde_json::json;

use super::cluster::{MIB, SLOTS, VALUE_BYTES, figure, refusals, two_shards, with_data};
use crate::remedies::Remedy;
use crate::scene::Scene;
use crate::stage::{config_set, key_in, kvrocks, on_servers, put};

/// The setting that each refusal for size names.
const LIMIT: &str = "max_fill_percent";

/// Two shards of 8 MiB each.
async fn half_full(flavour: Flavour, per_shard: usize) -> Scene {
    let mut scene = with_data(flavour, per_shard).await;
    scene.fill(9_000..=9_063, 32).await;
    scene
}

/// Limits a node's memory so that half of [`SLOTS`] would fill it.
async fn leave_little_room(node: &RedisServer, policy: &str) {
    config_set(node, "maxmemory-policy", policy).await;
    config_set(node, "maxmemory", &(figure(node, "used_memory").await + 4 * MIB).to_string()).await;
}

#[track_caller]
fn assert_does_not_fit(reply: &Reply) {
    assert_eq!(reply.status, 409, "{}", reply.body);
    assert!(reply.body.contains(LIMIT), "{}", reply.body);
}

on_servers!(a_migration_that_does_not_fit_is_refused_and_a_smaller_one_runs: redis_7, redis_8, valkey);
async fn a_migration_that_does_not_fit_is_refused_and_a_smaller_one_runs(flavour: Flavour) {
    let scene = half_full(flavour, 1).await;
    leave_little_room(&scene.nodes[1], "allkeys-lru").await;
    for force in [false, true] {
        let request = json!({"target": 1, "slot": SLOTS, "force": force});
        assert_does_not_fit(&scene.ask_to_migrate(request).await);
    }

    scene.moves(json!({"target": 1, "slot": "0-3"})).await;
    scene.has_lost_nothing().await;
}

async fn a_drain_does_not_overfill_its_target(policy: &str) {
    let scene = half_full(Flavour::Redis7, 1).await;
    leave_little_room(&scene.nodes[1], policy).await;
    scene.set(json!({"excluded_slots": ["64-16383"]})).await;
    let plan = scene.plan_to_drain(json!({"dry_run": false})).await;
    assert!(refusals(&plan).iter().any(|(_, reason)| reason.contains(LIMIT)), "{plan}");

    for id in plan["moves"].as_array().unwrap().iter().filter_map(|it| it["migration"].as_u64()) {
        scene.job_ends(id, "done").await;
    }
    put(&scene.nodes[1], &key_in(9_000), "the target takes writes").await;
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn a_drain_evicts_no_key() {
    a_drain_does_not_overfill_its_target("allkeys-lru").await;
}

#[tokio::test]
async fn a_drain_does_not_stop_the_writes_of_its_target() {
    a_drain_does_not_overfill_its_target("noeviction").await;
}

#[tokio::test]
async fn a_schedule_does_not_overfill_its_target() {
    let scene = half_full(Flavour::Redis7, 1).await;
    leave_little_room(&scene.nodes[1], "allkeys-lru").await;
    scene.set(json!({"excluded_slots": ["64-16383"]})).await;
    let plan = scene.scheduled_plan(json!({})).await;
    assert!(refusals(&plan).iter().any(|(_, reason)| reason.contains(LIMIT)), "{plan}");
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn a_limit_at_the_replica_alone_refuses_a_migration() {
    let scene = half_full(Flavour::Redis7, 2).await;
    let (target, replica) = (&scene.nodes[2], &scene.nodes[3]);
    replica.caught_up_with(target).await;
    leave_little_room(replica, "allkeys-lru").await;
    let reply = scene.ask_to_migrate(json!({"target": 1, "slot": SLOTS})).await;
    assert_does_not_fit(&reply);
    assert!(reply.body.contains(&replica.addr()), "{}", reply.body);
}

on_servers!(a_migration_stops_at_a_slot_boundary_when_clients_fill_its_target: redis_7, redis_8, valkey);
async fn a_migration_stops_at_a_slot_boundary_when_clients_fill_its_target(flavour: Flavour) {
    let mut scene = half_full(flavour, 1).await;
    // The whole migration would leave the target 80 % full.
    let limit = (figure(&scene.nodes[1], "used_memory").await + 8 * MIB) * 100 / 80;
    config_set(&scene.nodes[1], "maxmemory-policy", "allkeys-lru").await;
    config_set(&scene.nodes[1], "maxmemory", &limit.to_string()).await;
    let request = json!({"target": 1, "slot": SLOTS, "max_bytes_per_s": MIB / 2});
    let id = scene.migrate(request).await[0];
    scene.job_has("moved a slot", id, |job| job["slots_done"].as_u64() > Some(0)).await;
    scene.fill(10_000..=10_047, 32).await;

    let job = scene.job_ends(id, "failed").await;
    assert!(job["reason"].to_string().contains(LIMIT), "{job}");
    assert_eq!(job["slots_done"], scene.counts().await[1] - 8_192, "{job}");
    scene.has_no_open_slot().await;
    scene.has_lost_nothing().await;

    config_set(&scene.nodes[1], "maxmemory", "0").await;
    Remedy::of(MigrationFailed, &scene.group.members[0], "resume").await.works().await;
    let done = job["slots_done"].as_u64();
    scene
        .until("the migration goes on", async || {
            let job = scene.job(id).await?;
            (job["slots_done"].as_u64() > done).then_some(()).ok_or(job.to_string())
        })
        .await;
}

on_servers!(a_cache_takes_slots_once_its_operator_accepts_evictions: redis_7, redis_8, valkey);
async fn a_cache_takes_slots_once_its_operator_accepts_evictions(flavour: Flavour) {
    let scene = half_full(flavour, 1).await;
    leave_little_room(&scene.nodes[1], "allkeys-lru").await;
    scene.set(json!({"accept_evictions": true})).await;
    scene.moves(json!({"target": 1, "slot": SLOTS})).await;
    assert_eq!(scene.counts().await, [8_192 - 64, 8_192 + 64]);
    put(&scene.nodes[1], &key_in(0), "the cache takes writes").await;
    scene.is_calm().await;
}

#[tokio::test]
async fn accepted_evictions_do_not_help_a_target_that_never_evicts() {
    let scene = half_full(Flavour::Redis7, 1).await;
    leave_little_room(&scene.nodes[1], "noeviction").await;
    scene.set(json!({"accept_evictions": true})).await;
    assert_does_not_fit(&scene.ask_to_migrate(json!({"target": 1, "slot": SLOTS})).await);
}

#[tokio::test]
async fn a_target_without_a_limit_takes_everything() {
    let scene = half_full(Flavour::Redis7, 1).await;
    scene.set(json!({LIMIT: 1})).await;
    scene.moves(json!({"target": 1, "slot": SLOTS})).await;
    scene.has_lost_nothing().await;
}

/// Kvrocks itself reports no size for keys that are still in its write buffer.
#[tokio::test]
async fn fresh_kvrocks_keys_have_a_size() {
    needs_kvrocks!();
    let mut scene = two_shards(&kvrocks(), 1).await;
    scene.fill(0..=63, 4).await;
    scene.set(json!({"excluded_slots": ["64-16383"]})).await;
    let plan = scene.plan_to_drain(json!({})).await;
    let moves = plan["moves"].as_array().unwrap().iter();
    let estimated: u64 = moves.filter_map(|it| it["estimated_bytes"].as_u64()).sum();
    let written = (64 * 4 * VALUE_BYTES) as u64;
    assert!((written / 2..written * 2).contains(&estimated), "{written} bytes: {plan}");
}

on_servers!(many_small_keys_count_with_their_overhead: redis_7, redis_8, valkey);
async fn many_small_keys_count_with_their_overhead(flavour: Flavour) {
    let scene = two_shards(&RedisOptions::new(flavour), 1).await;
    let (source, target) = (&scene.nodes[0], &scene.nodes[1]);
    scene.serves().await;
    let empty = figure(source, "used_memory").await;
    let script = "for n = 1, 200000 do redis.call('SET', '{b}' .. n, n, 'EX', 3600) end";
    assert_eq!(source.call(&["EVAL", script, "1", "{b}"]).await, Resp::Nil);
    // The keys alone would take nine tenths of the limit, and their values far less.
    let needed = figure(source, "used_memory").await - empty;
    config_set(target, "maxmemory-policy", "allkeys-lru").await;
    config_set(
        target,
        "maxmemory",
        &(figure(target, "used_memory").await + needed * 9 / 10).to_string(),
    )
    .await;
    scene.set(json!({LIMIT: 100})).await;
    assert_does_not_fit(&scene.ask_to_migrate(json!({"target": 1, "slot": "3300"})).await);

    config_set(target, "maxmemory", &(needed * 5).to_string()).await;
    scene.moves(json!({"target": 1, "slot": "3300"})).await;
    assert_eq!(target.call(&["DBSIZE"]).await.number(), 200_000);
}

on_servers!(a_hash_with_a_few_big_fields_has_its_real_size: redis_7, valkey);
async fn a_hash_with_a_few_big_fields_has_its_real_size(flavour: Flavour) {
    let scene = two_shards(&RedisOptions::new(flavour), 1).await;
    let source = &scene.nodes[0];
    scene.serves().await;
    let script = "for n = 1, 5000 do redis.call('HSET', KEYS[1], n, string.rep('x', n % 1000 == 0 and 1e6 or 70)) end";
    assert_eq!(source.call(&["EVAL", script, "1", "{b}"]).await, Resp::Nil);
    let real = source.call(&["MEMORY", "USAGE", "{b}", "SAMPLES", "0"]).await.number();
    let job = scene.moves(json!({"target": 1, "slot": "3300"})).await;
    let size = job["size"]["bytes"].as_i64().unwrap();
    assert!((size - real).abs() < real / 20, "{size} bytes for {real}");
}

on_servers!(balancing_by_memory_relieves_the_shard_with_the_lower_limit: redis_7);
async fn balancing_by_memory_relieves_the_shard_with_the_lower_limit(flavour: Flavour) {
    let mut scene = half_full(flavour, 1).await;
    let used = figure(&scene.nodes[0], "used_memory").await;
    for (node, limit) in scene.nodes.iter().zip([used - MIB / 2, 4 * used]) {
        config_set(node, "maxmemory", &limit.to_string()).await;
    }
    assert!(scene.offer(0, &key_in(200), "one more").await.is_err());
    let request = json!({"policy": "hot-slots", "settings": {"metric": "bytes"}, "dry_run": false});
    let plan = scene.rebalance(request).await;
    scene.plan_ends(&plan["id"], "done").await;
    scene.offer(0, &key_in(200), "one more").await.unwrap();
    scene.has_lost_nothing().await;
}
