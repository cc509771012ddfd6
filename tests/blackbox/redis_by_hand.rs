//! The answer to an operator's request says what has really happened.

use portolan_tests::{Flavour, RedisServer, Resp, eventually, hash_slot};
use serde_json::{Value, json};

use crate::stage::{CLUSTER, RealStage};

async fn is_master(server: &RedisServer) -> bool {
    let info = server.call(&["INFO", "replication"]).await.text();
    info.contains("role:master")
}

/// Masters vote for a shard only once in a while, so one of several failovers in a row is refused.
async fn a_failover_has_happened_when_it_is_answered(flavour: Flavour) {
    let stage = RealStage::real(flavour, 3, 2).await;
    let path = format!("{CLUSTER}/shards/0/failover");
    let mut refused = 0;
    for _ in 0..5 {
        let old = stage.master(0).await.unwrap();
        let reply = stage.client().post(&path, &json!({})).await;
        let new = stage.master(0).await.unwrap();
        match reply.status {
            200 => assert_ne!(new, old, "{}", reply.body),
            409 => {
                refused += 1;
                assert_eq!(new, old, "{}", reply.body);
            }
            status => panic!("{status}: {}", reply.complaint()),
        }
        let node = stage.nodes.iter().find(|node| node.addr() == new);
        assert!(is_master(node.unwrap()).await, "{}", reply.body);
        if refused > 0 {
            return;
        }
    }
}

#[tokio::test]
async fn a_redis_failover_by_hand_has_happened_when_it_is_answered() {
    a_failover_has_happened_when_it_is_answered(Flavour::Redis7).await;
}

#[tokio::test]
async fn a_valkey_failover_by_hand_has_happened_when_it_is_answered() {
    a_failover_has_happened_when_it_is_answered(Flavour::Valkey9).await;
}

/// The target stops taking keys in the middle of a migration: it keeps the slots that it has by then.
#[tokio::test]
async fn slots_that_moved_before_a_migration_failed_stay_at_the_target() {
    let stage = RealStage::real(Flavour::Redis7, 2, 1).await;
    let slot = hash_slot(b"{b}");
    let [source, target] = [&stage.nodes[0], &stage.nodes[1]];
    eventually("the cluster takes writes", async || {
        match source.call(&["SET", "{b}key", "value"]).await {
            reply if reply == Resp::ok() => Ok(()),
            reply => Err(reply.text()),
        }
    })
    .await;
    // A full cache passes the check of its fill, although no eviction makes room in this one.
    target.call(&["CONFIG", "SET", "maxmemory", "1", "maxmemory-policy", "allkeys-lru"]).await;
    stage.set(json!({"accept_evictions": true})).await;
    let range = format!("{}-{}", slot - 10, slot + 10);
    let id = stage.migrate(json!({"target": 1, "slot": range})).await[0];
    let job = eventually("an attempt has failed", async || {
        let job = stage.job(id).await?;
        match job["attempts"].as_u64() {
            Some(1..) => Ok(job),
            _ => Err(job.to_string()),
        }
    })
    .await;
    assert_eq!(job["slots_done"], 10, "{job}");
    assert!(job["reason"].as_str().unwrap().contains("OOM"), "{job}");
    let ranges = stage.shards().await[1]["slot_ranges"].clone();
    assert_eq!(ranges[0], format!("{}-{}", slot - 10, slot - 1));

    target.call(&["CONFIG", "SET", "maxmemory", "0"]).await;
    let path = format!("{CLUSTER}/migrations/{id}/resume");
    stage.client().post(&path, &Value::Null).await;
    let job = stage.job_is(id, "done").await;
    assert_eq!(job["slots_done"], 21, "{job}");
    assert_eq!(target.call(&["GET", "{b}key"]).await.text(), "value");
}
