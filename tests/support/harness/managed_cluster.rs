//! A group of members that manages one cluster, and what its API says of that.

use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use crate::client::Client;
use crate::cluster::{Cluster, Setup};
use crate::redis::{Flavour, RedisServer};
use crate::wait::eventually;

/// The path of the clusters in the namespace of a [`ManagedCluster`].
pub const CLUSTERS: &str = "/api/v1/namespaces/ns/clusters";

/// The path of the cluster of a [`ManagedCluster`].
pub const CLUSTER: &str = "/api/v1/namespaces/ns/clusters/c";

/// Members, and the cluster `c` in their namespace `ns`. The nodes belong to the caller.
#[derive(Debug)]
pub struct ManagedCluster {
    /// The members.
    pub group: Cluster,
}

impl ManagedCluster {
    /// Starts the members, and makes shards of `per_shard` consecutive servers, of which the first is the master.
    /// Servers outside cluster mode become a replica set. Returns when the servers know one another.
    pub async fn create(setup: Setup, nodes: &[RedisServer], per_shard: usize) -> Self {
        let cluster = Self::empty(setup.managing(nodes[0].flavour())).await;
        cluster.create_from(&Self::request(nodes, per_shard)).await;
        are_linked(nodes, per_shard).await;
        cluster
    }

    /// The same of the Kvrocks servers or proxies at these addresses. Returns when all have the topology.
    pub async fn create_at(
        setup: Setup,
        addrs: &[String],
        password: Option<&str>,
        per_shard: usize,
    ) -> Self {
        let cluster = Self::empty(setup.managing(Flavour::Kvrocks)).await;
        let password = password.unwrap_or_default();
        let request =
            json!({"name": "c", "nodes": addrs, "replicas": per_shard, "password": password});
        cluster.create_from(&request).await;
        cluster
    }

    /// Starts the members, and creates only the namespace.
    pub async fn empty(setup: Setup) -> Self {
        let group = Cluster::start_with(setup).await;
        let namespace = json!({"namespace": "ns"});
        group.client(0).post("/api/v1/namespaces", &namespace).await;
        Self { group }
    }

    /// The request that creates the cluster of these servers, with their mode, password and TLS.
    pub fn request(nodes: &[RedisServer], per_shard: usize) -> Value {
        let options = nodes[0].options();
        let addrs: Vec<String> = nodes.iter().map(RedisServer::addr).collect();
        let password = options.password.as_deref().unwrap_or_default();
        let mut request = json!({"name": "c", "nodes": addrs, "password": password});
        if options.cluster {
            request["replicas"] = json!(per_shard);
        } else {
            request["mode"] = json!("replica-set");
        }
        if let Some(authority) = &options.tls {
            request["tls"] = authority.settings();
        }
        request
    }

    /// Creates a cluster. All its nodes must take the topology.
    pub async fn create_from(&self, request: &Value) {
        let reply = self.client().post(CLUSTERS, request).await;
        assert_eq!(reply.status, 201, "{}", reply.complaint());
        assert_eq!(reply.json()["pushed"]["failed"], json!([]));
    }

    /// The nodes of all shards, each with its `status`.
    pub async fn statuses(&self) -> Result<Vec<Value>, String> {
        let path = format!("{CLUSTER}?status=true");
        let reply = self.client().send("GET", &path, &[], "").await?;
        let shards = reply.json()["data"]["cluster"]["shards"].take();
        let shards = shards.as_array().ok_or_else(|| reply.complaint())?;
        let nodes = shards.iter().filter_map(|shard| shard["nodes"].as_array());
        Ok(nodes.flatten().cloned().collect())
    }

    /// Waits until the status of every node is `up`.
    pub async fn all_up(&self) {
        eventually("all nodes are up", async || {
            let nodes = self.statuses().await?;
            let other = nodes.iter().find(|node| node["status"]["state"] != "up");
            other.map_or(Ok(()), |node| Err(node.to_string()))
        })
        .await;
    }

    /// Waits until the leader has seen the nodes as they are now: a probe has begun and ended since.
    pub async fn probed(&self) {
        const LAST_PROBE: &str = "portolan_shards_last_probe_timestamp_seconds";
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let mut after = now.expect("a time after 1970").as_secs_f64();
        // The first one to end may have begun before now.
        for _ in 0..2 {
            after = eventually("the leader has probed the nodes", async || {
                let leader = &self.group.members[self.group.leader().await];
                let last = leader.sum(LAST_PROBE, "").await;
                (last > after).then_some(last).ok_or("not yet")
            })
            .await;
        }
    }

    /// A client of a member that runs.
    pub fn client(&self) -> Client {
        let running = self.group.running();
        self.group.client(running[0])
    }

    /// Replaces the cluster's settings.
    pub async fn set(&self, settings: Value) {
        let reply = self.client().put(&format!("{CLUSTER}/settings"), &settings).await;
        assert_eq!(reply.status, 200, "{}", reply.complaint());
    }

    /// All events so far.
    pub async fn events(&self) -> Result<Vec<Value>, String> {
        let path = format!("{CLUSTER}/events");
        let reply = self.client().send("GET", &path, &[], "").await?;
        let events = reply.json()["data"]["events"].clone();
        events.as_array().cloned().ok_or("no events".to_owned())
    }

    /// Waits for an event of this kind; the newest.
    pub async fn event(&self, kind: &str) -> Value {
        eventually(&format!("an event {kind}"), async || {
            let events = self.events().await?;
            let found = events.iter().rev().find(|event| event["kind"] == kind);
            found.cloned().ok_or_else(|| format!("{events:?}"))
        })
        .await
    }

    /// How many events of this kind there are.
    pub async fn count_events(&self, kind: &str) -> usize {
        let events = self.events().await.unwrap();
        events.iter().filter(|event| event["kind"] == kind).count()
    }

    /// The shards, as the store has them.
    pub async fn shards(&self) -> Vec<Value> {
        let reply = self.client().get(&format!("{CLUSTER}/shards")).await;
        reply.json()["data"]["shards"].as_array().unwrap().clone()
    }

    /// The address of a shard's master, as the store has it.
    pub async fn master(&self, shard: usize) -> Result<String, String> {
        let path = format!("{CLUSTER}/shards/{shard}/nodes");
        let reply = self.client().send("GET", &path, &[], "").await?;
        let nodes = reply.json()["data"]["nodes"].clone();
        let nodes = nodes.as_array().ok_or_else(|| reply.complaint())?;
        let master = nodes.iter().find(|node| node["role"] == "master");
        let addr = master.and_then(|node| node["addr"].as_str());
        addr.map(str::to_owned).ok_or_else(|| format!("{nodes:?}"))
    }

    /// Requests a migration, and returns the ids.
    pub async fn migrate(&self, body: Value) -> Vec<u64> {
        let reply = self.client().post(&format!("{CLUSTER}/migrate"), &body).await;
        assert_eq!(reply.status, 200, "{body}: {}", reply.complaint());
        assert_eq!(reply.json()["data"], "ok");
        let ids = reply.json()["migrations"].clone();
        let ids = ids.as_array().unwrap().iter();
        ids.map(|id| id.as_u64().unwrap()).collect()
    }

    /// A migration.
    pub async fn job(&self, id: u64) -> Result<Value, String> {
        let path = format!("{CLUSTER}/migrations");
        let reply = self.client().send("GET", &path, &[], "").await?;
        let jobs = reply.json()["data"]["migrations"].clone();
        let jobs = jobs.as_array().ok_or("no migrations")?;
        let job = jobs.iter().find(|job| job["id"] == id).cloned();
        job.ok_or_else(|| format!("{jobs:?}"))
    }

    /// Waits until a migration is in this state, for as long as its slots or keys go on to move.
    pub async fn job_is(&self, id: u64, state: &str) -> Value {
        let progress = |job: &Value| {
            job["slots_done"].as_u64().map(|slots| (slots, job["keys_moved"].as_u64()))
        };
        let mut moved = None;
        loop {
            let what = format!("migration {id} is {state} or gets on");
            let job = eventually(&what, async || {
                let job = self.job(id).await?;
                if job["state"] == state || progress(&job) > moved {
                    Ok(job)
                } else {
                    Err(job.to_string())
                }
            })
            .await;
            if job["state"] == state {
                return job;
            }
            moved = progress(&job);
        }
    }
}

/// Waits until the servers of a new cluster know one another.
pub(crate) async fn are_linked(nodes: &[RedisServer], per_shard: usize) {
    if nodes[0].flavour() == Flavour::Kvrocks || !nodes[0].options().cluster {
        for shard in nodes.chunks(per_shard) {
            for replica in &shard[1..] {
                replica.caught_up_with(&shard[0]).await;
            }
        }
    } else {
        have_met(nodes, nodes.len() / per_shard).await;
    }
}

/// Waits until every server has heard from all others, and knows their roles. One that is still meeting an address
/// takes in whatever answers there, and none votes for a replica that it takes for a master.
async fn have_met(nodes: &[RedisServer], shards: usize) {
    let is_heard = |line: &&str| {
        let words: Vec<&str> = line.split(' ').collect();
        let (flags, last_pong) = (words[2], words[5]);
        flags.contains("myself") || last_pong != "0"
    };
    for node in nodes {
        eventually("the servers have met", async || {
            let text = node.call(&["CLUSTER", "NODES"]).await.text();
            let has_met = !text.contains("handshake")
                && text.lines().filter(is_heard).count() == nodes.len()
                && text.matches("master").count() == shards;
            has_met.then_some(()).ok_or(text)
        })
        .await;
    }
}
