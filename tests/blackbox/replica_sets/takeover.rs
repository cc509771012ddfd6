//! Portolan takes a replica set over from running Sentinels.

use std::time::Duration;

use portolan_tests::{Flavour, RedisOptions, RedisSentinel, RedisServer, master_named_by};
use serde_json::json;

use super::by_hand;
use crate::scene::{Scene, as_sentinels, assert_refused, throughout};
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
    assert!(
        settings.contains(r#""failover_after":121"#),
        "30 s lie between 121 probes: {settings}"
    );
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

/// Three nodes under three Sentinels, imported while clients still ask those. Portolan alone would fail over within 2 s.
async fn watched(down_after: Duration) -> (Scene, Vec<RedisSentinel>) {
    let nodes = by_hand(&RedisOptions::standalone(Flavour::Redis7).with_config_file(), 3).await;
    let sentinels = RedisSentinel::watching(&nodes, "c", 3, down_after).await;
    let mut scene = Scene::unmanaged(as_sentinels(1), nodes).await;
    scene.answers(201, "POST", "/import", json!({"nodes": [scene.nodes[0].addr()]})).await;
    scene.write(20).await;
    scene.all_follow(0).await;
    (scene, sentinels)
}

#[tokio::test]
async fn a_stall_that_sentinels_sit_out_changes_no_master() {
    let (scene, sentinels) = watched(Duration::from_secs(30)).await;
    scene.nodes[0].pause();
    throughout(Duration::from_secs(5), async || scene.has_no_event("failover").await).await;
    scene.nodes[0].resume();
    scene.all_follow(0).await;
    assert_eq!(master_named_by(&sentinels[0].addr(), "c").await, Ok(scene.nodes[0].addr()));
    scene.refusal("leaves failovers to them").await;
    scene.warns("leaves failovers to them", true).await;
}

#[tokio::test]
async fn portolan_follows_the_failover_of_sentinels() {
    let (mut scene, sentinels) = watched(Duration::from_secs(3)).await;
    scene.nodes[0].kill();
    let theirs = scene.successor_of(0).await;
    let event = scene.told("failover").await;
    assert!(event.contains("as a Sentinel or an operator decided"), "{event}");
    sentinels_name(&scene, &sentinels, theirs).await;
    scene.write(20).await;
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn a_requested_failover_goes_through_the_sentinels_and_loses_nothing() {
    let (scene, sentinels) = watched(Duration::from_secs(30)).await;
    scene.event("authority").await;
    let request = json!({"preferred_node_id": scene.shown(2).await["id"]});
    assert_refused(&scene.fail_over(0, request).await, "replica-priority");
    let load = scene.load(Duration::from_millis(5)).await;
    let reply = scene.fail_over(0, json!({})).await;
    assert_eq!(reply.status, 200, "{}", reply.body);
    let theirs = scene.successor_of(0).await;
    sentinels_name(&scene, &sentinels, theirs).await;
    scene.has_served(load).await;
    scene.all_follow(theirs).await;
}

#[tokio::test]
async fn one_forgotten_sentinel_disables_nothing() {
    let (mut scene, mut sentinels) = watched(Duration::from_secs(30)).await;
    sentinels.truncate(1);
    scene.nodes[0].kill();
    scene.successor_of(0).await;
    let event = scene.told("failover").await;
    assert!(event.contains("voters cannot reach"), "{event}");
    scene.write(20).await;
    scene.has_lost_nothing().await;
}

async fn sentinels_name(scene: &Scene, sentinels: &[RedisSentinel], master: usize) {
    for sentinel in sentinels {
        let names_it = async || {
            let named = master_named_by(&sentinel.addr(), "c").await?;
            (named == scene.nodes[master].addr()).then_some(()).ok_or(named)
        };
        scene.until("the Sentinel names the same master", names_it).await;
    }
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
