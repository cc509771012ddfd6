//! A target that refuses writes costs no key, and keeps its `min-replicas-to-write`.

use portolan_tests::{Flavour, RedisOptions, RedisServer, Resp, eventually, lacks_redis_8};
use serde_json::json;

use super::cluster::{MIB, SLOTS, two_shards, with_data};
use crate::scene::Scene;
use crate::stage::{CLUSTER, config_set, on_servers, save_until};

const SETTING: &str = "min-replicas-to-write";

impl Scene {
    /// Waits until the target has refused keys or the migration has ended. Clients then read every key, and the target
    /// still refuses their writes.
    async fn survives_refusal(&self, id: u64, target: &RedisServer) {
        self.job_has("been refused, or ended", id, |job| {
            job["state"] == "done" || job["reason"].to_string().contains("NOREPLICAS")
        })
        .await;
        self.has_lost_nothing().await;
        assert_eq!(target.info("min_slaves_good_slaves").await.as_deref(), Some("0"));
    }

    /// The migration ends once the operator lets the target take writes.
    async fn goes_on_without_setting(&self, id: u64, target: &RedisServer) {
        config_set(target, SETTING, "0").await;
        // The migration may have used up its attempts, or need no more.
        self.client().post(&format!("{CLUSTER}/migrations/{id}/resume"), &json!({})).await;
        self.job_ends(id, "done").await;
        self.has_no_open_slot().await;
        self.has_lost_nothing().await;
    }
}

on_servers!(a_target_that_has_no_replica_yet_costs_no_key: redis_8, valkey);
async fn a_target_that_has_no_replica_yet_costs_no_key(flavour: Flavour) {
    let scene = with_data(flavour, 1).await;
    config_set(&scene.nodes[1], SETTING, "1").await;
    let id = scene.migrate(json!({"target": 1, "slot": SLOTS})).await[0];
    scene.survives_refusal(id, &scene.nodes[1]).await;
    scene.goes_on_without_setting(id, &scene.nodes[1]).await;
}

#[tokio::test]
async fn a_target_that_hides_its_settings_costs_no_key() {
    if lacks_redis_8() {
        return;
    }
    let scene = with_data(Flavour::Redis8, 1).await;
    config_set(&scene.nodes[1], SETTING, "1").await;
    for node in &scene.nodes {
        assert_eq!(node.call(&["ACL", "SETUSER", "default", "-config|get"]).await, Resp::ok());
    }
    let id = scene.migrate(json!({"target": 1, "slot": SLOTS})).await[0];
    scene.survives_refusal(id, &scene.nodes[1]).await;
}

on_servers!(a_target_whose_replica_dies_costs_no_key: redis_8, valkey);
async fn a_target_whose_replica_dies_costs_no_key(flavour: Flavour) {
    let mut scene = with_data(flavour, 2).await;
    config_set(&scene.nodes[2], SETTING, "1").await;
    let request = json!({"target": 1, "slot": SLOTS, "force": true, "max_bytes_per_s": MIB});
    let id = scene.migrate(request).await[0];
    scene.job_has("moved a slot", id, |job| job["slots_done"].as_u64() > Some(0)).await;
    scene.nodes[3].kill();
    scene.survives_refusal(id, &scene.nodes[2]).await;
}

#[tokio::test]
async fn a_target_that_gets_the_setting_between_two_steps_costs_no_key() {
    if lacks_redis_8() {
        return;
    }
    let scene = with_data(Flavour::Redis8, 1).await;
    let id = scene.migrate(json!({"target": 1, "slot": SLOTS, "max_bytes_per_s": MIB})).await[0];
    scene.job_has("moved a slot", id, |job| job["slots_done"].as_u64() > Some(0)).await;
    scene.answers(200, "POST", &format!("/migrations/{id}/pause"), json!({})).await;
    scene.job_is(id, "paused").await;
    config_set(&scene.nodes[1], SETTING, "1").await;
    scene.answers(200, "POST", &format!("/migrations/{id}/resume"), json!({})).await;
    scene.survives_refusal(id, &scene.nodes[1]).await;
    scene.goes_on_without_setting(id, &scene.nodes[1]).await;
}

/// Starts an atomic step that takes seconds, and returns when its first keys have arrived.
async fn in_slow_step() -> (Scene, u64) {
    let scene = with_data(Flavour::Redis8, 1).await;
    config_set(&scene.nodes[0], "rdb-key-save-delay", "20000").await;
    let id = scene.migrate(json!({"target": 1, "slot": "0-7"})).await[0];
    let has_keys = async || scene.nodes[1].info("db0").await.ok_or("it has none".to_owned());
    scene.until("the target has keys", has_keys).await;
    (scene, id)
}

#[tokio::test]
async fn a_target_that_gets_the_setting_during_a_step_costs_no_key() {
    if lacks_redis_8() {
        return;
    }
    let (scene, id) = in_slow_step().await;
    config_set(&scene.nodes[1], SETTING, "1").await;
    scene.survives_refusal(id, &scene.nodes[1]).await;
    config_set(&scene.nodes[0], "rdb-key-save-delay", "0").await;
    scene.goes_on_without_setting(id, &scene.nodes[1]).await;
}

#[tokio::test]
async fn keys_that_a_target_drops_while_the_leader_stands_still_are_reported() {
    if lacks_redis_8() {
        return;
    }
    let (scene, _) = in_slow_step().await;
    scene.daemon().pause();
    config_set(&scene.nodes[1], SETTING, "1").await;
    eventually("the servers have completed the step", async || {
        let view = scene.nodes[0].call(&["CLUSTER", "NODES"]).await.text();
        view.contains("connected 0-7 ").then_some(()).ok_or(view)
    })
    .await;
    scene.daemon().resume();
    let (missing, trouble) = (scene.missing().await, scene.trouble("writes-lost").await);
    assert!(missing > 0);
    let count = format!("has refused keys or writes, up to {missing} of them");
    assert!(trouble.contains(&count), "{missing}: {trouble}");
}

// Both servers crash if an import arrives while their last snapshot has failed.
on_servers!(no_slot_moves_to_a_target_whose_snapshot_has_failed: redis_7, redis_8, valkey);
async fn no_slot_moves_to_a_target_whose_snapshot_has_failed(flavour: Flavour) {
    let options =
        RedisOptions::new(flavour).with("save", "3600 1").with("dbfilename", "blocked.rdb");
    let mut scene = two_shards(&options, 1).await;
    scene.fill(0..=63, 32).await;
    let target = &scene.nodes[1];
    let snapshot = target.data().join("blocked.rdb");
    std::fs::create_dir(&snapshot).unwrap();
    save_until(target, "err").await;
    let id = scene.migrate(json!({"target": 1, "slot": SLOTS})).await[0];
    let job = scene
        .job_has("a reason", id, |job| job["reason"].to_string().contains("refuses writes"))
        .await;
    assert_eq!((&job["state"], target.keys().await.len()), (&json!("queued"), 0));

    std::fs::remove_dir(snapshot).unwrap();
    save_until(target, "ok").await;
    scene.job_ends(id, "done").await;
    scene.has_lost_nothing().await;
}
