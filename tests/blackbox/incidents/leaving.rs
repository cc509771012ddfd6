//! Portolan leaves in the middle of an incident. The last copy of data stays, and nothing else of Portolan does.

use std::time::Duration;

use portolan_tests::{Flavour, RedisOptions, RedisServer, eventually, needs_kvrocks};
use serde_json::json;

use crate::access::ran;
use crate::scene::{Scene, as_sentinels, portolan, throughout};
use crate::stage::kvrocks;

const KEYS: usize = 200;

fn redis() -> RedisOptions {
    RedisOptions::standalone(Flavour::Redis7).with_config_file()
}

/// A master that nothing replaces, and its replica.
async fn pair(members: u64, options: &RedisOptions) -> Scene {
    let nodes = RedisServer::start_many(2, options).await;
    let mut scene = Scene::of(as_sentinels(members), nodes, 2).await;
    scene.set(json!({"automatic_failover": false})).await;
    scene.write(KEYS).await;
    scene.all_follow(0).await;
    scene
}

async fn is_held(node: &RedisServer) -> bool {
    matches!(node.info("master_port").await.as_deref(), Some("0" | "4"))
        || node.config("masterauth").await.starts_with("held-by-portolan:")
}

async fn kill_master(scene: &mut Scene) {
    scene.nodes[0].kill();
    eventually("the replica is held", async || {
        is_held(&scene.nodes[1]).await.then_some(()).ok_or("not yet")
    })
    .await;
}

async fn restart_empty(master: &mut RedisServer) {
    master.wipe();
    master.restart().await;
}

async fn keeps_its_keys(node: &RedisServer) {
    throughout(Duration::from_secs(3), async || {
        assert_eq!(node.contents().await.unwrap().len(), KEYS)
    })
    .await;
}

/// Runs the commands that an answer names, without a daemon.
async fn follow_advice(scene: &mut Scene, said: &str) {
    scene.group.kill9_all();
    let commands = Vec::from_iter(said.split('`').filter_map(|it| it.strip_prefix("portolan ")));
    assert!(!commands.is_empty(), "{said}");
    for line in commands {
        ran(line, &[("PORTOLAN_SERVER", &scene.group.members[0].address())]).await.done();
    }
}

async fn replicates(scene: &Scene) {
    let written = async || match scene.nodes[0].call(&["SET", "afterwards", "1"]).await.error() {
        Some(error) => Err(error.to_owned()),
        None => Ok(()),
    };
    eventually("the master takes writes", written).await;
    eventually("the replica has the master's data", async || {
        let (master, replica) =
            (scene.nodes[0].contents().await?, scene.nodes[1].contents().await?);
        (master == replica).then_some(()).ok_or(format!(
            "{} and {} keys",
            master.len(),
            replica.len()
        ))
    })
    .await;
}

#[tokio::test]
async fn the_last_copy_outlasts_the_deletion_and_a_stop_of_the_group() {
    let mut scene = pair(1, &redis()).await;
    kill_master(&mut scene).await;
    restart_empty(&mut scene.nodes[0]).await;
    scene.trouble("writes-lost").await;
    scene.group.members[0].stop().await;
    keeps_its_keys(&scene.nodes[1]).await;

    scene.group.members[0].start_ready().await;
    let said = portolan(&scene.group, "cluster delete ns/c").await;
    assert!(said.contains("may have the last copy"), "{said}");
    keeps_its_keys(&scene.nodes[1]).await;
    follow_advice(&mut scene, &said).await;
    replicates(&scene).await;
    for node in &mut scene.nodes {
        node.kill();
        node.restart().await;
        assert!(
            !node.config("proc-title-template").await.contains("portolan") && !is_held(node).await
        );
    }
}

#[tokio::test]
async fn a_replica_that_is_down_during_the_deletion_does_not_copy_an_empty_master() {
    let mut scene = pair(1, &redis()).await;
    let own = scene.nodes[0].config("repl-diskless-sync-delay").await;
    scene.nodes[1].call(&["SAVE"]).await;
    scene.nodes.iter_mut().rev().for_each(RedisServer::kill);
    restart_empty(&mut scene.nodes[0]).await;
    scene.trouble("writes-lost").await;
    let said = portolan(&scene.group, "cluster delete ns/c").await;
    assert!(said.contains("sends no full copy") && said.contains("was not released"), "{said}");
    scene.nodes[1].restart().await;
    keeps_its_keys(&scene.nodes[1]).await;
    follow_advice(&mut scene, &said).await;
    assert_eq!(scene.nodes[0].config("repl-diskless-sync-delay").await, own);
    replicates(&scene).await;
}

async fn a_cluster_is_deleted_while_its_master_restarts(options: RedisOptions) {
    let mut scene = pair(1, &options).await;
    kill_master(&mut scene).await;
    let said = portolan(&scene.group, "cluster delete ns/c").await;
    scene.nodes[0].restart().await;
    throughout(Duration::from_secs(1), async || {
        if scene.nodes[0].flavour() == Flavour::Redis7 {
            assert!(!scene.nodes[0].config("proc-title-template").await.contains("fenced"));
        }
        assert!(is_held(&scene.nodes[1]).await);
    })
    .await;
    follow_advice(&mut scene, &said).await;
    replicates(&scene).await;
}

#[tokio::test]
async fn redis_and_valkey_are_released_without_a_daemon() {
    for options in [redis(), RedisOptions::new(Flavour::Valkey9)] {
        a_cluster_is_deleted_while_its_master_restarts(options).await;
    }
}

#[tokio::test]
async fn kvrocks_is_released_without_a_daemon() {
    needs_kvrocks!();
    for options in [RedisOptions::standalone(Flavour::Kvrocks).with_config_file(), kvrocks()] {
        a_cluster_is_deleted_while_its_master_restarts(options).await;
    }
}

#[tokio::test]
async fn a_replica_is_held_until_the_last_member_stops() {
    let mut scene = pair(3, &redis()).await;
    kill_master(&mut scene).await;
    for member in 0..3 {
        assert!(is_held(&scene.nodes[1]).await);
        scene.group.members[member].stop().await;
    }
    scene.nodes[0].restart().await;
    replicates(&scene).await;
}

#[tokio::test]
async fn a_replica_stays_held_if_its_master_has_returned_with_an_older_snapshot() {
    let mut scene = pair(1, &redis().with("appendonly", "no")).await;
    scene.nodes[0].call(&["SAVE"]).await;
    scene.write(KEYS).await;
    scene.all_follow(0).await;
    kill_master(&mut scene).await;
    scene.set(json!({"automatic_failover": false, "probe_interval_ms": 600_000})).await;
    scene.nodes[0].restart().await;
    let said = portolan(&scene.group, "cluster delete ns/c").await;
    assert!(said.contains("may have the last copy"), "{said}");
    assert!(is_held(&scene.nodes[1]).await);
}
