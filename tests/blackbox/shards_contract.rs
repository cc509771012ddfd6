//! The sharded-clusters contract: its whole sequence on each server, and its refusals on Kvrocks.

mod sequence;

use portolan_tests::{Client, Daemon, RedisServer, Resp, files_containing, needs_kvrocks};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::stage::{kvrocks, put};

const NAMESPACES: &str = "/api/v1/namespaces";
const CLUSTERS: &str = "/api/v1/namespaces/test-ns/clusters";
const CLUSTER: &str = "/api/v1/namespaces/test-ns/clusters/test-cluster";

async fn ok(client: &Client, method: &str, path: &str, body: Value, status: u16) -> Value {
    let reply = client.send_json(method, path, &body).await;
    assert_eq!(reply.status, status, "{method} {path}: {}", reply.complaint());
    reply.json()
}

async fn get(client: &Client, path: &str) -> Value {
    let reply = client.get(path).await;
    assert_eq!(reply.status, 200, "{path}: {}", reply.complaint());
    reply.json()["data"].clone()
}

fn addrs(nodes: &[RedisServer]) -> Vec<String> {
    nodes.iter().map(RedisServer::addr).collect()
}

/// A node that is in no cluster, and holds a key.
async fn filled() -> RedisServer {
    let mut node = RedisServer::start(kvrocks().with("persist-cluster-nodes-enabled", "no")).await;
    let alone = format!("{} 127.0.0.1 {} master - 0-16383", "f".repeat(40), node.port());
    let reply = node.call(&["CLUSTERX", "SETNODES", &alone, "1"]).await;
    assert_eq!(reply, Resp::ok());
    put(&node, "key", "value").await;
    node.restart().await;
    node
}

/// A daemon with `test-ns`, which repairs nothing by itself.
async fn with_namespace(home: &TempDir) -> (Daemon, Client) {
    let mut member = Daemon::new(home.path(), 1).config("[shards]\nprobe_interval_ms = 3600000\n");
    member.start_ready().await;
    let client = member.client();
    ok(&client, "POST", NAMESPACES, json!({"namespace": "test-ns"}), 201).await;
    (member, client)
}

#[tokio::test]
async fn invalid_requests_are_refused_with_a_reason_and_change_nothing() {
    needs_kvrocks!();
    let home = TempDir::new().unwrap();
    let (_member, client) = with_namespace(&home).await;
    let nodes = RedisServer::start_many(4, &kvrocks()).await;
    let addr = addrs(&nodes);
    let filled = filled().await;
    let mut gone = RedisServer::start(kvrocks()).await;
    gone.kill();
    let cluster = json!({"name": "test-cluster", "nodes": addr[..2], "replicas": 1});
    ok(&client, "POST", CLUSTERS, cluster.clone(), 201).await;
    let before = get(&client, CLUSTER).await;
    let master = before["cluster"]["shards"][0]["nodes"][0]["id"].as_str().unwrap().to_owned();

    let make = |nodes: Value| json!({"name": "other", "nodes": nodes, "replicas": 1});
    let nobody = "a".repeat(40);
    let shards = format!("{CLUSTER}/shards");
    let cases = [
        ("POST", NAMESPACES.to_owned(), json!({"namespace": ""}), 400, "must not be empty"),
        ("POST", NAMESPACES.to_owned(), json!({"namespace": "a/b"}), 400, "letters, digits"),
        ("POST", NAMESPACES.to_owned(), json!({"name": "a"}), 400, "namespace"),
        ("DELETE", format!("{NAMESPACES}/none"), Value::Null, 404, "does not exist"),
        ("POST", format!("{NAMESPACES}/none/clusters"), cluster.clone(), 404, "namespace none"),
        ("GET", format!("{NAMESPACES}/none/clusters"), Value::Null, 404, "does not exist"),
        ("POST", CLUSTERS.into(), cluster, 409, "already existed"),
        ("POST", CLUSTERS.into(), make(json!([])), 400, "at least one node"),
        ("POST", CLUSTERS.into(), make(json!([addr[2], addr[2]])), 409, "twice"),
        ("POST", CLUSTERS.into(), make(json!([addr[0]])), 409, "belongs to cluster test-cluster"),
        ("POST", CLUSTERS.into(), make(json!(["nowhere"])), 400, "host:port"),
        ("POST", CLUSTERS.into(), make(json!([filled.addr()])), 409, "holds keys"),
        ("POST", CLUSTERS.into(), make(json!([gone.addr()])), 502, "cannot be reached"),
        (
            "POST",
            CLUSTERS.into(),
            json!({"name": "other", "nodes": addr[2..], "replicas": 3}),
            400,
            "cannot be divided",
        ),
        (
            "POST",
            CLUSTERS.into(),
            json!({"name": "", "nodes": addr[2..], "replicas": 1}),
            400,
            "must not be empty",
        ),
        (
            "POST",
            CLUSTERS.into(),
            json!({"name": "other", "nodes": addr[2..], "engine": "mysql"}),
            400,
            "kvrocks",
        ),
        ("GET", format!("{CLUSTERS}/none"), Value::Null, 404, "does not exist"),
        ("DELETE", format!("{CLUSTERS}/none"), Value::Null, 404, "does not exist"),
        ("POST", format!("{CLUSTERS}/none/sync"), Value::Null, 404, "does not exist"),
        ("POST", format!("{CLUSTERS}/other/import"), json!({"nodes": []}), 400, "name a node"),
        (
            "POST",
            format!("{CLUSTERS}/other/import"),
            json!({"nodes": [addr[2]]}),
            400,
            "in no cluster",
        ),
        (
            "POST",
            format!("{CLUSTERS}/other/import"),
            json!({"nodes": [addr[1]]}),
            409,
            "belongs to",
        ),
        ("POST", shards.clone(), json!({"nodes": []}), 400, "at least one node"),
        ("GET", format!("{shards}/2"), Value::Null, 404, "shards 0 to 1"),
        ("GET", format!("{shards}/x"), Value::Null, 400, "path"),
        ("DELETE", format!("{shards}/0"), Value::Null, 409, "migrate them"),
        ("DELETE", format!("{shards}/2"), Value::Null, 404, "does not exist"),
        ("POST", format!("{shards}/2/nodes"), json!({"addr": addr[2]}), 404, "does not exist"),
        (
            "POST",
            format!("{shards}/0/nodes"),
            json!({"addr": addr[2], "role": "master"}),
            409,
            "has a master",
        ),
        (
            "POST",
            format!("{shards}/0/nodes"),
            json!({"addr": addr[2], "role": "king"}),
            400,
            "slave",
        ),
        ("POST", format!("{shards}/0/nodes"), json!({"addr": addr[1]}), 409, "belongs to"),
        ("DELETE", format!("{shards}/0/nodes/short"), Value::Null, 400, "40 letters"),
        ("DELETE", format!("{shards}/0/nodes/{nobody}"), Value::Null, 404, "does not exist"),
        ("DELETE", format!("{shards}/0/nodes/{master}"), Value::Null, 409, "is the master"),
    ];
    for (method, path, body, status, part) in cases {
        let reply = client.send_json(method, &path, &body).await;
        let what = format!("{method} {path} {body}: {}", reply.complaint());
        assert_eq!(reply.status, status, "{what}");
        let answer = reply.json();
        let error = &answer["error"];
        let said = format!("{} {}", error["message"], error["at"]);
        assert!(said.contains(part), "no {part:?} in {what}");
    }
    assert_eq!(get(&client, CLUSTER).await, before);
    assert_eq!(get(&client, CLUSTERS).await, json!({"clusters": ["test-cluster"]}));
    assert_eq!(nodes[2].topology_version().await, -1, "it got no topology");
}

#[tokio::test]
async fn a_node_that_missed_a_change_is_named_and_hears_of_it_by_sync() {
    needs_kvrocks!();
    let home = TempDir::new().unwrap();
    let (_member, client) = with_namespace(&home).await;
    let mut nodes = RedisServer::start_many(3, &kvrocks()).await;
    let addr = addrs(&nodes);
    let create = json!({"name": "test-cluster", "nodes": addr[..2], "replicas": 1});
    ok(&client, "POST", CLUSTERS, create, 201).await;

    nodes[1].kill();
    let shard = json!({"nodes": [addr[2]]});
    let reply = ok(&client, "POST", &format!("{CLUSTER}/shards"), shard, 201).await;
    assert_eq!(reply["pushed"]["failed"][0]["addr"], addr[1]);
    nodes[1].restart().await;
    assert_eq!(nodes[1].topology_version().await, 1);

    let sync = format!("{CLUSTER}/sync");
    let reply = ok(&client, "POST", &sync, Value::Null, 200).await;
    assert_eq!(reply["pushed"]["failed"], json!([]), "{reply}");
    assert_eq!(nodes[1].topology_version().await, 2);

    // A node that somebody else gave a higher version refuses, unless it is forced.
    let id = nodes[0].id().await;
    let line = format!("{id} 127.0.0.1 {} master - 0-16383", nodes[0].port());
    nodes[0].client().await.call(&["CLUSTERX", "SETNODES", &line, "9"]).await;
    let reply = ok(&client, "POST", &sync, Value::Null, 200).await;
    assert_eq!(reply["pushed"]["failed"][0]["addr"], addr[0]);
    let reason = reply["pushed"]["failed"][0]["reason"].as_str().unwrap();
    assert!(reason.contains("Invalid cluster version"), "{reason}");
    ok(&client, "POST", &format!("{sync}?force=true"), Value::Null, 200).await;
    assert_eq!(nodes[0].topology_version().await, 2);
}

#[tokio::test]
async fn passwords_are_shown_when_asked_for_and_sealed_on_disk() {
    const PASSWORD: &str = "correct-horse-battery";
    needs_kvrocks!();
    let home = TempDir::new().unwrap();
    let (member, client) = with_namespace(&home).await;
    let node = RedisServer::start(kvrocks().with_password(PASSWORD)).await;
    let create = |password: &str| json!({"name": "test-cluster", "nodes": [node.addr()], "password": password});
    for wrong in ["", "wrong"] {
        let reply = client.post(CLUSTERS, &create(wrong)).await;
        assert_eq!(reply.status, 400, "{}", reply.complaint());
        assert!(reply.body.contains("refuses the password"), "{}", reply.body);
    }
    ok(&client, "POST", CLUSTERS, create(PASSWORD), 201).await;
    assert_eq!(node.topology_version().await, 1);

    let hidden = get(&client, CLUSTER).await;
    let shown = get(&client, &format!("{CLUSTER}?secrets=true")).await;
    for field in ["password", "master_auth"] {
        assert_eq!(hidden["cluster"]["shards"][0]["nodes"][0][field], "");
        assert_eq!(shown["cluster"]["shards"][0]["nodes"][0][field], PASSWORD);
    }
    let found = files_containing(member.data(), PASSWORD);
    assert!(found.is_empty(), "{found:?}");
    assert!(!member.log().contains(PASSWORD));
}
