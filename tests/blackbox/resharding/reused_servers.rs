//! The servers of a deleted shard become a new shard at once, although the cluster bans their old ids for a minute.

use portolan_tests::{Flavour, RedisOptions, RedisServer};
use serde_json::{Value, json};

use super::cluster::two_shards;
use crate::stage::on_servers;

on_servers!(the_servers_of_a_deleted_shard_get_slots_as_a_new_one: redis_7, redis_8, valkey);
async fn the_servers_of_a_deleted_shard_get_slots_as_a_new_one(flavour: Flavour) {
    let options = RedisOptions::new(flavour);
    let mut scene = two_shards(&options, 1).await;
    scene.fill(0..=15, 2).await;
    scene.fill(9_000..=9_015, 2).await;
    scene.set(json!({"excluded_slots": ["16-8999", "9016-16383"]})).await;
    let reused = RedisServer::start_many(2, &options).await;
    let shard = json!({"nodes": [reused[0].addr(), reused[1].addr()]});
    scene.answers(201, "POST", "/shards", shard.clone()).await;
    reused[1].caught_up_with(&reused[0]).await;
    scene.all_up().await;
    let old_id = reused[0].id().await;

    scene.answers(200, "DELETE", "/shards/2", Value::Null).await;
    scene.answers(201, "POST", "/shards", shard).await;
    let plan = scene.rebalance(json!({"trigger": "scale-out", "dry_run": false})).await;
    scene.plan_ends(&plan["id"], "done").await;
    assert_eq!(scene.counts().await[2], 32, "{plan}");
    for node in &scene.nodes {
        let info = node.call(&["CLUSTER", "INFO"]).await.text();
        assert!(info.contains("cluster_state:ok"), "{}: {info}", node.addr());
    }
    assert_ne!(reused[0].id().await, old_id);
    scene.has_lost_nothing().await;
    scene.has_no_event("migration-failed").await;
}
