//! What the Kvrocks of the tests cannot show, on the stand-in: other releases, and faults at one exact moment.

use std::time::Duration;

use portolan_tests::{
    KvrocksNode, KvrocksOptions, KvrocksVersion, Resp, eventually, on_virtual_time,
};
use serde_json::json;

use crate::stage::{CLUSTER, StandInStage, key_in};

async fn set(node: &KvrocksNode, key: &str, value: &str) -> Resp {
    node.client().await.call(&["SET", key, value]).await
}

/// Nodes of the release that was recorded.
async fn recorded(shards: usize, per_shard: usize) -> StandInStage {
    StandInStage::stand_ins(&KvrocksOptions::default(), shards, per_shard).await
}

/// Nodes that can pause writes, and compare histories.
async fn pausing(shards: usize, per_shard: usize) -> StandInStage {
    let options = KvrocksOptions {
        rsid_psync: true,
        version: KvrocksVersion::CAN_PAUSE,
        ..KvrocksOptions::default()
    };
    StandInStage::stand_ins(&options, shards, per_shard).await
}

#[on_virtual_time]
async fn a_master_that_is_loading_stays_until_a_replica_has_all_of_its_writes() {
    let stage = pausing(1, 2).await;
    let (master, replica) = (&stage.nodes[0], &stage.nodes[1]);
    stage.probed().await;
    stage.net.hold_replication(replica);
    assert_eq!(set(master, "key", "1").await, Resp::ok());
    stage.probed().await;
    master.set_loading(true);
    // Longer than it takes to replace a dead master.
    tokio::time::sleep(Duration::from_secs(6)).await;
    assert_eq!(stage.master(0).await.unwrap(), master.addr());

    master.set_loading(false);
    stage.net.release_replication(replica);
    stage.probed().await;
    master.set_loading(true);
    eventually("the replica takes over", async || {
        let now = stage.master(0).await?;
        (now == replica.addr()).then_some(()).ok_or(now)
    })
    .await;
    assert_eq!(replica.value("key").as_deref(), Some("1"));
}

#[on_virtual_time]
async fn a_successor_that_is_slow_to_take_over_stays_and_one_that_hangs_is_replaced() {
    for wakes in [true, false] {
        let stage = pausing(1, 3).await;
        let replicas = &stage.nodes[1..];
        assert_eq!(set(&stage.nodes[0], "key", "1").await, Resp::ok());
        stage.probed().await;
        stage.nodes[0].kill();
        replicas.iter().for_each(KvrocksNode::hang_at_promotion);
        let successor = eventually("a replica is told to take over", async || {
            let master = stage.master(0).await?;
            let told = replicas.iter().find(|it| it.is_hung() && it.addr() == master);
            told.ok_or(master)
        })
        .await;
        let other = replicas.iter().find(|it| it.addr() != successor.addr());
        let other = other.unwrap();
        other.set_hung(false);
        // Longer than it takes to replace a dead master.
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!(stage.master(0).await.unwrap(), successor.addr());

        successor.set_hung(!wakes);
        let master = if wakes { successor } else { other };
        eventually("the shard takes writes", async || match set(master, "key", "2").await {
            Resp::Simple(_) => Ok(()),
            other => Err(other.text()),
        })
        .await;
        assert_eq!(stage.master(0).await.unwrap(), master.addr());
    }
}

#[on_virtual_time]
async fn a_master_that_pauses_writes_hands_over_only_to_a_replica_that_catches_up() {
    let stage = pausing(1, 2).await;
    let (master, replica) = (&stage.nodes[0], &stage.nodes[1]);
    let path = format!("{CLUSTER}/shards/0/failover");
    stage.probed().await;
    stage.net.hold_replication(replica);
    assert_eq!(set(master, "key", "1").await, Resp::ok());
    let reply = stage.client().post(&path, &json!({})).await;
    assert_eq!(reply.status, 409, "{}", reply.complaint());
    assert!(reply.body.contains("1 writes behind"), "{}", reply.body);
    assert_eq!(set(master, "key", "2").await, Resp::ok());

    stage.net.release_replication(replica);
    let reply = stage.client().post(&path, &json!({})).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    assert_eq!(replica.value("key").as_deref(), Some("2"));
    assert_eq!(master.follows(), Some(replica.port()));
}

#[on_virtual_time]
async fn a_node_of_an_old_release_stops_replicating_when_it_is_taken_out() {
    let stage = recorded(1, 2).await;
    let (master, replica) = (&stage.nodes[0], &stage.nodes[1]);
    assert_eq!(set(master, "a", "1").await, Resp::ok());
    eventually("the replica has the key", async || replica.value("a").ok_or("not yet")).await;
    let path = format!("{CLUSTER}/shards/0/nodes/{}", replica.node_id());
    let reply = stage.client().send_json("DELETE", &path, &json!(null)).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    assert_eq!(replica.follows(), None);
    assert_eq!(replica.value("a").as_deref(), Some("1"));
}

#[on_virtual_time]
async fn a_stranger_that_hangs_does_not_hold_back_the_writes_of_a_failover() {
    let stage = pausing(2, 2).await;
    let master = &stage.nodes[0];
    stage.nodes[3].set_hung(true);
    let client = stage.client();
    let path = format!("{CLUSTER}/shards/0/failover");
    let asked = tokio::spawn(async move { client.post(&path, &json!({})).await });
    eventually("the old master's writes are released", async || {
        let commands = master.commands();
        let is_released = commands.iter().any(|command| command == "CLIENT UNPAUSE");
        is_released.then_some(()).ok_or("not yet")
    })
    .await;
    if asked.is_finished() {
        let reply = asked.await.unwrap();
        panic!("the stranger was asked before that: {}", reply.complaint());
    }
    assert_eq!(stage.master(0).await.unwrap(), stage.nodes[1].addr());
    stage.nodes[3].set_hung(false);
    let reply = asked.await.unwrap();
    assert_eq!(reply.status, 200, "{}", reply.complaint());
}

#[on_virtual_time]
async fn a_node_that_stored_a_version_without_its_role_gets_it_later() {
    let stage = pausing(1, 2).await;
    let (old, new) = (&stage.nodes[0], &stage.nodes[1]);
    old.fail_next_replication_change();
    let path = format!("{CLUSTER}/shards/0/failover");
    let reply = stage.client().post(&path, &json!({})).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    if reply.json()["pushed"]["failed"][0]["addr"] != old.addr() {
        // A round of the controller has reached the node before the request.
        let conflict = stage.event("conflict").await.to_string();
        assert!(conflict.contains("failed to add master"), "{conflict}");
    }
    assert_eq!(old.topology_version(), new.topology_version());
    eventually("it follows its successor", async || old.follows().ok_or("it does not")).await;
}

#[on_virtual_time]
async fn slots_that_have_arrived_are_not_sent_again_though_their_source_knows_nothing() {
    let stage = recorded(2, 1).await;
    let (source, target) = (&stage.nodes[0], &stage.nodes[1]);
    let key = key_in(5);
    assert_eq!(set(source, &key, "old").await, Resp::ok());
    stage.net.hold_migrations();
    let id = stage.migrate(json!({"target": 1, "slot": "0-9"})).await[0];
    stage.job_is(id, "running").await;
    // From now on only the target sees how the migration ends.
    source.refuse_connections().await;
    stage.net.release_migrations();
    eventually("the target takes writes", async || match set(target, &key, "new").await {
        Resp::Simple(_) => Ok(()),
        other => Err(other.text()),
    })
    .await;
    source.kill();
    source.restart().await;
    stage.job_is(id, "done").await;
    assert_eq!(target.value(&key).as_deref(), Some("new"));
    let asked = source.commands();
    let asks = |command: &&String| command.starts_with("CLUSTERX MIGRATE");
    assert_eq!(asked.iter().filter(asks).count(), 1, "{asked:?}");
    // The source came back without a topology, so it never took writes to these slots again.
    assert_eq!(stage.count_events("conflict").await, 0);
    let moved = set(source, &key, "stale").await.text();
    assert_eq!(moved, format!("MOVED 5 {}", target.addr()));
}

#[on_virtual_time]
async fn a_success_that_the_source_never_heard_of_is_one() {
    let stage = recorded(2, 1).await;
    let (source, target) = (&stage.nodes[0], &stage.nodes[1]);
    let key = key_in(5);
    assert_eq!(set(source, &key, "value").await, Resp::ok());
    target.lose_next_import_reply();
    let id = stage.migrate(json!({"target": 1, "slot": "0-9"})).await[0];
    let job = stage.job_is(id, "done").await;
    assert_eq!(job["attempts"], 0, "{job}");
    assert!(job["elapsed_ms"].is_u64(), "{job}");
    assert_eq!(target.value(&key).as_deref(), Some("value"));
}

#[on_virtual_time]
async fn a_part_of_what_an_old_release_sent_away_comes_back_and_takes_writes() {
    let stage = recorded(2, 1).await;
    let id = stage.migrate(json!({"target": 1, "slot": "0-9"})).await[0];
    stage.job_is(id, "done").await;
    // More than its first slot: the others had never moved.
    let id = stage.migrate(json!({"target": 0, "slot": "4-6"})).await[0];
    stage.job_is(id, "done").await;
    for slot in 4..=6 {
        eventually("it takes writes", async || {
            match set(&stage.nodes[0], &key_in(slot), "1").await {
                Resp::Simple(_) => Ok(()),
                other => Err(format!("{other:?}, {:?}", stage.events().await)),
            }
        })
        .await;
    }
    let shut = stage.count_events("migration-failed").await;
    assert_eq!(shut, 1);
}

#[on_virtual_time]
async fn one_change_is_one_event_however_many_nodes_missed_it() {
    let stage = pausing(1, 4).await;
    for node in &stage.nodes[1..] {
        node.refuse_connections().await;
    }
    let spare = stage.net.start().await;
    let shard = json!({"nodes": [spare.addr()]});
    let path = format!("{CLUSTER}/shards");
    let reply = stage.client().post(&path, &shard).await;
    assert_eq!(reply.status, 201, "{}", reply.complaint());
    for node in &stage.nodes[1..] {
        node.accept_connections().await;
    }
    eventually("all have heard", async || {
        let versions: Vec<i64> = stage.nodes.iter().map(KvrocksNode::topology_version).collect();
        match versions.iter().all(|version| *version == 2) {
            true => Ok(()),
            false => Err(format!("{versions:?}")),
        }
    })
    .await;
    let event = stage.event("topology-pushed").await;
    let text = event["text"].as_str().unwrap();
    assert!(text.starts_with("version 2 was given to"), "{text}");
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(stage.count_events("topology-pushed").await, 1);
}
