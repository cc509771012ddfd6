//! What operators do to a cluster besides moving slots: settings, nodes with a new address, changes that
//! were made at the nodes, and watching events.

use portolan_tests::{
    Flavour, PATIENCE, RedisOptions, RedisServer, Resp, eventually, needs_kvrocks,
};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::stage::{CLUSTER, RealStage, kvrocks};

#[tokio::test]
async fn a_cluster_has_settings_of_its_own() {
    needs_kvrocks!();
    let mut stage = RealStage::small(&kvrocks(), 1, 2).await;
    let client = stage.client();
    let path = format!("{CLUSTER}/settings");
    let settings = client.get(&path).await.json()["data"].clone();
    assert_eq!(settings["effective"]["failover_after"], 3);
    assert!(settings["settings"]["failover_after"].is_null());

    for (body, part) in [
        (json!({"failover_after": 0}), "failover_after"),
        (json!({"probe_interval_ms": 1}), "probe_interval_ms"),
        (json!({"safe_mode_percent": 101}), "safe_mode_percent"),
        (json!({"failover": 3}), "failover"),
    ] {
        let reply = client.put(&path, &body).await;
        assert_eq!(reply.status, 400, "{body}: {}", reply.complaint());
        assert!(reply.body.contains(part), "{}", reply.body);
    }
    let own = json!({"automatic_failover": false, "probe_interval_ms": 200});
    let reply = client.put(&path, &own).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    assert_eq!(reply.json()["data"]["effective"]["probe_interval_ms"], 200);

    // With automatic failover off, no master is replaced.
    stage.nodes[0].kill();
    let event = stage.event("failover-refused").await;
    let text = event["text"].as_str().unwrap();
    assert!(text.contains("automatic failover is switched off"), "{text}");
    assert_eq!(stage.master(0).await.unwrap(), stage.nodes[0].addr());
    let status = client.get(&format!("{CLUSTER}?status=true")).await;
    let nodes = status.json()["data"]["cluster"]["shards"][0]["nodes"].clone();
    assert_eq!(nodes[0]["status"]["state"], "down", "{nodes}");
    // It answers, but has no link to its master.
    assert_eq!(nodes[1]["status"]["state"], "behind", "{nodes}");
    assert_eq!(nodes[1]["status"]["version"], 1, "{nodes}");

    // The metrics that alerts are based on.
    let leader = stage.group.client(stage.group.leader().await);
    let metrics = leader.get("/metrics").await.body;
    let labels = r#"cluster="c",namespace="ns""#;
    for line in [
        format!(r#"portolan_shards_nodes{{{labels},state="down"}} 1"#),
        format!(r#"portolan_shards_nodes{{{labels},state="up"}} 1"#),
        r#"portolan_shards_events_total{cluster="c",kind="node-down",namespace="ns"} 1"#.to_owned(),
    ] {
        assert!(metrics.contains(&line), "no {line} in {metrics}");
    }

    let reply = client.put(&path, &json!({})).await;
    assert_eq!(reply.json()["data"]["effective"]["automatic_failover"], true);
    stage.event("failover").await;
}

#[tokio::test]
async fn a_node_that_has_moved_is_found_at_its_new_address_and_no_other_node_is() {
    let options = RedisOptions::new(Flavour::Redis7);
    let mut stage = RealStage::real(Flavour::Redis7, 1, 2).await;
    let other = RedisServer::start(options).await;
    let replica = &mut stage.nodes[1];
    let (old, id) = (replica.addr(), replica.id().await);
    replica.restart_elsewhere().await;
    let new = replica.addr();
    assert_ne!(old, new);
    let client = stage.client();
    let path = format!("{CLUSTER}/nodes/{id}");
    let patch = async |addr: &str| {
        let body = json!({"addr": addr});
        client.send_json("PATCH", &path, &body).await
    };
    let reply = patch(&other.addr()).await;
    assert_eq!(reply.status, 409, "{}", reply.complaint());
    assert!(reply.body.contains("it is another one"), "{}", reply.body);
    assert_eq!(patch(&old).await.status, 502, "nobody is there");
    assert_eq!(patch("nowhere").await.status, 400);
    let reply = patch(&new).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    let nodes = stage.shards().await[0]["nodes"].clone();
    assert_eq!(nodes[1]["addr"], new);
    // The old address is free again, the new one is taken.
    let add = async |addr: &str| {
        let path = format!("{CLUSTER}/shards/0/nodes");
        client.post(&path, &json!({"addr": addr})).await
    };
    assert_eq!(add(&new).await.status, 409);
    assert_eq!(add(&old).await.status, 502);
}

#[tokio::test]
async fn a_newer_topology_at_the_nodes_is_adopted_or_overwritten_on_request() {
    needs_kvrocks!();
    let stage = RealStage::small(&kvrocks(), 1, 2).await;
    let (master, replica) = (&stage.nodes[0], &stage.nodes[1]);
    let (master_id, replica_id) = (master.id().await, replica.id().await);
    // Somebody swaps the two by hand, at a higher version.
    let swapped = format!(
        "{master_id} 127.0.0.1 {} slave {replica_id}\n{replica_id} 127.0.0.1 {} master - 0-16383",
        master.port(),
        replica.port()
    );
    let tell = async |version: &str| {
        for node in [master, replica] {
            let words = ["CLUSTERX", "SETNODES", &swapped, version];
            assert_eq!(node.call(&words).await, Resp::ok());
        }
    };
    tell("7").await;
    let event = stage.event("conflict").await;
    let text = event["text"].as_str().unwrap();
    assert!(text.contains("cluster sync ns/c --adopt"), "{text}");

    let client = stage.client();
    let sync = async |query: &str| {
        let path = format!("{CLUSTER}/sync?{query}");
        client.post(&path, &Value::Null).await
    };
    assert_eq!(sync("adopt=true&force=true").await.status, 400);
    let reply = sync("adopt=true").await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    assert_eq!(reply.json()["pushed"]["version"], 7);
    assert_eq!(stage.master(0).await.unwrap(), replica.addr());
    assert_eq!(master.follows().await, Some(replica.addr()));

    // Swapped back in the store by a failover, and by hand once more: overwritten this time.
    master.caught_up_with(replica).await;
    let path = format!("{CLUSTER}/shards/0/failover");
    let reply = client.post(&path, &json!({})).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    tell("20").await;
    let reply = sync("force=true").await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    assert_eq!(reply.json()["pushed"]["failed"], json!([]));
    assert_eq!(stage.master(0).await.unwrap(), master.addr());
    assert_eq!(replica.follows().await, Some(master.addr()));
    // The failover took two versions: one to fence the master, one to replace it.
    assert_eq!(replica.topology_version().await, 9);
}

#[tokio::test]
async fn a_password_that_the_nodes_have_changed_is_taken_over() {
    let stage = RealStage::real(Flavour::Valkey9, 1, 2).await;
    let client = stage.client();
    let path = format!("{CLUSTER}/password");
    let put = async |password: &str| client.put(&path, &json!({"password": password})).await;
    for node in &stage.nodes {
        // A connection that is there already stays logged in.
        let mut connection = node.client().await;
        for option in ["requirepass", "masterauth"] {
            let set = connection.call(&["CONFIG", "SET", option, "new"]).await;
            assert_eq!(set, Resp::ok());
        }
    }
    let reply = put("wrong").await;
    assert_eq!(reply.status, 409, "{}", reply.complaint());
    assert!(reply.body.contains(&stage.nodes[1].addr()), "{}", reply.body);
    assert!(!reply.body.contains("wrong"), "{}", reply.body);
    let reply = put("new").await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    eventually("both nodes are up", async || {
        let shown = client.get(&format!("{CLUSTER}?secrets=true&status=true")).await;
        let nodes = shown.json()["data"]["cluster"]["shards"][0]["nodes"].clone();
        for node in nodes.as_array().unwrap() {
            assert_eq!(node["password"], "new");
            if node["status"]["state"] != "up" {
                return Err(nodes.to_string());
            }
        }
        Ok(())
    })
    .await;
    let shown = client.get(CLUSTER).await;
    assert!(!shown.body.contains("new"), "{}", shown.body);
    // New connections of all members use it.
    let path = format!("{CLUSTER}/shards/0/failover");
    eventually("the two hand over, once the new replica has its data", async || {
        match client.post(&path, &json!({})).await {
            reply if reply.status == 200 => Ok(()),
            reply => Err(reply.complaint()),
        }
    })
    .await;
}

#[tokio::test]
async fn a_node_that_is_taken_out_while_it_is_down_is_told_when_it_comes_back() {
    needs_kvrocks!();
    let mut stage = RealStage::small(&kvrocks(), 1, 2).await;
    let (addr, id) = (stage.nodes[1].addr(), stage.nodes[1].id().await);
    stage.nodes[1].kill();
    stage.event("node-down").await;
    let client = stage.client();
    let path = format!("{CLUSTER}/shards/0/nodes/{id}");
    let reply = client.send_json("DELETE", &path, &Value::Null).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    let failed = reply.json()["pushed"]["failed"].clone();
    assert_eq!(failed[0]["addr"], addr, "{failed}");

    stage.nodes[1].restart().await;
    let replica = &stage.nodes[1];
    eventually("it follows nobody and is in no cluster", async || {
        match (replica.follows().await, replica.topology_version().await) {
            (None, -1) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
    // It is free now, and can be added again.
    let nodes = format!("{CLUSTER}/shards/0/nodes");
    let reply = client.post(&nodes, &json!({"addr": replica.addr()})).await;
    assert_eq!(reply.status, 201, "{}", reply.complaint());
    replica.caught_up_with(&stage.nodes[0]).await;
}

/// A client that watches a cluster's events.
struct Watcher {
    stream: TcpStream,
    text: String,
}

impl Watcher {
    /// After the event with the number `last`, or from the first one on.
    async fn new(address: &str, last: Option<&Value>) -> Self {
        let mut stream = TcpStream::connect(address).await.unwrap();
        let last = last.map(|last| format!("last-event-id: {last}\r\n"));
        let request = format!(
            "GET {CLUSTER}/events?watch=true HTTP/1.1\r\nhost: {address}\r\n{}\r\n",
            last.unwrap_or_default()
        );
        stream.write_all(request.as_bytes()).await.unwrap();
        Self { stream, text: String::new() }
    }

    /// What came so far, once `part` has come.
    async fn until(&mut self, part: &str) -> String {
        let mut buffer = [0; 4096];
        while !self.text.contains(part) {
            let read = timeout(PATIENCE, self.stream.read(&mut buffer)).await;
            let read = read.unwrap_or_else(|_| panic!("no {part:?} in {}", self.text));
            let read = read.unwrap();
            assert_ne!(read, 0, "it ended without {part:?}: {}", self.text);
            self.text.push_str(&String::from_utf8_lossy(&buffer[..read]));
        }
        self.text.clone()
    }
}

#[tokio::test]
async fn events_can_be_watched_as_they_happen() {
    needs_kvrocks!();
    let mut stage = RealStage::real(Flavour::Kvrocks, 1, 2).await;
    let leader = stage.group.leader().await;
    let follower = (leader + 1) % 3;
    let address = stage.group.members[follower].address();
    let mut watcher = Watcher::new(&address, None).await;
    watcher.until("text/event-stream").await;
    stage.nodes[1].kill();
    watcher.until("event: node-down").await;
    let text = watcher.until("does not answer").await;
    assert!(text.contains("id: "), "{text}");
    stage.nodes[1].restart().await;
    watcher.until("event: node-up").await;

    // Resume after a known event.
    let events = stage.events().await.unwrap();
    let up = events.iter().find(|event| event["kind"] == "node-up");
    let number = up.unwrap()["number"].clone();
    let mut later = Watcher::new(&address, Some(&number)).await;
    let path = format!("{CLUSTER}/shards/0/failover");
    eventually("the failover is carried out", async || {
        let reply = stage.client().post(&path, &json!({})).await;
        if reply.status == 200 { Ok(()) } else { Err(reply.complaint()) }
    })
    .await;
    let text = later.until("event: failover").await;
    assert!(!text.contains("node-up"), "{text}");

    // A member that stops does not wait for watchers.
    let status = stage.group.members[follower].stop().await;
    assert!(status.success(), "{status}");
}
