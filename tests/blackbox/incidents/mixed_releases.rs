//! Redis 7.0 cannot load what Redis 8 writes, and a replica drops its data before it finds that out.

use std::time::Duration;

use portolan_tests::{Flavour, RedisOptions, RedisServer, lacks_redis_8};
use serde_json::json;

use crate::scene::{Scene, as_sentinels, assert_refused, brisk, throughout};
use crate::stage::CLUSTER;

/// A replica set with these servers and 100 keys, whose master has just ended.
async fn without_its_master(flavours: &[Flavour]) -> Scene {
    let mut nodes = vec![];
    for flavour in flavours {
        nodes.push(RedisServer::start(RedisOptions::standalone(*flavour).with_config_file()).await);
    }
    let mut scene = Scene::of(as_sentinels(1), nodes, flavours.len()).await;
    scene.write(100).await;
    scene.all_follow(0).await;
    scene.nodes[0].kill();
    scene
}

#[tokio::test]
async fn among_equal_replicas_failover_picks_the_release_that_the_others_can_copy() {
    if lacks_redis_8() {
        return;
    }
    let mut scene = without_its_master(&[Flavour::Redis7, Flavour::Redis8, Flavour::Redis7]).await;
    assert_eq!(scene.successor_of(0).await, 2);
    let event = scene.told("failover").await;
    assert!(event.contains("it runs Redis 7.0"), "{event}");
    scene.nodes[0].restart().await;
    scene.all_follow(2).await;
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn a_returning_master_keeps_its_data_if_it_could_not_copy_its_successor() {
    if lacks_redis_8() {
        return;
    }
    let mut scene = without_its_master(&[Flavour::Redis7, Flavour::Redis8]).await;
    scene.is_master(0, 1).await;
    scene.nodes[0].restart().await;
    throughout(Duration::from_secs(2), async || {
        assert_eq!(scene.nodes[0].keys().await.len(), 100);
    })
    .await;
    let trouble = scene.trouble("failover-blocked").await;
    assert!(trouble.contains("runs Redis 7.0 and cannot load"), "{trouble}");
}

#[tokio::test]
async fn slots_do_not_move_to_a_release_that_cannot_load_their_keys() {
    if lacks_redis_8() {
        return;
    }
    let mut nodes = vec![];
    for flavour in [Flavour::Redis8, Flavour::Redis7] {
        nodes.push(RedisServer::start(RedisOptions::new(flavour)).await);
    }
    let mut scene = Scene::of(brisk(), nodes, 1).await;
    scene.write(200).await;
    let request = json!({"slot": "0-999", "target": 1});
    let reply = scene.client().post(&format!("{CLUSTER}/migrate"), &request).await;
    assert_refused(&reply, "runs Redis 7.0 and cannot load the keys");
    let id = scene.migrate(json!({"slot": "16000-16099", "target": 0})).await[0];
    scene.job_is(id, "done").await;
    scene.is_calm().await;
    scene.has_lost_nothing().await;
}
