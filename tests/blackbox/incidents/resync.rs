//! An old Kvrocks master returns with writes that its shard lacks. The nodes do not compare histories, which is their
//! default, so it would keep those and miss others.

use std::fs;
use std::time::Duration;

use portolan_tests::{eventually, needs_kvrocks};
use serde_json::json;

use crate::scene::{Scene, assert_counts};
use crate::stage::kvrocks;

const OLD: usize = 0;
const NEW: usize = 1;

/// How many writes only the old master has.
const LOST: usize = 30;

/// Returns when the replica has taken over and gone on, and the old master is still down.
async fn replaced() -> Scene {
    let mut scene = Scene::new(&kvrocks(), 1, 2).await;
    scene.write(100).await;
    scene.is_copy(NEW, OLD).await;
    scene.probed().await;
    // No probe sees the last writes: they can be counted only when their node returns.
    scene.daemon().pause();
    scene.nodes[NEW].kill();
    for n in 0..LOST {
        scene.offer(OLD, &format!("lost:{n}"), "value").await.unwrap();
    }
    scene.nodes[OLD].kill();
    scene.nodes[NEW].restart().await;
    scene.daemon().resume();
    scene.is_master(0, NEW).await;
    scene.write(2 * LOST).await;
    scene
}

/// Returns when the old master is back and marked.
async fn strayed() -> Scene {
    let mut scene = replaced().await;
    scene.nodes[OLD].restart().await;
    scene.event("needs-resync").await;
    scene
}

async fn is_trusted_again(scene: &Scene) {
    scene
        .until("the old master is no longer marked", async || {
            let node = scene.shown(OLD).await;
            let is_fit = node["needs_resync"] == false && node["status"]["state"] == "up";
            is_fit.then_some(()).ok_or(node.to_string())
        })
        .await;
}

#[tokio::test]
async fn an_old_master_becomes_a_full_replica_by_itself() {
    needs_kvrocks!();
    let mut scene = strayed().await;
    let load = scene.load(Duration::from_millis(20)).await;
    is_trusted_again(&scene).await;
    let report = load.stop().await;
    scene.is_copy(OLD, NEW).await;
    assert_counts(&scene.told("writes-lost").await, LOST);

    // The shard has a spare again.
    scene.nodes[NEW].kill();
    scene.is_master(0, OLD).await;
    assert_eq!(scene.missing().await, LOST);
    assert!(report.verify(&scene.seeds(), None).await.is_empty());
}

/// No probe sees the node with a low sequence.
#[tokio::test]
async fn the_mark_of_a_node_that_was_emptied_by_hand_clears_under_writes() {
    needs_kvrocks!();
    let mut scene = strayed().await;
    let load = scene.load(Duration::from_millis(20)).await;
    eventually("the old master follows", async || {
        scene.nodes[OLD].follows().await.ok_or("it does not")
    })
    .await;
    scene.daemon().pause();
    scene.nodes[OLD].kill();
    fs::remove_dir_all(scene.nodes[OLD].data().join("db")).unwrap();
    scene.nodes[OLD].restart().await;
    eventually("it has copied its master", async || {
        let last = scene.nodes[OLD].value("key:180").await?;
        last.ok_or("a key is missing".to_owned())
    })
    .await;
    scene.daemon().resume();

    is_trusted_again(&scene).await;
    load.stop().await;
    scene.is_copy(OLD, NEW).await;
}

#[tokio::test]
async fn a_replica_that_needs_a_resync_is_not_also_reported_as_behind() {
    needs_kvrocks!();
    let mut scene = replaced().await;
    // A new leader with this interval probes once, so nothing repairs the node afterwards.
    scene.set(json!({"probe_interval_ms": 600_000})).await;
    scene.group.kill9_all();
    scene.nodes[OLD].restart().await;
    scene.group.restart_all().await;
    scene.event("needs-resync").await;
    scene
        .until("the old master is linked", async || {
            let node = scene.shown(OLD).await;
            let is_linked = node["status"]["link"] == "up";
            is_linked.then_some(()).ok_or(node.to_string())
        })
        .await;
    scene.trouble("needs-resync").await;
    assert_eq!(scene.troubles("replica-behind").await, [""; 0]);
}
