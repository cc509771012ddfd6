//! Nodes, shards and whole clusters come under management.

use std::net::Ipv6Addr;

use portolan_tests::{Flavour, RedisOptions, RedisServer, needs_kvrocks};
use serde_json::{Value, json};

use crate::scene::Scene;
use crate::stage::{CLUSTER, kvrocks};

/// Sends a request about the cluster, which must succeed.
async fn request(scene: &Scene, method: &str, path: &str, body: Value) {
    let path = format!("{CLUSTER}{path}");
    let reply = scene.client().send_json(method, &path, &body).await;
    assert!(reply.status < 300, "{method} {path}: {}", reply.complaint());
}

async fn remove_node(scene: &Scene, node: usize) {
    let id = scene.shown(node).await["id"].take();
    let path = format!("/shards/0/nodes/{}", id.as_str().unwrap());
    request(scene, "DELETE", &path, Value::Null).await;
}

async fn add_node(scene: &Scene, node: usize) {
    let body = json!({"addr": scene.nodes[node].addr()});
    request(scene, "POST", "/shards/0/nodes", body).await;
}

#[tokio::test]
async fn kvrocks_on_ipv6_is_imported_and_failed_over() {
    needs_kvrocks!();
    let options = RedisOptions { host: Ipv6Addr::LOCALHOST.into(), ..kvrocks() };
    let mut scene = Scene::new(&options, 1, 2).await;
    scene.write(100).await;
    request(&scene, "DELETE", "", Value::Null).await;
    let seed = json!({"nodes": [scene.nodes[1].addr()]});
    request(&scene, "POST", "/import", seed).await;
    assert_eq!(scene.master(0).await, Ok(scene.nodes[0].addr()));

    scene.nodes[1].caught_up_with(&scene.nodes[0]).await;
    scene.all_up().await;
    scene.nodes[0].kill();
    scene.is_master(0, 1).await;
    scene.has_lost_nothing().await;
}

/// `FLUSHALL` leaves the node's sequence as it is, so it looks like a replica that lacks only the newer writes.
#[tokio::test]
async fn kvrocks_that_is_added_again_after_flushall_gets_all_keys() {
    needs_kvrocks!();
    let mut scene = Scene::new(&kvrocks(), 1, 2).await;
    scene.write(300).await;
    scene.is_copy(1, 0).await;
    remove_node(&scene, 1).await;
    assert_eq!(scene.nodes[1].call(&["FLUSHALL"]).await.text(), "OK");
    scene.write(300).await;
    add_node(&scene, 1).await;

    // From the moment at which it counts as a spare, it must be one.
    scene.all_up().await;
    scene.is_calm().await;
    scene.nodes[0].kill();
    scene.is_master(0, 1).await;
    scene.has_lost_nothing().await;
}

/// The cluster's master, and two servers that are in no cluster.
async fn with_spares(options: &RedisOptions) -> Scene {
    let mut scene = Scene::new(options, 1, 1).await;
    scene.write(100).await;
    let spares = RedisServer::start_many(2, options).await;
    scene.nodes.extend(spares);
    scene
}

async fn add_shard(scene: &Scene, node: usize) {
    let body = json!({"nodes": [scene.nodes[node].addr()]});
    request(scene, "POST", "/shards", body).await;
}

#[tokio::test]
async fn nodes_and_shards_that_come_and_go_leave_events() {
    let scene = with_spares(&RedisOptions::new(Flavour::Valkey9)).await;
    let names = async |kind: &str, words: &str| {
        assert_eq!(scene.count_events(kind).await, 1, "events {kind}");
        let told = scene.told(kind).await;
        assert!(told.contains(words), "{told}");
    };
    add_node(&scene, 1).await;
    names("node-added", &scene.nodes[1].addr()).await;
    add_shard(&scene, 2).await;
    names("shard-added", "shard 1").await;
    remove_node(&scene, 1).await;
    names("node-removed", &scene.nodes[1].addr()).await;
    request(&scene, "DELETE", "/shards/1", Value::Null).await;
    names("shard-removed", "shard 1").await;
}

#[tokio::test]
async fn new_nodes_and_shards_need_no_password_that_the_cluster_has() {
    needs_kvrocks!();
    let scene = with_spares(&kvrocks().with_password("secret")).await;
    add_node(&scene, 1).await;
    add_shard(&scene, 2).await;
    scene.is_copy(1, 0).await;
    let id = scene.migrate(json!({"slot": "0-8191", "target": 1})).await[0];
    scene.job_is(id, "done").await;
    scene.has_lost_nothing().await;
}
