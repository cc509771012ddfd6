//! A node of Redis or Valkey has missed a migration, or has forgotten it in a restart.

use portolan_tests::{Flavour, RedisOptions};
use serde_json::json;

use crate::scene::Scene;

/// The slot of `{b}`, which the first shard has.
const SLOT: &str = "3300";

async fn move_slots(scene: &Scene, slots: &str, target: usize) {
    let id = scene.migrate(json!({"slot": slots, "target": target})).await[0];
    scene.job_is(id, "done").await;
}

#[tokio::test]
async fn a_successor_does_not_take_back_slots_that_have_left_its_shard() {
    for flavour in [Flavour::Redis7, Flavour::Valkey9] {
        let options = RedisOptions { node_timeout_ms: 600_000, ..RedisOptions::new(flavour) };
        let (mut scene, network) = Scene::on_own_hosts(&options, 100).await;
        let peers = [1, 3, 4, 5, 6];
        scene.nodes[1].kill();
        move_slots(&scene, SLOT, 1).await;
        scene.offer(2, "{b}new", "value").await.unwrap();
        scene.nodes[0].kill();
        peers.into_iter().for_each(|host| network.cut(host, 2));
        // The replica has heard of the epoch of the migration, as from any node's ping, and not of the new owner.
        let file = scene.nodes[1].data().join("nodes.conf");
        let table = std::fs::read_to_string(&file).unwrap();
        std::fs::write(file, table.replace("currentEpoch ", "currentEpoch 10")).unwrap();
        scene.nodes[1].restart().await;
        scene
            .until("the replica takes over", async || {
                scene.nodes[1].follows().await.map_or(Ok(()), Err)
            })
            .await;
        peers.into_iter().for_each(|host| network.mend(host, 2));
        let id = scene.nodes[1].id().await;
        let has_heard = async || {
            let nodes = scene.nodes[2].call(&["CLUSTER", "NODES"]).await.text();
            let is_owner = nodes.lines().any(|it| it.starts_with(&id) && it.contains("-5460"));
            is_owner.then_some(()).ok_or(nodes)
        };
        scene.until("the new owner has heard of the successor", has_heard).await;
        assert_eq!(scene.nodes[2].call(&["GET", "{b}new"]).await.text(), "value", "{flavour}");
    }
}

#[tokio::test]
async fn keys_from_an_old_snapshot_do_not_replace_newer_ones_when_their_slot_returns() {
    let options = RedisOptions::new(Flavour::Redis7).with("appendonly", "no");
    let mut scene = Scene::new(&options, 2, 1).await;
    scene.write(100).await;
    scene.offer(0, "{b}key", "old").await.unwrap();
    scene.nodes[0].call(&["SAVE"]).await;
    move_slots(&scene, SLOT, 1).await;
    scene.offer(1, "{b}key", "new").await.unwrap();
    scene.nodes[0].restart().await;
    move_slots(&scene, SLOT, 0).await;
    assert_eq!(scene.missing().await, 0, "{}", scene.story().await);
}
