//! Portolan takes a replica set over from running Sentinels.

use std::time::Duration;

use portolan_tests::{Flavour, RedisOptions, RedisSentinel, RedisServer};
use serde_json::json;

use super::by_hand;
use crate::scene::{Scene, as_sentinels, assert_refused};
use crate::stage::CLUSTER;

#[tokio::test]
async fn sentinels_are_followed_and_warned_of_until_they_stop() {
    let nodes = by_hand(&RedisOptions::standalone(Flavour::Redis7), 3).await;
    let sentinels = RedisSentinel::watching(&nodes, "c", 2, Duration::from_secs(30)).await;
    let mut scene = Scene::unmanaged(as_sentinels(1), nodes).await;
    scene.offer(0, "before", "the import").await.unwrap();

    let addr = sentinels[0].addr();
    let mistyped = json!({"sentinel": {"addr": addr, "master_name": "mistyped"}});
    let path = format!("{CLUSTER}/import");
    assert_refused(&scene.client().post(&path, &mistyped).await, "mistyped");
    scene.answers(201, "POST", "/import", json!({"sentinel": {"addr": addr}})).await;
    assert_eq!(scene.statuses().await.unwrap().len(), 3);
    let settings = scene.client().get(&format!("{CLUSTER}/settings")).await.body;
    assert!(settings.contains(r#""failover_after":120"#), "30 s are 120 probes: {settings}");
    scene.set(json!({})).await;
    scene.warns("Sentinel", true).await;
    scene.write(20).await;
    scene.all_follow(0).await;

    let reply = sentinels[0].call(&["SENTINEL", "FAILOVER", "c"]).await;
    assert_eq!(reply.text(), "OK");
    let theirs = scene.successor_of(0).await;
    let chosen = format!("+selected-slave slave {}", scene.nodes[theirs].addr());
    assert!(sentinels[0].log().contains(&chosen), "{}", sentinels[0].log());
    scene.write(20).await;
    scene.all_follow(theirs).await;

    drop(sentinels);
    scene.warns("Sentinel", false).await;
    scene.all_follow(theirs).await;
    scene.nodes[theirs].kill();
    scene.successor_of(theirs).await;
    scene.write(20).await;
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn a_master_that_is_imported_through_loopback_keeps_the_address_that_its_replicas_know() {
    let options =
        RedisOptions { host: [127, 0, 0, 2].into(), ..RedisOptions::standalone(Flavour::Redis7) };
    let nodes = by_hand(&options.with("bind", "127.0.0.2 127.0.0.1"), 2).await;
    let scene = Scene::unmanaged(as_sentinels(1), nodes).await;
    let seed = format!("127.0.0.1:{}", scene.nodes[0].port());
    scene.answers(201, "POST", "/import", json!({"nodes": [seed]})).await;
    assert_eq!(scene.statuses().await.unwrap().len(), 2);
    scene.all_follow(0).await;
}

#[tokio::test]
async fn a_replica_that_nobody_has_added_is_named() {
    let options = RedisOptions::standalone(Flavour::Valkey9);
    let scene = Scene::replica_set(&options, 2).await;
    let newcomer = RedisServer::start(options).await;
    newcomer.replicate(&scene.nodes[0]).await;
    let advice = format!("portolan node add ns/c 0 {}", newcomer.addr());
    scene.warns(&advice, true).await;
    scene.answers(201, "POST", "/shards/0/nodes", json!({"addr": newcomer.addr()})).await;
    scene.warns(&advice, false).await;
}
