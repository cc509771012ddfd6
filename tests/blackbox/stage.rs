//! What the stories about clusters start with: three members, and a cluster of nodes.

use std::ops::{Deref, DerefMut};

pub(crate) use portolan_tests::CLUSTER;
use portolan_tests::{
    Flavour, Kvrocks, KvrocksNode, KvrocksOptions, KvrocksVersion, ManagedCluster, RedisOptions,
    RedisServer, Setup, built_plugins,
};

/// Three members, and the cluster `c` in the namespace `ns`. By default its nodes are stand-ins for Kvrocks
/// in a network.
pub(crate) struct Stage<N = KvrocksNode, W = Kvrocks> {
    cluster: ManagedCluster,
    pub(crate) net: W,
    pub(crate) nodes: Vec<N>,
}

/// A stage with real servers.
pub(crate) type RealStage = Stage<RedisServer, ()>;

impl Stage {
    /// Shards of this many nodes each, which compare histories before they follow a master.
    pub(crate) async fn new(shards: usize, per_shard: usize) -> Self {
        Self::with(shards, per_shard, true).await
    }

    /// The same; `rsid_psync` says whether they compare histories.
    pub(crate) async fn with(shards: usize, per_shard: usize, rsid_psync: bool) -> Self {
        let options = KvrocksOptions {
            rsid_psync,
            version: KvrocksVersion::CAN_PAUSE,
            ..KvrocksOptions::default()
        };
        Self::configured(shards, per_shard, &options).await
    }

    /// The same, of nodes that are configured like this.
    pub(crate) async fn configured(
        shards: usize,
        per_shard: usize,
        options: &KvrocksOptions,
    ) -> Self {
        let net = Kvrocks::network();
        let mut nodes = vec![];
        for _ in 0..shards * per_shard {
            nodes.push(net.start_with(options.clone()).await);
        }
        let addrs: Vec<String> = nodes.iter().map(KvrocksNode::addr).collect();
        let cluster = ManagedCluster::create_at(with_plugins(), &addrs, None, per_shard).await;
        Self {
            cluster,
            net,
            nodes,
        }
    }
}

impl RealStage {
    /// Shards of this many nodes each.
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
        Self {
            cluster: ManagedCluster::create(setup, &nodes, per_shard).await,
            net: (),
            nodes,
        }
    }

    /// The addresses of the servers.
    pub(crate) fn seeds(&self) -> Vec<String> {
        self.nodes.iter().map(RedisServer::addr).collect()
    }

    /// The server at an address.
    pub(crate) fn server(&mut self, addr: &str) -> &mut RedisServer {
        let mut nodes = self.nodes.iter_mut();
        let found = nodes.find(|node| node.addr() == addr);
        found.unwrap_or_else(|| panic!("no server at {addr}"))
    }
}

/// A group of one member, without plugins.
pub(crate) fn alone() -> Setup {
    Setup {
        members: Some(1),
        ..Setup::default()
    }
}

fn with_plugins() -> Setup {
    Setup {
        plugins: Some(built_plugins()),
        ..Setup::default()
    }
}

impl<N, W> Deref for Stage<N, W> {
    type Target = ManagedCluster;

    fn deref(&self) -> &ManagedCluster {
        &self.cluster
    }
}

impl<N, W> DerefMut for Stage<N, W> {
    fn deref_mut(&mut self) -> &mut ManagedCluster {
        &mut self.cluster
    }
}
