//! Handles clusters that were restored from a backup. The Portolan group that made the backup may still run, so the new
//! group stops managing a cluster if it sees another controller at work.

use std::collections::{BTreeMap, BTreeSet};

use portolan_consensus::{Restoration, Space};
use portolan_engine::{ClusterState, NodeId, Role, Topology};
use portolan_types::mode::Mode;
use portolan_types::{Message, message};

use crate::keys;
use crate::model::{Cluster, Node, Shard};
use crate::names::ClusterRef;
use crate::probed::ProbeResult;

/// Adjusts the clusters of a backup that is being restored. `mode` says whether the new Raft group only watches them,
/// or manages those that the old group managed.
pub fn restore_clusters(restoration: &mut Restoration, mode: Mode) {
    restoration.update(Space::Shards, keys::CLUSTERS, |cluster: &mut Cluster| match mode {
        Mode::Watch => *cluster = Cluster { is_restored: false, ..cluster.left_to_others() },
        Mode::Manage => cluster.is_restored |= !cluster.is_watched,
    });
}

/// The message that explains why a restored cluster was switched to watch-only without an operator's request.
pub(crate) fn yielded(cluster: &ClusterRef) -> Message {
    message!(
        "cluster-yielded",
        "this group was restored from a backup and another controller changes the nodes; decide with \
         `portolan cluster set {cluster} --mode manage` or `--mode watch`"
    )
}

impl Cluster {
    /// Whether the stored topology is taken from the nodes: the cluster is watched, or its backup may be older than what
    /// they were last told. Nodes that gossip have no version that would show it.
    pub(crate) fn follows_nodes(&self) -> bool {
        let is_outdated = || self.nodes().any(|(_, node)| node.is_ahead_of(self.version));
        self.is_watched || self.is_restored && (self.uses_gossip() || is_outdated())
    }

    /// Whether gossiping nodes may report other shards only because a change of this group has not reached them yet.
    pub(crate) fn may_be_ahead_of(&self, reported: &Topology) -> bool {
        let listed = |id: &NodeId| reported.members.iter().find(|it| it.id == *id);
        let is_changing = |shard: &Shard| {
            let master = shard.master().map(|it| &it.id);
            let is_in_place = |node: &Node| {
                listed(&node.id).is_some_and(|it| it.master.as_ref().or(Some(&it.id)) == master)
            };
            let is_established =
                |node: &Node| !shard.slots.is_empty() && node.has_synced && !node.needs_resync;
            shard.is_switching
                || shard.is_handing_over()
                || shard.nodes.iter().any(|it| !is_established(it) && !is_in_place(it))
        };
        let mut removed = self.removed.iter().chain(self.leaving.iter().map(|it| &it.id));
        self.shards.iter().any(is_changing) || removed.any(|id| listed(id).is_some())
    }

    /// Returns a watch-only copy of a cluster that was restored from a backup, with its pending failovers and node
    /// removals dropped. The record of the nodes' original settings is kept, in case the cluster is managed again.
    pub(crate) fn left_to_others(&self) -> Self {
        let mut cluster = Self { is_watched: true, leaving: vec![], ..self.clone() };
        for shard in &mut cluster.shards {
            (shard.handover, shard.is_switching) = (None, false);
        }
        for (_, node) in self.nodes().filter(|(_, node)| node.is_appointed()) {
            cluster.confirm_master(&node.id);
        }
        cluster
    }
}

/// What the nodes reported when they were first probed after Portolan's store was restored from a backup. It is the
/// baseline for detecting whether something else, such as the old Portolan installation, still manages them.
#[derive(Default)]
pub(crate) struct FirstSightings {
    versions: BTreeMap<NodeId, u64>,
    /// The nodes that have been seen taking part in the cluster's gossip, each with the id of its process at that time,
    /// if known.
    gossiping: BTreeMap<NodeId, Option<String>>,
}

impl FirstSightings {
    /// Returns whether another controller seems to manage the cluster. The sign is that a node has a new topology
    /// version, or was removed, since its first probe. Also records each node's first probe, for later comparison.
    pub(crate) fn show_rival(&mut self, cluster: &Cluster, seen: &[ProbeResult]) -> bool {
        // Look only at nodes that have the shard's data. Portolan may itself have reset the others, for a full copy or
        // a removal, so their state does not show that another controller is active.
        let settled = BTreeSet::from_iter(
            cluster
                .nodes()
                .filter(|(_, it)| it.has_synced && !it.needs_resync)
                .map(|(_, it)| &it.id),
        );
        self.gossiping.retain(|id, _| settled.contains(id));
        cluster.nodes().zip(seen).any(|((_, node), seen)| {
            seen.as_ref().is_ok_and(|probe| match probe.cluster_state {
                ClusterState::At(version) => {
                    version
                        > cluster
                            .version
                            .max(*self.versions.entry(node.id.clone()).or_insert(version))
                }
                ClusterState::Gossip if probe.is_alone => {
                    node.role == Role::Slave && self.gossiping.get(&node.id) == Some(&probe.process)
                }
                ClusterState::Gossip => {
                    self.gossiping.insert(node.id.clone(), probe.process.clone());
                    false
                }
                ClusterState::Outside => false,
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use portolan_engine::Probe;

    use super::*;
    use crate::model::samples::cluster;

    #[test]
    fn neither_an_old_backup_nor_a_change_of_this_group_shows_a_rival() {
        let (mut first, mut cluster) = (FirstSightings::default(), cluster(1, 1));
        for (stored, at_node, is_rival) in
            [(1, 5, false), (1, 5, false), (6, 6, false), (6, 7, true)]
        {
            let seen = [Ok(Probe::new(ClusterState::At(at_node), Role::Master, 0))];
            cluster.version = stored;
            assert_eq!(first.show_rival(&cluster, &seen), is_rival);
        }
    }
}
