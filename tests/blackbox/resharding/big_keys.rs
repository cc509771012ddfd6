//! A big key stalls a Redis that moves key by key. Portolan reckons a collection at 50 MiB a second.

use portolan_tests::{ClusterClient, Flavour, RedisOptions, Resp};
use serde_json::{Value, json};

use super::cluster::{MIB, refusals, two_shards};
use crate::scene::{Scene, assert_refused};
use crate::stage::{config_set, key_in};

/// The slot of the big key. The policies may move it and ten slots on each side.
const SLOT: u16 = 4_321;
const AROUND: &str = "4311-4331";

/// A stall of 320 ms: it is named, and needs no consent.
const NOTICEABLE_MIB: i64 = 16;

/// A stall of 1.2 s, which is more than half of the node timeout here.
const DANGEROUS_MIB: i64 = 60;

/// The setting that a refusal for a missing consent names.
const TIMEOUT: &str = "cluster-node-timeout";

/// Two shards. The first has a hash of this size in [`SLOT`], and small keys around it.
async fn with_hash(flavour: Flavour, mib: i64) -> Scene {
    let options = RedisOptions { node_timeout_ms: 2_000, ..RedisOptions::new(flavour) };
    let mut scene = two_shards(&options.with("appendonly", "no"), 1).await;
    scene.fill(SLOT - 10..=SLOT + 10, 2).await;
    let (key, mut client) = (key_in(SLOT), ClusterClient::of(&scene.nodes));
    let add = "return redis.call('HSET', KEYS[1], ARGV[1], string.rep('x', 1040000))";
    for field in 0..mib {
        client.call(&key, &["EVAL", add, "1", &key, &field.to_string()]).await.unwrap();
    }
    scene.set(json!({"excluded_slots": ["0-4310", "4332-16383"]})).await;
    scene
}

async fn has_its_hash(scene: &Scene, mib: i64) {
    let (key, mut client) = (key_in(SLOT), ClusterClient::of(&scene.nodes));
    assert_eq!(client.call(&key, &["HLEN", &key]).await, Ok(Resp::Integer(mib)));
    scene.has_lost_nothing().await;
}

fn warns_of_the_stall(answer: &Value) -> bool {
    let mut warnings =
        answer["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str);
    warnings.any(|it| it.contains("stall") && it.contains(&SLOT.to_string()))
}

/// The plan refuses the slot of the big key, and no other. Returns the reason.
#[track_caller]
fn leaves_out_the_slot(plan: &Value) -> &str {
    let [(slots, reason)] = refusals(plan)[..] else { panic!("not one refusal: {plan}") };
    assert_eq!(slots, SLOT.to_string(), "{plan}");
    assert_eq!(plan["size"]["slots"], 20, "{plan}");
    reason
}

#[tokio::test]
async fn a_plan_names_the_slot_that_will_stall_its_shard_and_moves_it() {
    let scene = with_hash(Flavour::Redis7, NOTICEABLE_MIB).await;
    let plan = scene.plan_to_drain(json!({})).await;
    assert!(warns_of_the_stall(&plan) && refusals(&plan).is_empty(), "{plan}");
    scene.act_on_plan(&plan["id"], "apply", json!({})).await;
    scene.plan_ends(&plan["id"], "done").await;
    has_its_hash(&scene, NOTICEABLE_MIB).await;
}

#[tokio::test]
async fn a_schedule_leaves_out_the_slot_that_would_stall_its_shard() {
    let scene = with_hash(Flavour::Redis7, NOTICEABLE_MIB).await;
    let plan = scene.scheduled_plan(json!({})).await;
    leaves_out_the_slot(&plan);
    scene.plan_ends(&plan["id"], "done").await;
    assert_eq!(scene.shards().await[0]["slot_ranges"], json!(["0-4310", "4321", "4332-8191"]));
    has_its_hash(&scene, NOTICEABLE_MIB).await;
}

#[tokio::test]
async fn a_plan_moves_a_key_that_would_outlast_the_node_timeout_only_with_consent() {
    let scene = with_hash(Flavour::Redis7, DANGEROUS_MIB).await;
    let plan = scene.plan_to_drain(json!({})).await;
    assert!(leaves_out_the_slot(&plan).contains(TIMEOUT), "{plan}");

    let plan = scene.plan_to_drain(json!({"accept": ["stall"]})).await;
    assert!(warns_of_the_stall(&plan) && refusals(&plan).is_empty(), "{plan}");
    scene.act_on_plan(&plan["id"], "apply", json!({})).await;
    scene.plan_ends(&plan["id"], "done").await;
    has_its_hash(&scene, DANGEROUS_MIB).await;
}

#[tokio::test]
async fn the_consent_to_a_stall_has_no_substitute_and_waives_nothing_else() {
    let scene = with_hash(Flavour::Redis7, DANGEROUS_MIB).await;
    let others = json!({"target": 1, "slot": AROUND, "force": true, "accept": ["emptied-keys"]});
    assert_refused(&scene.ask_to_migrate(json!({"target": 1, "slot": AROUND})).await, TIMEOUT);
    assert_refused(&scene.ask_to_migrate(others).await, TIMEOUT);

    let accepted = json!({"target": 1, "slot": AROUND, "accept": ["stall"]});
    config_set(&scene.nodes[1], "maxmemory", &(30 * MIB).to_string()).await;
    assert_refused(&scene.ask_to_migrate(accepted.clone()).await, "max_fill_percent");
    config_set(&scene.nodes[1], "maxmemory", "0").await;
    scene.moves(accepted).await;
    has_its_hash(&scene, DANGEROUS_MIB).await;
}

#[tokio::test]
async fn a_big_key_needs_no_consent_where_slots_move_atomically() {
    let scene = with_hash(Flavour::Valkey9, DANGEROUS_MIB).await;
    let plan = scene.plan_to_drain(json!({"dry_run": false})).await;
    assert!(!warns_of_the_stall(&plan) && refusals(&plan).is_empty(), "{plan}");
    scene.plan_ends(&plan["id"], "done").await;
    has_its_hash(&scene, DANGEROUS_MIB).await;
}
