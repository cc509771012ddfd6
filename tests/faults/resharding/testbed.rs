//! One member and a cluster of real servers, with a record of what has happened to them.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use portolan_tests::{
    CLUSTER, Flavour, ManagedCluster, Network, PATIENCE, RedisOptions, RedisServer, Reply, Resp,
    Setup, eventually,
};
use portolan_types::now_ms;
use serde::Deserialize;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::memory::BACKLOG_BYTES;
use crate::scenario::{Operation, Scenario, Transfer};
use crate::slot_client::SlotClient;

/// A killed server is found at once, and a slow one on a busy machine is not replaced.
const CONFIG: &str = "[shards]\nprobe_interval_ms = 250\nprobe_timeout_ms = 2000\n";
const NODE_TIMEOUT_MS: u64 = 6_000;
const LOST_PERCENT: u8 = 2;

/// An event of the cluster.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Event {
    number: u64,
    at_ms: u64,
    pub(crate) kind: String,
    pub(crate) text: String,
}

/// If it is dropped by a failing test, it prints what has happened and keeps all logs.
pub(crate) struct Testbed {
    pub(crate) scenario: Scenario,
    pub(crate) cluster: ManagedCluster,
    /// Shard by shard, each with its first master first. Those of a shard that is yet to be added come last.
    pub(crate) nodes: Vec<RedisServer>,
    network: Option<Arc<Network>>,
    /// All events so far, by their numbers; the cluster keeps only the latest.
    events: Mutex<BTreeMap<u64, Event>>,
    /// What the test has done, and when.
    notes: Mutex<Vec<(u64, String)>>,
    started_ms: u64,
    /// In memory where possible, because Redis syncs a file for each slot that changes its owner.
    _files: TempDir,
}

impl Testbed {
    pub(crate) async fn start(scenario: &Scenario) -> Self {
        let started_ms = now_ms();
        let per_shard = scenario.nodes_per_shard();
        let first_nodes = scenario.first_shards() * per_shard;
        let added_nodes = if scenario.operation == Operation::ScaleOut { per_shard } else { 0 };
        let hosts = u8::try_from(first_nodes + added_nodes).unwrap();
        let network = (scenario.disturbance.cuts() || scenario.has_lossy_bus)
            .then(|| Arc::new(Network::new(hosts)));
        let files = TempDir::new_in("/dev/shm").or_else(|_| TempDir::new()).unwrap();
        let start = |host: u8| {
            let data = files.path().join(format!("node-{host}"));
            fs::create_dir(&data).unwrap();
            let options = options(scenario).with("dir", &data.to_string_lossy());
            RedisServer::start(match &network {
                Some(network) => options.on(network, host),
                None => options,
            })
        };
        let nodes = join_all((0..hosts).map(start)).await;
        for node in nodes.iter().filter(|it| it.flavour() != Flavour::Kvrocks) {
            // Portolan keeps a step to half of the lower limit, which drops no replica within an hour.
            let limit = ["CONFIG", "SET", "client-output-buffer-limit", "replica 256mb 2mb 3600"];
            assert_eq!(node.call(&limit).await, Resp::ok());
        }
        let setup = Setup {
            config: CONFIG.to_owned(),
            members: Some(1),
            below: Some(files.path().to_owned()),
            ..Setup::default()
        };
        let cluster = ManagedCluster::create(setup, &nodes[..first_nodes], per_shard).await;
        cluster.set(settings(scenario)).await;
        let (events, notes) = Default::default();
        Self {
            scenario: scenario.clone(),
            cluster,
            nodes,
            network,
            events,
            notes,
            started_ms,
            _files: files,
        }
    }

    /// Makes the servers lose packets between them from now on, if the scenario says so.
    pub(crate) fn impair_bus(&self) {
        if let Some(network) = self.network.as_ref().filter(|_| self.scenario.has_lossy_bus) {
            network.lose(LOST_PERCENT);
            self.note("packets between the servers get lost");
        }
    }

    /// How many shards there are while slots move.
    pub(crate) fn shards(&self) -> usize {
        self.nodes.len() / self.scenario.nodes_per_shard()
    }

    pub(crate) fn nodes_of(&self, shard: usize) -> &[RedisServer] {
        self.nodes.chunks(self.scenario.nodes_per_shard()).nth(shard).unwrap()
    }

    /// The master of a shard, as the store has it.
    pub(crate) async fn master(&self, shard: usize) -> &RedisServer {
        let addr = self.cluster.master(shard).await.unwrap();
        self.nodes.iter().find(|node| node.addr() == addr).unwrap()
    }

    pub(crate) fn client(&self) -> SlotClient {
        SlotClient::new(self.nodes.iter().map(RedisServer::addr).collect())
    }

    /// Waits until the replicas have all that their first masters have now.
    pub(crate) async fn replicated(&self) {
        for shard in self.nodes.chunks(self.scenario.nodes_per_shard()) {
            for replica in &shard[1..] {
                replica.caught_up_with(&shard[0]).await;
            }
        }
    }

    /// Keeps a step of the test for the report of a failure. A step that is repeated is kept once.
    pub(crate) fn note(&self, text: impl Into<String>) {
        let (mut notes, text) = (self.notes.lock(), text.into());
        if notes.last().is_none_or(|(_, last)| *last != text) {
            notes.push((now_ms(), text));
        }
    }

    /// Sends a request to a path below the cluster, and notes it.
    pub(crate) async fn request(&self, method: &str, path: &str, body: &Value) -> Reply {
        let client = self.cluster.client().waiting(PATIENCE);
        let reply = client.send_json(method, &format!("{CLUSTER}{path}"), body).await;
        self.note(format!("{method} {path} {body}: {} {:.1500}", reply.status, reply.body.trim()));
        self.events().await;
        reply
    }

    /// Repeats a request until it succeeds, and returns the `data` of its reply.
    pub(crate) async fn insist(&self, method: &str, path: &str, body: &Value) -> Value {
        eventually(&format!("{method} {path} succeeds"), async || {
            let reply = self.request(method, path, body).await;
            assert_ne!(reply.status, 400, "{}", reply.complaint());
            (reply.status < 300).then(|| reply.json()["data"].take()).ok_or(reply.complaint())
        })
        .await
    }

    /// The `data` at a path below the cluster.
    pub(crate) async fn get(&self, path: &str) -> Value {
        let reply = self.cluster.client().get(&format!("{CLUSTER}{path}")).await;
        assert_eq!(reply.status, 200, "{path}: {}", reply.complaint());
        reply.json()["data"].take()
    }

    /// All events so far.
    pub(crate) async fn events(&self) -> Vec<Event> {
        let latest = self.get("/events").await["events"].take();
        let latest: Vec<Event> = serde_json::from_value(latest).unwrap();
        let mut events = self.events.lock();
        events.extend(latest.into_iter().map(|event| (event.number, event)));
        events.values().cloned().collect()
    }

    /// The scenario, and the test's steps among the cluster's events.
    fn report(&self) -> String {
        let mut timeline = self.notes.lock().clone();
        for event in self.events.lock().values() {
            timeline.push((event.at_ms, format!("    {}: {}", event.kind, event.text)));
        }
        timeline.sort_by_key(|(at_ms, _)| *at_ms);
        let mut lines = vec![
            format!("{:?}", self.scenario),
            format!("nodes: {:?}", Vec::from_iter(self.nodes.iter().map(RedisServer::addr))),
            format!("what happened, in seconds since {}:", self.started_ms),
        ];
        for (at_ms, text) in timeline {
            let seconds = at_ms.saturating_sub(self.started_ms) as f64 / 1_000.0;
            lines.push(format!("{seconds:8.3} {text}"));
        }
        lines.join("\n")
    }

    fn keep_logs(&self, directory: &Path, report: &str) -> std::io::Result<()> {
        fs::create_dir_all(directory)?;
        fs::write(directory.join("report"), report)?;
        fs::write(directory.join("member.log"), self.cluster.group.members[0].log())?;
        for (index, node) in self.nodes.iter().enumerate() {
            fs::write(directory.join(format!("node-{index}.log")), node.log())?;
        }
        Ok(())
    }
}

impl Drop for Testbed {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        let name = format!("resharding/{}-{}", self.scenario.seed, self.started_ms);
        let directory = portolan_tests::target().join("tmp").join(name);
        let report = self.report();
        match self.keep_logs(&directory, &report) {
            Ok(()) => eprintln!("{report}\nall logs are in {}", directory.display()),
            Err(error) => eprintln!("{report}\ncannot keep the logs: {error}"),
        }
    }
}

/// The cluster's settings.
pub(crate) fn settings(scenario: &Scenario) -> Value {
    // A replica behind a cut link must take over, however much it lacks.
    let mut settings = json!({"failover_max_lag": "off"});
    if scenario.flavour == Flavour::Kvrocks {
        // The fill of Kvrocks is that of the machine's disk.
        settings["max_fill_percent"] = json!(100);
    }
    if scenario.accepts_evictions {
        settings["accept_evictions"] = json!(true);
    }
    settings
}

fn options(scenario: &Scenario) -> RedisOptions {
    let mut options = RedisOptions::new(scenario.flavour);
    options.node_timeout_ms = NODE_TIMEOUT_MS;
    if scenario.flavour != Flavour::Kvrocks {
        return options
            // No killed server returns.
            .with("appendonly", "no")
            // The padding of the values stands for data that does not compress.
            .with("rdbcompression", "no")
            .with("repl-backlog-size", &BACKLOG_BYTES.to_string())
            .with("maxmemory-policy", scenario.eviction_policy);
    }
    if scenario.has_sessions {
        // At this rate, a range that moves in one piece outlasts the TTL of the sessions.
        options = options.with("migrate-batch-rate-limit-mb", "1");
    }
    match scenario.transfer {
        Transfer::Default => options,
        Transfer::Commands => options.with("migrate-type", "redis-command"),
        Transfer::CommandsOnly => options
            .with("migrate-type", "redis-command")
            .with("rename-command", "APPLYBATCH hidden"),
    }
}
