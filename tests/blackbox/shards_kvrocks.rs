//! What Kvrocks does that no other server does, under the daemon.

use portolan_tests::{Resp, eventually, needs_kvrocks};
use serde_json::{Value, json};

use crate::stage::{CLUSTER, RealStage, key_in, kvrocks, put, takes_write};

#[tokio::test]
async fn a_node_that_is_taken_out_is_let_go_with_its_data_and_taken_in_again_once_it_is_emptied() {
    needs_kvrocks!();
    let stage = RealStage::small(&kvrocks(), 1, 2).await;
    let (master, replica) = (&stage.nodes[0], &stage.nodes[1]);
    put(master, "a", "1").await;
    replica.caught_up_with(master).await;
    let client = stage.client();
    let path = format!("{CLUSTER}/shards/0/nodes/{}", replica.id().await);
    let reply = client.send_json("DELETE", &path, &Value::Null).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    assert_eq!(reply.json()["pushed"]["failed"], json!([]));
    assert_eq!(replica.follows().await, None);
    put(master, "b", "1").await;
    assert_eq!(Vec::from_iter(replica.keys().await), ["a"]);
    let moved = replica.call(&["SET", "a", "2"]).await.text();
    assert!(moved.starts_with("MOVED") && moved.ends_with(&master.addr()), "{moved}");

    let nodes = format!("{CLUSTER}/shards/0/nodes");
    let add = json!({"addr": replica.addr()});
    let reply = client.post(&nodes, &add).await;
    assert_eq!(reply.status, 409, "{}", reply.complaint());
    let flushed = replica.call(&["FLUSHALL"]).await;
    assert_eq!(flushed, Resp::ok());
    let reply = client.post(&nodes, &add).await;
    assert_eq!(reply.status, 201, "{}", reply.complaint());
    eventually("it has all keys again", async || {
        let keys = Vec::from_iter(replica.keys().await);
        (keys == ["a", "b"]).then_some(()).ok_or(format!("{keys:?}"))
    })
    .await;
    replica.caught_up_with(master).await;
    assert_eq!(replica.value("a").await, Ok(Some("1".into())));
}

#[tokio::test]
async fn a_master_that_cannot_pause_writes_is_replaced_by_hand_with_and_without_force() {
    needs_kvrocks!();
    let stage = RealStage::small(&kvrocks(), 1, 2).await;
    let path = format!("{CLUSTER}/shards/0/failover");
    for (old, body) in [(0, json!({})), (1, json!({"force": true}))] {
        let (old, new) = (&stage.nodes[old], &stage.nodes[1 - old]);
        put(old, "key", &old.addr()).await;
        new.caught_up_with(old).await;
        stage.probed().await;
        let reply = stage.client().post(&path, &body).await;
        assert_eq!(reply.status, 200, "{body}: {}", reply.complaint());
        assert_eq!(stage.master(0).await.unwrap(), new.addr());
        assert_eq!(old.follows().await, Some(new.addr()));
        assert_eq!(new.value("key").await, Ok(Some(old.addr())));
    }
}

#[tokio::test]
async fn a_replica_that_somebody_else_told_a_higher_version_still_takes_over() {
    needs_kvrocks!();
    let mut stage = RealStage::small(&kvrocks(), 1, 2).await;
    let (master, replica) = (&stage.nodes[0], &stage.nodes[1]);
    let lines = format!(
        "{0} 127.0.0.1 {1} master - 0-16383\n{2} 127.0.0.1 {3} slave {0}",
        master.id().await,
        master.port(),
        replica.id().await,
        replica.port()
    );
    let words = ["CLUSTERX", "SETNODES", &lines, "9"];
    assert_eq!(replica.call(&words).await, Resp::ok());
    stage.event("conflict").await;
    let nodes = stage.shards().await[0]["nodes"].clone();
    assert_eq!(nodes[1]["version_ahead"], 9, "{nodes}");
    stage.nodes[0].kill();
    let replica = &stage.nodes[1];
    takes_write(replica, "a", "1").await;
    assert!(replica.topology_version().await >= 10);
    let nodes = stage.shards().await[0]["nodes"].clone();
    assert_eq!(nodes[1]["role"], "master", "{nodes}");
}

#[tokio::test]
async fn the_same_slots_go_there_and_back_and_there_again_with_their_keys() {
    needs_kvrocks!();
    let stage = RealStage::small(&kvrocks(), 2, 1).await;
    let key = key_in(5);
    put(&stage.nodes[0], &key, "0").await;
    for round in 1..=4 {
        let target = round % 2;
        let id = stage.migrate(json!({"target": target, "slot": "0-9"})).await[0];
        stage.job_is(id, "done").await;
        let node = &stage.nodes[target];
        assert_eq!(
            node.value(&key).await,
            Ok(Some((round - 1).to_string())),
            "the old state of both ends is not taken for a new migration"
        );
        takes_write(node, &key, &round.to_string()).await;
    }
}

#[tokio::test]
async fn part_of_a_migrated_slot_range_moves_back_and_takes_writes() {
    needs_kvrocks!();
    let stage = RealStage::small(&kvrocks(), 2, 1).await;
    let id = stage.migrate(json!({"target": 1, "slot": "0-9"})).await[0];
    stage.job_is(id, "done").await;
    let id = stage.migrate(json!({"target": 0, "slot": "4-6"})).await[0];
    stage.job_is(id, "done").await;
    for slot in 4..=6 {
        takes_write(&stage.nodes[0], &key_in(slot), "1").await;
    }
    assert_eq!(stage.count_events("migration-failed").await, 0);
}
