//! What clients are told about one replica set.

use std::collections::HashMap;

use portolan_access::{Identity, Scope, Target, Verb, decide};
use portolan_consensus::Revision;
use portolan_engine::{NodeAddr, NodeId};
use portolan_shards::{Cluster, InstanceReport, Node, Outage, ShardsOptions};

/// The part of a stored cluster's configuration that the Redis Sentinel protocol can express.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ReplicaSet {
    /// The cluster's path, as `namespace/cluster`.
    pub(crate) path: String,
    pub(crate) sentinel_name: Option<String>,
    pub(crate) created: Revision,
    /// The version of the cluster's topology, reported as `config-epoch`.
    pub(crate) epoch: u64,
    pub(crate) down_after_ms: u64,
    pub(crate) is_handing_over: bool,
    /// Whether the master has a later topology than the stored one.
    is_outdated: bool,
    pub(crate) master: Instance,
    pub(crate) replicas: Vec<Instance>,
}

/// A master or a replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Instance {
    pub(crate) id: NodeId,
    pub(crate) addr: NodeAddr,
    pub(crate) priority: Option<u32>,
    pub(crate) state: InstanceState,
}

/// Whether clients should use a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InstanceState {
    Up,
    /// The node answers, but it cannot store writes, or it is a replica that is drained or lacks data.
    Unfit,
    Down,
    /// A different server answers at the node's address, or another controller has made this master a replica.
    Stranger,
}

impl Instance {
    fn new(node: &Node, is_fit: bool) -> Self {
        Self {
            id: node.id.clone(),
            addr: node.addr.clone(),
            priority: node.placement.priority,
            state: match node.outage {
                Some(Outage::Down) => InstanceState::Down,
                Some(Outage::Stranger) => InstanceState::Stranger,
                _ if is_fit => InstanceState::Up,
                _ => InstanceState::Unfit,
            },
        }
    }

    pub(crate) fn is_up(&self) -> bool {
        self.state == InstanceState::Up
    }
}

impl ReplicaSet {
    /// Builds the replica set of a cluster. Returns `None` for a sharded cluster, or one without a master.
    pub(crate) fn new(
        path: &str,
        created: Revision,
        cluster: &Cluster,
        defaults: &ShardsOptions,
    ) -> Option<Self> {
        if cluster.mode.is_sharded() {
            return None;
        }
        let shard = cluster.shards.first()?;
        let master = shard.announced_master()?;
        let replicas = shard.nodes.iter().filter(|node| node.id != master.id);
        let settings = &cluster.settings;
        let interval_ms = settings.probe_interval_ms.unwrap_or(defaults.probe_interval_ms);
        let probes = settings.failover_after.unwrap_or(defaults.failover_after);
        Some(Self {
            path: path.to_owned(),
            sentinel_name: settings.sentinel_name.clone(),
            created,
            epoch: cluster.version,
            down_after_ms: interval_ms.saturating_mul(probes.into()),
            is_handing_over: shard.is_handing_over() || shard.nodes.iter().any(Node::is_appointed),
            is_outdated: master.is_ahead_of(cluster.version),
            master: Instance::new(master, true),
            replicas: replicas
                .map(|node| Instance::new(node, node.serves_reads() || node.is_appointed()))
                .collect(),
        })
    }

    /// A copy of the replica set, updated with what its nodes have reported to the leader.
    pub(crate) fn with(&self, reports: &HashMap<NodeId, InstanceReport>) -> Self {
        let mut set = self.clone();
        set.replicas.retain(|it| reports.get(&it.id).is_none_or(|report| report.is_announced));
        for instance in set.replicas.iter_mut().chain([&mut set.master]) {
            let Some(report) = reports.get(&instance.id) else {
                continue;
            };
            instance.priority = instance.priority.or(report.priority);
            if report.has_storage_error && instance.is_up() {
                instance.state = InstanceState::Unfit;
            }
        }
        if self.is_outdated && reports.get(&self.master.id).is_some_and(|it| it.is_replica) {
            set.master.state = InstanceState::Stranger;
        }
        set
    }

    /// The replica set's short name, an alternative to its full `namespace/cluster` path: its `sentinel_name`, or else
    /// the cluster's name.
    pub(crate) fn short_name(&self) -> &str {
        let cluster = self.path.rsplit('/').next().unwrap_or_default();
        self.sentinel_name.as_deref().unwrap_or(cluster)
    }

    /// The master's address, or `None` while a different server answers there.
    pub(crate) fn master_addr(&self) -> Option<&NodeAddr> {
        (self.master.state != InstanceState::Stranger).then_some(&self.master.addr)
    }

    pub(crate) fn is_visible_to(&self, who: &Identity) -> bool {
        decide(who.role(), Scope::Shards, Verb::Read, Target::One(&self.path)).is_ok()
    }

    /// A master at `a:1` with a replica at `b:2`.
    #[cfg(test)]
    pub(crate) fn sample(path: &str) -> Self {
        let instance = |addr: &str| Instance {
            id: NodeId::random(),
            addr: addr.parse().unwrap(),
            priority: None,
            state: InstanceState::Up,
        };
        Self {
            path: path.to_owned(),
            sentinel_name: None,
            created: Revision::ZERO,
            epoch: 1,
            down_after_ms: 3_000,
            is_handing_over: false,
            is_outdated: false,
            master: instance("a:1"),
            replicas: vec![instance("b:2")],
        }
    }
}
