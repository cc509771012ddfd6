//! A master of a Valkey cluster loses the other nodes and the member. Clients still reach it.

use std::sync::Arc;

use portolan_tests::{Flavour, Network, RedisOptions, RedisServer, Setup};
use serde_json::json;

use crate::scene::{Scene, assert_counts, brisk};
use crate::stage::{config_set, put};

/// The member has host 0, and the first master host 1.
const OTHERS: [u8; 6] = [0, 2, 3, 4, 5, 6];

/// Three shards of two nodes, whose masters wait so many seconds before they send a copy.
async fn cluster(sync_delay_s: &str) -> (Scene, Arc<Network>) {
    let network = Arc::new(Network::new(7));
    let options = RedisOptions { node_timeout_ms: 4_000, ..RedisOptions::new(Flavour::Valkey9) };
    let nodes = RedisServer::start_on(&network, 1..7, &options).await;
    let mut scene =
        Scene::of(Setup { network: Some(Arc::clone(&network)), ..brisk() }, nodes, 2).await;
    scene.write(100).await;
    scene.is_copy(1, 0).await;
    config_set(&scene.nodes[1], "repl-diskless-sync-delay", sync_delay_s).await;
    scene.probed().await;
    (scene, network)
}

fn cut(network: &Network) {
    network.cut_from(1, OTHERS);
    OTHERS.into_iter().for_each(|host| network.cut_from(host, [1]));
}

fn heal(network: &Network) {
    OTHERS.into_iter().for_each(|host| network.mend(host, 1));
}

async fn with_ten_stray_writes(sync_delay_s: &str) -> (Scene, Arc<Network>) {
    let (scene, network) = cluster(sync_delay_s).await;
    cut(&network);
    let mut client = scene.nodes[0].client().await;
    for n in 0..10 {
        assert_eq!(client.call(&["SET", &format!("{{b}}{n}"), "stray"]).await.text(), "OK");
    }
    scene.is_master(0, 1).await;
    (scene, network)
}

#[tokio::test]
async fn stray_writes_of_a_replaced_master_are_counted_while_it_waits_for_a_full_sync() {
    let (scene, network) = with_ten_stray_writes("60").await;
    heal(&network);
    let told = scene.told("writes-lost").await;
    assert!(told.contains("up to"), "{told}");
    assert_counts(&told, 10 * "*3\r\n$3\r\nSET\r\n$4\r\n{b}0\r\n$5\r\nstray\r\n".len());
}

#[tokio::test]
async fn a_loss_that_nobody_could_count_is_reported_by_the_next_leader() {
    let (mut scene, network) = with_ten_stray_writes("0").await;
    scene.group.kill9_all();
    heal(&network);
    scene.nodes[0].caught_up_with(&scene.nodes[1]).await;
    scene.group.restart_all().await;
    let told = scene.told("writes-lost").await;
    assert!(told.contains("an unknown number"), "{told}");
}

#[tokio::test]
async fn a_fenced_isolated_master_refuses_writes_and_no_loss_is_reported() {
    let (scene, network) = cluster("3").await;
    let fence_is = async |node: usize, count: &str| {
        let check = async || {
            let fence = scene.nodes[node].config("min-replicas-to-write").await;
            (fence == count).then_some(()).ok_or(fence)
        };
        scene.until(&format!("node {node} requires {count} replicas"), check).await;
    };
    // As on the side of the majority of the masters, nothing else stops its writes.
    config_set(&scene.nodes[0], "cluster-node-timeout", "600000").await;
    scene.set(json!({"min_replicas_to_write": 2})).await;
    fence_is(0, "1").await;
    cut(&network);
    scene.is_master(0, 1).await;
    put(&scene.nodes[1], "{b}", "the new master needs no replica").await;
    let reply = scene.nodes[0].call(&["SET", "{b}", "stray"]).await.text();
    assert!(reply.starts_with("NOREPLICAS"), "{reply}");
    config_set(&scene.nodes[0], "cluster-node-timeout", "4000").await;
    heal(&network);
    fence_is(1, "1").await;
    scene.has_lost_nothing().await;
    scene.set(json!({})).await;
    fence_is(1, "0").await;
}

#[tokio::test]
async fn a_site_with_the_majority_of_the_masters_is_warned_of() {
    let scene = Scene::new(&RedisOptions::new(Flavour::Valkey9), 1, 2).await;
    for (node, site) in ["east", "west"].into_iter().enumerate() {
        let path = format!("/nodes/{}", scene.nodes[node].id().await);
        scene.answers(200, "PATCH", &path, json!({"site": site})).await;
    }
    scene.warns("the site east has the majority of the masters", true).await;
    scene.set(json!({"min_replicas_to_write": 1})).await;
    scene.warns("the majority of the masters", false).await;
}

#[tokio::test]
async fn a_master_that_has_handed_over_takes_over_again_before_it_was_ever_linked() {
    let mut scene = Scene::new(&RedisOptions::new(Flavour::Valkey9), 3, 2).await;
    scene.write(100).await;
    config_set(&scene.nodes[0], "masterauth", "keeps it from its successor").await;
    scene.hand_over(0, 1).await;
    scene.probed().await;
    scene.nodes[1].kill();
    scene.is_master(0, 0).await;
    scene.has_lost_nothing().await;
}

/// Node 1 is like a new replica, to which gossip has not yet told the slots of its master.
async fn with_uninformed_replica(flavour: Flavour) -> Scene {
    let mut scene = Scene::new(&RedisOptions::new(flavour), 3, 2).await;
    scene.write(100).await;
    scene.is_copy(1, 0).await;
    scene.probed().await;
    scene
        .until("the replica forgets the slots", async || {
            let reply = scene.nodes[1].call(&["CLUSTER", "DELSLOTSRANGE", "0", "5000"]).await;
            reply.error().map_or(Ok(()), |error| Err(error.to_owned()))
        })
        .await;
    scene
}

#[tokio::test]
async fn a_handover_waits_until_the_successor_knows_the_slots_of_its_master() {
    let mut scene = with_uninformed_replica(Flavour::Valkey9).await;
    config_set(&scene.nodes[0], "masterauth", "keeps it from its successor").await;
    scene.hand_over(0, 1).await;
    scene.probed().await;
    scene.nodes[1].kill();
    scene.is_master(0, 0).await;
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn a_successor_that_does_not_know_the_slots_of_its_dead_master_gets_them() {
    for flavour in [Flavour::Valkey9, Flavour::Redis7] {
        let mut scene = with_uninformed_replica(flavour).await;
        scene.nodes[0].kill();
        scene.is_master(0, 1).await;
        scene.has_lost_nothing().await;
    }
}
