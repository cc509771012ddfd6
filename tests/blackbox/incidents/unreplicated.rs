//! A master ends with writes that its replicas lack, or that only they still have.

use std::sync::Arc;

use portolan_tests::{Flavour, Network, RedisOptions, RedisServer, Setup, eventually};
use portolan_types::TroubleKind::{NodeDown, WritesLost};

use crate::remedies::Remedy;
use crate::scene::{Scene, as_sentinels, assert_counts};
use crate::stage::on_servers;

const KEYS: usize = 5_000;

/// A replica set whose master has stopped, with writes that did not reach its only replica.
async fn stopped_with_more(flavour: Flavour) -> Scene {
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
    // A master that stops waits for a connected replica, and its kernel would go on sending.
    scene.nodes[1].call(&["CLIENT", "KILL", "TYPE", "master"]).await;
    scene.nodes[0].call(&["CLIENT", "KILL", "TYPE", "slave"]).await;
    match flavour {
        // It would wait for its thread that feeds the replica, which is stuck in a write.
        Flavour::Kvrocks => scene.nodes[0].kill(),
        _ => scene.nodes[0].shut_down().await,
    }
    scene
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

#[tokio::test]
async fn a_master_that_does_not_return_is_replaced_and_its_writes_are_counted() {
    let scene = stopped_with_more(Flavour::Redis7).await;
    scene.is_master(0, 1).await;
    assert_counts(&scene.told("writes-lost").await, scene.missing().await);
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
