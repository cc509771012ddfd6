//! A replica that was never seen with its master's data.

use portolan_tests::{Flavour, ManagedCluster, RedisOptions, RedisServer};
use serde_json::json;

use crate::scene::{Scene, as_sentinels};

#[tokio::test]
async fn a_push_waits_for_a_new_replica_that_loads_its_data() {
    let options = RedisOptions::standalone(Flavour::Redis7)
        .with("repl-diskless-sync-delay", "1000")
        .with("rdbcompression", "no")
        .with("key-load-delay", "50000")
        .with("loading-process-events-interval-bytes", "1024");
    let scene = Scene::unmanaged(as_sentinels(1), RedisServer::start_many(2, &options).await).await;
    scene.create_from(&ManagedCluster::request(&scene.nodes, 2)).await;
    scene.set(json!({"probe_interval_ms": 600_000})).await;
    let mut loader = scene.nodes[1].client().await;
    loader.call(&["DEBUG", "POPULATE", "20", "key", "2000"]).await;
    loader.send(&["DEBUG", "RELOAD"]).await.unwrap();
    let reply = scene.answers(200, "POST", "/sync", json!({})).await;
    assert_eq!(reply.json()["pushed"]["failed"], json!([]), "{}", reply.body);
}
