//! A cluster whose nodes were listed host by host outlives a host, as one that `redis-cli` has made does.

use portolan_tests::{Cluster, ClusterClient, Flavour, RedisOptions, RedisServer, eventually};
use tokio::process::Command;

use crate::scene::{brisk, portolan};
use crate::stage::CLUSTER;

const KEYS: i64 = 300;

async fn two_on_each_host() -> (Vec<RedisServer>, Vec<String>) {
    let mut nodes = vec![];
    for host in [2, 2, 3, 3, 4, 4] {
        let host = [127, 0, 0, host].into();
        let options = RedisOptions { host, ..RedisOptions::new(Flavour::Redis7) };
        nodes.push(RedisServer::start(options).await);
    }
    let addrs = nodes.iter().map(RedisServer::addr).collect();
    (nodes, addrs)
}

async fn outlives_the_first_host(mut nodes: Vec<RedisServer>) {
    let pairs = Vec::from_iter((0..KEYS).map(|it| (format!("key-{it}"), it.to_string())));
    eventually("each key has two copies", async || {
        let written = ClusterClient::of(&nodes).pipeline_set(pairs.clone()).await;
        written.map_err(|error| format!("{error:?}"))?;
        let mut copies = 0;
        for node in &nodes {
            copies += node.keys().await.len() as i64;
        }
        (copies == 2 * KEYS).then_some(()).ok_or(copies.to_string())
    })
    .await;
    nodes[..2].iter_mut().for_each(RedisServer::kill);
    let mut client = ClusterClient::of(&nodes[2..]);
    for (key, value) in pairs {
        let read = async || client.get(&key).await.map_err(|error| format!("{error:?}"));
        assert_eq!(eventually("the key is served", read).await, Some(value));
    }
}

#[tokio::test]
async fn nodes_that_are_listed_host_by_host_are_spread() {
    let ((nodes, addrs), group) = (two_on_each_host().await, Cluster::start_with(brisk()).await);
    let line = format!("cluster create ns/c --nodes-per-shard 2 --nodes {}", addrs.join(","));
    let said = portolan(&group, &line).await;
    assert!(said.contains("are spread") && !said.contains("all copies in one place"), "{said}");
    let shards = group.client(0).get(&format!("{CLUSTER}/shards")).await.json();
    for shard in shards["data"]["shards"].as_array().unwrap() {
        let [master, replica] = [0, 1].map(|it| &shard["nodes"][it]["addr"].as_str().unwrap()[..9]);
        assert_ne!(master, replica, "{shards}");
    }
    outlives_the_first_host(nodes).await;
}

#[tokio::test]
async fn without_portolan_redis_cli_spreads_them() {
    let (nodes, addrs) = two_on_each_host().await;
    let mut create = Command::new("redis-cli");
    create.args(["--cluster", "create"]).args(addrs);
    let output = create.args(["--cluster-replicas", "1", "--cluster-yes"]).output().await.unwrap();
    assert!(output.status.success(), "{output:?}");
    outlives_the_first_host(nodes).await;
}
