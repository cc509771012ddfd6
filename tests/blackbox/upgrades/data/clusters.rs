//! The documents of clusters.

use portolan_tests::{Client, Flavour, ManagedCluster, RedisOptions, RedisServer, eventually};
use serde_json::json;

use super::done;
use crate::stage::{CLUSTER, kvrocks};

/// Makes a cluster whose nodes have a password, with a migration and a plan.
pub(super) async fn make_sharded_cluster(client: &Client) {
    let mut options = kvrocks().with_password("a-password");
    options.host = [127, 99, 0, 9].into();
    let nodes = RedisServer::start_many(2, &options).await;
    let addresses: Vec<String> = nodes.iter().map(RedisServer::addr).collect();
    done(client, "POST", "namespaces", json!({"namespace": "ns"})).await;
    let cluster = json!({"name": "c", "nodes": addresses, "password": "a-password"});
    done(client, "POST", "namespaces/ns/clusters", cluster).await;
    let of_cluster = |part: &str| format!("namespaces/ns/clusters/c/{part}");
    let shard = json!({"zone": "a", "labels": {"rack": "1"}});
    done(client, "PATCH", &of_cluster("shards/0"), shard).await;
    let migration = json!({"target": 1, "slot": 0});
    done(client, "POST", &of_cluster("migrate"), migration).await;
    eventually("the slot has moved", async || {
        let path = format!("{CLUSTER}/migrations");
        let jobs = client.send("GET", &path, &[], "").await?.json();
        let is_done = jobs["data"]["migrations"][0]["state"] == "done";
        is_done.then_some(()).ok_or(jobs.to_string())
    })
    .await;
    done(client, "POST", &of_cluster("rebalance"), json!({})).await;
    stop_probing(client, "c").await;
}

/// Makes a replica set with its master at the site `east`, and its replica at `west`. Returns its nodes.
pub(super) async fn make_replica_set(client: &Client) -> Vec<RedisServer> {
    let mut options = RedisOptions::standalone(Flavour::Valkey9).with_password("a-password");
    options.host = [127, 99, 0, 9].into();
    let nodes = RedisServer::start_many(2, &options.with_config_file()).await;
    let mut request = ManagedCluster::request(&nodes, 2);
    request["name"] = json!("set");
    request["placement"] =
        json!({nodes[0].addr(): {"site": "east"}, nodes[1].addr(): {"site": "west"}});
    done(client, "POST", "namespaces/ns/clusters", request).await;
    nodes
}

/// Whoever reads the fixtures must not look for the nodes, which are gone.
pub(super) async fn stop_probing(client: &Client, cluster: &str) {
    let settings = json!({"probe_interval_ms": 3_600_000, "automatic_failover": false});
    let path = format!("namespaces/ns/clusters/{cluster}/settings");
    done(client, "PUT", &path, settings).await;
}
