//! Existing clusters, as people run them: with one node, with unusual addresses and ports, with users, or
//! two that were joined by mistake. And what the import says about them.

use portolan_tests::{
    Cluster, Flavour, Port, RedisOptions, RedisServer, Reply, Resp, Setup, eventually,
    redis_cluster_by_hand,
};
use serde_json::{Value, json};

const CLUSTERS: &str = "/api/v1/namespaces/ns/clusters";

/// A group of one member, with a namespace.
struct Group(Cluster);

impl Group {
    async fn new() -> Self {
        let setup = Setup { members: Some(1), ..Setup::default() };
        let group = Self(Cluster::start_with(setup).await);
        group.post("/api/v1/namespaces", &json!({"namespace": "ns"})).await;
        group
    }

    async fn post(&self, path: &str, body: &Value) -> Reply {
        self.0.client(0).post(path, body).await
    }

    async fn import(&self, name: &str, body: &Value) -> Reply {
        self.post(&format!("{CLUSTERS}/{name}/import"), body).await
    }

    async fn create(&self, name: &str, nodes: &Value, replicas: usize) -> Reply {
        let body = json!({"name": name, "nodes": nodes, "replicas": replicas});
        self.post(CLUSTERS, &body).await
    }

    async fn cluster(&self, name: &str) -> Value {
        let path = format!("{CLUSTERS}/{name}?status=true");
        self.0.client(0).get(&path).await.json()["data"]["cluster"].clone()
    }
}

fn done(reply: &Reply) {
    assert_eq!(reply.status, 201, "{}", reply.complaint());
    assert_eq!(reply.json()["pushed"]["failed"], json!([]), "{}", reply.body);
}

fn refused(reply: &Reply, part: &str) {
    assert_eq!(reply.status, 409, "{}", reply.body);
    assert!(reply.body.contains(part), "{}", reply.body);
}

async fn is_whole(servers: &[&RedisServer]) {
    eventually("the cluster is whole", async || {
        for server in servers {
            let info = server.call(&["CLUSTER", "INFO"]).await.text();
            let known = format!("cluster_known_nodes:{}\r", servers.len());
            if !info.contains("cluster_state:ok") || !info.contains(&known) {
                let nodes = server.call(&["CLUSTER", "NODES"]).await.text();
                return Err(format!("{}: {info}{nodes}", server.addr()));
            }
        }
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn a_cluster_of_one_node_is_imported_through_the_first_seed_that_answers() {
    let group = Group::new().await;
    for flavour in [Flavour::Redis7, Flavour::Valkey9] {
        let server = RedisServer::start(RedisOptions::new(flavour)).await;
        redis_cluster_by_hand(std::slice::from_ref(&server), 0).await;
        let nowhere = Port::reserve();
        let seeds = json!([format!("127.0.0.1:{}", nowhere.number()), server.addr()]);
        let name = format!("one-{}", server.port());
        done(&group.import(&name, &json!({"nodes": seeds})).await);
        let node = group.cluster(&name).await["shards"][0]["nodes"][0].clone();
        assert_eq!(node["addr"], server.addr(), "{node}");
        assert_eq!(node["status"]["state"], "up", "{node}");
    }
}

#[tokio::test]
async fn an_import_is_refused_for_an_open_slot_or_a_wrong_announced_address() {
    let group = Group::new().await;
    let servers = RedisServer::start_many(2, &RedisOptions::default()).await;
    redis_cluster_by_hand(&servers, 0).await;
    let seeds = json!({"nodes": [servers[0].addr()]});

    let open = ["CLUSTER", "SETSLOT", "7", "MIGRATING"];
    let to = servers[1].id().await;
    let opened = servers[0].call(&[&open[..], &[&to]].concat()).await;
    assert_eq!(opened, Resp::ok());
    refused(&group.import("c", &seeds).await, "7 at 127.0.0.1");
    servers[0].call(&["CLUSTER", "SETSLOT", "7", "STABLE"]).await;

    // Like a container that announces its inner address.
    let announce = ["CONFIG", "SET", "cluster-announce-ip", "127.0.0.99"];
    assert_eq!(servers[1].call(&announce).await, Resp::ok());
    let wrong = format!("127.0.0.99:{}", servers[1].port());
    eventually("the other node has heard of it", async || {
        let nodes = servers[0].call(&["CLUSTER", "NODES"]).await.text();
        nodes.contains(&wrong).then_some(()).ok_or(nodes)
    })
    .await;
    refused(&group.import("c", &seeds).await, &wrong);
}

#[tokio::test]
async fn a_node_cannot_be_added_twice_under_different_spellings_of_its_address() {
    let group = Group::new().await;
    let mut servers = vec![];
    for _ in 0..2 {
        // The cluster bus is not at its usual port.
        let bus = Port::reserve();
        let options = RedisOptions {
            settings: vec![("cluster-port", bus.number().to_string())],
            ..RedisOptions::default()
        };
        servers.push((RedisServer::start(options).await, bus));
    }
    let [(a, _), (b, _)] = &servers[..] else {
        panic!("two servers");
    };
    let spelled = |host: &str, server: &RedisServer| format!("{host}:{}", server.port());
    for twice in [
        json!([a.addr(), spelled("localhost", a)]),
        json!([a.addr(), format!("127.0.0.1:0{}", a.port())]),
    ] {
        refused(&group.create("c", &twice, 1).await, "named twice");
    }
    let nodes = json!([spelled("localhost", a), b.addr()]);
    done(&group.create("c", &nodes, 1).await);
    is_whole(&[a, b]).await;
    refused(&group.import("again", &json!({"nodes": [a.addr()]})).await, "belongs to cluster c");
}

#[tokio::test]
async fn clusters_that_have_met_are_parted_by_force() {
    let group = Group::new().await;
    let servers = RedisServer::start_many(4, &RedisOptions::default()).await;
    let addrs: Vec<String> = servers.iter().map(RedisServer::addr).collect();
    done(&group.create("a", &json!(addrs[..2]), 1).await);
    done(&group.create("b", &json!(addrs[2..]), 1).await);
    is_whole(&[&servers[0], &servers[1]]).await;
    is_whole(&[&servers[2], &servers[3]]).await;
    let port = servers[2].port().to_string();
    let meet = ["CLUSTER", "MEET", "127.0.0.1", &port];
    assert_eq!(servers[0].call(&meet).await, Resp::ok());
    eventually("they all know one another", async || {
        for server in &servers {
            let nodes = server.call(&["CLUSTER", "NODES"]).await.text();
            if nodes.lines().count() != 4 {
                return Err(nodes);
            }
        }
        Ok(())
    })
    .await;
    eventually("each is whole again", async || {
        for name in ["a", "b"] {
            let path = format!("{CLUSTERS}/{name}/sync?force=true");
            let reply = group.post(&path, &Value::Null).await;
            let failed = reply.json()["pushed"]["failed"].clone();
            if failed != json!([]) {
                return Err(failed.to_string());
            }
        }
        Ok(())
    })
    .await;
    is_whole(&[&servers[0], &servers[1]]).await;
    is_whole(&[&servers[2], &servers[3]]).await;
}

#[tokio::test]
async fn a_user_other_than_the_default_one_may_look_after_a_cluster() {
    let group = Group::new().await;
    let servers = RedisServer::start_many(2, &RedisOptions::default()).await;
    for server in &servers {
        let user = ["ACL", "SETUSER", "keeper", "on", ">a password", "~*", "&*", "+@all"];
        assert_eq!(server.call(&user).await, Resp::ok());
        let default = ["ACL", "SETUSER", "default", "-cluster", "-info"];
        assert_eq!(server.call(&default).await, Resp::ok());
    }
    let nodes = json!([servers[0].addr(), servers[1].addr()]);
    let mut body = json!({"name": "c", "nodes": nodes, "replicas": 1});
    let reply = group.post(CLUSTERS, &body).await;
    assert!(reply.body.contains("NOPERM"), "{}", reply.body);
    body["username"] = "keeper".into();
    body["password"] = "a password".into();
    done(&group.post(CLUSTERS, &body).await);
    eventually("both are up", async || {
        let shards = group.cluster("c").await["shards"].clone();
        let states = [0, 1].map(|shard| shards[shard]["nodes"][0]["status"]["state"].clone());
        match states == ["up", "up"] {
            true => Ok(()),
            false => Err(shards.to_string()),
        }
    })
    .await;
    let id = servers[1].id().await;
    let slots = json!({"target": 1, "slot": "5-9"});
    let reply = group.post(&format!("{CLUSTERS}/c/migrate"), &slots).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    eventually("slots go with that user's rights", async || {
        let nodes = group.cluster("c").await["shards"][1].clone();
        match nodes["slot_ranges"][0] == "5-9" {
            true => Ok(()),
            false => Err(format!("{id}: {nodes}")),
        }
    })
    .await;
}

#[tokio::test]
async fn a_replica_that_does_not_hear_from_its_master_is_behind() {
    let group = Group::new().await;
    let servers = RedisServer::start_many(2, &RedisOptions::default()).await;
    let nodes = json!([servers[0].addr(), servers[1].addr()]);
    done(&group.create("c", &nodes, 2).await);
    let replica = async |state: &str, link: &str| {
        eventually(&format!("the replica is {state}"), async || {
            let status = group.cluster("c").await["shards"][0]["nodes"][1]["status"].clone();
            let is_so = status["state"] == state && status["link"] == link;
            is_so.then_some(status.clone()).ok_or(status.to_string())
        })
        .await
    };
    let status = replica("up", "up").await;
    assert!(status["lag"].is_u64(), "{status}");
    assert!(status["last_contact_s"].is_u64(), "{status}");

    // A connection that is open already does not need the new password.
    let mut master = servers[0].client().await;
    master.call(&["CONFIG", "SET", "requirepass", "new"]).await;
    master.call(&["CLIENT", "KILL", "TYPE", "replica"]).await;
    replica("behind", "down").await;
}

#[tokio::test]
async fn the_event_watch_of_an_idle_cluster_ends_when_the_cluster_is_deleted() {
    let group = Group::new().await;
    let server = RedisServer::start(RedisOptions::default()).await;
    redis_cluster_by_hand(std::slice::from_ref(&server), 0).await;
    done(&group.import("c", &json!({"nodes": [server.addr()]})).await);
    let client = group.0.client(0);
    let path = format!("{CLUSTERS}/c");
    let watch = format!("{path}/events?watch=true");
    let watcher = tokio::spawn(async move { client.send("GET", &watch, &[], "").await });
    // Wait until the watcher is connected; if it comes too late, it gets the error that the cluster does
    // not exist.
    tokio::time::sleep(std::time::Duration::from_millis(300)).await;
    let client = group.0.client(0);
    let reply = client.send_json("DELETE", &path, &Value::Null).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    watcher.await.unwrap().unwrap();
}
