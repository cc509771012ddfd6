//! A migration carries keys, and clients need more than that at its target.

use portolan_tests::{Flavour, RedisOptions, RedisServer};
use serde_json::json;

use crate::scene::{Scene, assert_refused};
use crate::stage::{CLUSTER, kvrocks, put};

const LIBRARY: &str = "#!lua name=shop\nredis.register_function('price', function(keys) return redis.call('GET', keys[1]) end)";
/// The slot of the key `b`.
const SLOT: &str = "3300";

/// One shard with the key `b`, and a second one that is added once `prepare` has run at the first. Returns the answer to that, too.
async fn grown(options: RedisOptions, prepare: &[&str], new: RedisOptions) -> (Scene, String) {
    let mut scene = Scene::new(&options, 1, 1).await;
    scene.write(10).await;
    put(&scene.nodes[0], "b", "7").await;
    assert_eq!(scene.nodes[0].call(prepare).await.error(), None);
    scene.nodes.push(RedisServer::start(new).await);
    let reply =
        scene.answers(201, "POST", "/shards", json!({"nodes": [scene.nodes[1].addr()]})).await;
    (scene, reply.body)
}

async fn moves_the_slot(scene: &Scene) {
    let id = scene.migrate(json!({"slot": SLOT, "target": 1})).await[0];
    scene.job_is(id, "done").await;
}

#[tokio::test]
async fn functions_can_be_called_at_the_new_shard() {
    let kvrocks = (!portolan_tests::lacks_kvrocks()).then(kvrocks);
    for options in Flavour::redis_releases().into_iter().map(RedisOptions::new).chain(kvrocks) {
        let (scene, _) = grown(options.clone(), &["FUNCTION", "LOAD", LIBRARY], options).await;
        // This library is newer than the shard.
        let later = LIBRARY.replace("shop", "later").replace("price", "cost");
        scene.nodes[0].call(&["FUNCTION", "LOAD", &later]).await;
        moves_the_slot(&scene).await;
        for function in ["price", "cost"] {
            assert_eq!(scene.nodes[1].call(&["FCALL", function, "1", "b"]).await.text(), "7");
        }
    }
}

#[tokio::test]
async fn slots_do_not_move_to_a_shard_that_lacks_a_user_unless_that_is_accepted() {
    let options = RedisOptions::new(Flavour::Redis7);
    let other = options.clone().with("maxmemory-policy", "allkeys-lru");
    let (scene, added) =
        grown(options, &["ACL", "SETUSER", "shop", "on", ">secret", "+get"], other).await;
    assert!(added.contains("`users`") && added.contains("maxmemory-policy"), "{added}");
    let request = json!({"slot": SLOT, "target": 1});
    assert_refused(&scene.client().post(&format!("{CLUSTER}/migrate"), &request).await, "(shop)");
    scene.set(json!({"accepted_differences": ["users"]})).await;
    moves_the_slot(&scene).await;
}

/// An atomic migration of Valkey sends its keys as commands of the user for replication.
#[tokio::test]
async fn slots_move_at_the_first_attempt_if_the_user_for_replication_may_not_write() {
    let options =
        RedisOptions::new(Flavour::Valkey9).with("masteruser", "copy").with("masterauth", "secret");
    let mut scene = Scene::new(&options, 2, 1).await;
    for node in &scene.nodes {
        node.call(&["ACL", "SETUSER", "copy", "on", ">secret", "+psync", "+replconf", "+ping"])
            .await;
    }
    scene.write(200).await;
    let id = scene.migrate(json!({"slot": "0-499", "target": 1})).await[0];
    scene.job_is(id, "done").await;
    scene.has_no_event("migration-failed").await;
    scene.has_lost_nothing().await;
}
