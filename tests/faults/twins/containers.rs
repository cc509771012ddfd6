//! Replica sets as containers run them. Without Portolan, nothing here would erase data that somebody has put in place,
//! so the rules need no twin:
//!
//! * After an ordinary death or restart, there is one master again without an operator, and it has the set's keys.
//! * A restored server, a clone and a stranger keep their data.
//! * No second master of ours goes on taking writes.

mod draw;

use std::sync::Arc;
use std::time::Duration;

use portolan_tests::{DataBackup, Flavour, Network, RedisServer, Resp, RespClient, eventually};
use serde_json::Value;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use self::draw::{Draw, Incident, Mistake, Persistence, Workload};
use crate::clients::{IMPATIENT, PAUSE};
use crate::member::{HOST, Member};
use crate::schedule::Victim;

/// The number of keys that only the test writes and deletes.
const KEYS: usize = 200;
/// Portolan has stored what it knows, and a server with save points has saved.
const SETTLE: Duration = Duration::from_millis(5_500);
/// Portolan would have overwritten a server by then.
const WATCH: Duration = Duration::from_secs(6);

#[tokio::main(worker_threads = 1)]
pub(crate) async fn play(seed: u64) {
    let draw = Draw::of(seed);
    if draw.flavour.is_missing() {
        return;
    }
    eprintln!("seed {seed}: {draw:?}");
    let mut set = ReplicaSet::start(&draw).await;
    for &incident in &draw.incidents {
        set.incident = Some(incident);
        set.undergo(incident).await;
    }
}

struct ReplicaSet<'a> {
    draw: &'a Draw,
    /// Dropping this ends the clients.
    clients: JoinSet<()>,
    portolan: Member,
    nodes: Vec<RedisServer>,
    master: usize,
    incident: Option<Incident>,
}

impl<'a> ReplicaSet<'a> {
    async fn start(draw: &'a Draw) -> Self {
        let network = Arc::new(Network::new(HOST + 1));
        let nodes = RedisServer::start_on(&network, 0..draw.nodes, &draw.options()).await;
        for replica in &nodes[1..] {
            replica.replicate(&nodes[0]).await;
        }
        let portolan = Member::start(&network).await;
        portolan.run("namespace create ns").await;
        let request = serde_json::json!({"nodes": [nodes[0].addr()], "password": "common"});
        let imported = portolan
            .daemon
            .client()
            .post("/api/v1/namespaces/ns/clusters/c/import", &request)
            .await;
        assert_eq!(imported.status, 201, "{}", imported.complaint());
        let mut clients = JoinSet::new();
        for node in &nodes {
            clients.spawn(write(node.addr(), draw.workload));
        }
        let mut set = Self { draw, clients, portolan, nodes, master: 0, incident: None };
        set.is_whole().await;
        fill(&set.nodes[set.master], "ours").await;
        sleep(SETTLE).await;
        set
    }

    fn place(&self, victim: Victim) -> usize {
        (self.master + usize::from(victim == Victim::Spare)) % self.nodes.len()
    }

    async fn undergo(&mut self, incident: Incident) {
        match incident {
            Incident::Death(victim, downtime) => {
                let at = self.place(victim);
                self.nodes[at].kill();
                sleep(downtime).await;
                self.nodes[at].restart().await;
            }
            Incident::Restart(victim) => {
                let at = self.place(victim);
                self.nodes[at].shut_down().await;
                self.nodes[at].restart().await;
            }
            Incident::FullRestart => {
                let (count, master) = (self.nodes.len(), self.master);
                for at in (1..=count).map(|it| (master + it) % count) {
                    self.nodes[at].shut_down().await;
                }
                for node in &mut self.nodes {
                    node.restart().await;
                }
            }
            Incident::Restore(mistake, downtime) => return self.restore(mistake, downtime).await,
            Incident::Stranger(victim) => return self.give_way(self.place(victim), None).await,
            Incident::Clone(victim) => {
                let at = self.place(victim);
                let backup = self.nodes[at].back_up().await;
                return self.give_way(at, Some(backup)).await;
            }
        }
        self.is_whole().await;
        if self.draw.persistence == Persistence::Neither && incident == Incident::FullRestart {
            fill(&self.nodes[self.master], "ours").await;
        }
        self.has(self.master, "ours").await;
        sleep(SETTLE).await;
    }

    async fn restore(&mut self, mistake: Mistake, downtime: Duration) {
        let at = self.master;
        let backup = self.nodes[at].back_up().await;
        sleep(Duration::from_secs(1)).await;
        let keys = Vec::from_iter((0..KEYS).map(|it| format!("ours:{it}")));
        let (command, noticed_after) = match mistake {
            // Only the master of Kvrocks counts a flush, so a probe has to see it there.
            Mistake::Flush if self.draw.flavour == Flavour::Kvrocks => {
                (vec!["FLUSHALL"], Duration::from_secs(2))
            }
            Mistake::Flush => (vec!["FLUSHALL"], Duration::ZERO),
            Mistake::Deletions => {
                (["DEL"].into_iter().chain(keys.iter().map(String::as_str)).collect(), 2 * SETTLE)
            }
        };
        assert_eq!(self.nodes[at].call(&command).await.error(), None);
        sleep(noticed_after).await;
        self.nodes[at].shut_down().await;
        self.nodes[at].put_in_place(&backup);
        sleep(downtime).await;
        self.nodes[at].restart().await;
        sleep(WATCH).await;
        self.has(at, "ours").await;
        self.has_one_master_besides(None).await;

        self.portolan.run(&format!("node adopt ns/c {} --keep-data", self.nodes[at].addr())).await;
        self.is_whole().await;
        assert_eq!(self.master, at, "{}", self.story().await);
        for node in 0..self.nodes.len() {
            self.has(node, "ours").await;
        }
    }

    /// Gives a node's address to a server with keys of its own, which may have started from a backup.
    async fn give_way(&mut self, at: usize, origin: Option<DataBackup>) {
        // The node's own log grows meanwhile by more than the clone's.
        fill(&self.nodes[self.master], "ours, and only ours").await;
        sleep(SETTLE).await;
        let options = self.nodes[at].options().clone();
        let mut other = RedisServer::start(options.clone()).await;
        match &origin {
            Some(backup) => {
                other.put_in_place(backup);
                other.restart().await;
            }
            None => fill(&other, "ours").await,
        }
        fill(&other, "theirs").await;
        let theirs = other.back_up().await;
        self.nodes[at].put_in_place(&theirs);
        // A file that the node has kept goes with it.
        let _ = std::fs::remove_file(self.nodes[at].data().with_file_name("server.conf"));
        self.nodes[at].restart().await;
        sleep(WATCH).await;
        self.clients.abort_all();
        self.has(at, "theirs").await;
        // A clone may look like a restore. It then stays the master, and the other nodes keep their data.
        let is_stranger = self.portolan.get("status").await.contains("a server with other data");
        self.has_one_master_besides(is_stranger.then_some(at)).await;
        for other in (0..self.nodes.len()).filter(|it| *it != at) {
            self.has(other, "ours, and only ours").await;
            assert_eq!(
                self.nodes[other].value("theirs:0").await,
                Ok(None),
                "{}",
                self.story().await
            );
        }
        if origin.is_none() {
            assert!(
                takes_writes(&self.nodes[at]).await,
                "a stranger was disturbed\n{}",
                self.story().await
            );
        }
    }

    /// Waits until exactly one node takes writes, apart from the server at `except`, and returns that node.
    async fn has_one_master_besides(&self, except: Option<usize>) -> usize {
        eventually("one master takes writes", async || {
            let mut masters = vec![];
            for (at, node) in self.nodes.iter().enumerate().filter(|(at, _)| Some(*at) != except) {
                masters.extend(takes_writes(node).await.then_some(at));
            }
            match masters[..] {
                [master] => Ok(master),
                _ => Err(format!("{masters:?} do\n{}", self.story().await)),
            }
        })
        .await
    }

    /// Waits until nothing is in trouble, and all other nodes follow the master.
    async fn is_whole(&mut self) {
        self.master = eventually("the set is whole without an operator", async || {
            let master = self.has_one_master_besides(None).await;
            let status: Value = serde_json::from_str(&self.portolan.get("status").await).unwrap();
            if status["clusters"]["ns/c"]["shards"][0]["stray_loss"]
                .as_str()
                .is_some_and(|it| it.contains("write them again"))
            {
                // The writes of a second master are gone by now, so this changes no server.
                self.portolan.run("shard set ns/c 0 --accept-loss").await;
            }
            let mut is_whole = status["troubles"].as_array().unwrap().is_empty();
            for node in self.nodes.iter().filter(|it| it.addr() != self.nodes[master].addr()) {
                is_whole &= node.follows().await == Some(self.nodes[master].addr())
                    && node.info("master_link_status").await.as_deref() == Some("up");
            }
            if !is_whole {
                sleep(10 * PAUSE).await;
                return Err(format!("{}\n{}", status["troubles"], self.story().await));
            }
            Ok(master)
        })
        .await;
    }

    async fn has(&self, at: usize, prefix: &str) {
        let keys = self.nodes[at].keys().await;
        let count = (0..KEYS).filter(|it| keys.contains(&format!("{prefix}:{it}"))).count();
        assert_eq!(
            count,
            KEYS,
            "keys {prefix:?} at {}\n{}",
            self.nodes[at].addr(),
            self.story().await
        );
    }

    async fn story(&self) -> String {
        let events = self.portolan.get("namespaces/ns/clusters/c/events").await;
        let events: Value = serde_json::from_str(&events).unwrap();
        let events = events["data"]["events"].as_array().unwrap().iter();
        let lines = Vec::from_iter(events.map(|it| format!("{} {}", it["at_ms"], it["text"])));
        format!("{:?}\nafter {:?}\n{}", self.draw, self.incident, lines.join("\n"))
    }
}

async fn fill(server: &RedisServer, prefix: &str) {
    let words = (0..KEYS).flat_map(|it| [format!("{prefix}:{it}"), "value".to_owned()]);
    let words = Vec::from_iter(["MSET".to_owned()].into_iter().chain(words));
    assert_eq!(server.call(&Vec::from_iter(words.iter().map(String::as_str))).await, Resp::ok());
}

async fn takes_writes(server: &RedisServer) -> bool {
    let reply = timeout(2 * IMPATIENT, server.try_call(&["DEL", "absent"])).await;
    matches!(reply, Ok(Ok(Resp::Integer(_))))
}

/// Writes to one address whenever it takes writes, as the clients of a proxy do that looks for `role:master`.
async fn write(addr: String, workload: Workload) {
    let (large, mut number) = ("v".repeat(16_000), 0_u64);
    loop {
        sleep(5 * PAUSE).await;
        let Ok(Ok(mut client)) = timeout(IMPATIENT, RespClient::connect(&addr)).await else {
            continue;
        };
        let mut command = vec!["AUTH".to_owned(), "common".to_owned()];
        while timeout(
            IMPATIENT,
            client.try_call(&Vec::from_iter(command.iter().map(String::as_str))),
        )
        .await
        .is_ok_and(|it| it.is_ok_and(|it| it.error().is_none()))
        {
            sleep(PAUSE).await;
            number += 1;
            let key = |count| format!("work:{}", number % count);
            command = match workload {
                Workload::Cache => vec!["SETEX".into(), key(1_000), "20".into(), large.clone()],
                Workload::Queue if number % 100 < 50 => vec!["RPUSH".into(), key(50), "job".into()],
                Workload::Queue => vec!["LPOP".into(), key(50)],
                Workload::Counters => vec!["INCR".into(), key(5)],
            };
        }
    }
}
