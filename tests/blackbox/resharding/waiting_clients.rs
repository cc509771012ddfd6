//! Clients that wait at the source get an answer or lose their connection, and other clients are left alone.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_tests::{
    Flavour, RedisOptions, RedisServer, Resp, RespClient, eventually, lacks_valkey_with_tls,
    needs_kvrocks,
};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::cluster::{SLOTS, two_shards};
use crate::scene::Scene;
use crate::stage::{key_in, kvrocks, on_servers};

/// A client that has heard nothing for this long hangs. Portolan frees it after about 2 s.
const FOR_EVER: Duration = Duration::from_secs(40);

/// A client that is blocked in this command.
async fn blocked(node: &RedisServer, command: &[&str]) -> RespClient {
    let mut client = node.client().await;
    client.send(command).await.unwrap();
    eventually("the client waits", async || {
        let clients = node.call(&["CLIENT", "LIST"]).await.text();
        let waits = clients.contains(&format!("cmd={}", command[0].to_lowercase()));
        waits.then_some(()).ok_or(clients)
    })
    .await;
    client
}

/// Connections that must survive: one is idle, and one has subscribed to a channel.
async fn bystanders(node: &RedisServer) -> [RespClient; 2] {
    let (mut idle, mut subscriber) = (node.client().await, node.client().await);
    idle.call(&["PING"]).await;
    subscriber.call(&["SUBSCRIBE", "news"]).await;
    [idle, subscriber]
}

async fn are_connected(clients: [RespClient; 2]) {
    for mut client in clients {
        client.call(&["PING"]).await;
    }
}

on_servers!(a_client_that_waits_for_a_list_is_redirected: redis_7, redis_8, valkey);
async fn a_client_that_waits_for_a_list_is_redirected(flavour: Flavour) {
    let mut scene = two_shards(&RedisOptions::new(flavour), 1).await;
    scene.fill(0..=9, 1).await;
    let mut waiter = blocked(&scene.nodes[0], &["BLPOP", &key_in(5), "0"]).await;
    scene.moves(json!({"target": 1, "slot": "0-9"})).await;
    let reply = timeout(FOR_EVER, waiter.receive()).await.expect("the client hangs").unwrap();
    assert_eq!(reply.text(), format!("MOVED 5 {}", scene.nodes[1].addr()));
}

#[tokio::test]
async fn kvrocks_clients_that_wait_for_a_moved_stream_are_freed() {
    needs_kvrocks!();
    let scene = two_shards(&kvrocks(), 1).await;
    let (source, stream) = (&scene.nodes[0], key_in(5));
    let create = ["XGROUP", "CREATE", &stream, "workers", "$", "MKSTREAM"];
    assert_eq!(source.call(&create).await, Resp::ok());
    let alone = ["XREAD", "BLOCK", "0", "STREAMS", &stream, "$"];
    let in_group = ["XREADGROUP", "GROUP", "workers", "one", "BLOCK", "0", "STREAMS", &stream, ">"];
    let waiters = [blocked(source, &alone).await, blocked(source, &in_group).await];
    let bystanders = bystanders(source).await;

    scene.moves(json!({"target": 1, "slot": "0-9"})).await;
    for mut waiter in waiters {
        assert!(timeout(FOR_EVER, waiter.receive()).await.is_ok(), "a client hangs");
    }
    are_connected(bystanders).await;
}

#[tokio::test]
async fn the_next_leader_frees_the_clients_that_have_waited_since_before_the_move() {
    needs_kvrocks!();
    let mut scene = two_shards(&kvrocks(), 1).await;
    let (moved, staying) = (key_in(5), key_in(500));
    scene.nodes[0].call(&["XADD", &moved, "*", "field", "value"]).await;
    let mut waiter =
        blocked(&scene.nodes[0], &["XREAD", "BLOCK", "0", "STREAMS", &moved, "$"]).await;
    scene.moves(json!({"target": 1, "slot": "0-9"})).await;
    scene.group.kill9_all();
    // Servers count a client's silence in whole seconds.
    sleep(Duration::from_secs(3)).await;
    let mut later = scene.nodes[0].client().await;
    later.send(&["XREAD", "BLOCK", "0", "STREAMS", &staying, "$"]).await.unwrap();

    scene.group.restart_all().await;
    assert!(timeout(FOR_EVER, waiter.receive()).await.is_ok(), "a client hangs");
    scene.nodes[0].call(&["XADD", &staying, "*", "field", "value"]).await;
    assert!(later.receive().await.is_ok(), "a client that came after the move is disconnected");
}

#[tokio::test]
async fn plans_and_migrations_warn_of_kvrocks_clients_that_cannot_be_freed() {
    needs_kvrocks!();
    let scene = two_shards(&kvrocks(), 1).await;
    let names_blpop = |it: &Value| it["warnings"].to_string().to_uppercase().contains("BLPOP");
    let plan = scene.plan_to_drain(json!({})).await;
    assert!(!names_blpop(&plan), "{plan}");

    let _waiter = blocked(&scene.nodes[0], &["BLPOP", &key_in(5), "0"]).await;
    let plan = scene.plan_to_drain(json!({})).await;
    assert!(names_blpop(&plan), "{plan}");
    let reply = scene.ask_to_migrate(json!({"target": 1, "slot": 5})).await;
    assert!(reply.status == 200 && names_blpop(&reply.json()), "{}", reply.body);
}

/// Sends pipelines of 40 KB until `is_over`. Each must be answered, or lose its connection.
async fn send_pipelines(node: &RedisServer, is_over: &Cell<bool>) {
    let (key, value) = (key_in(4_000), "x".repeat(1_000));
    let set = ["SET", key.as_str(), value.as_str()];
    let pipeline = [set.as_slice(); 40];
    let mut client = node.client().await;
    while !is_over.get() {
        let exchange = async {
            client.send_all(&pipeline).await?;
            for _ in pipeline {
                client.receive().await?;
            }
            std::io::Result::Ok(())
        };
        if timeout(FOR_EVER, exchange).await.expect("a pipeline hangs").is_err() {
            client = node.client().await;
        }
    }
}

/// Keeps the first node busy with pipelines, so that some arrive while `work` has paused its writes.
async fn no_pipeline_hangs_after(scene: &Scene, work: impl Future) {
    let (node, is_over) = (&scene.nodes[0], Cell::new(false));
    let bystanders = bystanders(node).await;
    let work = async {
        work.await;
        is_over.set(true);
    };
    tokio::join!(join_all([(); 4].map(|()| send_pipelines(node, &is_over))), work);
    are_connected(bystanders).await;
}

#[tokio::test]
async fn no_valkey_pipeline_hangs_after_a_migration() {
    if lacks_valkey_with_tls() {
        return;
    }
    let mut scene = two_shards(&RedisOptions::valkey_9_1_0(), 1).await;
    scene.fill(0..=63, 32).await;
    no_pipeline_hangs_after(&scene, scene.moves(json!({"target": 1, "slot": SLOTS}))).await;
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn no_valkey_pipeline_hangs_after_a_planned_failover() {
    if lacks_valkey_with_tls() {
        return;
    }
    let mut scene = two_shards(&RedisOptions::valkey_9_1_0(), 2).await;
    scene.write(100).await;
    no_pipeline_hangs_after(&scene, scene.hand_over(0, 1)).await;
    scene.has_lost_nothing().await;
}
