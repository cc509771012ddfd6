//! Slots that move between shards, while clients write and faults happen.

use std::collections::BTreeMap;

use portolan_tests::{ClusterClient, RedisServer, Resp, eventually, hash_slot, needs_kvrocks};
use serde_json::{Value, json};

use crate::stage::{
    CLUSTER, RealStage, config_set, hold_migration, key_in, kvrocks, old_kvrocks, put,
    release_migration, with_plugins,
};

/// Has a node note all commands from now on, for [`asked`].
async fn note_commands(node: &RedisServer) {
    config_set(node, "slowlog-max-len", "100000").await;
    config_set(node, "slowlog-log-slower-than", "0").await;
}

/// How often a node was asked to migrate.
async fn asked(node: &RedisServer) -> usize {
    let Resp::Array(entries) = node.call(&["SLOWLOG", "GET", "100000"]).await else {
        panic!("{} has no slow log", node.addr());
    };
    let asks = |entry: &&Resp| {
        matches!(entry, Resp::Array(fields)
            if matches!(&fields[3], Resp::Array(words) if words.get(1) == Some(&Resp::bulk("MIGRATE"))))
    };
    entries.iter().filter(asks).count()
}

#[tokio::test]
async fn a_thousand_slots_move_under_load_and_no_value_is_wrong_or_lost() {
    needs_kvrocks!();
    let stage = RealStage::small(&kvrocks(), 2, 1).await;
    let mut client = ClusterClient::new(&stage.seeds(), None);
    let mut written = BTreeMap::new();
    for n in 0..3_000 {
        let key = format!("key-{n}");
        client.set(&key, "0").await.unwrap();
        written.insert(key, 0);
    }
    let ids = stage.migrate(json!({"target": 1, "slot": "0-999", "slot_only": "false"})).await;
    assert_eq!(ids.len(), 1);
    let mut round = 0;
    while stage.job(ids[0]).await.unwrap()["state"] != "done" {
        round += 1;
        for key in written.keys().take(500).cloned().collect::<Vec<_>>() {
            client.set(&key, &round.to_string()).await.unwrap();
            written.insert(key, round);
        }
        assert!(round < 1_000, "{:?}", stage.job(ids[0]).await);
    }
    let shards = stage.shards().await;
    assert_eq!(shards[0]["slot_ranges"], json!(["1000-8191"]));
    assert_eq!(shards[1]["slot_ranges"], json!(["0-999", "8192-16383"]));
    assert_eq!(shards[0]["migrating_slot"], -1);
    assert_eq!(stage.nodes[0].topology_version().await, 2);
    let mut moved = 0;
    for (key, value) in &written {
        assert_eq!(client.get(key).await, Ok(Some(value.to_string())), "{key}");
        moved += usize::from(hash_slot(key.as_bytes()) < 1_000);
    }
    assert!(moved > 100, "{moved} keys were in the slots that moved");
}

#[tokio::test]
async fn a_queue_runs_one_after_the_other_and_can_be_paused_cancelled_and_resumed() {
    needs_kvrocks!();
    let stage = RealStage::small(&old_kvrocks(), 2, 1).await;
    let client = stage.client();
    let act = async |id: u64, action: &str| {
        let path = format!("{CLUSTER}/migrations/{id}/{action}");
        client.post(&path, &Value::Null).await
    };
    hold_migration(&stage.nodes[0], 0).await;
    let first = stage.migrate(json!({"target": 1, "slot": 0})).await[0];
    let running = stage.job_is(first, "running").await;
    assert!(running["started_at_ms"].as_u64() >= running["created_at_ms"].as_u64());
    let shards = stage.shards().await;
    assert_eq!(shards[0]["migrating_slot"], 0);
    assert_eq!(shards[0]["target_shard_index"], 1);
    assert_eq!(shards[1]["import_slot"], 0);

    let rest = stage.migrate(json!({"target": 1, "slot": "5,7-9"})).await;
    let [second, third] = rest[..] else { panic!("{rest:?}") };
    assert_eq!(act(second, "cancel").await.status, 200);
    assert_eq!(act(third, "pause").await.status, 200);
    release_migration(&stage.nodes[0]).await;
    stage.job_is(first, "done").await;
    stage.job_is(second, "cancelled").await;
    assert_eq!(act(second, "resume").await.status, 409);
    assert_eq!(stage.job(third).await.unwrap()["state"], "paused");
    assert_eq!(act(third, "resume").await.status, 200);
    stage.job_is(third, "done").await;
    assert_eq!(stage.shards().await[1]["slot_ranges"], json!(["0", "7-9", "8192-16383"]));
    assert_eq!(act(99, "cancel").await.status, 404);
    assert_eq!(act(third, "explode").await.status, 404);
}

#[tokio::test]
async fn a_new_leader_finishes_a_running_migration_without_restarting_it() {
    needs_kvrocks!();
    let nodes = RedisServer::start_many(2, &old_kvrocks()).await;
    let mut stage = RealStage::of(with_plugins(), nodes, 1).await;
    put(&stage.nodes[0], &key_in(5), "value").await;
    note_commands(&stage.nodes[0]).await;
    hold_migration(&stage.nodes[0], 5).await;
    let id = stage.migrate(json!({"target": 1, "slot": "0-9"})).await[0];
    stage.job_is(id, "running").await;
    let leader = stage.group.leader().await;
    stage.group.members[leader].kill9();
    release_migration(&stage.nodes[0]).await;
    stage.job_is(id, "done").await;
    assert_eq!(asked(&stage.nodes[0]).await, 1);
    assert_eq!(stage.nodes[1].value(&key_in(5)).await, Ok(Some("value".into())));
}

#[tokio::test]
async fn a_target_that_dies_costs_attempts_and_no_data() {
    needs_kvrocks!();
    let mut stage = RealStage::small(&kvrocks(), 2, 1).await;
    let key = key_in(5);
    put(&stage.nodes[0], &key, "value").await;
    stage.nodes[1].kill();
    let id = stage.migrate(json!({"target": 1, "slot": "0-9"})).await[0];
    let job = eventually("an attempt has failed", async || {
        let job = stage.job(id).await?;
        if job["attempts"].as_u64() >= Some(1) { Ok(job) } else { Err(job.to_string()) }
    })
    .await;
    let reason = job["reason"].as_str().unwrap();
    assert!(reason.contains("the migration has failed"), "{reason}");
    assert_eq!(stage.nodes[0].value(&key).await, Ok(Some("value".into())));
    stage.nodes[1].restart().await;
    stage.job_is(id, "done").await;
    assert_eq!(stage.nodes[1].value(&key).await, Ok(Some("value".into())));
}

#[tokio::test]
async fn slots_that_somebody_sent_away_without_telling_are_found_again() {
    needs_kvrocks!();
    let stage = RealStage::small(&kvrocks(), 3, 1).await;
    let key = key_in(5);
    put(&stage.nodes[0], &key, "value").await;
    // A migration by hand to shard 1, after which nobody changes the topology: the abandoned success.
    let to = stage.nodes[1].id().await;
    let mut hand = stage.nodes[0].client().await;
    let answer = hand.call(&["CLUSTERX", "MIGRATE", "5", &to]).await;
    assert_eq!(answer, Resp::ok());
    eventually("the migration by hand has succeeded", async || {
        let mut client = stage.nodes[0].client().await;
        match client.call(&["CLUSTER", "INFO"]).await {
            Resp::Bulk(text) if String::from_utf8_lossy(&text).contains("success") => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
    // To a shard other than the one that has the key: it goes there from that one.
    let id = stage.migrate(json!({"target": 2, "slot": 5})).await[0];
    stage.job_is(id, "done").await;
    assert_eq!(stage.nodes[2].value(&key).await, Ok(Some("value".into())));
    let mut client = ClusterClient::new(&stage.seeds(), None);
    assert_eq!(client.get(&key).await, Ok(Some("value".into())));
    client.set(&key, "again").await.unwrap();
}

#[tokio::test]
async fn wrong_migrations_are_refused_with_a_sentence() {
    needs_kvrocks!();
    let stage = RealStage::small(&old_kvrocks(), 2, 1).await;
    let client = stage.client();
    let path = format!("{CLUSTER}/migrate");
    let cases = [
        (json!({"slot": 1}), 400, "target"),
        (json!({"target": 1}), 400, "slot"),
        (json!({"target": 2, "slot": 1}), 404, "shards 0 to 1"),
        (json!({"target": 0, "slot": 1}), 400, "shard 0 serves the slots 1 already"),
        (json!({"target": 1, "slot": 16384}), 400, "0 to 16383"),
        (json!({"target": 1, "slot": "9-5"}), 400, "not a slot range"),
        (json!({"target": 1, "slot": ""}), 400, "not a slot range"),
        (json!({"target": 1, "slot": [1]}), 400, "ranges as text"),
        (json!({"target": 1, "slot": "1-5,3"}), 400, "twice"),
        (json!({"target": 1, "slot": 1, "slot_only": "perhaps"}), 400, "true, false"),
    ];
    for (body, status, part) in cases {
        let reply = client.post(&path, &body).await;
        assert_eq!(reply.status, status, "{body}: {}", reply.complaint());
        assert!(reply.body.contains(part), "no {part:?} for {body} in {}", reply.body);
    }
    note_commands(&stage.nodes[0]).await;
    hold_migration(&stage.nodes[0], 5).await;
    let id = stage.migrate(json!({"target": 1, "slot": 5})).await[0];
    stage.job_is(id, "running").await;
    let again = client.post(&path, &json!({"target": 1, "slot": "0-9"})).await;
    assert_eq!(again.status, 409, "{}", again.complaint());
    release_migration(&stage.nodes[0]).await;
    stage.job_is(id, "done").await;

    // Only the ownership changes: the keys stay where they are, as the contract says.
    let id = stage.migrate(json!({"target": 1, "slot": "100", "slot_only": true})).await[0];
    stage.job_is(id, "done").await;
    assert_eq!(asked(&stage.nodes[0]).await, 1);
}
