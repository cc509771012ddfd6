//! The model of a cluster: documents and pure functions, without I/O.

mod authority;
mod changes;
mod node;
mod stray_loss;

use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};
use std::sync::Arc;

use portolan_consensus::documents::Document;
use portolan_engine::{
    ClusterMode, DataUnit, EngineKind, Forks, NodeAddr, NodeId, Role, SLOTS, SetTag, SlotRange,
    SlotSet,
};
use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) use self::authority::Rival;
pub use self::authority::SentinelLogin;
pub(crate) use self::node::NewNode;
pub use self::node::{Node, Outage};
pub use self::stray_loss::StrayLoss;
use crate::automatic::Automatic;
use crate::error::{ShardsError, TopologyError};
use crate::events::unknown_amount;
use crate::names::{ClusterRef, Name};
use crate::options::ClusterSettings;

/// The attributes that an operator gives a shard for balancing policies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "Traits")]
pub struct ShardTraits {
    /// The shard's share relative to the other shards. An ordinary shard has 100.
    pub weight: u32,
    /// The location of the shard.
    pub zone: Option<String>,
    /// Further labels for policies to read.
    pub labels: BTreeMap<String, String>,
    /// Whether all slots should be moved off the shard.
    pub draining: bool,
}

impl Default for ShardTraits {
    fn default() -> Self {
        Self { weight: 100, zone: None, labels: BTreeMap::new(), draining: false }
    }
}

/// A master with its replicas, and the slots that they serve.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    /// The shard's id. Unlike its index, it stays the same when earlier shards are deleted.
    pub id: u64,
    /// The shard's nodes, in the order in which they were added.
    pub nodes: Vec<Node>,
    /// The slots that the shard owns.
    pub slots: SlotSet,
    /// The attributes that the operator has given the shard for balancing policies.
    #[serde(default)]
    pub traits: ShardTraits,
    /// Whether Portolan has chosen a new master that has not been seen in that role yet.
    #[serde(default)]
    pub is_switching: bool,
    /// The id of the shard's previous master, which the current master replaces.
    #[serde(default)]
    pub replaced: Option<NodeId>,
    /// The points in the shard's history at which its master changed.
    #[serde(default)]
    pub forks: Forks,
    /// The lossless failover in progress, during which the shard's master accepts no writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handover: Option<Handover>,
    /// The data that the shard's master has lost. It is kept until an operator accepts the loss.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<Loss>,
    /// Writes that a former master took and the shard lacks. It is kept until an operator accepts the loss.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stray_loss: Option<StrayLoss>,
    /// The old master's writes that are missing on the replica chosen to replace it. This is kept until that replica
    /// has taken over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shortfall: Option<Shortfall>,
}

/// The writes of an old master that had not reached its successor when the successor was chosen.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shortfall {
    /// The id of the old master.
    pub of: NodeId,
    /// The old master's last known sequence number.
    pub had: u64,
    /// The replication sequence number of the replica that replaces the old master, at the time it was chosen.
    pub got: u64,
}

/// A lossless failover from a master that still answers. First, only the master gets a topology in which its successor
/// owns the slots. The master then stops accepting writes, but keeps feeding its replicas. The API request and the
/// leader's control loop both wait for the successor to catch up. Whichever sees that first completes the failover. If
/// it takes too long, the leader gives the slots back to the old master.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handover {
    /// The replica that takes over.
    pub to: NodeId,
    /// The topology version that makes the old master stop accepting writes.
    pub version: u64,
    /// How long the successor may take to catch up.
    pub timeout_ms: u64,
    /// The reason for the handover, worded as the end of the failover event's sentence.
    pub reason: Message,
}

/// Acknowledged writes that a shard's master no longer has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Loss {
    /// A lower bound of the loss, in `unit`. 0 if the amount is not known.
    pub count: u64,
    /// What is counted: `writes`, `bytes` or `keys`.
    #[schemars(with = "String")]
    pub unit: DataUnit,
    /// How the writes were lost.
    pub reason: Message,
    /// A replica that still has the lost writes. It is kept from copying its master, and a failover to it brings the
    /// writes back.
    pub kept_by: Option<NodeAddr>,
    /// Whether an operator has accepted the data loss. The leader then removes this `Loss` from the shard.
    pub is_accepted: bool,
    /// Whether the master was restored from a backup. It is then not replaced until an operator chooses between its data
    /// and that of `kept_by`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_restore: bool,
}

impl Loss {
    /// Creates the record of a master's data loss, for the case that no replica still has the data.
    pub fn new(count: u64, unit: DataUnit, reason: Message) -> Self {
        Self { count, unit, reason, kept_by: None, is_accepted: false, is_restore: false }
    }

    /// Whether an operator has accepted this data loss although a replica still has the lost writes. That replica may
    /// then be overwritten. False if no replica has them.
    pub(crate) fn is_keeper_given_up(&self) -> bool {
        self.is_accepted && self.kept_by.is_some()
    }

    /// The size of the loss as a phrase, such as "at least 12 writes".
    pub fn amount(&self) -> Message {
        match self.count {
            0 => unknown_amount(),
            count => {
                message!("cluster-at-least-count-unit", "at least {count} {unit}", unit = self.unit)
            }
        }
    }
}

impl Shard {
    /// The node that accepts writes.
    pub fn master(&self) -> Option<&Node> {
        self.nodes.iter().find(|node| node.role == Role::Master)
    }

    /// The master that is announced to clients. During a failover, this is the old master until its successor has taken
    /// over.
    pub fn announced_master(&self) -> Option<&Node> {
        let master = self.master()?;
        let replaced = self.replaced.as_ref().filter(|_| master.is_appointed());
        self.nodes.iter().find(|it| Some(&it.id) == replaced).or(Some(master))
    }

    /// The number of replicas that are in service and have synced with the current master since its promotion.
    fn following(&self) -> u32 {
        let following =
            self.nodes.iter().filter(|it| it.serves_reads() && it.synced_at >= self.forks.newest());
        following.count().try_into().unwrap_or(u32::MAX)
    }

    /// The nodes that readers are sent to: the replicas that serve reads, or else the master.
    pub fn readers(&self) -> Vec<&Node> {
        let replicas: Vec<&Node> = self.nodes.iter().filter(|node| node.serves_reads()).collect();
        match replicas.is_empty() {
            true => Vec::from_iter(self.announced_master()),
            false => replicas,
        }
    }

    /// Whether the shard is in a planned failover. The master's writes are then blocked until its successor has caught
    /// up.
    pub fn is_handing_over(&self) -> bool {
        self.handover.is_some()
    }

    /// Whether `node` is the shard's previous master, and the current master has every write that it acknowledged.
    pub fn has_handed_over(&self, node: &Node) -> bool {
        node.has_synced && self.replaced.as_ref() == Some(&node.id)
    }
}

/// A cluster's desired topology.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Cluster {
    /// The topology version. It grows with each change that the nodes need to know.
    pub version: u64,
    /// The kind of server that the nodes run.
    pub engine: EngineKind,
    /// The shards. The API addresses them by their index in this list.
    pub shards: Vec<Shard>,
    /// The id that the next new shard gets.
    pub next_shard: u64,
    /// The most recently removed nodes, which the remaining nodes may still have to be told to forget.
    #[serde(default)]
    pub removed: VecDeque<NodeId>,
    /// Nodes that were removed from the stored topology, but have not been told to leave the cluster yet.
    #[serde(default)]
    pub leaving: Vec<Node>,
    /// The settings in which the cluster differs from the daemon's options.
    #[serde(default)]
    pub settings: ClusterSettings,
    /// The settings for automatic balancing; none if it is off.
    #[serde(default)]
    pub automatic: Option<Automatic>,
    /// Whether the nodes run in cluster mode or form a replica set.
    #[serde(default, skip_serializing_if = "ClusterMode::is_sharded")]
    pub mode: ClusterMode,
    /// The TLS settings for connections to the nodes, encrypted with the cluster key, in base64. `None` for plaintext
    /// connections.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sealed_tls: Option<Arc<str>>,
    /// The `min-replicas-to-write` for the master of a replica set, or its upper limit for the masters of a sharded
    /// cluster. `None` while Portolan does not manage that setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_replicas: Option<u32>,
    /// The sites of the DNS services that point clients to this cluster, the best first. A failover prefers replicas at
    /// these sites to those at the cluster's home site.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub preferred_sites: Vec<String>,
    /// Whether Redis Sentinels can fail over this cluster: enough of them were monitoring its nodes at the leader's
    /// last check.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_left_to_sentinels: bool,
    /// The credentials for the Sentinel from which the cluster was imported, if it needs a password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sentinel_login: Option<SentinelLogin>,
    /// Whether Portolan only watches the cluster and sends it no commands. The stored topology then follows the nodes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_watched: bool,
    /// Whether the cluster was restored from a backup and still awaits an operator's choice between managing and only
    /// watching it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_restored: bool,
    /// The number by which a replica set's servers and data are told from those of another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tag: Option<SetTag>,
    /// Whether a master with several replicas needs one of them for writes, unless the settings say otherwise.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_fenced_by_default: bool,
}

impl Document for Cluster {}

/// A namespace, which holds clusters. It lists its clusters so that none can be added while the namespace is being
/// deleted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Namespace {
    /// The names of the clusters in the namespace.
    pub clusters: BTreeSet<Name>,
}

impl Document for Namespace {}

/// Lets a `ClusterRef` be stored as a document. One is stored for each node address and node id, to record which
/// cluster owns it.
impl Document for ClusterRef {}

impl Cluster {
    /// Whether the nodes agree on the topology by gossip, as in Redis and Valkey cluster mode.
    pub fn uses_gossip(&self) -> bool {
        self.mode.is_sharded() && self.engine.uses_gossip()
    }

    /// The `min-replicas-to-write` that the master of a shard gets.
    pub fn required_replicas(&self, index: usize) -> Option<u32> {
        match self.mode {
            ClusterMode::Sharded => {
                self.min_replicas.map(|it| it.min(self.shards[index].following()))
            }
            ClusterMode::ReplicaSet => self.min_replicas,
        }
    }

    /// How many replicas a master should need for writes, as long as it has that many.
    pub(crate) fn wanted_replicas(&self) -> Option<u32> {
        // With a single replica, its every restart would block writes.
        let is_fenced =
            self.is_fenced_by_default && self.shards.iter().all(|it| it.nodes.len() > 2);
        self.settings.min_replicas_to_write.or(is_fenced.then_some(1))
    }

    /// The names of the server settings that Portolan overwrites when it sends a node its topology.
    pub(crate) fn replaced_settings(&self) -> Vec<&'static str> {
        portolan_engine::replaced_settings(self.engine, self.mode, self.min_replicas.is_some())
    }

    /// The shard of a node.
    pub(crate) fn shard_of(&self, id: &NodeId) -> Option<&Shard> {
        self.shards.iter().find(|shard| shard.nodes.iter().any(|node| node.id == *id))
    }

    /// Fails if the cluster is a replica set.
    pub fn check_sharded(&self) -> Result<(), ShardsError> {
        match self.mode {
            ClusterMode::Sharded => Ok(()),
            ClusterMode::ReplicaSet => Err(ShardsError::Conflict(message!(
                "cluster-replica-set",
                "this is a replica set: it has one shard, and its nodes know neither slots nor a topology"
            ))),
        }
    }

    /// Fails if the cluster's nodes cannot migrate slots to one another.
    pub fn check_migrates(&self) -> Result<(), ShardsError> {
        self.check_sharded()?;
        if self.engine == EngineKind::Kvrocks && self.sealed_tls.is_some() {
            return Err(ShardsError::Conflict(message!(
                "cluster-kvrocks-sends-keys-migration-only",
                "Kvrocks sends the keys of a migration only in clear, so it cannot migrate slots between TLS ports"
            )));
        }
        Ok(())
    }

    /// The node with this id or address, and the index of its shard.
    pub fn find_node(&self, id_or_address: &str) -> Result<(usize, &Node), ShardsError> {
        let found = self.nodes().find(|(_, node)| node.is_named(id_or_address));
        found.ok_or_else(|| {
            ShardsError::NotFound(message!("cluster-node-id-or-address", "node {id_or_address}"))
        })
    }

    /// The index of the shard with this id.
    pub fn index_of(&self, id: u64) -> Option<usize> {
        self.shards.iter().position(|shard| shard.id == id)
    }

    /// The slots of a range that the target shard does not own yet.
    pub fn remaining_slots(&self, slots: SlotRange, to: usize) -> SlotSet {
        SlotSet::from(slots).without(&self.shards[to].slots)
    }

    /// The index of the shard that owns all of these slots.
    pub fn owner(&self, slots: SlotRange) -> Option<usize> {
        let mut shards = self.shards.iter();
        shards.position(|shard| shard.slots.contains(slots))
    }

    /// All nodes, with the index of their shard.
    pub fn nodes(&self) -> impl Iterator<Item = (usize, &Node)> {
        self.shards
            .iter()
            .enumerate()
            .flat_map(|(index, shard)| shard.nodes.iter().map(move |node| (index, node)))
    }

    /// The shard with this index.
    pub fn shard(&self, index: usize) -> Result<&Shard, ShardsError> {
        self.shards.get(index).ok_or_else(|| no_shard(index, self.shards.len()))
    }

    /// The shard with this index, mutably.
    pub fn shard_mut(&mut self, index: usize) -> Result<&mut Shard, ShardsError> {
        let count = self.shards.len();
        self.shards.get_mut(index).ok_or_else(|| no_shard(index, count))
    }

    /// Checks what must hold after any change: every slot has one owner, every shard has one master, and no
    /// id or address appears twice.
    ///
    /// # Errors
    /// The first rule that is broken.
    pub fn check(&self) -> Result<(), TopologyError> {
        let mut served = SlotSet::default();
        let (mut ids, mut addrs) = (HashSet::new(), HashSet::new());
        for (index, shard) in self.shards.iter().enumerate() {
            for range in shard.slots.ranges() {
                if served.overlaps(*range) {
                    return Err(TopologyError::SharedSlots(*range, index));
                }
                served.insert(*range);
            }
            let masters = shard.nodes.iter().filter(|node| node.role == Role::Master);
            match masters.count() {
                1 => {}
                count => return Err(TopologyError::Masters(index, count)),
            }
        }
        for (_, node) in self.nodes() {
            if !ids.insert(&node.id) {
                return Err(TopologyError::DuplicateId(node.id.clone()));
            }
            if !addrs.insert(&node.addr) {
                return Err(TopologyError::DuplicateAddress(node.addr.clone()));
            }
        }
        if served == SlotSet::all() {
            Ok(())
        } else {
            Err(TopologyError::UnownedSlots(SLOTS - served.count()))
        }
    }
}

/// The error for a shard index that does not exist.
pub(crate) fn no_shard(index: usize, count: usize) -> ShardsError {
    ShardsError::NotFound(message!(
        "cluster-shard-has",
        "shard {index}; the cluster has the shards 0 to {count}",
        count = count.saturating_sub(1)
    ))
}

/// Samples for tests.
#[cfg(test)]
pub(crate) mod samples {
    use super::*;

    /// A node on a port of 127.0.0.1.
    pub(crate) fn new(port: usize) -> NewNode {
        NewNode {
            id: NodeId::random(),
            addr: format!("127.0.0.1:{port}").parse().unwrap(),
            username: None,
            sealed_password: None,
            created_at: 0,
            sequence: 0,
            process: None,
            placement: crate::placement::Placement::default(),
            originals: std::collections::BTreeMap::new(),
        }
    }

    /// A Kvrocks cluster whose nodes have consecutive ports, starting at 1.
    pub(crate) fn cluster(shards: usize, per_shard: usize) -> Cluster {
        let nodes = (1..=shards * per_shard).map(new).collect();
        Cluster::lay_out(EngineKind::Kvrocks, nodes, per_shard).unwrap()
    }
}

#[cfg(test)]
mod tests {
    use super::samples::cluster;
    use super::*;

    #[test]
    fn check_finds_each_broken_topology_rule() {
        let broken = |change: fn(&mut Cluster, Vec<Node>)| {
            let mut cluster = cluster(2, 2);
            let nodes = cluster.nodes().map(|(_, node)| node.clone()).collect();
            change(&mut cluster, nodes);
            cluster.check().unwrap_err().to_string()
        };
        let upper = "8192-16383".parse().unwrap();
        let without: fn(&mut Cluster, Vec<Node>) = |c, _| c.shards[1].slots = SlotSet::default();
        assert!(broken(without).contains("8192 slots have no owner"));
        assert!(broken(|c, _| c.shards[0].slots = SlotSet::all()).contains("another owner"));
        assert!(broken(|c, _| c.shards[0].nodes[0].role = Role::Slave).contains("0 masters"));
        assert!(broken(|c, _| c.shards[0].nodes[1].role = Role::Master).contains("2 masters"));
        assert!(broken(|c, n| c.shards[0].nodes[1].id = n[0].id.clone()).contains("twice"));
        assert!(broken(|c, n| c.shards[0].nodes[1].addr = n[3].addr.clone()).contains("twice"));
        assert!(cluster(2, 1).shards[1].slots.contains(upper));
    }
}
