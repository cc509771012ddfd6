//! Three machines each run a node, and a Sentinel or a member. The master's machine loses the other two, and clients
//! still reach all three.
//!
//! Sentinels then send clients to two masters for as long as the partition lasts. A user reports such an outage in
//! <https://github.com/redis/redis/issues/1073>.

use std::sync::Arc;
use std::time::Duration;

use portolan_tests::{
    Flavour, Network, RedisOptions, RedisSentinel, RedisServer, Setup, ahead_of_other_tests,
    eventually, master_named_by,
};
use serde_json::json;

use super::{idle_client, is_disconnected};
use crate::scene::{Scene, as_sentinels, assert_counts};
use crate::stage::put;

async fn three_machines(options: &RedisOptions) -> (Arc<Network>, Vec<RedisServer>) {
    ahead_of_other_tests();
    let network = Arc::new(Network::new(3));
    let nodes = RedisServer::start_on(&network, 0..3, options).await;
    (network, nodes)
}

fn split(network: &Network) {
    network.cut(0, 1);
    network.cut(0, 2);
}

fn heal(network: &Network) {
    network.mend(0, 1);
    network.mend(0, 2);
}

#[tokio::test]
async fn sentinels_name_two_masters() {
    let (network, nodes) = three_machines(&RedisOptions::standalone(Flavour::Redis7)).await;
    for replica in &nodes[1..] {
        replica.replicate(&nodes[0]).await;
    }
    let sentinels = RedisSentinel::watching(&nodes, "c", 3, Duration::from_secs(2)).await;
    split(&network);
    let new = eventually("the majority names another master", async || {
        let named = master_named_by(&sentinels[1].addr(), "c").await?;
        nodes[1..].iter().find(|node| node.addr() == named).ok_or(named)
    })
    .await;
    eventually("the third Sentinel knows that it is alone", async || {
        let reply = sentinels[0].call(&["SENTINEL", "CKQUORUM", "c"]).await.text();
        reply.starts_with("NOQUORUM").then_some(()).ok_or(reply)
    })
    .await;

    let named = master_named_by(&sentinels[0].addr(), "c").await;
    assert_eq!(named, Ok(nodes[0].addr()));
    put(&nodes[0], "key", "one history").await;
    put(new, "key", "another history").await;
}

/// The master's machine has the member that founded the group, and so leads it. That member comes last in the scene,
/// which asks the first.
async fn under_portolan(options: &RedisOptions) -> (Arc<Network>, Scene) {
    let (network, nodes) = three_machines(options).await;
    let setup = Setup { network: Some(Arc::clone(&network)), ..as_sentinels(3) };
    let mut scene = Scene::of(setup, nodes, 3).await;
    scene.group.members.rotate_left(1);
    scene.write(20).await;
    scene.all_follow(0).await;
    (network, scene)
}

/// Waits until the members name these nodes as the master.
async fn members_name(scene: &Scene, nodes: [Option<usize>; 3]) {
    let expected = nodes.map(|node| node.map(|node| scene.nodes[node].addr()));
    scene
        .until(&format!("the members name {expected:?}"), async || {
            let mut named = vec![];
            for member in scene.group.sentinel_addresses() {
                named.push(master_named_by(&member, "c").await.ok());
            }
            (named == expected).then_some(()).ok_or(format!("{named:?}"))
        })
        .await;
}

#[tokio::test]
async fn members_name_one_master_and_count_the_writes_of_the_other() {
    let (network, mut scene) = under_portolan(&RedisOptions::standalone(Flavour::Redis7)).await;
    scene.needs_replicas("1").await;
    scene.set(json!({"min_replicas_to_write": 0})).await;
    scene.needs_replicas("0").await;
    let application = idle_client(&scene.nodes[0]).await;
    split(&network);
    let new = scene.successor_of(0).await;
    members_name(&scene, [Some(new), Some(new), None]).await;
    scene.write(20).await;
    // Without a fence, nothing stops a client that does not ask again.
    scene.offer(0, "stray", "write").await.unwrap();

    heal(&network);
    is_disconnected(application).await;
    members_name(&scene, [Some(new); 3]).await;
    assert_counts(&scene.told("writes-lost").await, 1);
    scene.answers(200, "PATCH", "/shards/0", json!({"accept_loss": true})).await;
    scene.all_follow(new).await;
    assert_eq!(scene.missing().await, 1);
}

#[tokio::test]
async fn with_a_fence_only_one_master_takes_writes() {
    let options = RedisOptions::standalone(Flavour::Valkey9);
    let (network, mut scene) = under_portolan(&options).await;
    scene.needs_replicas("1").await;
    split(&network);
    let new = scene.successor_of(0).await;
    members_name(&scene, [Some(new), Some(new), None]).await;
    scene
        .until("the old master refuses writes", async || {
            let reply = scene.nodes[0].try_call(&["DEL", "no such key"]).await?.text();
            reply.starts_with("NOREPLICAS").then_some(()).ok_or(reply)
        })
        .await;
    scene.write(20).await;

    heal(&network);
    members_name(&scene, [Some(new); 3]).await;
    scene.all_follow(new).await;
    scene.has_lost_nothing().await;
}
