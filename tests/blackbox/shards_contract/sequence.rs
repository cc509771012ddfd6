//! Every request of the contract, each right after the one before, on servers with their default settings.

use std::collections::BTreeSet;

use portolan_tests::{
    Client, Cluster, ClusterClient, Flavour, RedisOptions, RedisServer, Setup, eventually,
};
use serde_json::{Value, json};

use super::{CLUSTER, CLUSTERS, NAMESPACES, addrs, get, ok};
use crate::shape::assert_covers_shape;
use crate::stage::{key_in, on_servers};

/// The members, which take the requests in turns.
type Members = [Client; 3];

/// What the contract shows of a shard, and of the node in it.
fn shard_example() -> Value {
    json!({
        "nodes": [{
            "id": "YotDSqzTeHK6CnIX2gZu27IlcYRTW4dkkFQvV382",
            "addr": "127.0.0.1:6666",
            "role": "master",
            "password": "",
            "master_auth": "",
            "created_at": 16_834_433_980_u64,
        }],
        "slot_ranges": ["0-16383"],
        "import_slot": -1,
        "migrating_slot": -1,
    })
}

/// The nodes of all shards of a cluster.
fn nodes_of(cluster: &Value) -> impl Iterator<Item = &Value> {
    let shards = cluster["cluster"]["shards"].as_array().unwrap().iter();
    shards.flat_map(|shard| shard["nodes"].as_array().unwrap())
}

/// These nodes have this version of the topology. Only Kvrocks knows one.
async fn have_version(nodes: &[RedisServer], version: i64) {
    for node in nodes.iter().filter(|node| node.flavour() == Flavour::Kvrocks) {
        assert_eq!(node.topology_version().await, version, "{}", node.addr());
    }
}

on_servers!(every_endpoint_answers_as_the_contract_says_on_any_member: redis_7, redis_8, valkey, kvrocks);
async fn every_endpoint_answers_as_the_contract_says_on_any_member(flavour: Flavour) {
    let group = Cluster::start_with(Setup::default().managing(flavour)).await;
    let members = [0, 1, 2].map(|index| group.client(index));
    let nodes = RedisServer::start_many(6, &RedisOptions::with_defaults(flavour)).await;

    create_namespace(&members).await;
    create_cluster(&members, &nodes[..4]).await;
    migrate_and_fail_over(&members, &nodes[..4]).await;
    add_and_remove_a_shard(&members, &nodes).await;
    delete_and_import(&members, &nodes[3]).await;

    let [one, two, three] = &members;
    let leader = get(two, "/api/v1/controller/leader").await;
    assert_eq!(leader, json!(group.members[group.leader().await].address()));

    let namespace = format!("{NAMESPACES}/test-ns");
    ok(one, "DELETE", &namespace, Value::Null, 403).await;
    assert_eq!(ok(one, "DELETE", CLUSTER, Value::Null, 200).await["data"], "ok");
    assert_eq!(ok(one, "DELETE", &namespace, Value::Null, 200).await["data"], "ok");
    assert_eq!(get(three, NAMESPACES).await, json!({"namespaces": []}));
}

async fn create_namespace(members @ [one, two, _]: &Members) {
    let namespace = json!({"namespace": "test-ns"});
    let reply = ok(one, "POST", NAMESPACES, namespace.clone(), 201).await;
    assert_eq!(reply["data"], "created");
    let again = ok(two, "POST", NAMESPACES, namespace, 409).await;
    let message = again["error"]["message"].as_str().unwrap();
    assert!(message.starts_with("the entry already existed"), "{message}");
    for client in members {
        assert_eq!(get(client, NAMESPACES).await, json!({"namespaces": ["test-ns"]}));
    }
}

async fn create_cluster([_, two, three]: &Members, nodes: &[RedisServer]) {
    let create =
        json!({"name": "test-cluster", "nodes": addrs(nodes), "replicas": 2, "password": ""});
    let reply = ok(two, "POST", CLUSTERS, create, 201).await;
    assert_eq!(reply["data"], "created");
    assert_eq!(reply["pushed"]["reached"].as_array().unwrap().len(), 4);
    assert_eq!(get(three, CLUSTERS).await, json!({"clusters": ["test-cluster"]}));

    let cluster = get(three, CLUSTER).await;
    let example =
        json!({"cluster": {"name": "test-cluster", "version": 0, "shards": [shard_example()]}});
    assert_covers_shape(&cluster, &example);
    assert_eq!(cluster["cluster"]["shards"][0]["slot_ranges"], json!(["0-8191"]));
    assert_eq!(cluster["cluster"]["shards"][1]["slot_ranges"], json!(["8192-16383"]));
    have_version(nodes, 1).await;
    for (node, stored) in nodes.iter().zip(nodes_of(&cluster)) {
        assert_eq!(stored["id"], node.id().await);
    }
    assert_eq!(nodes[1].follows().await, Some(nodes[0].addr()), "a replica follows its master");
}

/// The source and the target fail over while the migration is fresh, and a replica of Redis still lacks its first copy.
async fn migrate_and_fail_over([one, two, three]: &Members, nodes: &[RedisServer]) {
    let slot = json!({"target": 1, "slot": 123, "slot_only": "false"});
    let reply = ok(one, "POST", &format!("{CLUSTER}/migrate"), slot, 200).await;
    assert_eq!(reply["data"], "ok");
    for (shard, replica) in [(0, &nodes[1]), (1, &nodes[3])] {
        let (path, id) = (format!("{CLUSTER}/shards/{shard}/failover"), replica.id().await);
        let reply = ok(two, "POST", &path, json!({"preferred_node_id": id}), 200).await;
        assert_eq!(reply["data"], json!({"new_master_id": id}));
    }

    eventually("the slot has moved", async || {
        let migrations = get(three, &format!("{CLUSTER}/migrations")).await;
        (migrations["migrations"][0]["state"] == "done").then_some(()).ok_or(migrations)
    })
    .await;
    let target = get(three, &format!("{CLUSTER}/shards/1")).await;
    assert_eq!(target["shard"]["slot_ranges"], json!(["123", "8192-16383"]));
    ClusterClient::of(nodes).set(&key_in(123), "value").await.unwrap();
    assert_eq!(nodes[3].value(&key_in(123)).await, Ok(Some("value".into())));
}

/// The last two nodes become a shard, and leave again.
async fn add_and_remove_a_shard([one, two, three]: &Members, nodes: &[RedisServer]) {
    let version = get(one, CLUSTER).await["cluster"]["version"].as_i64().unwrap();
    let shard = json!({"nodes": [nodes[4].addr()], "password": ""});
    let reply = ok(one, "POST", &format!("{CLUSTER}/shards"), shard, 201).await;
    assert_eq!(reply["data"], "created");
    let shards = get(two, &format!("{CLUSTER}/shards")).await;
    assert_eq!(shards["shards"].as_array().unwrap().len(), 3);
    assert_covers_shape(&shards["shards"][0], &shard_example());
    assert_eq!(shards["shards"][2]["slot_ranges"], Value::Null);
    let shard = get(two, &format!("{CLUSTER}/shards/2")).await;
    assert_eq!(shard["shard"], shards["shards"][2]);

    let path = format!("{CLUSTER}/shards/2/nodes");
    let node = json!({"addr": nodes[5].addr(), "role": "slave", "password": ""});
    assert_eq!(ok(three, "POST", &path, node, 201).await["data"], "created");
    let listed = get(one, &path).await;
    assert_covers_shape(&listed["nodes"][1], &shard_example()["nodes"][0]);
    assert_eq!(nodes[5].follows().await, Some(nodes[4].addr()));
    have_version(nodes, version + 2).await;

    let id = listed["nodes"][1]["id"].as_str().unwrap();
    let reply = ok(two, "DELETE", &format!("{path}/{id}"), Value::Null, 200).await;
    assert_eq!(reply["data"], "ok");
    // A node that has left forgets the cluster.
    have_version(&nodes[5..], -1).await;
    let reply = ok(two, "DELETE", &format!("{CLUSTER}/shards/2"), Value::Null, 200).await;
    assert_eq!(reply["data"], "ok");
    have_version(&nodes[4..], -1).await;
    have_version(&nodes[..4], version + 4).await;
}

/// A deleted cluster is only forgotten, so it can be imported as it runs.
async fn delete_and_import([one, two, _]: &Members, seed: &RedisServer) {
    let before = get(one, CLUSTER).await;
    ok(one, "DELETE", CLUSTER, Value::Null, 200).await;
    assert_eq!(one.get(CLUSTER).await.status, 404);
    let import = json!({"nodes": [seed.addr()], "password": ""});
    let reply = ok(one, "POST", &format!("{CLUSTER}/import"), import, 201).await;
    assert_eq!(reply["data"], "created");

    let imported = get(two, CLUSTER).await;
    if seed.flavour() == Flavour::Kvrocks {
        assert_eq!(imported["cluster"]["version"], before["cluster"]["version"]);
    }
    let roles = |cluster| {
        BTreeSet::from_iter(nodes_of(cluster).map(|it| (it["id"].as_str(), it["role"].as_str())))
    };
    assert_eq!(roles(&imported), roles(&before));
}
