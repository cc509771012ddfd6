//! A master ends with writes that its replicas lack, or that only they still have.

use std::sync::Arc;
use std::time::Duration;

use portolan_tests::{Flavour, Network, RedisOptions, RedisServer, Setup, eventually};
use portolan_types::TroubleKind::{NoReplica, NodeDown, WritesLost};
use serde_json::json;

use crate::remedies::Remedy;
use crate::scene::{Scene, as_sentinels, assert_counts, portolan};
use crate::stage::{CLUSTER, on_servers};

const KEYS: usize = 5_000;

/// A replica set whose master has stopped, with writes that did not reach its only replica.
async fn stopped_with_more(flavour: Flavour) -> Scene {
    let mut scene = with_more(flavour).await;
    stop_master(&mut scene).await;
    scene
}

async fn with_more(flavour: Flavour) -> Scene {
    let network = Arc::new(Network::new(3));
    let options = RedisOptions::standalone(flavour).with_config_file();
    let nodes = RedisServer::start_on(&network, 1..3, &options).await;
    let mut scene = Scene::of(Setup { network: Some(network), ..as_sentinels(1) }, nodes, 2).await;
    scene.write(10).await;
    scene.all_follow(0).await;
    scene.nodes[1].cut_from(&scene.nodes[0]);
    scene.write(KEYS).await;
    scene.probed().await;
    scene.probed().await;
    scene
}

async fn stop_master(scene: &mut Scene) {
    // A master that stops waits for a connected replica, and its kernel would go on sending.
    scene.nodes[1].call(&["CLIENT", "KILL", "TYPE", "master"]).await;
    scene.nodes[0].call(&["CLIENT", "KILL", "TYPE", "slave"]).await;
    match scene.nodes[0].flavour() {
        // It would wait for its thread that feeds the replica, which is stuck in a write.
        Flavour::Kvrocks => scene.nodes[0].kill(),
        _ => scene.nodes[0].shut_down().await,
    }
}

on_servers!(without_portolan_a_short_stop_loses_no_write: redis_7, valkey, kvrocks);
async fn without_portolan_a_short_stop_loses_no_write(flavour: Flavour) {
    let mut scene = with_more(flavour).await;
    scene.group.members[0].kill9();
    stop_master(&mut scene).await;
    scene.nodes[1].reconnect_to(&scene.nodes[0]);
    scene.nodes[0].restart().await;
    for node in &scene.nodes {
        eventually("the node has all writes", async || {
            let keys = node.keys().await.len();
            (keys == KEYS + 10).then_some(()).ok_or(keys.to_string())
        })
        .await;
    }
}

on_servers!(a_master_with_unreplicated_writes_in_its_files_is_awaited: redis_7, valkey, kvrocks);
async fn a_master_with_unreplicated_writes_in_its_files_is_awaited(flavour: Flavour) {
    let mut scene = stopped_with_more(flavour).await;
    let advice =
        Remedy::of(NodeDown, &scene.group.members[0], "failover ns/c 0 --force").await.message;
    assert!(advice.contains("the master has 30 s to return"), "{advice}");
    let event = scene.told("failover-refused").await;
    assert!(event.contains("`portolan failover ns/c 0 --force`"), "{event}");

    scene.nodes[1].reconnect_to(&scene.nodes[0]);
    scene.nodes[0].restart().await;
    scene.all_follow(0).await;
    scene.has_no_event("failover").await;
    scene.has_lost_nothing().await;
    scene.is_calm().await;
}

on_servers!(a_master_that_returns_too_late_keeps_its_writes_until_their_loss_is_accepted: redis_7, valkey, kvrocks);
async fn a_master_that_returns_too_late_keeps_its_writes_until_their_loss_is_accepted(
    flavour: Flavour,
) {
    let mut scene = stopped_with_more(flavour).await;
    scene.is_master(0, 1).await;
    assert_counts(&scene.told("writes-lost").await, scene.missing().await);
    assert!(scene.trouble("writes-lost").await.contains("keeps them"));

    scene.nodes[1].reconnect_to(&scene.nodes[0]);
    scene.nodes[0].restart().await;
    let refuses = async || {
        scene.nodes[0].call(&["DEL", "nothing"]).await.error().map(drop).ok_or(String::new())
    };
    scene.until("the old master refuses writes", refuses).await;
    // Neither the leader nor a request may make it copy its successor.
    for _ in 0..3 {
        scene.client().post(&format!("{CLUSTER}/sync?force=true"), &json!(null)).await;
        scene.probed().await;
        assert_eq!(scene.nodes[0].keys().await.len(), KEYS + 10, "{}", scene.story().await);
    }

    Remedy::of(WritesLost, &scene.group.members[0], "--accept-loss").await.works().await;
    scene.is_copy(0, 1).await;
    scene.is_calm().await;
}

on_servers!(the_writes_of_a_master_that_returns_too_late_can_be_chosen: redis_7, kvrocks);
async fn the_writes_of_a_master_that_returns_too_late_can_be_chosen(flavour: Flavour) {
    let mut scene = stopped_with_more(flavour).await;
    scene.is_master(0, 1).await;
    scene.nodes[1].reconnect_to(&scene.nodes[0]);
    scene.nodes[0].restart().await;
    // Kvrocks answers nothing while it changes its master, which it does once to be fenced and once to be held.
    let is_held = async || {
        let status = scene.shown(0).await["status"].clone();
        (status["role"] == "slave").then_some(()).ok_or(status.to_string())
    };
    scene.until("it has its topology", is_held).await;
    Remedy::of(WritesLost, &scene.group.members[0], "--keep-data").await.works().await;
    scene.is_copy(1, 0).await;
    assert_eq!(scene.missing().await, 0);
    scene.is_calm().await;
}

/// Cuts the master of a new set off, and offers it a write every 50 ms for ten seconds. Returns how many it has taken.
async fn writes_taken_behind_a_cut(declines_fence: bool) -> (Scene, usize) {
    let network = Arc::new(Network::new(4));
    let options = RedisOptions::standalone(Flavour::Redis7).with_config_file();
    let nodes = RedisServer::start_on(&network, 1..4, &options).await;
    let mut scene =
        Scene::of(Setup { network: Some(network.clone()), ..as_sentinels(1) }, nodes, 3).await;
    scene.all_follow(0).await;
    scene.needs_replicas("1").await;
    if declines_fence {
        portolan(&scene.group, "cluster set ns/c --min-replicas-to-write 0").await;
        scene.needs_replicas("0").await;
    }
    let others = [0, 2, 3];
    others.into_iter().for_each(|host| network.cut(host, 1));
    let mut taken = 0;
    for number in 0..200 {
        taken += usize::from(scene.offer(0, &format!("behind-{number}"), "cut").await.is_ok());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let successor = scene.successor_of(0).await;
    others.into_iter().for_each(|host| network.mend(host, 1));
    scene.is_copy(0, successor).await;
    (scene, taken)
}

#[tokio::test]
async fn a_new_set_is_fenced_and_overwritten_writes_stay_a_trouble() {
    let ((scene, taken), (_, unfenced)) =
        tokio::join!(writes_taken_behind_a_cut(false), writes_taken_behind_a_cut(true));
    assert!(unfenced == 200 && (1..150).contains(&taken), "{taken} and {unfenced}");
    assert_eq!(scene.missing().await, taken);
    Remedy::of(WritesLost, &scene.group.members[0], "--accept-loss").await.works().await;
    scene.is_calm().await;
}

#[tokio::test]
async fn a_shard_without_a_replica_is_a_notice() {
    let options = RedisOptions::new(Flavour::Redis7);
    let scene = Scene::new(&options, 1, 1).await;
    let replica = RedisServer::start(options).await;
    let remedy = Remedy::of(NoReplica, &scene.group.members[0], "node add").await;
    remedy.with("HOST:PORT", &replica.addr()).works().await;
    assert_eq!(scene.troubles("no-replica").await, [""; 0]);
}

on_servers!(a_restart_from_a_snapshot_that_nobody_watched_is_a_loss: redis_7, valkey);
async fn a_restart_from_a_snapshot_that_nobody_watched_is_a_loss(flavour: Flavour) {
    let options = RedisOptions::standalone(flavour).with_config_file();
    let mut scene =
        Scene::replica_set(&options.with("appendonly", "no").with("save", "3600 1"), 2).await;
    scene.write(10).await;
    scene.all_follow(0).await;

    scene.daemon().pause();
    for (key, is_saved) in [("saved", true), ("unsaved", false)] {
        scene.offer(0, key, "confirmed").await.unwrap();
        if is_saved {
            assert_eq!(scene.nodes[0].call(&["SAVE"]).await.text(), "OK");
        }
    }
    scene.nodes[1].caught_up_with(&scene.nodes[0]).await;
    scene.nodes[0].restart().await;
    // Without Portolan, the replica now copies the loss.
    eventually("the replica has lost the write", async || {
        let value = scene.nodes[1].value("unsaved").await?;
        value.map_or(Ok(()), Err)
    })
    .await;
    scene.daemon().resume();

    let remedy = Remedy::of(WritesLost, &scene.group.members[0], "--accept-loss").await;
    assert!(remedy.message.contains("an unknown number of writes"), "{}", remedy.message);
    assert_eq!(scene.missing().await, 1);
    remedy.works().await;
    scene.all_follow(0).await;
}
