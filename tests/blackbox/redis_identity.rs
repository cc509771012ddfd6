//! The server at a node's address must be that node: a replica would copy any server that runs there. And
//! failovers by the nodes themselves are followed, even with automatic failover off.

use std::time::Duration;

use portolan_tests::{
    ClusterClient, Flavour, RedisOptions, RedisServer, Setup, built_plugins, eventually,
};
use serde_json::{Value, json};

use crate::stage::{CLUSTER, RealStage};

const KEYS: usize = 2_000;

fn pairs() -> impl Iterator<Item = (String, String)> {
    (0..KEYS).map(|n| (format!("key:{n}"), format!("value {n}")))
}

impl RealStage {
    async fn fill(&self) {
        let mut client = ClusterClient::new(&self.seeds(), None);
        client.pipeline_set(pairs()).await.unwrap();
    }

    async fn lost_nothing(&self) {
        let mut client = ClusterClient::new(&self.seeds(), None);
        for (key, value) in pairs() {
            assert_eq!(client.get(&key).await, Ok(Some(value)), "{key}");
        }
    }

    /// Waits until the server at `addr` has everything that the one at `master` has.
    async fn has_all_of(&mut self, addr: &str, master: &str) {
        let wanted = self.server(master).call(&["DBSIZE"]).await.number();
        assert!(wanted > 0, "{master} has no keys");
        let replica = self.server(addr);
        eventually("the replica has all keys", async || {
            match replica.call(&["DBSIZE"]).await.number() {
                found if found == wanted => Ok(()),
                found => Err(format!("{found} of {wanted}")),
            }
        })
        .await;
    }

    /// Waits until another node is the shard's master, in the store and in fact.
    async fn is_replaced(&self, shard: usize, old: &str) -> String {
        eventually("another node is the master", async || {
            let master = self.master(shard).await?;
            if master == old {
                return Err(format!("{master} still is; {:?}", self.events().await?));
            }
            let node = self.nodes.iter().find(|node| node.addr() == master);
            let info = node.unwrap().call(&["INFO", "replication"]).await.text();
            match info.contains("role:master") {
                true => Ok(master),
                false => Err(info),
            }
        })
        .await
    }

    async fn node_now(&self, addr: &str) -> Value {
        let reply = self.client().get(&format!("{CLUSTER}?status=true")).await;
        let cluster = reply.json()["data"]["cluster"].clone();
        let shards = cluster["shards"].as_array().unwrap().iter();
        let mut nodes = shards.flat_map(|shard| shard["nodes"].as_array().unwrap());
        nodes.find(|node| node["addr"] == addr).unwrap().clone()
    }
}

/// With this delay a server sends its data to replicas so late that they keep their own until then.
fn slow_to_copy(flavour: Flavour) -> RedisOptions {
    RedisOptions {
        settings: vec![("repl-diskless-sync-delay", "600".to_owned())],
        ..RedisOptions::new(flavour)
    }
}

/// Another server runs at the address of a master that died. The replica becomes the master before it
/// copies that server, which then joins as what it is: a new node.
async fn a_stranger_takes_a_masters_address(flavour: Flavour, stranger: RedisOptions) {
    let mut stage = RealStage::real(flavour, 2, 2).await;
    stage.fill().await;
    let old = stage.master(0).await.unwrap();
    let old_id = stage.node_now(&old).await["id"].clone();
    let replica = stage.nodes[1].addr();
    stage.has_all_of(&replica, &old).await;

    let is_node = stranger.cluster;
    stage.server(&old).replace(stranger).await;
    assert_eq!(stage.is_replaced(0, &old).await, replica);
    stage.lost_nothing().await;
    if !is_node {
        let status = stage.node_now(&old).await["status"].clone();
        assert_eq!(status["state"], "down", "{status}");
        let reason = status["reason"].as_str().unwrap();
        assert!(reason.contains("without cluster mode"), "{reason}");
        return;
    }
    stage.has_all_of(&old, &replica).await;
    assert_ne!(stage.node_now(&old).await["id"], old_id);
    eventually("nobody remembers the lost node", async || {
        for node in &stage.nodes {
            let text = node.call(&["CLUSTER", "NODES"]).await.text();
            if text.lines().count() != 4 || text.contains("noaddr") {
                return Err(text);
            }
        }
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn a_redis_master_that_is_back_without_its_data_is_replaced_by_its_replica() {
    let emptied = slow_to_copy(Flavour::Redis7);
    a_stranger_takes_a_masters_address(Flavour::Redis7, emptied).await;
}

#[tokio::test]
async fn a_valkey_master_that_is_back_without_its_data_is_replaced_by_its_replica() {
    let emptied = slow_to_copy(Flavour::Valkey9);
    a_stranger_takes_a_masters_address(Flavour::Valkey9, emptied).await;
}

#[tokio::test]
async fn a_master_that_is_back_without_cluster_mode_is_replaced_by_its_replica() {
    let alone = RedisOptions { cluster: false, ..slow_to_copy(Flavour::Redis7) };
    a_stranger_takes_a_masters_address(Flavour::Redis7, alone).await;
}

/// Automatic failover is off, and only one node of three answers: the nodes elect, and the store follows.
async fn what_the_nodes_decide_is_followed(flavour: Flavour) {
    let options = RedisOptions { node_timeout_ms: 2_000, ..RedisOptions::new(flavour) };
    let nodes = RedisServer::start_many(6, &options).await;
    let setup = Setup { plugins: Some(built_plugins()), ..Setup::default() };
    let mut stage = RealStage::of(setup, nodes, 2).await;
    stage.set(json!({"automatic_failover": false})).await;
    stage.fill().await;
    let old = stage.master(1).await.unwrap();
    let replica = stage.nodes[3].addr();
    stage.has_all_of(&replica, &old).await;
    stage.server(&old).kill();
    assert_eq!(stage.is_replaced(1, &old).await, replica);
    let text = stage.event("failover").await["text"].clone();
    assert!(text.as_str().unwrap().contains("decided among"), "{text}");

    // The old master is back and follows; it does not become the master again.
    stage.server(&old).restart().await;
    stage.has_all_of(&old, &replica).await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(stage.master(1).await.unwrap(), replica);
    assert_eq!(stage.count_events("failover").await, 1);
    stage.lost_nothing().await;
}

#[tokio::test]
async fn an_election_by_redis_nodes_is_followed_with_automatic_failover_off() {
    what_the_nodes_decide_is_followed(Flavour::Redis7).await;
}

#[tokio::test]
async fn an_election_by_valkey_nodes_is_followed_with_automatic_failover_off() {
    what_the_nodes_decide_is_followed(Flavour::Valkey9).await;
}

/// A master that is silent for a while counts as busy as long as the other nodes see it; its replica lacks
/// the writes that it has not sent.
#[tokio::test]
async fn a_master_that_is_silent_but_not_down_for_its_nodes_stays() {
    let mut stage = RealStage::real(Flavour::Redis7, 2, 2).await;
    stage.fill().await;
    let master = stage.master(0).await.unwrap();
    stage.server(&master).pause();
    let refused = stage.event("failover-refused").await["text"].clone();
    assert!(refused.as_str().unwrap().contains("is busy"), "{refused}");
    let path = format!("{CLUSTER}/shards/0/failover");
    let reply = stage.client().post(&path, &json!({"force": true})).await;
    assert_eq!(reply.status, 409, "{}", reply.complaint());
    stage.server(&master).resume();
    stage.event("node-up").await;
    assert_eq!(stage.master(0).await.unwrap(), master);
    assert_eq!(stage.count_events("failover").await, 0);
    stage.lost_nothing().await;
}
