//! The topology of a cluster, and the result of sending it to a node.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::forks::Forks;
use crate::names::{NodeAddr, NodeId};
use crate::node::NodeAccess;
use crate::permit::Permit;
use crate::slots::{SlotRange, SlotSet};

/// The role of a node in its shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "ReplicationRole")]
pub enum Role {
    /// Accepts writes; one per shard.
    Master,
    /// Follows the master.
    Slave,
}

/// How a topology is sent to a node.
#[derive(Clone, Copy)]
pub struct PushMode<'a> {
    /// Whether the topology replaces the node's own regardless of version.
    pub force: bool,
    /// Without a permit, a replica is held and keeps its data.
    pub permit: Option<&'a Permit>,
}

impl<'a> PushMode<'a> {
    /// Without force, and with this permit.
    pub fn with(permit: &'a Permit) -> Self {
        Self { force: false, permit: Some(permit) }
    }

    /// The same, but without the permit if `is_held`.
    pub(crate) fn held_if(self, is_held: bool) -> Self {
        Self { permit: self.permit.filter(|_| !is_held), ..self }
    }

    pub(crate) fn permit_for(self, node: &NodeAccess) -> Option<&'a Permit> {
        self.permit.filter(|it| it.covers(node))
    }

    /// Whether the node is kept from connecting to its master, if it is a replica in the topology.
    pub(crate) fn holds(self, node: &NodeAccess) -> bool {
        self.permit_for(node).is_none()
    }
}

/// The result of sending a topology to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pushed {
    /// Applying the topology changed the node.
    Changed,
    /// The node already had this topology.
    Unchanged,
    /// The node has writes that its shard's master does not have.
    Strayed(StrayWrites),
    /// The replica has not taken over, because the master that it was to replace has restarted and has accepted writes
    /// since. A takeover would lose them, so the failover must be reverted.
    MasterIsBack,
}

/// Writes that one node has and its master lacks. They must be counted before the node starts to replicate from that
/// master, because they cannot be detected afterwards.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StrayWrites {
    /// An upper bound on the number of writes that only this node has.
    pub writes: u64,
    /// The node's sequence number at the time when the writes that its shard lacks were counted.
    pub sequence: u64,
    /// Whether the node had already applied the new topology when its stray writes were found. Stray writes are those
    /// that the rest of its shard lacks. If false, the topology is held back until their loss is recorded
    /// ([`ReplicaHistory::is_recorded`]).
    pub has_topology: bool,
}

/// What is known of a replica's replication history. Before the replica is told which master to follow, this is used to
/// detect writes that its shard lacks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaHistory {
    /// The replica's id.
    pub id: NodeId,
    /// The points at which the replica's shard changed its master, each with a topology version and a sequence number.
    pub forks: Forks,
    /// The topology version at which the replica last had its shard's data; 0 if it never had.
    pub synced_at: u64,
    /// Whether the replica got a topology from outside Portolan, which makes its topology version meaningless.
    pub has_foreign_topology: bool,
    /// The sequence number at which this node's write history diverged from the shard's. Set only if the node was the
    /// master and restarted with less data.
    pub shared_up_to: Option<u64>,
    /// Whether Portolan has already recorded that the replica may have writes that its shard does not have.
    pub is_recorded: bool,
}

/// One node in a topology.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopologyNode {
    /// The node's id.
    pub id: NodeId,
    /// The address for clients and the other nodes.
    pub addr: NodeAddr,
    pub role: Role,
    /// The master that a replica follows.
    pub master: Option<NodeId>,
    /// The slots that a master serves.
    pub slots: SlotSet,
}

/// All nodes of a cluster at one version.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Topology {
    pub version: u64,
    /// The nodes of the cluster.
    pub members: Vec<TopologyNode>,
    /// Nodes that were removed or are gone for good, for engines whose nodes remember them.
    pub removed: Vec<NodeId>,
    /// The slots that are being migrated. Redis and Valkey cluster nodes manage slot ownership themselves, so for them
    /// this topology does not decide who owns these slots.
    pub migrating: SlotSet,
    /// The slot ranges that a migration may have left half moved, even if that migration was stopped. Each comes with
    /// the id of the master that receives the keys. A node reports the slots that it marks as migrating.
    pub imports: Vec<(SlotRange, NodeId)>,
    /// The slots whose last migration has moved all of their keys.
    pub migrated: SlotSet,
    /// The nodes that Portolan has chosen as masters, but that do not report the master role yet. Some servers hold
    /// their own elections. There, applying a topology promotes only these nodes and leaves all other election results
    /// alone.
    pub appointed: Vec<NodeId>,
    /// The replication histories of the replicas, for kinds of server that do not compare histories on their own.
    pub histories: Vec<ReplicaHistory>,
    /// The `min-replicas-to-write` for the node that gets this topology, or for the master of a replica set; `None`
    /// leaves the setting unchanged.
    pub min_replicas: Option<u32>,
}

impl Topology {
    /// The master that a node follows.
    pub(crate) fn master_of(&self, id: &NodeId) -> Option<&TopologyNode> {
        let member = |id: &NodeId| self.members.iter().find(|member| member.id == *id);
        member(member(id)?.master.as_ref()?)
    }

    /// Makes `heir` a master that owns the slots of `master`. Sending the resulting topology to `master` stops its
    /// writes (fences it): it redirects its clients to `heir`, but still replicates to its replicas.
    pub fn hand_over(&mut self, master: &NodeId, heir: &NodeId) {
        let position = |id: &NodeId| self.members.iter().position(|member| member.id == *id);
        if let Some((from, to)) = position(master).zip(position(heir)) {
            let slots = std::mem::take(&mut self.members[from].slots);
            let heir = &mut self.members[to];
            (heir.role, heir.master, heir.slots) = (Role::Master, None, slots);
        }
    }
}
