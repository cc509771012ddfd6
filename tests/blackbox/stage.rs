//! What the stories about clusters start with: members, and a cluster of nodes.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

pub(crate) use portolan_tests::CLUSTER;
use portolan_tests::{
    ClusterClient, Flavour, ManagedCluster, Network, RedisOptions, RedisServer, Resp, Setup,
    built_plugins, eventually, hash_slot,
};

/// A [`ManagedCluster`] with its servers.
pub(crate) struct RealStage {
    cluster: ManagedCluster,
    pub(crate) nodes: Vec<RedisServer>,
}

impl RealStage {
    /// One member with the plugins, and shards of this many Kvrocks servers each.
    pub(crate) async fn kvrocks(shards: usize, per_shard: usize) -> Self {
        let nodes = RedisServer::start_many(shards * per_shard, &kvrocks()).await;
        let setup = Setup {
            // Kvrocks reports how full the machine's disk is, which must not decide a plan.
            config: "[shards]\nmax_fill_percent = 100\n".into(),
            plugins: Some(built_plugins()),
            ..alone()
        };
        Self::of(setup, nodes, per_shard).await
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
        match node.call(&["SET", key, value]).await {
            Resp::Simple(_) => Ok(()),
            other => Err(other.text()),
        }
    })
    .await;
}

/// Makes a migration of `slot` from a Kvrocks node last for minutes: the slot gets many keys, and the node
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

/// Changes a setting of a running node.
pub(crate) async fn config_set(node: &RedisServer, name: &str, value: &str) {
    let reply = node.call(&["CONFIG", "SET", name, value]).await;
    assert_eq!(reply, Resp::ok(), "{name} at {}", node.addr());
}

/// A group of one member, without plugins.
pub(crate) fn alone() -> Setup {
    Setup { members: Some(1), ..Setup::default() }
}

fn with_plugins() -> Setup {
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
