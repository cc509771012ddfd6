//! A shard together with the probes of its nodes.

use portolan_engine::Release;
use portolan_engine::{ClusterState, NodeError, NodeId, Probe, Role};

use crate::model::{Cluster, Node, Shard};
use crate::placement::DEFAULT_PRIORITY;

/// The size in bytes of the shortest possible key in the replication stream. Dividing a replica's lag by it gives the
/// most keys that the replica can be missing.
pub(crate) const KEY_BYTES: u64 = 7;

/// The result of probing a node.
pub(crate) type ProbeResult = Result<Probe, NodeError>;

/// Whether a replica of a replica set is configured with its master's address, but is linked to another server. This
/// happens when the master's host name has moved and the replica's old connection stays open.
pub(crate) fn copies_another(replica: &Probe) -> bool {
    replica.has_other_link && replica.follows.is_some()
}

/// A shard, and what its nodes have answered.
#[derive(Clone, Copy)]
pub struct ProbedShard<'a> {
    /// The shard's index in the cluster.
    pub index: usize,
    /// The shard as it is stored.
    pub shard: &'a Shard,
    /// The cluster that the shard belongs to.
    pub cluster: &'a Cluster,
    seen: &'a [ProbeResult],
}

impl Cluster {
    /// The shards with their probes; `seen` is in the order of [`Cluster::nodes`].
    pub fn probed<'a>(
        &'a self,
        mut seen: &'a [ProbeResult],
    ) -> impl Iterator<Item = ProbedShard<'a>> {
        self.shards.iter().enumerate().map_while(move |(index, shard)| {
            let (own, rest) = seen.split_at_checked(shard.nodes.len())?;
            seen = rest;
            Some(ProbedShard { index, shard, cluster: self, seen: own })
        })
    }
}

impl<'a> ProbedShard<'a> {
    /// All nodes, with their probes.
    pub fn nodes(self) -> impl Iterator<Item = (&'a Node, &'a ProbeResult)> {
        self.shard.nodes.iter().zip(self.seen)
    }

    /// The node with this id.
    pub fn node(self, id: &NodeId) -> Option<(&'a Node, &'a ProbeResult)> {
        self.nodes().find(|(node, _)| node.id == *id)
    }

    /// The node that is stored as the master, with its probe.
    pub fn master(self) -> Option<(&'a Node, &'a ProbeResult)> {
        self.nodes().find(|(node, _)| node.role == Role::Master)
    }

    /// The sort key for choosing among equally current replicas; the lowest is promoted. It compares preferred site,
    /// home site, priority and then snapshot format. An older format wins, because newer servers can load it.
    pub fn preference(self, node: &Node, probe: &Probe) -> (usize, bool, u32, Option<u32>) {
        let mut preferred = self.cluster.preferred_sites.iter();
        let home = &self.cluster.settings.home_site;
        let priority = node.placement.priority.or(probe.priority);
        (
            preferred.position(|site| node.is_at(site)).unwrap_or(usize::MAX),
            home.as_ref().is_some_and(|home| !node.is_at(home)),
            priority.unwrap_or(DEFAULT_PRIORITY),
            probe.release.map(Release::format),
        )
    }

    /// Whether a linked replica lacks more than a tenth of its master's keys, beyond the keys that may still be in
    /// transit.
    pub(crate) fn lacks_keys(self, replica: &Probe) -> bool {
        let Some((_, Ok(master))) = self.master() else {
            return false;
        };
        let Some((ours, theirs)) = replica.lineage.as_ref().zip(master.lineage.as_ref()) else {
            return false;
        };
        let on_their_way = master.sequence.abs_diff(replica.sequence) / KEY_BYTES;
        let missing = theirs.lasting_keys().saturating_sub(ours.lasting_keys() + on_their_way);
        replica.is_linked && ours.id == theirs.id && missing > theirs.lasting_keys() / 10
    }

    /// The nodes that are stored as replicas, with their probes.
    pub fn replicas(self) -> impl Iterator<Item = (&'a Node, &'a ProbeResult)> {
        self.nodes().filter(|(node, _)| node.role == Role::Slave)
    }

    /// The shard's replicas, according to the stored topology, that answered their probe and report being replicas.
    pub fn answering(self) -> impl Iterator<Item = (&'a Node, &'a Probe)> {
        let answers = self.replicas().filter_map(|(node, seen)| Some((node, seen.as_ref().ok()?)));
        answers.filter(|(_, probe)| probe.role == Role::Slave)
    }

    /// The replicas that follow the shard's master, and are not known to have writes that the master lacks.
    pub fn followers(self) -> impl Iterator<Item = (&'a Node, &'a Probe)> {
        self.answering()
            .filter(move |(node, probe)| !node.needs_resync && self.shard.is_followed_by(probe))
    }

    /// The replicas that follow the shard's master and have been seen with all of its data.
    pub fn copies(self) -> impl Iterator<Item = (&'a Node, &'a Probe)> {
        self.followers().filter(|(node, _)| node.has_synced)
    }
}

impl Shard {
    /// Whether a node is a replica that knows of this shard's last change of master. Only then can its sequence number
    /// be compared with the master's, because a former master may have diverged.
    pub fn is_followed_by(&self, probe: &Probe) -> bool {
        let has_topology = match probe.cluster_state {
            ClusterState::Outside => false,
            ClusterState::At(version) => version >= self.forks.newest(),
            ClusterState::Gossip => true,
        };
        has_topology && probe.role == Role::Slave && !self.is_left_by(probe)
    }

    /// Whether a node outside cluster mode needs no reconfiguration. That is so if its role and master match the stored
    /// ones, or if it is a new, empty replica.
    pub(crate) fn is_settled_for(&self, node: &Node, probe: &Probe) -> bool {
        probe.role == node.role && !self.is_left_by(probe)
            || node.synced_at == 0 && probe.is_empty() && node.role == Role::Slave
    }

    /// Whether the probed node replicates from a server other than this shard's master. Applies to nodes that are not
    /// in cluster mode.
    pub fn is_left_by(&self, probe: &Probe) -> bool {
        probe
            .follows
            .as_ref()
            .is_some_and(|theirs| self.master().is_none_or(|master| master.addr != *theirs))
    }
}
