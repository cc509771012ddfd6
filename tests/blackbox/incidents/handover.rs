//! A requested failover of a master that is well: it loses nothing, and its answer is true.

use std::sync::Arc;
use std::time::Duration;

use portolan_tests::{
    Distance, Flavour, Network, RedisOptions, RedisServer, Setup, eventually, needs_kvrocks,
};
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::scene::{Scene, as_sentinels, brisk};
use crate::stage::{CLUSTER, alone, kvrocks};

/// Between two writes of a writer.
const BUSY: Duration = Duration::from_millis(1);
const STEADY: Duration = Duration::from_millis(10);

#[tokio::test]
async fn kvrocks_hands_over_under_load_and_loses_nothing() {
    needs_kvrocks!();
    let scene = Scene::new(&kvrocks(), 2, 2).await;
    let load = scene.load(BUSY).await;
    for (successor, force) in [(1, false), (0, false), (1, true), (0, false)] {
        let reply = scene.fail_over(0, json!({"force": force})).await;
        assert_eq!(reply.status, 200, "{}", reply.complaint());
        assert_eq!(scene.nodes[successor].follows().await, None);
        scene.all_up().await;
        load.goes_on_for(200).await;
    }
    scene.has_served(load).await;
    scene.is_copy(1, 0).await;
    scene.has_no_event("needs-resync").await;
    scene.is_calm().await;
}

#[tokio::test]
async fn kvrocks_gets_its_slots_back_if_its_replica_does_not_catch_up() {
    needs_kvrocks!();
    let network = Arc::new(Network::new(3));
    let scene = Scene::apart(brisk(), &network).await;
    let load = scene.load(STEADY).await;
    network.cut(1, 2);
    load.goes_on_for(20).await;
    let reply = scene.fail_over(0, json!({})).await;
    assert_eq!(reply.status, 409, "{}", reply.complaint());
    load.goes_on_for(20).await;
    scene.is_master(0, 0).await;
    scene.has_no_event("failover").await;

    network.mend(1, 2);
    let written = scene.nodes[0].offset().await;
    eventually("the replica gets writes again", async || {
        let has = scene.nodes[1].offset().await;
        (has > written).then_some(()).ok_or(has)
    })
    .await;
    let reply = scene.fail_over(0, json!({})).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    scene.has_served(load).await;
    scene.is_copy(0, 1).await;
    scene.is_calm().await;
}

/// Asks a member for a failover of shard 0, whose answer may never come.
fn begin_failover(scene: &Scene, member: usize, body: Value) -> JoinHandle<String> {
    let client = scene.group.client(member);
    tokio::spawn(async move {
        let path = format!("{CLUSTER}/shards/0/failover");
        let json = [("content-type", "application/json")];
        match client.send("POST", &path, &json, body.to_string()).await {
            Ok(reply) => reply.complaint(),
            Err(reason) => reason,
        }
    })
}

/// Begins a failover that cannot get beyond its fence, because the replica is cut off and behind.
async fn fence(scene: &mut Scene, network: &Network, leader: usize) -> JoinHandle<String> {
    network.cut(1, 2);
    scene.write(10).await;
    let patient = json!({"options": {"sync_timeout_ms": 20_000}});
    let mut request = begin_failover(scene, leader, patient);
    eventually("the master is fenced", async || {
        if request.is_finished() {
            panic!("the failover has ended: {}", (&mut request).await.unwrap());
        }
        let reply = scene.nodes[0].call(&["GET", "key:0"]).await.text();
        reply.starts_with("MOVED").then_some(()).ok_or(reply)
    })
    .await;
    request
}

/// Whichever of the two nodes is the master now, the other is its copy and can take over. Returns the master.
async fn is_whole(scene: &Scene) -> usize {
    scene.is_calm().await;
    let master = usize::from(scene.master(0).await.unwrap() == scene.nodes[1].addr());
    scene.is_master(0, master).await;
    scene.has_no_event("needs-resync").await;
    master
}

fn three_members() -> Setup {
    Setup { members: Some(3), ..brisk() }
}

#[tokio::test]
async fn a_fence_does_not_outlive_the_leader_that_set_it() {
    needs_kvrocks!();
    let network = Arc::new(Network::new(3));
    let mut scene = Scene::apart(three_members(), &network).await;
    let load = scene.load(STEADY).await;
    let leader = scene.group.leader().await;
    fence(&mut scene, &network, leader).await;
    scene.group.members[leader].kill9();
    network.mend(1, 2);

    scene.has_served(load).await;
    scene.group.restart_all().await;
    let master = is_whole(&scene).await;
    scene.is_copy(1 - master, master).await;
}

#[tokio::test]
async fn a_leader_that_wakes_up_behind_its_fence_does_no_harm() {
    needs_kvrocks!();
    let network = Arc::new(Network::new(3));
    let mut scene = Scene::apart(three_members(), &network).await;
    let load = scene.load(STEADY).await;
    let leader = scene.group.leader().await;
    let request = fence(&mut scene, &network, leader).await;
    scene.group.members[leader].pause();
    network.mend(1, 2);
    load.goes_on_for(100).await;
    scene.group.members[leader].resume();
    request.await.unwrap();

    scene.has_served(load).await;
    let master = is_whole(&scene).await;
    scene.is_copy(1 - master, master).await;
}

/// The leader dies as soon as the old master has the fence, then as soon as the replica has a new topology.
#[tokio::test]
async fn a_handover_survives_the_death_of_the_leader_after_each_step() {
    needs_kvrocks!();
    let mut scene = Scene::new(&kvrocks(), 1, 2).await;
    let load = scene.load(STEADY).await;
    let mut master = 0;
    for watches_master in [true, false] {
        let watched = if watches_master { master } else { 1 - master };
        let mut node = scene.nodes[watched].client().await;
        let before = node.call(&["CLUSTERX", "VERSION"]).await;
        let request = begin_failover(&scene, 0, json!({}));
        loop {
            let has_ended = request.is_finished();
            if node.call(&["CLUSTERX", "VERSION"]).await != before {
                break;
            }
            assert!(!has_ended, "nothing happened: {}", request.await.unwrap());
        }
        scene.group.kill9_all();
        scene.group.restart_all().await;
        load.goes_on_for(100).await;
        master = is_whole(&scene).await;
    }
    scene.has_served(load).await;
    scene.is_copy(1 - master, master).await;
}

/// Nodes learn of a failover by gossip, so one that follows at once may be refused.
#[tokio::test]
async fn redis_answers_truly_to_failovers_in_a_row() {
    let nodes = RedisServer::start_many(2, &RedisOptions::new(Flavour::Redis7)).await;
    let scene = Scene::of(alone(), nodes, 2).await;
    let load = scene.load(STEADY).await;
    let mut master = 0;
    for turn in 1..=5 {
        let reply = scene.fail_over(0, json!({})).await;
        match reply.status {
            200 => master = 1 - master,
            409 if turn > 1 => {}
            _ => panic!("failover {turn}: {}", reply.complaint()),
        }
        let (said, node) = (&reply.body, &scene.nodes[master]);
        assert_eq!(node.follows().await, None, "failover {turn}: {said}");
        assert_eq!(scene.master(0).await, Ok(node.addr()), "{said}");
    }
    scene.has_served(load).await;
    scene.is_copy(1 - master, master).await;
}

/// The comparison with the master takes more round trips than fit into the time of a probe.
#[tokio::test]
async fn a_distant_replica_without_room_does_not_take_over() {
    let network = Arc::new(Network::new(3));
    let nodes =
        RedisServer::start_on(&network, 1..3, &RedisOptions::standalone(Flavour::Redis7)).await;
    let scene =
        Scene::of(Setup { network: Some(Arc::clone(&network)), ..as_sentinels(1) }, nodes, 2).await;
    scene.nodes[0].call(&["SETRANGE", "large", "10000000", "x"]).await;
    scene.nodes[1].caught_up_with(&scene.nodes[0]).await;
    scene.nodes[1]
        .call(&["CONFIG", "SET", "maxmemory", "6mb", "maxmemory-policy", "allkeys-lru"])
        .await;
    scene.set(json!({"probe_timeout_ms": 900})).await;
    let _distance = Distance::new(&network, 2, Duration::from_millis(125)).await;
    scene
        .until("the lack of room is named", async || {
            let reply = scene.fail_over(0, json!({})).await;
            assert_ne!(reply.status, 200, "{}", reply.body);
            reply.body.contains("would evict keys").then_some(()).ok_or(reply.body)
        })
        .await;
}
