//! What the stories about clusters start with: members, and a cluster of nodes.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

pub(crate) use portolan_tests::CLUSTER;
use portolan_tests::{
    ClusterClient, Flavour, ManagedCluster, Network, RedisOptions, RedisServer, Resp, Setup,
    built_plugins, eventually, hash_slot,
};
use serde_json::Value;

/// Makes a module with one test of a story for each of these servers. The story takes the server's flavour.
macro_rules! on_servers {
    ($story:ident: $($server:ident),+) => {
        mod $story {
            $(
                #[tokio::test]
                async fn $server() {
                    let flavour = $crate::stage::on_servers!($server);
                    if !flavour.is_missing() {
                        super::$story(flavour).await;
                    }
                }
            )+
        }
    };
    (redis_7) => { portolan_tests::Flavour::Redis7 };
    (redis_8) => { portolan_tests::Flavour::Redis8 };
    (valkey) => { portolan_tests::Flavour::Valkey9 };
    (kvrocks) => { portolan_tests::Flavour::Kvrocks };
}
pub(crate) use on_servers;

/// A [`ManagedCluster`] with its servers.
pub(crate) struct RealStage {
    cluster: ManagedCluster,
    pub(crate) nodes: Vec<RedisServer>,
}

impl RealStage {
    /// One member with the plugins, and shards of this many Kvrocks servers each.
    pub(crate) async fn kvrocks(shards: usize, per_shard: usize) -> Self {
        let nodes = RedisServer::start_many(shards * per_shard, &kvrocks()).await;
        Self::of(Setup { members: Some(1), ..with_plugins() }, nodes, per_shard).await
    }

    /// One member, and one shard whose servers can be cut from one another.
    pub(crate) async fn in_network(options: &RedisOptions, nodes: u8) -> Self {
        let network = Arc::new(Network::new(nodes));
        let servers = RedisServer::start_on(&network, 0..nodes, options).await;
        Self::of(alone(), servers, nodes.into()).await
    }

    /// Three members with the plugins, and shards of this many nodes each.
    pub(crate) async fn real(flavour: Flavour, shards: usize, per_shard: usize) -> Self {
        let options = RedisOptions::new(flavour);
        let nodes = RedisServer::start_many(shards * per_shard, &options).await;
        Self::of(with_plugins(), nodes, per_shard).await
    }

    /// One member, and shards of this many servers each.
    pub(crate) async fn small(options: &RedisOptions, shards: usize, per_shard: usize) -> Self {
        let nodes = RedisServer::start_many(shards * per_shard, options).await;
        Self::of(alone(), nodes, per_shard).await
    }

    /// A group with this setup, and a cluster of these servers.
    pub(crate) async fn of(setup: Setup, nodes: Vec<RedisServer>, per_shard: usize) -> Self {
        Self::around(ManagedCluster::create(setup, &nodes, per_shard).await, nodes)
    }

    /// These members and servers, whether or not there is a cluster yet.
    pub(crate) fn around(cluster: ManagedCluster, nodes: Vec<RedisServer>) -> Self {
        Self { cluster, nodes }
    }

    /// The addresses of the servers.
    pub(crate) fn seeds(&self) -> Vec<String> {
        self.nodes.iter().map(RedisServer::addr).collect()
    }

    /// Waits until a node is the master of a shard, in the store and by its own account.
    pub(crate) async fn master_becomes(&self, shard: usize, node: &RedisServer) {
        eventually(&format!("{} is the master", node.addr()), async || {
            match (self.master(shard).await?, node.follows().await) {
                (master, None) if master == node.addr() => Ok(()),
                other => Err(format!("{other:?}; {:?}", self.events().await)),
            }
        })
        .await;
    }

    /// Waits until a failover is refused for this reason. Others may come first.
    pub(crate) async fn refusal(&self, reason: &str) {
        eventually(&format!("a failover is refused: {reason}"), async || {
            let event = self.event("failover-refused").await.to_string();
            event.contains(reason).then_some(()).ok_or(event)
        })
        .await;
    }

    /// Asks a policy for a plan.
    pub(crate) async fn rebalance(&self, body: Value) -> Value {
        let path = format!("{CLUSTER}/rebalance");
        let reply = self.client().post(&path, &body).await;
        assert_eq!(reply.status, 201, "{body}: {}", reply.complaint());
        reply.json()["data"]["plan"].clone()
    }

    /// A plan.
    pub(crate) async fn plan(&self, id: &Value) -> Result<Value, String> {
        let path = format!("{CLUSTER}/plans/{id}");
        let reply = self.client().send("GET", &path, &[], "").await?;
        Ok(reply.json()["data"]["plan"].clone())
    }

    /// Waits until a plan is in this state.
    pub(crate) async fn plan_is(&self, id: &Value, state: &str) -> Value {
        eventually(&format!("plan {id} is {state}"), async || {
            let plan = self.plan(id).await?;
            if plan["state"] == state { Ok(plan) } else { Err(plan.to_string()) }
        })
        .await
    }

    /// The number of slots of each shard.
    pub(crate) async fn counts(&self) -> Vec<u64> {
        let shards = self.shards().await;
        let count = |shard: &Value| {
            let ranges = shard["slot_ranges"].as_array().cloned().unwrap_or_default();
            let counts = ranges.iter().map(|range| {
                let text = range.as_str().unwrap();
                let (first, last) = text.split_once('-').unwrap_or((text, text));
                last.parse::<u64>().unwrap() - first.parse::<u64>().unwrap() + 1
            });
            counts.sum()
        };
        shards.iter().map(count).collect()
    }

    /// The server at an address.
    pub(crate) fn server(&mut self, addr: &str) -> &mut RedisServer {
        let mut nodes = self.nodes.iter_mut();
        let found = nodes.find(|node| node.addr() == addr);
        found.unwrap_or_else(|| panic!("no server at {addr}"))
    }
}

/// Kvrocks with its default settings.
pub(crate) fn kvrocks() -> RedisOptions {
    RedisOptions::new(Flavour::Kvrocks)
}

/// Kvrocks without `APPLYBATCH`, as in old releases. Slots move to it as commands, at the source's `migrate-speed`.
/// Portolan cannot resynchronise it.
pub(crate) fn old_kvrocks() -> RedisOptions {
    kvrocks().with("rename-command", "APPLYBATCH \"\"")
}

/// A key of this slot.
pub(crate) fn key_in(slot: u16) -> String {
    let mut keys = (0..).map(|n| format!("key-{n}"));
    keys.find(|key| hash_slot(key) == slot).unwrap()
}

/// Writes at one node, which must acknowledge it.
pub(crate) async fn put(node: &RedisServer, key: &str, value: &str) {
    let reply = node.call(&["SET", key, value]).await;
    assert_eq!(reply, Resp::ok(), "SET {key} at {}", node.addr());
}

/// Waits until a node acknowledges a write.
pub(crate) async fn takes_write(node: &RedisServer, key: &str, value: &str) {
    eventually(&format!("{} takes {key}", node.addr()), async || {
        match node.try_call(&["SET", key, value]).await? {
            Resp::Simple(_) => Ok(()),
            other => Err(other.text()),
        }
    })
    .await;
}

/// Makes a migration of `slot` to an [`old_kvrocks`] last for minutes: the slot gets many keys, and the source
/// sends one a second.
pub(crate) async fn hold_migration(source: &RedisServer, slot: u16) {
    let tag = key_in(slot);
    let ballast = (0..300).map(|n| (format!("{{{tag}}}{n}"), "ballast".to_owned()));
    let mut client = ClusterClient::new(&[source.addr()], None);
    client.pipeline_set(ballast).await.unwrap();
    config_set(source, "migrate-type", "redis-command").await;
    config_set(source, "migrate-pipeline-size", "1").await;
    config_set(source, "migrate-speed", "1").await;
}

/// Lets the migrations of a Kvrocks node go at its default speed again.
pub(crate) async fn release_migration(source: &RedisServer) {
    config_set(source, "migrate-speed", "4096").await;
}

/// Waits until a Kvrocks source reports this state of its migration.
pub(crate) async fn is_sending(source: &RedisServer, state: &str) {
    eventually(&format!("the migration is at {state}"), async || {
        let info = source.call(&["CLUSTER", "INFO"]).await.text();
        let is_there = info.contains(&format!("migrating_state: {state}"));
        is_there.then_some(()).ok_or(info)
    })
    .await;
}

/// Changes a setting of a running node.
pub(crate) async fn config_set(node: &RedisServer, name: &str, value: &str) {
    let reply = node.call(&["CONFIG", "SET", name, value]).await;
    assert_eq!(reply, Resp::ok(), "{name} at {}", node.addr());
}

/// A group of one member, without plugins.
pub(crate) fn alone() -> Setup {
    Setup { members: Some(1), ..Setup::default() }
}

/// A group of three members with the plugins.
pub(crate) fn with_plugins() -> Setup {
    Setup { plugins: Some(built_plugins()), ..Setup::default() }
}

impl Deref for RealStage {
    type Target = ManagedCluster;

    fn deref(&self) -> &ManagedCluster {
        &self.cluster
    }
}

impl DerefMut for RealStage {
    fn deref_mut(&mut self) -> &mut ManagedCluster {
        &mut self.cluster
    }
}

/// Has a server save its data until its last snapshot has this status, `ok` or `err`.
pub(crate) async fn save_until(server: &RedisServer, status: &str) {
    eventually(&format!("the last snapshot is {status}"), async || {
        server.call(&["BGSAVE"]).await;
        let found = server.info("rdb_last_bgsave_status").await.unwrap();
        (found == status).then_some(()).ok_or(found)
    })
    .await;
}
