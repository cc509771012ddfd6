//! Three members and a cluster of real servers, each on a host of its own, with writers.

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use portolan_tests::{
    CLUSTER, Flavour, ManagedCluster, Network, RedisOptions, RedisServer, Setup, eventually,
};
use portolan_types::now_ms;
use serde_json::{Value, json};

use crate::oracle::Event;
use crate::plan::Schedule;
use crate::values::Values;
use crate::writers::{Seeds, Writers};

pub(crate) const MEMBER_HOSTS: Range<u8> = 0..3;
/// Two nodes for each shard, and a second replica for the first.
const NODE_HOSTS: Range<u8> = 3..10;
/// A master and two replicas.
const REPLICA_SET_HOSTS: Range<u8> = 3..6;

/// Quick probes, so that more incidents fit into a run.
const CONFIG: &str = "[shards]\nprobe_interval_ms = 250\nprobe_timeout_ms = 500\n";
/// Longer than a short hang or isolation, with room for a busy machine.
const NODE_TIMEOUT_MS: u64 = 4_000;

/// A shard as the store has it. Nodes and writers are given by their indexes.
#[derive(Debug, Clone)]
pub(crate) struct Shard {
    pub(crate) master: usize,
    pub(crate) replicas: Vec<usize>,
    pub(crate) writers: Vec<usize>,
}

/// If it is dropped by a failing test, it prints what has happened and keeps all logs.
pub(crate) struct Testbed {
    pub(crate) flavour: Flavour,
    pub(crate) writers: Writers,
    /// Until the next audit.
    pub(crate) values: Option<Values>,
    pub(crate) cluster: ManagedCluster,
    pub(crate) nodes: Vec<RedisServer>,
    pub(crate) network: Arc<Network>,
    /// As of the last audit.
    pub(crate) shards: Vec<Shard>,
    /// All events so far; the cluster keeps only the latest.
    pub(crate) events: Vec<Event>,
    schedule: Schedule,
    started_ms: u64,
    /// What the test has done, and when.
    notes: Vec<(u64, String)>,
}

impl Testbed {
    pub(crate) async fn start(flavour: Flavour, schedule: Schedule) -> Self {
        let is_sharded = schedule.mode.is_sharded();
        let hosts = if is_sharded { NODE_HOSTS } else { REPLICA_SET_HOSTS };
        let network = Arc::new(Network::new(hosts.end));
        let nodes = RedisServer::start_on(&network, hosts, &options(flavour, &schedule)).await;
        let setup = Setup {
            config: CONFIG.to_owned(),
            network: Some(Arc::clone(&network)),
            sentinel: !is_sharded,
            ..Setup::default()
        };
        let (spare, pairs) = nodes.split_last().unwrap();
        let cluster = ManagedCluster::create(setup, pairs, 2).await;
        let path = format!("{CLUSTER}/shards/0/nodes");
        let spare = json!({"addr": spare.addr()});
        let added = cluster.client().post(&path, &spare).await;
        assert_eq!(added.status, 201, "{}", added.complaint());
        let seeds = match is_sharded {
            true => Seeds::Nodes(nodes.iter().map(RedisServer::addr).collect()),
            false => Seeds::Sentinels(cluster.group.sentinel_addresses()),
        };
        Self {
            flavour,
            writers: Writers::start(&seeds, schedule.seed),
            values: None,
            cluster,
            nodes,
            network,
            shards: vec![],
            events: vec![],
            schedule,
            started_ms: now_ms(),
            notes: vec![],
        }
    }

    pub(crate) fn is_sharded(&self) -> bool {
        self.schedule.mode.is_sharded()
    }

    /// Whether the nodes tell one another who the master is.
    pub(crate) fn gossips(&self) -> bool {
        self.is_sharded() && self.flavour != Flavour::Kvrocks
    }

    /// Prints a step of the test, and keeps it for the report of a failure.
    pub(crate) fn note(&mut self, text: &str) {
        let now_ms = now_ms();
        eprintln!("{}: {:6.1} {text}", self.flavour, self.seconds(now_ms));
        self.notes.push((now_ms, text.to_owned()));
    }

    /// The body of a member's successful reply.
    pub(crate) async fn ask(&self, method: &str, path: &str, body: &str) -> Result<Value, String> {
        let json = [("content-type", "application/json")];
        let client = self.cluster.client();
        let reply = client.send(method, path, &json, body.to_owned()).await?;
        match reply.status {
            200 => Ok(reply.json()),
            _ => Err(format!("{method} {path}: {}", reply.complaint())),
        }
    }

    /// Adds the new events to [`Self::events`].
    pub(crate) async fn fetch_events(&mut self) -> Result<(), String> {
        let mut reply = self.ask("GET", &format!("{CLUSTER}/events"), "").await?;
        let events: Vec<Event> = serde_json::from_value(reply["data"]["events"].take()).unwrap();
        let last = self.events.last().map(|event| event.number);
        let new = events.into_iter().filter(|it| Some(it.number) > last);
        self.events.extend(new);
        Ok(())
    }

    /// The shards that the store has now.
    pub(crate) async fn stored_shards(&self) -> Result<Vec<Shard>, String> {
        let reply = self.ask("GET", &format!("{CLUSTER}/shards"), "").await?;
        let shards = reply["data"]["shards"].as_array().unwrap();
        Ok(shards.iter().map(|shard| self.shard(shard)).collect())
    }

    fn shard(&self, stored: &Value) -> Shard {
        let with_role = |role: &str| -> Vec<usize> {
            let nodes = stored["nodes"].as_array().unwrap().iter();
            let index = |node: &Value| self.nodes.iter().position(|it| node["addr"] == it.addr());
            let nodes = nodes.filter(|node| node["role"] == role);
            nodes.map(|node| index(node).unwrap()).collect()
        };
        let owns = |slot: u16| {
            if !self.is_sharded() {
                return true;
            }
            let mut ranges = stored["slot_ranges"].as_array().unwrap().iter();
            ranges.any(|range| {
                let range = range.as_str().unwrap();
                let (first, last) = range.split_once('-').unwrap_or((range, range));
                (first.parse().unwrap()..=last.parse().unwrap()).contains(&slot)
            })
        };
        let writers = &self.writers.all;
        Shard {
            master: with_role("master")[0],
            replicas: with_role("slave"),
            writers: Vec::from_iter((0..writers.len()).filter(|it| owns(writers[*it].slot()))),
        }
    }

    /// Waits until the store names another master for a shard than it did at the last audit.
    pub(crate) async fn replaced(&mut self, shard: usize) {
        eventually(&format!("shard {shard} has a new master"), async || {
            self.fetch_events().await?;
            match self.stored_shards().await?[shard].master == self.shards[shard].master {
                true => Err("it has the old one".to_owned()),
                false => Ok(()),
            }
        })
        .await;
    }

    fn seconds(&self, at_ms: u64) -> f64 {
        (at_ms as f64 - self.started_ms as f64) / 1_000.0
    }

    /// The schedule, and the test's steps among the cluster's events.
    fn report(&self) -> String {
        let mut lines = vec![format!("{}, {}", self.flavour, self.schedule.how_to_replay())];
        lines.extend(self.schedule.incidents.iter().map(|it| format!("  {it}")));
        lines.push(format!("what happened, in seconds since {}:", self.started_ms));
        let events = self.events.iter();
        let events = events.map(|it| (it.at_ms, format!("    {}: {}", it.kind, it.text)));
        let mut timeline: Vec<_> = self.notes.iter().cloned().chain(events).collect();
        timeline.sort_by_key(|(at_ms, _)| *at_ms);
        for (at_ms, text) in timeline {
            lines.push(format!("{:8.3} {text}", self.seconds(at_ms)));
        }
        lines.join("\n")
    }

    fn keep_logs(&self, directory: &Path, report: &str) -> std::io::Result<()> {
        fs::create_dir_all(directory)?;
        fs::write(directory.join("report"), report)?;
        for member in &self.cluster.group.members {
            let name = format!("member-{}.log", member.id());
            fs::write(directory.join(name), member.log())?;
        }
        for node in &self.nodes {
            fs::write(directory.join(format!("{}.log", node.host())), node.log())?;
        }
        Ok(())
    }
}

impl Drop for Testbed {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        let (flavour, seed) = (self.flavour, self.schedule.seed);
        let name = format!("cluster-faults/{flavour:?}-{seed}-{}", self.started_ms);
        let directory = portolan_tests::target().join("tmp").join(name);
        let report = self.report();
        match self.keep_logs(&directory, &report) {
            Ok(()) => eprintln!("{report}\nall logs are in {}", directory.display()),
            Err(error) => eprintln!("{report}\ncannot keep the logs: {error}"),
        }
    }
}

fn options(flavour: Flavour, schedule: &Schedule) -> RedisOptions {
    let is_kvrocks = flavour == Flavour::Kvrocks;
    // A node without a file forgets its role. In each seed, one of the two kinds of server has one.
    let has_file = (schedule.seed / 2).is_multiple_of(2) == is_kvrocks;
    let mut options = match (schedule.mode.is_sharded(), has_file) {
        (true, _) => RedisOptions::new(flavour),
        (false, true) => RedisOptions::standalone(flavour).with_config_file(),
        (false, false) => RedisOptions::standalone(flavour),
    };
    options.node_timeout_ms = NODE_TIMEOUT_MS;
    // An old master finds its way back differently with each; odd seeds have the server's default.
    if is_kvrocks && schedule.seed.is_multiple_of(2) {
        options = options.with("use-rsid-psync", "yes");
    }
    options
}

/// The host of the node with this index.
pub(crate) fn host_of(node: usize) -> u8 {
    NODE_HOSTS.start + u8::try_from(node).unwrap()
}
