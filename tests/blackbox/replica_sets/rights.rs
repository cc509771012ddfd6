//! What a failover will really need of a replica, beyond the commands that Portolan sends itself.

use portolan_tests::{Flavour, RedisOptions, RedisServer};
use serde_json::json;

use crate::scene::Scene;

#[tokio::test]
async fn a_copy_over_two_channels_works_with_the_rights_that_the_remedy_names() {
    let options =
        RedisOptions::standalone(Flavour::Valkey9).with("dual-channel-replication-enabled", "yes");
    let mut scene = Scene::replica_set(&options, 2).await;
    scene.write(10).await;
    let as_copy = async |node: &RedisServer, rights: &[&str]| {
        node.call(&[&["ACL", "SETUSER", "copy", "on", ">secret"], rights].concat()).await;
        node.call(&["CONFIG", "SET", "masteruser", "copy", "masterauth", "secret"]).await;
    };
    for node in &scene.nodes {
        as_copy(node, &["+psync", "+replconf", "+ping"]).await;
    }
    let trouble = scene.trouble("failover-blocked").await;
    let rights = trouble.split("SETUSER copy ").nth(1).unwrap().split('`').next().unwrap();
    for node in &scene.nodes {
        as_copy(node, &Vec::from_iter(rights.split(' '))).await;
    }
    scene.nodes[1].call(&["REPLICAOF", "NO", "ONE"]).await;
    scene.write(10).await;
    scene.all_follow(0).await;
    scene.is_calm().await;
}

#[tokio::test]
async fn a_paused_replica_is_named_by_every_release() {
    for flavour in Flavour::redis_releases() {
        let options = RedisOptions::standalone(flavour).with("repl-ping-replica-period", "3600");
        let scene = Scene::replica_set(&options, 2).await;
        scene.all_follow(0).await;
        scene.nodes[1].call(&["CLIENT", "PAUSE", "600000", "WRITE"]).await;
        let reply = scene.fail_over(0, json!({})).await;
        assert!(reply.body.contains("is paused"), "{flavour:?}: {}", reply.body);
    }
}
