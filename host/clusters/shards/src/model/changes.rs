//! Changes to a cluster. Every change that the nodes need to know gets the next version. A change that is
//! refused changes nothing.

use std::collections::{HashSet, VecDeque};

use portolan_engine::{
    ClusterMode, EngineKind, NodeAddr, NodeId, Role, SLOTS, SlotSet, even_split,
};
use portolan_types::{Message, message};

use super::{Cluster, Handover, NewNode, Node, Outage, Shard};
use crate::error::ShardsError;
use crate::options::ClusterSettings;

/// How many removed nodes are remembered.
const REMOVED_KEPT: usize = 64;

impl Cluster {
    /// A new cluster. Each `per_shard` consecutive nodes form a shard, with the first one as its master. The
    /// shards own equal parts of all slots.
    pub fn lay_out(
        engine: EngineKind,
        nodes: Vec<NewNode>,
        per_shard: usize,
    ) -> Result<Self, ShardsError> {
        let count = nodes.len();
        if count == 0 {
            return Err(ShardsError::invalid(
                "nodes",
                message!("cluster-needs-least-one-node", "a cluster needs at least one node"),
            ));
        }
        if per_shard == 0 || !count.is_multiple_of(per_shard) {
            return Err(ShardsError::invalid(
                "replicas",
                message!(
                    "cluster-nodes-cannot-divided-into-shards",
                    "{count} nodes cannot be divided into shards of {per_shard}: give a multiple of \
                     {per_shard} nodes (`replicas` counts the master too)"
                ),
            ));
        }
        let shards = u16::try_from(count / per_shard)
            .ok()
            .filter(|shards| *shards <= SLOTS)
            .ok_or_else(|| {
                ShardsError::invalid(
                    "nodes",
                    message!(
                        "cluster-more-shards-than-slots",
                        "more shards than the {SLOTS} slots"
                    ),
                )
            })?;
        let mut nodes = nodes.into_iter();
        let shards = even_split(shards)
            .into_iter()
            .map(|slots| Shard { slots, ..new_shard(nodes.by_ref().take(per_shard), 1) });
        Ok(Self::of(engine, 1, shards.collect()))
    }

    /// Creates a cluster from these shards, and assigns their ids.
    pub fn of(engine: EngineKind, version: u64, mut shards: Vec<Shard>) -> Self {
        let mut next_shard = 0;
        for shard in &mut shards {
            shard.id = next_shard;
            next_shard += 1;
        }
        Self {
            version,
            engine,
            shards,
            next_shard,
            removed: VecDeque::new(),
            leaving: vec![],
            settings: ClusterSettings::default(),
            automatic: None,
            mode: ClusterMode::Sharded,
            sealed_tls: None,
            min_replicas: None,
            preferred_sites: vec![],
            is_left_to_sentinels: false,
            sentinel_login: None,
            is_watched: false,
            is_restored: false,
            is_fenced_by_default: false,
            tag: None,
        }
    }

    /// Replaces the shards with those that the nodes report. The new version is at least `version`, and above the
    /// stored one.
    pub fn adopt(&mut self, version: u64, shards: Vec<Shard>) {
        let mut former = std::mem::take(&mut self.shards);
        for mut shard in shards {
            let is_same = |old: &Shard| {
                let mut nodes = old.nodes.iter();
                nodes.any(|old| shard.nodes.iter().any(|new| new.id == old.id))
            };
            match former.iter().position(is_same) {
                Some(at) => {
                    let old = former.swap_remove(at);
                    (shard.id, shard.traits) = (old.id, old.traits);
                    (shard.forks, shard.loss, shard.stray_loss) =
                        (old.forks, old.loss, old.stray_loss);
                    let master = |nodes: &[Node]| {
                        let mut nodes = nodes.iter();
                        nodes.find(|node| node.role == Role::Master).map(|node| node.id.clone())
                    };
                    if master(&old.nodes) != master(&shard.nodes) {
                        // The new master's sequence number at its promotion is unknown, so record 0.
                        shard.forks.add(version, 0);
                    }
                    for node in &mut shard.nodes {
                        if let Some(old) = old.nodes.iter().find(|old| old.id == node.id) {
                            node.created_at = old.created_at;
                            node.needs_resync = old.needs_resync;
                            node.strayed_at = old.strayed_at;
                            node.has_synced = old.has_synced && old.role == node.role;
                            node.synced_at = old.synced_at;
                            node.is_volatile = old.is_volatile;
                            node.placement = old.placement.clone();
                            node.is_drained = old.is_drained;
                            node.evacuation = old.evacuation.clone();
                            node.is_kept_from_elections = old.is_kept_from_elections;
                            node.adopted = old.adopted.clone();
                            node.originals = old.originals.clone();
                        }
                    }
                }
                None => {
                    shard.id = self.next_shard;
                    self.next_shard += 1;
                }
            }
            self.shards.push(shard);
        }
        self.shards.sort_by_key(|shard| shard.id);
        self.forget_returned();
        self.version = version.max(self.version + 1);
    }

    /// Raises the topology's version without changing its content, so that nodes that have a different topology under
    /// the current version number accept this one.
    pub fn bump_version(&mut self) {
        self.version = self.next_version();
    }

    /// The version of the next change. It is above the version of every node, because a node ignores lower
    /// ones.
    pub fn next_version(&self) -> u64 {
        let ahead = self.nodes().filter_map(|(_, node)| node.version_ahead);
        ahead.fold(self.version, u64::max) + 1
    }

    /// Moves slots from the shard that owns them to another one.
    pub fn move_slots(&mut self, slots: &SlotSet, from: usize, to: usize) {
        for range in slots.ranges() {
            self.shards[from].slots.remove(*range);
            self.shards[to].slots.insert(*range);
        }
        self.version = self.next_version();
    }

    /// Adds a shard without slots; the first node is its master.
    pub fn add_shard(&mut self, nodes: Vec<NewNode>) -> Result<(), ShardsError> {
        if nodes.is_empty() {
            return Err(ShardsError::invalid(
                "nodes",
                message!("cluster-shard-needs-least-one-node", "a shard needs at least one node"),
            ));
        }
        let version = self.next_version();
        self.shards.push(Shard { id: self.next_shard, ..new_shard(nodes, version) });
        self.next_shard += 1;
        self.forget_returned();
        self.version = version;
        Ok(())
    }

    /// Removes a shard that owns no slots. The indexes of the later shards decrease by one.
    pub fn remove_shard(&mut self, index: usize) -> Result<Shard, ShardsError> {
        let shard = self.shard(index)?;
        if !shard.slots.is_empty() {
            return Err(ShardsError::Conflict(message!(
                "cluster-shard-serves-slots",
                "shard {index} serves {count} slots: migrate them to other shards first",
                count = shard.slots.count()
            )));
        }
        if self.shards.len() == 1 {
            return Err(ShardsError::Conflict(message!(
                "cluster-only-shard",
                "it is the only shard: delete the cluster instead"
            )));
        }
        self.version = self.next_version();
        let shard = self.shards.remove(index);
        self.note_removed(shard.nodes.iter().map(|node| node.id.clone()));
        Ok(shard)
    }

    /// Adds a node to a shard.
    pub fn add_node(&mut self, index: usize, node: NewNode, role: Role) -> Result<(), ShardsError> {
        let shard = self.shard_mut(index)?;
        if role == Role::Master && shard.master().is_some() {
            return Err(ShardsError::Conflict(message!(
                "cluster-shard-master",
                "shard {index} has a master: add the node as slave, then fail over to it"
            )));
        }
        shard.nodes.push(Node::new(node, role));
        self.forget_returned();
        self.version = self.next_version();
        Ok(())
    }

    /// Removes a replica from a shard.
    pub fn remove_node(&mut self, index: usize, id: &NodeId) -> Result<Node, ShardsError> {
        let shard = self.shard_mut(index)?;
        let at = shard.nodes.iter().position(|node| node.id == *id).ok_or_else(|| {
            ShardsError::NotFound(message!("cluster-node-in-shard", "node {id} in shard {index}"))
        })?;
        if shard.nodes[at].role == Role::Master {
            return Err(ShardsError::Conflict(message!(
                "cluster-master-shard-fail-over-another",
                "{addr} is the master of shard {index}: fail over to another node first, or delete the shard",
                addr = shard.nodes[at].addr
            )));
        }
        let node = shard.nodes.remove(at);
        self.note_removed([node.id.clone()]);
        self.fit_min_replicas(index);
        self.version = self.next_version();
        Ok(node)
    }

    /// Puts an empty server in the place of a replica that is gone. What an operator has said about that node still holds.
    pub(crate) fn renew_replica(&mut self, id: &NodeId, new: NewNode) -> Result<(), ShardsError> {
        let (index, _) = self.find_node(id.as_str())?;
        let at = self.shards[index].nodes.iter().take_while(|it| it.id != *id).count();
        let Node { placement, found_at, is_drained, evacuation, .. } =
            self.remove_node(index, id)?;
        let node =
            Node { placement, found_at, is_drained, evacuation, ..Node::new(new, Role::Slave) };
        self.shards[index].nodes.insert(at, node);
        Ok(())
    }

    /// Gives a shard's slots to empty servers, of which the first is the master, and forgets its nodes and its data.
    pub(crate) fn renew_shard(&mut self, index: usize, nodes: Vec<NewNode>) {
        self.version = self.next_version();
        let old = std::mem::replace(&mut self.shards[index], new_shard(nodes, self.version));
        let shard = &mut self.shards[index];
        (shard.id, shard.slots, shard.traits) = (old.id, old.slots, old.traits);
        for node in &mut shard.nodes {
            if let Some(old) = old.nodes.iter().find(|it| it.addr == node.addr) {
                (node.placement, node.found_at) = (old.placement.clone(), old.found_at.clone());
            }
        }
        self.note_removed(old.nodes.into_iter().map(|node| node.id));
        self.forget_returned();
    }

    /// Moves a replica to the shard with the id `to`. It has to drop its data and take a full copy there.
    pub fn reassign_replica(&mut self, id: &NodeId, to: u64) -> Result<(), ShardsError> {
        let (from, _) = self.find_node(id.as_str())?;
        let to = self.index_of(to).ok_or_else(|| {
            ShardsError::NotFound(message!("cluster-shard", "shard {index}", index = to))
        })?;
        let mut node = self.remove_node(from, id)?;
        self.shards[from].replaced.take_if(|it| it == id);
        (node.has_synced, node.synced_at, node.shared_up_to, node.compare_from) =
            (false, 0, None, None);
        node.require_resync();
        self.shards[to].nodes.push(node);
        self.forget_returned();
        Ok(())
    }

    /// Records removed nodes.
    pub fn note_removed(&mut self, ids: impl IntoIterator<Item = NodeId>) {
        self.removed.extend(ids);
        while self.removed.len() > REMOVED_KEPT {
            self.removed.pop_front();
        }
    }

    /// Takes nodes that were added again off the list of removed nodes.
    fn forget_returned(&mut self) {
        let here: HashSet<&NodeId> =
            self.shards.iter().flat_map(|shard| &shard.nodes).map(|node| &node.id).collect();
        self.removed.retain(|id| !here.contains(id));
    }

    /// Changes the stored state of a node, without a new topology version.
    pub fn change_node(&mut self, id: &NodeId, change: impl FnOnce(&mut Node)) {
        let mut nodes = self.shards.iter_mut().flat_map(|shard| &mut shard.nodes);
        if let Some(node) = nodes.find(|node| node.id == *id) {
            change(node);
        }
    }

    /// Changes the address of a node.
    pub fn readdress(&mut self, id: &NodeId, addr: NodeAddr) -> Result<(), ShardsError> {
        let mut nodes = self.shards.iter_mut().flat_map(|shard| &mut shard.nodes);
        let node = nodes
            .find(|node| node.id == *id)
            .ok_or_else(|| ShardsError::NotFound(message!("cluster-node-id", "node {id}")))?;
        if node.addr != addr {
            node.addr = addr;
            self.version = self.next_version();
        }
        Ok(())
    }

    /// Makes a replica the master of its shard, and the old master a replica. `sequence` is the replica's sequence
    /// number, which is needed for engines whose nodes do not compare replication histories themselves.
    pub fn promote(
        &mut self,
        index: usize,
        id: &NodeId,
        sequence: Option<u64>,
    ) -> Result<(), ShardsError> {
        let (version, is_sharded) = (self.next_version(), self.mode.is_sharded());
        let shard = self.shard_mut(index)?;
        if !shard.nodes.iter().any(|node| node.id == *id) {
            return Err(ShardsError::NotFound(message!(
                "cluster-node-in-shard",
                "node {id} in shard {index}"
            )));
        }
        for node in &mut shard.nodes {
            if node.id == *id {
                node.role = Role::Master;
                node.synced_at = version;
                (node.shared_up_to, node.outage) = (None, (!is_sharded).then_some(Outage::Behind));
                shard.replaced.take_if(|replaced| replaced == id);
            } else if node.is_appointed() {
                // This node was chosen as the master in the previous failover but never took over. So leave
                // `shard.replaced` pointing to the last real master.
                node.role = Role::Slave;
            } else if node.role == Role::Master {
                node.role = Role::Slave;
                (node.has_synced, node.strayed_at) = (false, 0);
                shard.replaced = Some(node.id.clone());
            }
        }
        shard.is_switching = true;
        shard.handover = None;
        shard.loss.take_if(|loss| loss.kept_by.is_some());
        shard.stray_loss.take_if(|loss| loss.is_accepted);
        if let Some(sequence) = sequence {
            shard.forks.add(version, sequence);
        }
        // Reset `min_replicas`: no replica follows the new master yet, so requiring one would block its writes.
        if !is_sharded {
            self.min_replicas = self.min_replicas.and(Some(0));
        }
        self.version = version;
        Ok(())
    }

    /// Whether the node `id` is a master that clients are sent to.
    pub(crate) fn has_master(&self, id: &NodeId) -> bool {
        self.nodes().any(|(_, it)| it.id == *id && it.role == Role::Master && !it.is_appointed())
    }

    /// Records that a node which was chosen as a master has become one, so that clients are sent there.
    pub fn confirm_master(&mut self, id: &NodeId) {
        self.change_node(id, |node| {
            if node.is_appointed() {
                node.outage = None;
            }
        });
    }

    /// Records that a former master's data may differ from the shard's after the sequence number `shared`. This holds
    /// whatever the node's current sequence number is.
    pub fn doubt_history(&mut self, id: &NodeId, shared: u64) {
        self.change_node(id, |node| node.shared_up_to = Some(shared));
    }

    /// Records that a shard's master must stop accepting writes, so that the replica `to` can take over without losing
    /// data.
    pub fn begin_handover(&mut self, index: usize, to: &NodeId, timeout_ms: u64, reason: Message) {
        self.version = self.next_version();
        self.shards[index].handover =
            Some(Handover { to: to.clone(), version: self.version, timeout_ms, reason });
    }

    /// Sets `min_replicas`, the number of replicas that a master needs to accept writes. It is the operator's value,
    /// capped at the number of replicas that follow the master. So a failed replica does not block writes, as long as
    /// the Raft leader can reach the master.
    pub fn fit_min_replicas(&mut self, index: usize) {
        let following = match self.mode {
            // Do not cap `min_replicas` here in a sharded cluster. Shards have different numbers of replicas, so each
            // gets its own cap when the topology is sent.
            ClusterMode::Sharded => u32::MAX,
            ClusterMode::ReplicaSet => self.shards[index].following(),
        };
        let allowed = self.wanted_replicas().or(self.min_replicas.and(Some(0)));
        let required = allowed.map(|allowed| allowed.min(following));
        if required != self.min_replicas && !self.is_watched {
            self.min_replicas = required;
            self.bump_version();
        }
    }

    /// Whether a change of a shard's master is stored and not carried out yet.
    pub(crate) fn is_changing_master(&self, shard: &Shard) -> bool {
        shard.is_handing_over()
            || self.uses_gossip() && shard.is_switching
            || shard.nodes.iter().any(Node::is_appointed)
    }

    pub(crate) fn is_failing_over(&self) -> bool {
        self.shards.iter().any(|shard| self.is_changing_master(shard))
    }

    /// Cancels a planned failover. The next topology version lets the old master accept writes again.
    pub fn abort_handover(&mut self, index: usize) {
        self.shards[index].handover = None;
        self.version = self.next_version();
    }

    /// Reverts the failover to the node `id`, which has not taken over. Returns the old master, or `None` if that
    /// failover is no longer pending.
    pub fn revert_failover(&mut self, index: usize, id: &NodeId) -> Option<Node> {
        let shard = self.shards.get_mut(index)?;
        let replaced = shard.replaced.clone().filter(|_| shard.is_switching)?;
        if shard.master().is_none_or(|master| master.id != *id) {
            return None;
        }
        let at = shard.nodes.iter().position(|node| node.id == replaced)?;
        for (place, node) in shard.nodes.iter_mut().enumerate() {
            node.role = match place == at {
                true => Role::Master,
                false => Role::Slave,
            };
        }
        shard.is_switching = false;
        shard.replaced = None;
        let master = &mut shard.nodes[at];
        master.shared_up_to = None;
        master.outage.take_if(|it| *it == Outage::Behind);
        let master = master.clone();
        self.version += 1;
        Some(master)
    }
}

/// Creates a shard at the topology version `version`, with the first node as its master. All nodes are empty, so the
/// replicas count as synced. The master's sequence number is recorded, since it can be above 0 after a flush.
fn new_shard(nodes: impl IntoIterator<Item = NewNode>, version: u64) -> Shard {
    let mut shard = Shard::default();
    for node in nodes {
        let role = if shard.nodes.is_empty() {
            shard.forks.add(version, node.sequence);
            Role::Master
        } else {
            Role::Slave
        };
        let synced_at = match role {
            Role::Master => version,
            Role::Slave => 0,
        };
        shard.nodes.push(Node { has_synced: true, synced_at, ..Node::new(node, role) });
    }
    shard
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::samples::{cluster, new};

    #[test]
    fn a_new_cluster_is_valid_and_splits_the_slots_evenly() {
        for (shards, per_shard) in [(1, 1), (3, 2), (5, 3), (100, 1)] {
            let cluster = cluster(shards, per_shard);
            cluster.check().unwrap();
            assert_eq!(cluster.version, 1);
            assert_eq!(cluster.shards.len(), shards);
            assert!(cluster.shards.iter().all(|s| s.nodes.len() == per_shard));
            assert!(cluster.shards.iter().all(|s| s.nodes[0].role == Role::Master));
        }
        let three = cluster(3, 1);
        let slots: Vec<_> = three.shards.iter().map(|s| s.slots.ranges()[0].to_string()).collect();
        assert_eq!(slots, ["0-5460", "5461-10921", "10922-16383"]);
    }

    #[test]
    fn nodes_that_do_not_divide_into_shards_are_refused() {
        for (nodes, per_shard) in [(0, 1), (3, 2), (1, 2), (1, 0)] {
            let nodes = (1..=nodes).map(new).collect();
            assert!(Cluster::lay_out(EngineKind::Kvrocks, nodes, per_shard).is_err());
        }
    }

    #[test]
    fn each_added_or_removed_shard_or_node_gets_a_new_version() {
        let mut cluster = cluster(2, 2);
        cluster.add_shard(vec![new(50), new(51)]).unwrap();
        cluster.add_node(0, new(60), Role::Slave).unwrap();
        assert_eq!(cluster.version, 3);
        cluster.check().unwrap();

        assert!(cluster.add_shard(vec![]).is_err());
        assert!(cluster.add_node(0, new(61), Role::Master).is_err());
        assert!(cluster.add_node(3, new(61), Role::Slave).is_err());
        assert!(cluster.remove_shard(0).is_err(), "it serves slots");
        assert!(cluster.remove_shard(3).is_err(), "there is none");
        let master = cluster.shards[0].nodes[0].id.clone();
        assert!(cluster.remove_node(0, &master).is_err());
        assert!(cluster.remove_node(1, &master).is_err(), "another shard");
        assert_eq!(cluster.version, 3, "what is refused changes nothing");

        cluster.remove_shard(2).unwrap();
        let replica = cluster.shards[0].nodes[1].id.clone();
        cluster.remove_node(0, &replica).unwrap();
        assert_eq!(cluster.version, 5);
        cluster.check().unwrap();
    }

    #[test]
    fn a_failover_is_reverted_only_before_the_successor_has_taken_over() {
        let mut cluster = cluster(1, 3);
        let [old, new, _] = [0, 1, 2].map(|place| cluster.shards[0].nodes[place].id.clone());
        assert!(cluster.revert_failover(0, &old).is_none(), "there was none");
        cluster.promote(0, &new, None).unwrap();
        assert!(cluster.revert_failover(0, &old).is_none(), "it was not appointed");
        assert_eq!(cluster.revert_failover(0, &new).unwrap().id, old);
        assert_eq!((cluster.version, cluster.shards[0].is_switching), (3, false));
        cluster.check().unwrap();

        cluster.promote(0, &new, None).unwrap();
        cluster.shards[0].is_switching = false;
        assert!(cluster.revert_failover(0, &new).is_none(), "it has taken over");
    }

    #[test]
    fn adopting_a_topology_keeps_the_ids_and_traits_of_known_shards() {
        let mut cluster = cluster(2, 2);
        cluster.shards[0].traits.weight = 7;
        cluster.shards[1].traits.draining = true;
        let ids = |cluster: &Cluster| -> Vec<u64> {
            cluster.shards.iter().map(|shard| shard.id).collect()
        };
        // The reported shards: in reverse order, with one more shard, and with the roles in the first shard swapped.
        let mut shards: Vec<Shard> = cluster.shards.iter().rev().cloned().collect();
        for shard in &mut shards {
            (shard.id, shard.traits) = (99, crate::model::ShardTraits::default());
        }
        shards[1].nodes[0].role = Role::Slave;
        shards[1].nodes[1].role = Role::Master;
        shards.push(new_shard([new(50)], 1));
        cluster.adopt(1, shards.clone());
        assert_eq!(ids(&cluster), [0, 1, 2]);
        assert_eq!(cluster.version, 2, "never back");
        assert_eq!(cluster.shards[0].traits.weight, 7);
        assert!(cluster.shards[1].traits.draining);
        assert!(!cluster.shards[0].nodes[0].has_synced, "it was the master");
        cluster.check().unwrap();
        cluster.adopt(9, shards);
        assert_eq!((cluster.version, ids(&cluster)), (9, vec![0, 1, 2]));
    }
}
