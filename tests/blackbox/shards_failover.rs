//! Masters that die and come back, replicas that take over, nodes that missed a change of the topology.

use std::sync::Arc;

use portolan_tests::{Flavour, Network, RedisServer, Setup, eventually, needs_kvrocks};
use serde_json::json;

use crate::stage::{CLUSTER, RealStage, key_in, kvrocks, put};

#[tokio::test]
async fn a_replica_takes_over_from_a_master_that_dies_and_the_old_one_comes_back_as_its_replica() {
    needs_kvrocks!();
    let mut stage = RealStage::real(Flavour::Kvrocks, 2, 2).await;
    let key = key_in(0);
    put(&stage.nodes[0], &key, "value").await;
    stage.nodes[1].caught_up_with(&stage.nodes[0]).await;

    stage.nodes[0].kill();
    stage.master_becomes(0, &stage.nodes[1]).await;
    assert_eq!(stage.nodes[1].value(&key).await, Ok(Some("value".into())));
    let event = stage.event("failover").await;
    let text = event["text"].as_str().unwrap();
    // The leader waits only briefly for the third vote, which `count_votes` tests on virtual time.
    let votes = ["2 of 3 voters cannot reach", "3 of 3 voters cannot reach"];
    assert!(votes.iter().any(|it| text.contains(it)), "{text}");
    stage.event("node-down").await;

    stage.nodes[0].restart().await;
    stage.nodes[0].caught_up_with(&stage.nodes[1]).await;
    stage.event("node-up").await;
    assert_eq!(stage.master(0).await.unwrap(), stage.nodes[1].addr());
}

#[tokio::test]
async fn a_new_leader_replaces_a_dead_master() {
    needs_kvrocks!();
    let mut stage = RealStage::real(Flavour::Kvrocks, 1, 2).await;
    let leader = stage.group.leader().await;
    stage.group.members[leader].kill9();
    stage.nodes[0].kill();
    stage.master_becomes(0, &stage.nodes[1]).await;
    let event = stage.event("failover").await;
    let text = event["text"].as_str().unwrap();
    assert!(text.contains("2 of 3 voters cannot reach"), "{text}");
}

#[tokio::test]
async fn a_master_without_a_replica_that_answers_is_not_replaced_and_the_reason_is_told() {
    needs_kvrocks!();
    let mut stage = RealStage::small(&kvrocks(), 1, 2).await;
    stage.nodes[1].kill();
    stage.event("node-down").await;
    stage.nodes[0].kill();
    let event = stage.event("failover-refused").await;
    let text = event["text"].as_str().unwrap();
    assert!(text.contains("no replica of shard 0 answers"), "{text}");
    assert_eq!(stage.master(0).await.unwrap(), stage.nodes[0].addr());
}

#[tokio::test]
async fn a_failover_by_hand_waits_for_the_replica_or_changes_nothing() {
    needs_kvrocks!();
    let mut stage = RealStage::in_network(&kvrocks(), 2).await;
    let (master, replica) = (&stage.nodes[0], &stage.nodes[1]);
    let client = stage.client();
    let path = format!("{CLUSTER}/shards/0/failover");

    replica.cut_from(master);
    put(master, "key", "value").await;
    let reply = client.post(&path, &json!({"preferred_node_id": ""})).await;
    assert_eq!(reply.status, 409, "{}", reply.complaint());
    assert!(reply.body.contains("1 writes behind"), "{}", reply.body);
    assert_eq!(stage.master(0).await.unwrap(), master.addr());
    // The master still takes writes.
    put(master, "key", "value2").await;

    replica.reconnect_to(master);
    replica.caught_up_with(master).await;
    let reply = client.post(&path, &json!({"preferred_node_id": replica.id().await})).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    assert_eq!(reply.json()["data"]["new_master_id"], replica.id().await);
    assert_eq!(stage.master(0).await.unwrap(), replica.addr());
    assert_eq!(replica.value("key").await, Ok(Some("value2".into())));
    assert_eq!(master.follows().await, Some(replica.addr()));

    let wrong = [
        ("short".to_owned(), 400, "has the id or address short"),
        ("a".repeat(40), 400, "no node of shard 0"),
        (replica.id().await, 400, "is the master already"),
    ];
    for (id, status, part) in wrong {
        let reply = client.post(&path, &json!({"preferred_node_id": id})).await;
        assert_eq!(reply.status, status, "{}", reply.complaint());
        assert!(reply.body.contains(part), "{}", reply.body);
    }
    let dead = json!({"preferred_node_id": master.id().await});
    stage.nodes[0].kill();
    let reply = client.post(&path, &dead).await;
    assert_eq!(reply.status, 502, "{}", reply.complaint());
}

#[tokio::test]
async fn nodes_that_are_behind_or_differ_are_mended_and_one_that_is_ahead_is_reported() {
    needs_kvrocks!();
    let stage = RealStage::small(&kvrocks(), 1, 2).await;
    let (master, replica) = (&stage.nodes[0], &stage.nodes[1]);
    let (id, replica_id) = (master.id().await, replica.id().await);
    let topology = |version: &str| {
        let line = format!("{id} 127.0.0.1 {} master - 0-16383", master.port());
        let replica = replica.port();
        let other = "b".repeat(40);
        let text = format!("{line}\n{other} 127.0.0.1 {} slave {id}", replica + 1);
        ["CLUSTERX".to_owned(), "SETNODES".into(), text, version.to_owned()]
    };
    let tell = async |version: &str, force: bool| {
        let mut words = topology(version).to_vec();
        if force {
            words.push("force".into());
        }
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        master.call(&words).await
    };
    // Another topology with the same version: the version does not show the difference.
    tell("1", true).await;
    let nodes = async || master.call(&["CLUSTER", "NODES"]).await.text();
    assert!(!nodes().await.contains(&replica_id));
    eventually("the content is mended", async || {
        let nodes = nodes().await;
        if nodes.contains(&replica_id) { Ok(()) } else { Err(nodes) }
    })
    .await;
    stage.event("topology-pushed").await;

    tell("9", false).await;
    let event = stage.event("conflict").await;
    let text = event["text"].as_str().unwrap();
    assert!(text.contains("ahead of the version 2 here"), "{text}");
    assert_eq!(master.topology_version().await, 9, "it is not overwritten unasked");
}

#[tokio::test]
async fn a_master_that_the_leader_alone_does_not_reach_stays_until_a_majority_does_not() {
    needs_kvrocks!();
    const MASTER: u8 = 3;
    // The members are on the first three hosts.
    let network = Arc::new(Network::new(5));
    let nodes = RedisServer::start_on(&network, MASTER..5, &kvrocks()).await;
    let setup = Setup { network: Some(network.clone()), ..Setup::default() };
    let stage = RealStage::of(setup, nodes, 2).await;
    let (master, replica) = (&stage.nodes[0], &stage.nodes[1]);
    let leader = u8::try_from(stage.group.leader().await).unwrap();

    // A replica that hears its master objects before any vote.
    replica.cut_from(master);
    network.cut(leader, MASTER);
    stage.refusal("only 1 of 3 voters cannot reach").await;
    assert_eq!(stage.master(0).await.unwrap(), master.addr());

    network.cut((leader + 1) % 3, MASTER);
    stage.master_becomes(0, replica).await;
    let event = stage.event("failover").await;
    let text = event["text"].as_str().unwrap();
    assert!(text.contains("2 of 3 voters cannot reach"), "{text}");
}
