//! A master and its replica of Redis, Valkey or Kvrocks, set up by hand, alone or as the first shard of a cluster.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use portolan_tests::{
    Flavour, Network, PATIENCE, RedisOptions, RedisSentinel, RedisServer, Resp, RespClient,
    master_named_by, redis_cluster_by_hand,
};
use portolan_types::mode::Mode;
use tokio::time::{sleep, timeout};

use crate::clients::{Clients, IMPATIENT, PAUSE, Receipts};
use crate::member::Member;
use crate::schedule::{Action, Disturbance, Layout, Victim};
use crate::world::{Servers, Settings};

/// Keys with this prefix belong to the first of three shards.
const TAG: &str = "{b}";
const SENTINELS_DEFAULT: Duration = Duration::from_secs(30);
/// The clients' writes, and the commands that read or replicate.
const NO_CHANGES: &str = "setnx incr incrby rpush lpop type strlen getrange llen pttl \
    get keys scan select dbsize exists ping info role hello auth readonly psync replconf \
    config|get client|setname client|setinfo acl|list acl|cat module|list function|list command|list command|count command|info \
    cluster|info cluster|myid cluster|nodes cluster|slots pubsub|numsub \
    cluster|replicas clusterx|myid clusterx|version client|id client|list slowlog slowlog|get \
    command pubsub pollupdates _db_name _fetch_meta _fetch_file";
/// Kvrocks does not count the subcommands of these apart, so they are read from its slow log, which gets every command.
const CONTAINERS: [&str; 5] = ["client", "cluster", "clusterx", "config", "function"];

pub(crate) struct Database {
    sentinels: Vec<RedisSentinel>,
    /// Those on the hosts 0 and 1, and then the other shards.
    nodes: Vec<RedisServer>,
    stranger: Option<u8>,
}

impl Database {
    pub(crate) async fn on(
        network: &Arc<Network>,
        flavour: Flavour,
        layout: Layout,
        is_twin: bool,
    ) -> Self {
        let mut options = RedisOptions {
            cluster: layout == Layout::Sharded,
            ..RedisOptions::new(flavour).with_config_file()
        };
        if flavour == Flavour::Kvrocks {
            options =
                options.with("slowlog-log-slower-than", "0").with("slowlog-max-len", "1000000");
        }
        let gossips = options.cluster && flavour != Flavour::Kvrocks;
        let mut nodes = vec![];
        for host in if gossips { vec![0, 2, 2, 1, 2, 2] } else { vec![0, 1] } {
            nodes.push(RedisServer::start(options.clone().on(network, host)).await);
        }
        if gossips {
            redis_cluster_by_hand(&nodes, 1).await;
            nodes.swap(1, 3);
        } else if options.cluster {
            form_kvrocks_cluster(&nodes).await;
        } else {
            nodes[1].replicate(&nodes[0]).await;
            nodes[1].call(&["CONFIG", "REWRITE"]).await;
        }
        for node in &nodes {
            node.call(&["CONFIG", "RESETSTAT"]).await;
        }
        let sentinels = match is_twin && layout == Layout::AgainstSentinel {
            true => RedisSentinel::watching(&nodes, "c", 3, SENTINELS_DEFAULT).await,
            false => vec![],
        };
        Self { sentinels, nodes, stranger: None }
    }

    fn node(&self, host: u8) -> &RedisServer {
        &self.nodes[usize::from(host)]
    }
}

fn is_change(command: &str) -> bool {
    !NO_CHANGES.split(' ').any(|it| it == command)
}

/// Each call of one of the [`CONTAINERS`] in a server's slow log, as `name|subcommand`.
async fn logged_subcommands(node: &RedisServer) -> Vec<String> {
    let list =
        |it: Resp| if let Resp::Array(items) = it { items } else { panic!("no list: {it:?}") };
    let entries = list(node.call(&["SLOWLOG", "GET", "1000000"]).await);
    assert!(!entries.is_empty(), "{} logs no command", node.addr());
    let called = entries.into_iter().filter_map(|entry| {
        let words = Vec::from_iter(
            list(list(entry).swap_remove(3)).iter().map(|it| it.text().to_lowercase()),
        );
        CONTAINERS.contains(&words[0].as_str()).then(|| words[..2].join("|"))
    });
    called.collect()
}

/// One shard with all slots, of which the first node is the master.
async fn form_kvrocks_cluster(nodes: &[RedisServer]) {
    let id = |node: &RedisServer| format!("{:040}", node.port());
    let roles = ["master - 0-16383".to_owned(), format!("slave {}", id(&nodes[0]))];
    let lines = nodes
        .iter()
        .zip(roles)
        .map(|(it, role)| format!("{} {} {} {role}", id(it), it.host(), it.port()));
    let topology = Vec::from_iter(lines).join("\n");
    for node in nodes {
        assert_eq!(node.call(&["CLUSTERX", "SETNODEID", &id(node)]).await, Resp::ok());
        assert_eq!(node.call(&["CLUSTERX", "SETNODES", &topology, "1"]).await, Resp::ok());
    }
}

/// Writes at the master that a Sentinel names, or without an answer at each node in turn, until a write fails.
async fn write(sentinels: Vec<String>, nodes: [String; 2], patience: Duration, receipts: Receipts) {
    let mut at = 0;
    for attempt in 0..=usize::MAX {
        sleep(PAUSE).await;
        let asked =
            async { master_named_by(sentinels.iter().cycle().nth(attempt)?, "c").await.ok() };
        let named = timeout(IMPATIENT, asked).await.ok().flatten();
        at = nodes.iter().position(|it| Some(it) == named.as_ref()).unwrap_or(1 - at);
        let Ok(Ok(mut client)) = timeout(IMPATIENT, RespClient::connect(&nodes[at])).await else {
            continue;
        };
        loop {
            let key = format!("{TAG}{}", rand::random::<u64>());
            match timeout(patience, client.try_call(&["SETNX", &key, "value"])).await {
                Ok(Ok(Resp::Integer(1))) => receipts.add(key),
                _ => break,
            }
            // Applications also change and remove keys.
            let (queue, count) = (format!("{TAG}queue"), format!("{TAG}count"));
            let others: [&[&str]; 3] =
                [&["INCR", &count], &["RPUSH", &queue, "job"], &["LPOP", &queue]];
            if timeout(patience, client.try_call(others[rand::random_range(0..3)])).await.is_err() {
                break;
            }
            sleep(PAUSE).await;
        }
    }
}

#[async_trait(?Send)]
impl Servers for Database {
    async fn hand_to(&self, portolan: &Member, mode: Mode) {
        portolan.run("namespace create ns").await;
        portolan
            .run(&format!("cluster import ns/c --nodes {} --mode {mode}", self.node(0).addr()))
            .await;
    }

    async fn take_from(&self, portolan: &Member) -> String {
        portolan.run("cluster delete ns/c").await
    }

    async fn follow_advice(&self, portolan: &Member, said: &str) {
        for line in said.lines() {
            let owner =
                self.nodes.iter().find(|it| line.contains(&format!("give {} its own", it.addr())));
            for (first, rest) in
                line.split('`').skip(1).step_by(2).filter_map(|it| it.split_once(' '))
            {
                if first == "portolan" {
                    portolan.run(rest).await;
                } else if let Some(node) = owner {
                    assert_eq!(node.call(&["CONFIG", "SET", first, rest]).await, Resp::ok());
                }
            }
        }
    }

    fn clients(&self, portolan: Option<&Member>) -> Clients {
        let port = portolan
            .filter(|_| !self.node(0).options().cluster)
            .map(|it| it.daemon.sentinel_address());
        let sentinels = Vec::from_iter(self.sentinels.iter().map(RedisSentinel::addr).chain(port));
        let (nodes, mut clients) = ([0, 1].map(|host| self.node(host).addr()), Clients::default());
        for patience in [IMPATIENT, PATIENCE, PATIENCE] {
            clients.start(|receipts| write(sentinels.clone(), nodes.clone(), patience, receipts));
        }
        clients
    }

    async fn primary(&self, portolan: Option<&Member>) -> Result<u8, String> {
        if let Some(stranger) = self.stranger {
            return Ok(1 - stranger);
        }
        if let Some(portolan) = portolan {
            let status = portolan.get("status").await;
            if ["node-down", "replica-behind", "needs-resync"].iter().any(|it| status.contains(it))
            {
                return Err(status);
            }
        }
        for host in [0, 1] {
            if self.node(1 - host).follows().await == Some(self.node(host).addr()) {
                self.node(1 - host).caught_up_with(self.node(host)).await;
                return Ok(host);
            }
        }
        Err("neither node follows the other".into())
    }

    fn patience(&self, disturbance: Disturbance) -> Duration {
        match disturbance {
            Disturbance::Stall(..) => Duration::from_secs(10),
            Disturbance::Silence(..) => Duration::from_secs(5),
            Disturbance::BrokenLink(_) => Duration::from_secs(30),
            Disturbance::EmptiedPod(Victim::Primary) => Duration::ZERO,
            Disturbance::Interruption(_, Action::Handover, _) => Duration::MAX,
            _ => Duration::from_secs(1),
        }
    }

    async fn lost(&self, primary: u8, receipts: &[String]) -> usize {
        let keys = self.node(primary).keys().await;
        receipts.iter().filter(|key| !keys.contains(*key)).count()
    }

    async fn loss_reports(&self, portolan: &Member) -> usize {
        portolan.get("namespaces/ns/clusters/c/events").await.matches("\"writes-lost\"").count()
    }

    async fn settings(&self) -> Settings {
        let mut settings = Settings::new();
        for (place, node) in self.nodes.iter().enumerate() {
            let Resp::Array(all) = node.call(&["CONFIG", "GET", "*"]).await else {
                panic!("{} shows no settings", node.addr());
            };
            let pairs = all.chunks(2).map(|pair| (pair[0].text(), pair[1].text()));
            let pairs = pairs.filter(|(name, _)| name != "slaveof" && name != "replicaof");
            settings.extend(pairs.map(|(name, value)| (format!("{place} {name}"), value)));
        }
        if let Some(host) = self.stranger {
            let (node, name) = (self.node(host), format!("{host} data"));
            settings.insert(
                name,
                format!("{:?} with {} keys", node.info("role").await, node.keys().await.len()),
            );
        }
        settings
    }

    async fn changes(&self) -> Vec<String> {
        let mut changes = vec![];
        for (place, node) in self.nodes.iter().enumerate() {
            let statistics = node.call(&["INFO", "commandstats"]).await.text();
            assert!(statistics.contains("cmdstat_"), "{statistics}");
            let counts = statistics
                .lines()
                .filter_map(|it| it.strip_prefix("cmdstat_")?.split(',').next()?.split_once(':'));
            let counts = counts.filter(|(name, _)| is_change(name) && !CONTAINERS.contains(name));
            changes.extend(counts.map(|(name, calls)| format!("{place} {name} {calls}")));
            if node.flavour() == Flavour::Kvrocks {
                let logged = logged_subcommands(node).await.into_iter().filter(|it| is_change(it));
                changes.extend(logged.map(|name| format!("{place} {name}")));
            }
        }
        changes.sort();
        changes
    }

    fn set_paused(&self, host: u8, is_paused: bool) {
        if is_paused { self.node(host).pause() } else { self.node(host).resume() }
    }

    fn kill(&mut self, host: u8) {
        self.nodes[usize::from(host)].kill();
    }

    async fn stop(&mut self, host: u8) {
        self.nodes[usize::from(host)].shut_down().await;
    }

    async fn drop_link(&self, primary: u8) {
        self.node(1 - primary).call(&["CLIENT", "KILL", "TYPE", "master"]).await;
        self.node(primary).call(&["CLIENT", "KILL", "TYPE", "slave"]).await;
    }

    fn wipe(&mut self, host: u8) {
        self.nodes[usize::from(host)].wipe();
    }

    async fn start(&mut self, host: u8) {
        self.nodes[usize::from(host)].restart().await;
    }

    async fn edit(&self) {
        for node in &self.nodes {
            assert_eq!(node.call(&["CONFIG", "SET", "timeout", "7777"]).await, Resp::ok());
            assert_eq!(node.call(&["CONFIG", "REWRITE"]).await, Resp::ok());
        }
    }

    async fn give_way_to_stranger(&mut self, host: u8) {
        let mut options = self.node(host).options().clone();
        options.cluster &= options.flavour == Flavour::Kvrocks;
        let stranger = [RedisServer::start(options.clone()).await];
        if options.cluster {
            form_kvrocks_cluster(&stranger).await;
        }
        let [mut stranger] = stranger;
        assert_eq!(stranger.call(&["SETNX", "theirs", "value"]).await, Resp::Integer(1));
        let node = &mut self.nodes[usize::from(host)];
        if options.cluster == node.options().cluster {
            // As in containers, the stranger's data directory has the same path.
            stranger.kill();
            node.wipe();
            fs::rename(stranger.data(), node.data()).unwrap();
            fs::remove_file(node.data().with_file_name("server.conf")).unwrap();
            node.restart().await;
        } else {
            node.give_way_to(stranger).await;
        }
        assert!(self.node(host).keys().await.contains("theirs"));
        self.stranger = Some(host);
    }
}
