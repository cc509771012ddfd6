//! The remedies of clusters that differ by engine and mode, and a backup that is older than a failover.

use portolan_tests::{
    Flavour, RedisOptions, RedisServer, Setup, eventually, master_named_by, needs_kvrocks,
};
use portolan_types::TroubleKind::VersionConflict;
use serde_json::json;

use super::Remedy;
use crate::backup::{back_up, restored};
use crate::scene::{Scene, as_sentinels, brisk, portolan};
use crate::stage::kvrocks;

fn redis() -> RedisOptions {
    RedisOptions::standalone(Flavour::Redis7).with_config_file()
}

async fn settled(mut scene: Scene) -> Scene {
    scene.write(20).await;
    scene.all_follow(0).await;
    scene
}

fn setup_for(scene: &Scene) -> Setup {
    let setup = if scene.nodes[0].options().cluster { brisk() } else { as_sentinels(1) };
    setup.managing(scene.nodes[0].flavour())
}

/// Replaces the group by one that is restored from a backup of before `change`.
async fn restore_after(scene: &mut Scene, change: impl AsyncFnOnce(&mut Scene)) {
    let backup = back_up(&scene.group).await;
    change(scene).await;
    scene.write(20).await;
    scene.group.kill9_all();
    scene.group = restored(&backup, setup_for(scene), "manage").await;
}

async fn serves_from(scene: &mut Scene, master: usize) {
    scene.all_follow(master).await;
    if !scene.nodes[0].options().cluster {
        let named = master_named_by(&scene.group.sentinel_addresses()[0], "c").await;
        assert_eq!(named, Ok(scene.nodes[master].addr()));
    }
    scene.write(20).await;
    scene.has_lost_nothing().await;
    scene.is_calm().await;
}

async fn follows_the_newer_topology(scene: Scene) {
    let mut scene = settled(scene).await;
    restore_after(&mut scene, async |it| it.hand_over(0, 1).await).await;
    serves_from(&mut scene, 1).await;
    scene.hand_over(0, 0).await;
    serves_from(&mut scene, 0).await;
}

#[tokio::test]
async fn a_restored_group_follows_a_failover_that_is_newer_than_its_backup() {
    follows_the_newer_topology(Scene::replica_set(&redis(), 2).await).await;
    follows_the_newer_topology(Scene::new(&RedisOptions::new(Flavour::Valkey9), 1, 2).await).await;
}

#[tokio::test]
async fn a_restored_group_follows_a_newer_failover_of_kvrocks() {
    needs_kvrocks!();
    follows_the_newer_topology(Scene::new(&kvrocks(), 1, 2).await).await;
    follows_the_newer_topology(
        Scene::replica_set(&RedisOptions::standalone(Flavour::Kvrocks), 2).await,
    )
    .await;
}

#[tokio::test]
async fn a_restored_group_finds_a_master_that_was_added_after_its_backup() {
    let mut scene = settled(Scene::replica_set(&redis(), 2).await).await;
    restore_after(&mut scene, async |scene| {
        let added = RedisServer::start(redis()).await;
        portolan(&scene.group, &format!("node add ns/c 0 {}", added.addr())).await;
        scene.nodes.push(added);
        scene.all_follow(0).await;
        scene.hand_over(0, 2).await;
        scene.all_follow(2).await;
    })
    .await;
    serves_from(&mut scene, 2).await;
}

#[tokio::test]
async fn a_restored_group_does_not_name_a_master_that_was_replaced_while_it_was_down() {
    let mut scene = settled(Scene::replica_set(&redis(), 2).await).await;
    restore_after(&mut scene, async |scene| {
        scene.nodes[0].kill();
        scene.is_master(0, 1).await;
    })
    .await;
    scene.is_master(0, 1).await;
    scene.nodes[0].restart().await;
    serves_from(&mut scene, 1).await;
}

#[tokio::test]
async fn a_restored_group_leaves_alone_a_replica_that_has_left_since_its_backup() {
    let mut scene = settled(Scene::replica_set(&redis(), 2).await).await;
    let mut left = None;
    restore_after(&mut scene, async |scene| {
        let id = scene.shown(1).await["id"].take();
        portolan(&scene.group, &format!("node delete ns/c 0 {}", id.as_str().unwrap())).await;
        let reused = left.insert(scene.nodes.remove(1));
        eventually("the removed replica takes writes of its own", async || {
            reused
                .call(&["SET", "theirs", "1"])
                .await
                .error()
                .map_or(Ok(()), |it| Err(it.to_owned()))
        })
        .await;
    })
    .await;
    scene
        .until("the node is dropped", async || {
            let story = scene.story().await;
            story.contains("has left the cluster since the backup").then_some(()).ok_or(story)
        })
        .await;
    scene.probed().await;
    scene.write(20).await;
    let left = left.unwrap();
    assert_eq!(left.follows().await, None);
    assert_eq!(left.call(&["GET", "theirs"]).await.text(), "1");
}

#[tokio::test]
async fn a_restored_group_follows_a_shard_and_slots_that_are_newer_than_its_backup() {
    let options = RedisOptions::new(Flavour::Redis7);
    let mut scene = Scene::new(&options, 2, 1).await;
    restore_after(&mut scene, async |scene| {
        let added = RedisServer::start(options.clone()).await;
        portolan(&scene.group, &format!("shard create ns/c --nodes {}", added.addr())).await;
        scene.nodes.push(added);
        portolan(&scene.group, "migrate ns/c 0-999 --to 2 --wait").await;
    })
    .await;
    scene
        .until("the third shard has its slots", async || {
            let slots = scene.view().await["shards"][2]["slot_ranges"].to_string();
            (slots == r#"["0-999"]"#).then_some(()).ok_or(slots)
        })
        .await;
    scene.is_calm().await;

    // The group's own changes are not mistaken for an old topology.
    let replica = RedisServer::start(options.clone()).await;
    portolan(&scene.group, &format!("node add ns/c 2 {}", replica.addr())).await;
    scene.nodes.push(replica);
    portolan(&scene.group, "migrate ns/c 1000-1999 --to 2 --wait").await;
    scene.is_copy(3, 2).await;
    assert_eq!(scene.view().await["shards"][2]["slot_ranges"], json!(["0-1999"]));
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn a_node_that_somebody_has_added_to_a_redis_cluster_is_adopted() {
    let options = RedisOptions::new(Flavour::Redis7);
    let mut scene = Scene::new(&options, 1, 2).await;
    let added = RedisServer::start(options).await;
    let addr = added.addr();
    let (host, port) = addr.rsplit_once(':').unwrap();
    assert_eq!(scene.nodes[0].call(&["CLUSTER", "MEET", host, port]).await.error(), None);
    scene
        .until("an event names the command", async || {
            let story = scene.story().await;
            story.contains("`portolan cluster sync ns/c --adopt`").then_some(()).ok_or(story)
        })
        .await;
    portolan(&scene.group, "cluster sync ns/c --adopt").await;
    scene.nodes.push(added);
    assert_eq!(scene.shown(2).await["role"], "master");
    scene.write(20).await;
}

/// A copy of the group fails the cluster over while the group itself is stopped.
async fn changed_by_another(scene: Scene) -> Scene {
    let mut scene = settled(scene).await;
    let backup = back_up(&scene.group).await;
    scene.group.kill9_all();
    let other = restored(&backup, setup_for(&scene), "manage").await;
    let own = std::mem::replace(&mut scene.group, other);
    scene.all_follow(0).await;
    scene.hand_over(0, 1).await;
    scene.all_follow(1).await;
    scene.group.kill9_all();
    scene.group = own;
    scene.group.restart_all().await;
    scene
}

async fn is_adopted_or_overwritten(start: impl AsyncFn() -> Scene) {
    for (flag, master) in [("--adopt", 1), ("--force", 0)] {
        let mut scene = changed_by_another(start().await).await;
        let remedy = Remedy::of(VersionConflict, &scene.group.members[0], flag).await;
        assert!(remedy.message.contains("loses the writes"), "{}", remedy.message);
        remedy.works().await;
        scene.all_follow(master).await;
        scene.write(20).await;
        assert_eq!(scene.missing().await, 0);
    }
}

#[tokio::test]
async fn the_newer_topology_of_a_replica_set_is_adopted_or_overwritten() {
    is_adopted_or_overwritten(async || Scene::replica_set(&redis(), 2).await).await;
}

#[tokio::test]
async fn the_newer_topology_of_a_kvrocks_cluster_is_adopted_or_overwritten() {
    needs_kvrocks!();
    is_adopted_or_overwritten(async || Scene::new(&kvrocks(), 1, 2).await).await;
}
