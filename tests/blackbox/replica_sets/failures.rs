//! Whichever node is the master dies, hangs, returns empty, and at last is replaced by a stranger.

use std::collections::BTreeMap;

use portolan_tests::{Flavour, RedisOptions, RedisServer, needs_kvrocks};

use super::{idle_client, is_disconnected};
use crate::scene::{Scene, portolan};
use crate::stage::{config_set, put};

async fn outlives_its_masters(options: RedisOptions) {
    let mut scene = Scene::replica_set(&options, 3).await;
    let id = scene.shown(0).await["id"].take();
    is_whole(&mut scene, 0).await;

    scene.nodes[0].kill();
    let second = scene.successor_of(0).await;
    scene.write(20).await;
    scene.nodes[0].restart().await;
    is_whole(&mut scene, second).await;
    assert_eq!(scene.shown(0).await["id"], id);

    let application = idle_client(&scene.nodes[second]).await;
    scene.nodes[second].pause();
    let third = scene.successor_of(second).await;
    scene.write(20).await;
    scene.nodes[second].resume();
    is_disconnected(application).await;
    is_whole(&mut scene, third).await;

    scene.nodes[third].wipe();
    scene.nodes[third].restart().await;
    let fourth = scene.successor_of(third).await;
    is_whole(&mut scene, fourth).await;

    leaves_a_stranger_alone(&mut scene, fourth, options).await;
}

async fn is_whole(scene: &mut Scene, master: usize) {
    scene.write(20).await;
    scene.all_follow(master).await;
    scene.has_lost_nothing().await;
    scene.is_calm().await;
}

/// The replicas must not copy the stranger, nor the stranger them.
async fn leaves_a_stranger_alone(scene: &mut Scene, master: usize, options: RedisOptions) {
    let other = RedisServer::start(options).await;
    put(&other, "its", "own").await;
    scene.nodes[master].give_way_to(other).await;
    let mut its_client = idle_client(&scene.nodes[master]).await;
    scene.successor_of(master).await;
    scene.write(20).await;
    scene.probed().await;

    scene.has_lost_nothing().await;
    assert_eq!(scene.shown(master).await["outage"], "stranger");
    let stranger = &scene.nodes[master];
    assert_eq!(stranger.follows().await, None);
    let own = BTreeMap::from([("its".to_owned(), "own".to_owned())]);
    assert_eq!(stranger.contents().await, Ok(own));
    assert_eq!(its_client.call(&["SET", "its", "next"]).await.text(), "OK");
}

#[tokio::test]
async fn redis_without_a_file_outlives_its_masters() {
    outlives_its_masters(RedisOptions::standalone(Flavour::Redis7)).await;
}

#[tokio::test]
async fn valkey_with_a_file_outlives_its_masters() {
    outlives_its_masters(RedisOptions::standalone(Flavour::Valkey9).with_config_file()).await;
}

#[tokio::test]
async fn kvrocks_without_a_file_outlives_its_masters() {
    needs_kvrocks!();
    outlives_its_masters(RedisOptions::standalone(Flavour::Kvrocks)).await;
}

#[tokio::test]
async fn writes_to_a_replaced_kvrocks_after_an_empty_restart_are_counted_without_logs() {
    needs_kvrocks!();
    let options = RedisOptions::standalone(Flavour::Kvrocks)
        .with("rocksdb.wal_ttl_seconds", "0")
        .with("rocksdb.wal_size_limit_mb", "0");
    let mut scene = Scene::replica_set(&options, 2).await;
    scene.write(200).await;
    is_whole(&mut scene, 0).await;
    scene.nodes[0].kill();
    scene.successor_of(0).await;
    // The successor's log no longer reaches back to the sequence numbers that the old master uses again.
    assert_eq!(scene.nodes[1].call(&["FLUSHMEMTABLE"]).await.text(), "OK");
    scene.write(20).await;

    scene.daemon().pause();
    scene.nodes[0].wipe();
    scene.nodes[0].restart().await;
    for number in 0..5 {
        put(&scene.nodes[0], &format!("stray:{number}"), "lost").await;
    }
    // Within 4 s of its failover, a master that has just started empty would need no consent.
    tokio::time::sleep(std::time::Duration::from_secs(4)).await;
    scene.daemon().resume();
    // Nothing shows whose keys these are.
    let consent = scene.awaits_adoption(0).await;
    portolan(&scene.group, &consent).await;
    let told = scene.told("writes-lost").await;
    assert!(told.contains("up to 5 writes"), "{told}");
    scene.all_follow(1).await;
}

#[tokio::test]
async fn a_master_whose_directory_is_changed_stays_the_master() {
    let options = RedisOptions::standalone(Flavour::Redis7).with("enable-protected-configs", "yes");
    let mut scene = Scene::replica_set(&options.with("appendonly", "no"), 2).await;
    let elsewhere = tempfile::TempDir::new().unwrap();
    config_set(&scene.nodes[0], "dir", &elsewhere.path().to_string_lossy()).await;
    scene.probed().await;
    is_whole(&mut scene, 0).await;
    scene.has_no_event("node-down").await;
    scene.hand_over(0, 1).await;
    is_whole(&mut scene, 1).await;
}
