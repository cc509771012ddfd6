//! The model of a cluster: documents and pure functions, without I/O.

mod authority;
mod changes;
mod node;

use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};
use std::sync::Arc;

use portolan_consensus::documents::Document;
use portolan_engine::{
    ClusterMode, EngineKind, Forks, NodeAddr, NodeId, Role, SLOTS, SlotRange, SlotSet,
};
use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) use self::authority::Rival;
pub use self::authority::SentinelLogin;
pub(crate) use self::node::NewNode;
pub use self::node::{Node, Outage};
use crate::automatic::Automatic;
use crate::error::{ShardsError, TopologyError};
use crate::events::unknown_amount;
use crate::names::{ClusterRef, Name};
use crate::options::ClusterSettings;

/// What an operator says about a shard, for policies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "Traits")]
pub struct ShardTraits {
    /// Its share relative to the other shards; 100 for an ordinary one.
    pub weight: u32,
    /// Its location.
    pub zone: Option<String>,
    /// Any other labels.
    pub labels: BTreeMap<String, String>,
    /// Whether it should be emptied.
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
    /// Its id, which stays the same when shards before it are deleted.
    pub id: u64,
    /// In the order in which they were added.
    pub nodes: Vec<Node>,
    /// The slots that it owns.
    pub slots: SlotSet,
    /// What the operator says about it.
    #[serde(default)]
    pub traits: ShardTraits,
    /// Whether Portolan has chosen the master and it has not been seen as a master since.
    #[serde(default)]
    pub is_switching: bool,
    /// The master that the current one replaces.
    #[serde(default)]
    pub replaced: Option<NodeId>,
    /// The points at which another node became its master.
    #[serde(default)]
    pub forks: Forks,
    /// The failover for which its master is fenced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handover: Option<Handover>,
    /// What its master has lost, until an operator accepts that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<Loss>,
    /// What its chosen master lacks, until that has taken over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shortfall: Option<Shortfall>,
}

/// The writes of a master that had not reached its successor when that was chosen.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shortfall {
    /// The master.
    pub of: NodeId,
    /// Its last known sequence number.
    pub had: u64,
    /// That of the successor.
    pub got: u64,
}

/// A failover from a master that answers. The master alone gets a topology in which its successor owns its slots, so
/// it takes no more writes and still feeds its replicas. Whoever sees the successor catch up completes the failover,
/// and any leader gives the slots back if that takes too long.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handover {
    /// The successor.
    pub to: NodeId,
    /// The master is fenced once it has this version.
    pub version: u64,
    /// How long the successor may take to catch up.
    pub timeout_ms: u64,
    /// Why, as the end of the event's sentence.
    pub reason: Message,
}

/// Acknowledged writes that a shard's master no longer has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Loss {
    /// How many, at least; 0 if that is not known.
    pub count: u64,
    /// What is counted: `writes`, `bytes` or `keys`.
    pub unit: String,
    /// What happened.
    pub reason: Message,
    /// A replica that still has them. It is kept from its master, and a failover brings them back.
    pub kept_by: Option<NodeAddr>,
    /// Whether an operator has accepted it. The leader then removes it.
    pub is_accepted: bool,
}

impl Loss {
    /// A loss that no replica can undo.
    pub fn new(count: u64, unit: &str, reason: Message) -> Self {
        Self { count, unit: unit.to_owned(), reason, kept_by: None, is_accepted: false }
    }

    /// Whether an operator has given up the data that a replica keeps. A loss without a keeper is that of an earlier
    /// process of the master, and its acceptance says nothing about the present one.
    pub(crate) fn is_keeper_given_up(&self) -> bool {
        self.is_accepted && self.kept_by.is_some()
    }

    /// Such as "at least 12 writes".
    pub fn amount(&self) -> Message {
        match self.count {
            0 => unknown_amount(),
            count => message!(
                "cluster-at-least-count-unit",
                "at least {count} {unit}",
                unit = Message::word(&self.unit)
            ),
        }
    }
}

impl Shard {
    /// The node that accepts writes.
    pub fn master(&self) -> Option<&Node> {
        self.nodes.iter().find(|node| node.role == Role::Master)
    }

    /// The master that clients are told: the old one, until its successor has taken over.
    pub fn announced_master(&self) -> Option<&Node> {
        let master = self.master()?;
        let replaced = self.replaced.as_ref().filter(|_| master.is_appointed());
        self.nodes.iter().find(|it| Some(&it.id) == replaced).or(Some(master))
    }

    /// How many replicas serve reads, and have followed its master since that took over.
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

    /// Whether its master is fenced, and waits for its successor to catch up.
    pub fn is_handing_over(&self) -> bool {
        self.handover.is_some()
    }

    /// Whether a node was the master before this one, and has no acknowledged write of its own.
    pub fn has_handed_over(&self, node: &Node) -> bool {
        node.has_synced && self.replaced.as_ref() == Some(&node.id)
    }
}

/// A cluster's desired topology.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Cluster {
    /// Grows with each change that the nodes need to know.
    pub version: u64,
    /// The kind of its nodes.
    pub engine: EngineKind,
    /// The shards. The API addresses them by their index in this list.
    pub shards: Vec<Shard>,
    /// The id of the next shard.
    pub next_shard: u64,
    /// The nodes that were removed last: the remaining nodes may have to forget them.
    #[serde(default)]
    pub removed: VecDeque<NodeId>,
    /// Nodes that were removed and are not detached yet.
    #[serde(default)]
    pub leaving: Vec<Node>,
    /// The settings in which it differs from the daemon's options.
    #[serde(default)]
    pub settings: ClusterSettings,
    /// The settings for automatic balancing; none if it is off.
    #[serde(default)]
    pub automatic: Option<Automatic>,
    /// Whether its nodes run in cluster mode.
    #[serde(default, skip_serializing_if = "ClusterMode::is_sharded")]
    pub mode: ClusterMode,
    /// Its settings for TLS, sealed with the cluster key, in base64; none for connections in clear.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sealed_tls: Option<Arc<str>>,
    /// The `min-replicas-to-write` that the master of a replica set gets, and those of a sharded cluster at most; none
    /// while Portolan leaves that alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_replicas: Option<u32>,
    /// The sites of the services that follow it, the best first. A failover prefers them to the home site.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub preferred_sites: Vec<String>,
    /// Whether Sentinels with a quorum watch its nodes, as the leader has last seen it. From feature level 4.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_left_to_sentinels: bool,
    /// The login at the Sentinel from which it was imported, if that needs a password. From feature level 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sentinel_login: Option<SentinelLogin>,
    /// Whether Portolan only watches it. The store then follows the nodes. From feature level 4.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_watched: bool,
    /// Whether it comes from a backup, and no operator has set its mode since. From feature level 4.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_restored: bool,
}

impl Document for Cluster {}

/// A namespace, which holds clusters. It lists them, so that no cluster can be added to a namespace that is
/// being deleted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Namespace {
    /// Their names.
    pub clusters: BTreeSet<Name>,
}

impl Document for Namespace {}

/// Stored under a node's address and id, it names the one cluster that owns them.
impl Document for ClusterRef {}

impl Cluster {
    /// Whether its nodes agree on the topology among themselves.
    pub fn uses_gossip(&self) -> bool {
        self.mode.is_sharded() && self.engine.uses_gossip()
    }

    /// Whether it has anything that needs [`Feature::ReplicaSets`](portolan_consensus::Feature::ReplicaSets).
    pub fn needs_upgrade(&self) -> bool {
        let ClusterSettings { home_site, replica_max_lag, min_replicas_to_write, .. } =
            &self.settings;
        !self.mode.is_sharded()
            || self.sealed_tls.is_some()
            || home_site.is_some()
            || replica_max_lag.is_some()
            || min_replicas_to_write.is_some()
            || self.nodes().any(|(_, node)| !node.placement.is_empty())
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

    /// The names of the settings that a push replaces at its nodes.
    pub(crate) fn replaced_settings(&self) -> Vec<&'static str> {
        portolan_engine::replaced_settings(self.engine, self.mode, self.min_replicas.is_some())
    }

    /// The shard of a node.
    pub(crate) fn shard_of(&self, id: &NodeId) -> Option<&Shard> {
        self.shards.iter().find(|shard| shard.nodes.iter().any(|node| node.id == *id))
    }

    /// An error for a replica set.
    pub fn check_sharded(&self) -> Result<(), ShardsError> {
        match self.mode {
            ClusterMode::Sharded => Ok(()),
            ClusterMode::ReplicaSet => Err(ShardsError::Conflict(message!(
                "cluster-replica-set",
                "this is a replica set: it has one shard, and its nodes know neither slots nor a topology"
            ))),
        }
    }

    /// An error if its nodes cannot send keys to one another.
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
        let addr = id_or_address.parse().ok();
        let found = self.nodes().find(|(_, node)| {
            node.id.as_str() == id_or_address || Some(&node.addr) == addr.as_ref()
        });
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

    /// The shard with this index, for a change.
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

/// The error for an index without a shard.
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
        }
    }

    /// A cluster of nodes on the ports from 1 on.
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
    fn a_check_sees_what_must_not_be() {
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
