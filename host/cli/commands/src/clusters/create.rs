//! `portolan cluster create`.

use clap::Args;
use portolan_api_types::clusters::{self as api, ClusterBody};
use portolan_engine::{ClusterMode, EngineKind, NodeAddr};
use portolan_shards::ClusterRef;

use super::node_tls::NodeTlsFlags;
use super::output::done;
use super::password::PasswordSource;
use super::placement::PlacementFlags;
use super::words::one_of;
use crate::{ClientError, Run, Session};

/// A new cluster, and its empty nodes.
#[derive(Debug, Args)]
pub struct CreateCluster {
    /// The cluster; its namespace is created if it is missing
    #[arg(value_name = "NS/NAME")]
    cluster: ClusterRef,
    /// The nodes, shard by shard, with each shard's master first
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', required = true)]
    nodes: Vec<NodeAddr>,
    /// The number of nodes per shard, including the master
    #[arg(long, alias = "replicas", value_name = "N", default_value_t = 1)]
    nodes_per_shard: usize,
    /// The kind of server that the nodes run [default: detected]
    #[arg(long, value_name = "kvrocks|redis|valkey", hide_possible_values = true)]
    #[arg(value_parser = one_of::<EngineKind>(&["kvrocks", "redis", "valkey"]))]
    engine: Option<EngineKind>,
    /// The nodes are not in cluster mode: the first is the master, and all others are its replicas
    #[arg(long, conflicts_with_all = ["nodes_per_shard", "spread"])]
    replica_set: bool,
    /// Spread each shard over sites and hosts, whatever the order of the nodes [default: true if any node has a site, or
    /// if that order would put a whole shard on one of several hosts]
    #[arg(long, value_name = "true|false", hide_possible_values = true)]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    spread: Option<bool>,
    #[command(flatten)]
    placement: PlacementFlags,
    #[command(flatten)]
    password: PasswordSource,
    #[command(flatten)]
    tls: NodeTlsFlags,
}

impl Run for CreateCluster {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let (cluster, nodes) = (self.cluster, self.password.for_nodes(&self.nodes)?);
        let (mode, replicas) = match self.replica_set {
            true => (ClusterMode::ReplicaSet, self.nodes.len()),
            false => (ClusterMode::Sharded, self.nodes_per_shard),
        };
        let spreads =
            self.spread.is_none() && !self.replica_set && crowds_a_host(&self.nodes, replicas);
        let body = ClusterBody {
            name: cluster.cluster.to_string(),
            nodes: nodes.nodes,
            replicas,
            replica: 0,
            username: nodes.username,
            password: nodes.password,
            engine: self.engine,
            mode,
            tls: self.tls.read()?,
            placement: self.placement.by_address()?,
            spread: self.spread.or(spreads.then_some(true)),
        };
        let call = api::create_cluster(&cluster.namespace, &body);
        let create = done(session, call, format!("cluster {cluster} is created"));
        super::namespace::within(session, &cluster.namespace, create).await?;
        if spreads {
            session.note("the shards are spread over the hosts, because in the given order one would have all its nodes on one host");
        }
        if replicas <= 1 {
            session.note(&format!(
                "warning: no shard has a replica, so none can fail over. Add one to each with `portolan node add {cluster} \
                 SHARD HOST:PORT`. --nodes-per-shard counts the master, too."
            ));
        }
        Ok(())
    }
}

/// Whether consecutive nodes would form a shard on a single host, although there are others.
fn crowds_a_host(nodes: &[NodeAddr], per_shard: usize) -> bool {
    let share_a_host = |nodes: &[NodeAddr]| nodes.iter().all(|it| it.host() == nodes[0].host());
    per_shard > 1 && !share_a_host(nodes) && nodes.chunks_exact(per_shard).any(share_a_host)
}
