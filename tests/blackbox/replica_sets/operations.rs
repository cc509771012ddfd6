//! What an operator does with a replica set.

use std::time::Duration;

use portolan_tests::{
    CLUSTERS, ClusterClient, ClusterLoad, Flavour, ManagedCluster, RedisOptions, RedisServer,
    needs_kvrocks,
};
use serde_json::{Value, json};

use super::{by_hand, idle_client, is_disconnected};
use crate::scene::{Scene, as_sentinels, assert_refused};
use crate::stage::{CLUSTER, put};

async fn is_imported_and_operated(options: RedisOptions) {
    let options = options.with_password("a-password");
    let mut scene = Scene::unmanaged(as_sentinels(1), by_hand(&options, 2).await).await;
    scene.offer(0, "before", "the import").await.unwrap();
    let create = ManagedCluster::request(&scene.nodes[..1], 1);
    assert_refused(&scene.client().post(CLUSTERS, &create).await, &scene.nodes[0].addr());

    // A replica leads to the others, and the application notices nothing.
    let mut application = idle_client(&scene.nodes[0]).await;
    let seed = json!({"nodes": [scene.nodes[1].addr()], "password": options.password});
    scene.answers(201, "POST", "/import", seed).await;
    assert_eq!(scene.view().await["mode"], "replica-set");
    scene.write(50).await;
    scene.all_follow(0).await;
    assert_eq!(application.call(&["GET", "before"]).await.text(), "the import");

    gains_a_replica(&mut scene, options).await;
    fails_over_under_writers(&scene).await;
    is_disconnected(application).await;

    let id = scene.shown(0).await["id"].take();
    let path = format!("/shards/0/nodes/{}", id.as_str().unwrap());
    scene.answers(200, "DELETE", &path, Value::Null).await;
    let removed = scene.nodes.remove(0);
    scene
        .until("the removed node follows nobody", async || {
            removed.follows().await.map_or(Ok(()), Err)
        })
        .await;
    drop(removed);
    scene.write(10).await;
    scene.all_follow(0).await;
    scene.is_calm().await;
    scene.has_lost_nothing().await;
}

/// A server with keys is refused, since it would drop them as a replica.
async fn gains_a_replica(scene: &mut Scene, options: RedisOptions) {
    let mut node = RedisServer::start(options).await;
    let request = json!({"addr": node.addr()});
    put(&node, "its", "own").await;
    let path = format!("{CLUSTER}/shards/0/nodes");
    assert_refused(&scene.client().post(&path, &request).await, &node.addr());
    assert_eq!(node.value("its").await, Ok(Some("own".to_owned())));

    node.wipe();
    node.restart().await;
    scene.answers(409, "POST", "/shards", json!({"nodes": [node.addr()]})).await;
    scene.answers(201, "POST", "/shards/0/nodes", request).await;
    scene.nodes.push(node);
    scene.all_follow(0).await;
}

/// The writers use any node that takes writes, so a moment with two masters would lose some.
async fn fails_over_under_writers(scene: &Scene) {
    let client = ClusterClient::of(&scene.nodes);
    let load = ClusterLoad::start_like(&client, 3, Duration::from_millis(5));
    for node in [2, 1] {
        load.goes_on_for(50).await;
        scene.hand_over(0, node).await;
    }
    scene.has_served(load).await;
}

#[tokio::test]
async fn redis_is_imported_and_operated() {
    is_imported_and_operated(RedisOptions::standalone(Flavour::Redis7).with_config_file()).await;
}

#[tokio::test]
async fn valkey_is_imported_and_operated() {
    is_imported_and_operated(RedisOptions::standalone(Flavour::Valkey9)).await;
}

#[tokio::test]
async fn kvrocks_is_imported_and_operated() {
    needs_kvrocks!();
    is_imported_and_operated(RedisOptions::standalone(Flavour::Kvrocks).with_config_file()).await;
}

#[tokio::test]
async fn kvrocks_that_cannot_refuse_writes_does_not_hand_over() {
    needs_kvrocks!();
    let options = RedisOptions::standalone(Flavour::Kvrocks).with("slave-read-only", "no");
    let mut scene = Scene::replica_set(&options, 2).await;
    scene.write(10).await;
    scene.all_follow(0).await;
    assert_refused(&scene.fail_over(0, json!({})).await, "slave-read-only");
    scene.offer(0, "after", "the refusal").await.unwrap();
    scene.all_follow(0).await;
    scene.has_lost_nothing().await;
}
