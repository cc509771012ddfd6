//! Another team's server gets the address of a node, with the same `dir`, as containers have. Or a node returns without its tag.

use std::collections::BTreeMap;
use std::time::Duration;

use portolan_tests::needs_kvrocks;
use portolan_tests::{Flavour, RedisOptions, RedisServer, eventually};
use portolan_types::TroubleKind::NodeDown;
use serde_json::json;
use tokio::time::sleep;

use crate::remedies::Remedy;
use crate::scene::{Scene, portolan, throughout};
use crate::stage::{config_set, kvrocks};

const KEYS: usize = 700;
/// What only somebody sends who manages a server.
const CHANGES: [&str; 4] = ["slaveof", "replicaof", "config|set", "client|kill"];

fn with_snapshots(flavour: Flavour) -> RedisOptions {
    RedisOptions::standalone(flavour).with("appendonly", "no")
}

/// Replaces the files of a node with those of another team, whose keys have the same names. Returns their contents.
async fn give_to_another_team(node: &mut RedisServer) -> BTreeMap<String, String> {
    let theirs = RedisServer::start(node.options().clone()).await;
    if theirs.options().cluster {
        let (id, addr) = ("f".repeat(40), theirs.addr().replace(':', " "));
        theirs.call(&["CLUSTERX", "SETNODEID", &id]).await;
        theirs.call(&["CLUSTERX", "SETNODES", &format!("{id} {addr} master - 0-16383"), "1"]).await;
    }
    for n in 0..KEYS {
        assert_eq!(
            theirs.call(&["SET", &format!("key:{n}"), &format!("other {n}")]).await.text(),
            "OK"
        );
    }
    let contents = theirs.contents().await.unwrap();
    node.put_in_place(&theirs.back_up().await);
    node.restart().await;
    contents
}

async fn filled(mut scene: Scene) -> Scene {
    scene.write(KEYS).await;
    scene.is_copy(1, 0).await;
    scene.probed().await;
    scene
}

/// Returns the scene, in which the other node is the master.
async fn is_left_alone(scene: Scene, place: usize) -> Scene {
    let mut scene = filled(scene).await;
    let theirs = give_to_another_team(&mut scene.nodes[place]).await;
    let stranger = &scene.nodes[place];
    scene.is_master(0, 1 - place).await;
    throughout(Duration::from_secs(2), async || {
        assert_eq!(stranger.follows().await, None);
        assert_eq!(stranger.keys().await.len(), KEYS);
    })
    .await;
    if stranger.options().cluster {
        assert_eq!(stranger.topology_version().await, -1);
    } else {
        assert_eq!(stranger.contents().await.unwrap(), theirs);
        assert_eq!(stranger.call(&["DEL", "absent"]).await.text(), "0", "it takes writes");
    }
    let calls = stranger.call(&["INFO", "commandstats"]).await.text();
    assert!(!CHANGES.iter().any(|it| calls.contains(&format!("cmdstat_{it}:"))), "{calls}");
    // A server that starts slowly where a master has just ended is paused for a second.
    assert!(place == 0 || !calls.contains("cmdstat_client|pause:"), "{calls}");
    scene.awaits_adoption(place).await;
    assert_eq!(scene.missing().await, 0);
    scene
}

#[tokio::test]
async fn a_redis_with_other_data_is_left_alone_until_an_operator_adopts_it() {
    for options in [with_snapshots(Flavour::Redis7), RedisOptions::standalone(Flavour::Valkey9)] {
        for place in [1, 0] {
            let scene = is_left_alone(Scene::replica_set(&options, 2).await, place).await;
            Remedy::of(NodeDown, &scene.group.members[0], "adopt").await.works().await;
            scene.is_copy(place, 1 - place).await;
            assert_eq!(scene.missing().await, 0);
        }
    }
}

#[tokio::test]
async fn a_node_whose_address_another_team_has_is_removed_and_their_server_left_alone() {
    let scene =
        is_left_alone(Scene::replica_set(&with_snapshots(Flavour::Redis7), 2).await, 1).await;
    Remedy::of(NodeDown, &scene.group.members[0], "delete").await.works().await;
    assert_eq!(scene.nodes[1].keys().await.len(), KEYS);
    assert_eq!(scene.nodes[1].call(&["DEL", "absent"]).await.text(), "0");
    assert_eq!(scene.missing().await, 0);
}

#[tokio::test]
async fn a_kvrocks_with_other_data_is_left_alone() {
    needs_kvrocks!();
    for place in [1, 0] {
        let options = kvrocks().with("persist-cluster-nodes-enabled", "no");
        is_left_alone(Scene::new(&options, 1, 2).await, place).await;
        is_left_alone(
            Scene::replica_set(&RedisOptions::standalone(Flavour::Kvrocks), 2).await,
            place,
        )
        .await;
    }
}

#[tokio::test]
async fn a_node_that_is_removed_leaves_the_stranger_at_its_address_as_it_is() {
    let scene =
        is_left_alone(Scene::replica_set(&with_snapshots(Flavour::Redis7), 2).await, 1).await;
    let id = scene.shown(1).await["id"].as_str().unwrap().to_owned();
    portolan(&scene.group, &format!("node delete ns/c 0 {id}")).await;
    scene.is_calm().await;
    let calls = scene.nodes[1].call(&["INFO", "commandstats"]).await.text();
    assert!(!calls.contains("cmdstat_slaveof") && !calls.contains("cmdstat_config|set"), "{calls}");
}

/// A snapshot names its replication id. An append-only file does not, and has the mark.
#[tokio::test]
async fn a_node_that_returns_with_its_data_and_without_its_tag_rejoins_by_itself() {
    for options in [with_snapshots(Flavour::Redis7), RedisOptions::standalone(Flavour::Valkey9)] {
        for place in [1, 0] {
            let mut scene = filled(Scene::replica_set(&options, 2).await).await;
            scene.nodes[place].call(&["SAVE"]).await;
            scene.nodes[place].kill();
            scene.is_master(0, 1 - place).await;
            scene.write(50).await;
            // The next leader has only the store to go by.
            scene.group.kill9_all();
            scene.nodes[place].restart().await;
            scene.group.restart_all().await;
            scene.all_follow(1 - place).await;
            scene.is_calm().await;
            assert_eq!(scene.missing().await, 0);
        }
    }
}

#[tokio::test]
async fn a_set_whose_nodes_all_return_without_their_tags_serves_again() {
    let mut scene =
        filled(Scene::replica_set(&RedisOptions::standalone(Flavour::Redis7), 2).await).await;
    scene.set(json!({"failover_after": 40})).await;
    scene.nodes.iter_mut().for_each(RedisServer::kill);
    for node in &mut scene.nodes {
        node.restart().await;
    }
    scene.is_calm().await;
    scene.write(10).await;
    assert_eq!(scene.missing().await, 0);
}

#[tokio::test]
async fn the_log_of_a_lone_kvrocks_tells_it_from_a_stranger() {
    needs_kvrocks!();
    let mut scene = Scene::new(&kvrocks().with("persist-cluster-nodes-enabled", "no"), 1, 1).await;
    scene.write(KEYS).await;
    // A round stores what it has seen before the next one begins.
    scene.probed().await;
    scene.probed().await;
    scene.group.kill9_all();
    scene.write(KEYS).await;
    scene.nodes[0].restart().await;
    scene.group.restart_all().await;
    scene.is_calm().await;
    scene.has_lost_nothing().await;

    give_to_another_team(&mut scene.nodes[0]).await;
    scene.awaits_adoption(0).await;
    assert_eq!(scene.nodes[0].topology_version().await, -1);
}

#[tokio::test]
async fn the_mark_tells_a_lone_redis_from_a_stranger_of_the_same_size() {
    let mut scene = Scene::replica_set(&RedisOptions::standalone(Flavour::Redis7), 1).await;
    scene.write(KEYS).await;
    scene.probed().await;
    scene.probed().await;
    // The next leader begins with a reading of all keys.
    scene.group.kill9_all();
    scene.group.restart_all().await;
    scene.probed().await;
    scene.probed().await;
    scene.group.kill9_all();
    for n in 0..KEYS / 2 {
        scene.offer(0, &format!("unseen:{n}"), "value").await.unwrap();
    }
    let ours = scene.nodes[0].back_up().await;
    give_to_another_team(&mut scene.nodes[0]).await;
    scene.group.restart_all().await;
    scene.awaits_adoption(0).await;

    scene.nodes[0].put_in_place(&ours);
    scene.nodes[0].restart().await;
    scene.is_calm().await;
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn a_stranger_is_not_adopted_just_because_a_replica_has_copied_it() {
    let mut scene = filled(Scene::replica_set(&with_snapshots(Flavour::Redis7), 2).await).await;
    scene.group.kill9_all();
    give_to_another_team(&mut scene.nodes[0]).await;
    scene.nodes[1].caught_up_with(&scene.nodes[0]).await;
    scene.nodes[0].call(&["SET", "theirs", "value"]).await;
    scene.group.restart_all().await;
    scene.awaits_adoption(0).await;
    scene.event("writes-lost").await;
    scene.probed().await;
    scene.has_no_event("failover").await;

    // Not even when an operator has promoted the copy.
    let id = scene.shown(1).await["id"].clone();
    let reply = scene.fail_over(0, json!({"preferred_node_id": id, "force": true})).await;
    assert_eq!(reply.status, 200, "{}", reply.body);
    throughout(Duration::from_secs(2), async || assert_eq!(scene.nodes[0].follows().await, None))
        .await;
    scene.awaits_adoption(0).await;
}

#[tokio::test]
async fn a_replica_that_has_asked_a_stranger_for_a_copy_does_not_get_it() {
    let mut scene = filled(Scene::replica_set(&with_snapshots(Flavour::Redis7), 2).await).await;
    scene.set(json!({"automatic_failover": false})).await;
    let ours = scene.nodes[1].contents().await;
    scene.group.kill9_all();
    scene.nodes[0].configure("repl-diskless-sync-delay", "600");
    give_to_another_team(&mut scene.nodes[0]).await;
    let is_waiting = async |stranger: &RedisServer, is_expected| {
        let info = stranger.call(&["INFO", "replication"]).await.text();
        (info.contains("state=wait_bgsave") == is_expected).then_some(()).ok_or(info)
    };
    eventually("the replica waits for a copy", async || is_waiting(&scene.nodes[0], true).await)
        .await;
    scene.group.restart_all().await;
    scene.until("it has given that up", async || is_waiting(&scene.nodes[0], false).await).await;
    config_set(&scene.nodes[0], "repl-diskless-sync-delay", "0").await;
    throughout(Duration::from_secs(3), async || assert!(scene.nodes[1].contents().await == ours))
        .await;
}

/// The last entry in its log is the one that it has written as it started.
#[tokio::test]
async fn a_kvrocks_replica_that_compares_histories_rejoins_without_its_tag() {
    needs_kvrocks!();
    let options = RedisOptions::standalone(Flavour::Kvrocks).with("use-rsid-psync", "yes");
    let mut scene = filled(Scene::replica_set(&options, 2).await).await;
    // After a full copy, its log lacks the write that the leader has noted.
    scene.nodes[0].call(&["FLUSHMEMTABLE"]).await;
    scene.nodes[1].wipe();
    scene.nodes[1].restart().await;
    scene.is_copy(1, 0).await;
    scene.daemon().pause();
    for n in 0..100 {
        if n == 50 {
            scene.nodes[1].caught_up_with(&scene.nodes[0]).await;
            scene.nodes[1].kill();
        }
        scene.offer(0, &format!("unseen:{n}"), "value").await.unwrap();
    }
    scene.nodes[1].restart().await;
    scene.daemon().resume();
    scene.is_copy(1, 0).await;
}

#[tokio::test]
async fn a_replaced_kvrocks_master_that_returns_during_a_stall_of_its_successor_rejoins() {
    needs_kvrocks!();
    let mut scene = Scene::replica_set(&RedisOptions::standalone(Flavour::Kvrocks), 2).await;
    scene.all_follow(0).await;
    // The leader sees none of the shared writes, so it can only note one of the successor's.
    scene.daemon().pause();
    for n in 0..100 {
        if n == 50 {
            scene.nodes[1].caught_up_with(&scene.nodes[0]).await;
            scene.nodes[1].call(&["SLAVEOF", "NO", "ONE"]).await;
            scene.offer(1, "of-the-successor", "value").await.unwrap();
        }
        scene.offer(0, &format!("unseen:{n}"), "value").await.unwrap();
    }
    scene.nodes[0].kill();
    scene.daemon().resume();
    scene.is_master(0, 1).await;
    scene.probed().await;
    scene.probed().await;
    scene.nodes[1].pause();
    scene.nodes[0].restart().await;
    scene.awaits_adoption(0).await;
    // A comparison that is under way would still reach the successor.
    scene.probed().await;
    scene.nodes[1].resume();
    scene.is_copy(0, 1).await;
}

/// Pins seed 421934 of the clusters' fault run.
#[tokio::test]
async fn an_emptied_master_that_takes_writes_unseen_keeps_them_until_it_is_adopted() {
    needs_kvrocks!();
    let options = RedisOptions::standalone(Flavour::Kvrocks);
    let mut scene = filled(Scene::replica_set(&options, 2).await).await;
    scene.nodes[0].kill();
    scene.is_master(0, 1).await;
    scene.group.kill9_all();
    scene.nodes[0].wipe();
    scene.nodes[0].restart().await;
    scene.nodes[0].call(&["SET", "unseen", "value"]).await;
    // A server that has started empty a moment ago needs no consent.
    sleep(Duration::from_secs(4)).await;
    scene.group.restart_all().await;

    let consent = scene.awaits_adoption(0).await;
    scene.probed().await;
    // The fence disconnects the node's clients.
    let is_read_only = async || {
        let answer = scene.nodes[0].try_call(&["DEL", "absent"]).await?.text();
        if answer.contains("READONLY") { Ok(()) } else { Err(answer) }
    };
    scene.until("it takes no more writes", is_read_only).await;
    let read = async || scene.nodes[0].try_call(&["GET", "unseen"]).await;
    assert_eq!(scene.until("it answers", read).await.text(), "value");
    portolan(&scene.group, &consent).await;
    scene.is_copy(0, 1).await;
    assert_eq!(scene.missing().await, 0);
}
