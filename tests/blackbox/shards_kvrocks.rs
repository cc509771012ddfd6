//! What real Kvrocks servers do that no other server does, under the daemon.

use std::time::Duration;

use portolan_tests::{KvrocksNode, KvrocksOptions, KvrocksVersion, Resp, eventually, hash_slot};
use serde_json::{Value, json};

use crate::stage::{CLUSTER, Stage};

/// A key of this slot.
fn key_in(slot: u16) -> String {
    let mut keys = (0..).map(|n| format!("key-{n}"));
    keys.find(|key| hash_slot(key) == slot).unwrap()
}

async fn set(node: &KvrocksNode, key: &str, value: &str) -> Resp {
    node.client().await.call(&["SET", key, value]).await
}

/// Nodes as they were recorded.
async fn recorded(shards: usize, per_shard: usize) -> Stage {
    Stage::configured(shards, per_shard, &KvrocksOptions::default()).await
}

#[tokio::test]
async fn a_node_that_is_taken_out_is_let_go_with_its_data_and_taken_in_again_once_it_is_emptied() {
    let stage = recorded(1, 2).await;
    let (master, replica) = (&stage.nodes[0], &stage.nodes[1]);
    assert_eq!(set(master, "a", "1").await, Resp::ok());
    eventually("the replica has the key", async || {
        replica.value("a").ok_or("not yet")
    })
    .await;
    let client = stage.client();
    let path = format!("{CLUSTER}/shards/0/nodes/{}", replica.node_id());
    let reply = client.send_json("DELETE", &path, &Value::Null).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    assert_eq!(reply.json()["pushed"]["failed"], json!([]));
    assert_eq!(replica.follows(), None);
    assert_eq!(set(master, "b", "1").await, Resp::ok());
    assert_eq!(replica.value("a").as_deref(), Some("1"));
    let moved = set(replica, "a", "2").await.text();
    assert!(
        moved.starts_with("MOVED") && moved.ends_with(&master.addr()),
        "{moved}"
    );

    let nodes = format!("{CLUSTER}/shards/0/nodes");
    let add = json!({"addr": replica.addr()});
    let reply = client.post(&nodes, &add).await;
    assert_eq!(reply.status, 409, "{}", reply.complaint());
    let flushed = replica.client().await.call(&["FLUSHALL"]).await;
    assert_eq!(flushed, Resp::ok());
    let reply = client.post(&nodes, &add).await;
    assert_eq!(reply.status, 201, "{}", reply.complaint());
    eventually("it follows the master again", async || {
        match replica.follows() {
            Some(port) if port == master.port() => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
}

#[tokio::test]
async fn a_master_too_old_to_hold_writes_back_is_replaced_by_hand_when_that_is_forced() {
    let stage = recorded(1, 2).await;
    let replica = &stage.nodes[1];
    let client = stage.client();
    let path = format!("{CLUSTER}/shards/0/failover");
    let reply = client.post(&path, &json!({})).await;
    assert_eq!(reply.status, 409, "{}", reply.complaint());
    for part in ["2.16", "2.10.1", "force"] {
        assert!(reply.body.contains(part), "{}", reply.body);
    }
    assert_eq!(stage.master(0).await.unwrap(), stage.nodes[0].addr());
    let reply = client.post(&path, &json!({"force": true})).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    assert_eq!(stage.master(0).await.unwrap(), replica.addr());
    assert_eq!(stage.nodes[0].follows(), Some(replica.port()));
}

#[tokio::test]
async fn a_stranger_that_hangs_does_not_hold_back_the_writes_of_a_failover() {
    let stage = Stage::new(2, 2).await;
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

#[tokio::test]
async fn a_replica_that_somebody_else_told_a_higher_version_still_takes_over() {
    let stage = Stage::new(1, 2).await;
    let (master, replica) = (&stage.nodes[0], &stage.nodes[1]);
    let lines = format!(
        "{0} 127.0.0.1 {1} master - 0-16383\n{2} 127.0.0.1 {3} slave {0}",
        master.node_id(),
        master.port(),
        replica.node_id(),
        replica.port()
    );
    let words = ["CLUSTERX", "SETNODES", &lines, "9"];
    assert_eq!(replica.client().await.call(&words).await, Resp::ok());
    stage.event("conflict").await;
    let nodes = stage.shards().await[0]["nodes"].clone();
    assert_eq!(nodes[1]["version_ahead"], 9, "{nodes}");
    master.kill();
    eventually("the replica takes writes", async || {
        match set(replica, "a", "1").await {
            Resp::Simple(_) => Ok(()),
            other => Err(other.text()),
        }
    })
    .await;
    assert!(replica.topology_version() >= 10);
    let nodes = stage.shards().await[0]["nodes"].clone();
    assert_eq!(nodes[1]["role"], "master", "{nodes}");
}

#[tokio::test]
async fn a_node_that_stored_a_version_without_its_role_gets_it_later() {
    let stage = Stage::new(1, 2).await;
    let (old, new) = (&stage.nodes[0], &stage.nodes[1]);
    old.fail_next_replication_change();
    let path = format!("{CLUSTER}/shards/0/failover");
    let reply = stage.client().post(&path, &json!({})).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    assert_eq!(reply.json()["pushed"]["failed"][0]["addr"], old.addr());
    assert_eq!(old.topology_version(), new.topology_version());
    eventually("it follows its successor", async || {
        old.follows().ok_or("it does not")
    })
    .await;
}

#[tokio::test]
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
    eventually("the target takes writes", async || {
        match set(target, &key, "new").await {
            Resp::Simple(_) => Ok(()),
            other => Err(other.text()),
        }
    })
    .await;
    source.kill();
    source.restart().await;
    stage.job_is(id, "done").await;
    assert_eq!(target.value(&key).as_deref(), Some("new"));
    let asked = source.commands();
    let asks = |command: &&String| command.starts_with("CLUSTERX MIGRATE");
    assert_eq!(asked.iter().filter(asks).count(), 1, "{asked:?}");
    // The source took writes again for a moment, which the operator must know.
    let warning = stage.event("conflict").await.to_string();
    assert!(warning.contains("has sent the slots 0-9"), "{warning}");
}

#[tokio::test]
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

#[tokio::test]
async fn the_same_slots_go_there_and_back_and_there_again_with_their_keys() {
    let stage = recorded(2, 1).await;
    let key = key_in(5);
    assert_eq!(set(&stage.nodes[0], &key, "0").await, Resp::ok());
    for round in 1..=4 {
        let target = round % 2;
        let id = stage
            .migrate(json!({"target": target, "slot": "0-9"}))
            .await[0];
        stage.job_is(id, "done").await;
        let node = &stage.nodes[target];
        assert_eq!(
            node.value(&key),
            Some((round - 1).to_string()),
            "the old state of both ends is not taken for a new migration"
        );
        eventually("its new owner takes writes", async || {
            match set(node, &key, &round.to_string()).await {
                Resp::Simple(_) => Ok(()),
                other => Err(other.text()),
            }
        })
        .await;
    }
}

#[tokio::test]
async fn a_part_of_what_was_sent_away_comes_back_and_takes_writes() {
    for version in [KvrocksVersion::RECORDED, KvrocksVersion(2, 12, 0)] {
        let options = KvrocksOptions {
            version,
            ..KvrocksOptions::default()
        };
        let stage = Stage::configured(2, 1, &options).await;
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
        assert_eq!(shut, usize::from(version < KvrocksVersion(2, 12, 0)));
    }
}

#[tokio::test]
async fn one_change_is_one_event_however_many_nodes_missed_it() {
    let stage = Stage::new(1, 4).await;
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
        let versions: Vec<i64> = stage
            .nodes
            .iter()
            .map(KvrocksNode::topology_version)
            .collect();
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
