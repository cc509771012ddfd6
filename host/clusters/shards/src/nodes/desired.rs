//! The topology that each node of a cluster should have.

use std::borrow::Cow;

use portolan_engine::{
    MasterData, NodeId, ReplicaHistory, Role, SlotRange, SlotSet, Topology, TopologyNode,
};

use crate::model::Cluster;
use crate::moves::{Job, JobState};

/// A cluster, with the topology that its nodes should have.
pub(crate) struct DesiredTopology {
    pub(crate) cluster: Cluster,
    /// The topology for all nodes except masters that are fenced for a handover.
    pub(crate) topology: Topology,
    moving: Vec<Job>,
    /// What the caller has just found out about the data of masters.
    pub(super) masters: Vec<(NodeId, MasterData)>,
}

impl DesiredTopology {
    /// Builds the desired topology of a cluster. `jobs` are the cluster's migrations.
    pub(crate) fn new(cluster: Cluster, mut jobs: Vec<Job>) -> Self {
        let topology = topology_of(&cluster, &jobs);
        jobs.retain(Job::is_running);
        Self { topology, cluster, moving: jobs, masters: vec![] }
    }

    pub(crate) fn knowing(self, masters: Vec<(NodeId, MasterData)>) -> Self {
        Self { masters, ..self }
    }

    /// The topology for one node. A master in a handover gets a topology in which its successor already owns its slots.
    pub(crate) fn of(&self, id: &NodeId) -> Cow<'_, Topology> {
        let mut topology = Cow::Borrowed(&self.topology);
        for shard in &self.cluster.shards {
            if let Some(handover) = &shard.handover
                && shard.master().is_some_and(|master| master.id == *id)
            {
                topology.to_mut().hand_over(id, &handover.to);
            }
        }
        if self.cluster.uses_gossip()
            && self.cluster.min_replicas.is_some()
            && let Some((index, node)) = self.cluster.nodes().find(|(_, it)| it.id == *id)
        {
            // A replica gets `min-replicas-to-write` 0, so that it accepts writes at once if it takes over.
            let required =
                self.cluster.required_replicas(index).filter(|_| node.role == Role::Master);
            topology.to_mut().min_replicas = required.or(Some(0));
        }
        topology
    }

    /// Whether a migration is moving slots away from the shard that the node `id` belongs to.
    pub(crate) fn is_at_source(&self, id: &NodeId) -> bool {
        let sources = self.moving.iter().filter_map(|job| job.ends(&self.cluster));
        sources.flat_map(|(from, _)| &self.cluster.shards[from].nodes).any(|it| it.id == *id)
    }

    /// The running Kvrocks slot migration whose source is this master, if any. A source that was restarted or replaced
    /// does not know whether the slots have already moved. So it must get no topology until the target master reports
    /// whether the slots have arrived.
    pub(crate) fn sent_by(&self, master: &NodeId) -> Option<&Job> {
        let cluster = &self.cluster;
        let is_source = |job: &&Job| {
            let source = job.ends(cluster).and_then(|(from, _)| cluster.shards[from].master());
            source.is_some_and(|source| source.id == *master)
        };
        let job = self.moving.iter().filter(|job| job.state().is_under_way()).find(is_source);
        job.filter(|_| !cluster.uses_gossip())
    }

    /// Whether the node `id` is a Kvrocks master at either end of a running migration, and its topology can wait because
    /// its own shard is not changing its master.
    pub(crate) fn may_end_step(&self, id: &NodeId) -> bool {
        let ends = self.moving.iter().filter_map(|job| job.ends(&self.cluster));
        let mut shards =
            ends.flat_map(|(from, to)| [from, to]).map(|index| &self.cluster.shards[index]);
        !self.cluster.uses_gossip()
            && shards.any(|it| {
                it.master().is_some_and(|it| it.id == *id)
                    && it.handover.is_none()
                    && !it.is_switching
            })
    }
}

/// The masters that Portolan has chosen and that have not taken over yet.
fn appointed(cluster: &Cluster) -> Vec<NodeId> {
    let switching = cluster.shards.iter().filter(|shard| shard.is_switching);
    let masters = switching.filter_map(|shard| shard.master());
    masters.map(|master| master.id.clone()).collect()
}

fn imports(cluster: &Cluster, jobs: &[Job]) -> Vec<(SlotRange, NodeId)> {
    let begun =
        jobs.iter().filter(|job| job.started_at_ms.is_some() && job.state() != JobState::Done);
    let target = |job: &Job| cluster.shards[cluster.index_of(job.target)?].master();
    // While a slot is undone, its source is the one that imports it.
    let returning = jobs.iter().filter_map(Job::step).flat_map(|step| step.returning.ranges());
    let source = |slots: &SlotRange| {
        Some((*slots, cluster.shards[cluster.owner(*slots)?].master()?.id.clone()))
    };
    let imports = begun.filter_map(|job| Some((job.slots, target(job)?.id.clone())));
    imports.chain(returning.filter_map(source)).collect()
}

/// The slots whose last migration has finished moving them.
pub(crate) fn migrated(cluster: &Cluster, jobs: &[Job]) -> SlotSet {
    let mut slots = SlotSet::default();
    for job in jobs.iter().filter(|job| job.started_at_ms.is_some()) {
        match job.state() {
            JobState::Done => slots.insert(job.slots),
            _ => {
                slots.remove(job.slots);
                let target = cluster.index_of(job.target).map(|index| &cluster.shards[index].slots);
                let arrived = target.map(|it| it.common(&job.slots.into())).unwrap_or_default();
                arrived.ranges().iter().for_each(|range| slots.insert(*range));
            }
        }
    }
    slots
}

fn topology_of(cluster: &Cluster, jobs: &[Job]) -> Topology {
    let moving = jobs.iter().filter(|job| job.is_running());
    let members = cluster.nodes().map(|(index, node)| {
        let shard = &cluster.shards[index];
        let is_master = node.role == Role::Master;
        TopologyNode {
            id: node.id.clone(),
            addr: node.addr.clone(),
            role: node.role,
            master: (!is_master).then(|| shard.master().map(|master| master.id.clone())).flatten(),
            slots: if is_master { shard.slots.clone() } else { SlotSet::default() },
        }
    });
    Topology {
        version: cluster.version,
        members: members.collect(),
        removed: cluster.removed.iter().cloned().collect(),
        migrating: Vec::from_iter(moving.map(|job| job.slots)).into(),
        imports: imports(cluster, jobs),
        migrated: migrated(cluster, jobs),
        appointed: appointed(cluster),
        histories: histories(cluster),
        min_replicas: cluster.min_replicas,
    }
}

/// The stored replication history of each replica. Before a replica is pointed at its master, this is used to detect
/// whether it has writes that the master lacks.
fn histories(cluster: &Cluster) -> Vec<ReplicaHistory> {
    let replicas = cluster.nodes().filter(|(_, node)| node.role == Role::Slave);
    let histories = replicas.map(|(index, node)| ReplicaHistory {
        id: node.id.clone(),
        forks: cluster.shards[index].forks.clone(),
        synced_at: node.synced_at,
        has_foreign_topology: node.version_ahead.is_some(),
        shared_up_to: node.shared_up_to,
        is_recorded: node.needs_resync,
    });
    histories.collect()
}

#[cfg(test)]
mod tests {
    use portolan_types::Message;

    use super::*;
    use crate::model::samples::cluster;

    #[test]
    fn only_a_chosen_master_that_has_not_taken_over_is_listed_as_appointed() {
        let mut cluster = cluster(2, 2);
        let appointed = |cluster: &Cluster| topology_of(cluster, &[]).appointed;
        assert_eq!(appointed(&cluster), []);
        let replica = cluster.shards[1].nodes[1].id.clone();
        cluster.promote(1, &replica, None).unwrap();
        assert_eq!(appointed(&cluster), [replica]);
        cluster.shards[1].is_switching = false;
        assert_eq!(appointed(&cluster), []);
    }

    #[test]
    fn only_a_fenced_master_learns_that_its_successor_owns_its_slots() {
        let mut cluster = cluster(1, 2);
        let [master, replica] = [0, 1].map(|at| cluster.shards[0].nodes[at].id.clone());
        cluster.begin_handover(0, &replica, 100, Message::default());
        let owners = |cluster: &Cluster, id: &NodeId| -> Vec<NodeId> {
            let members = DesiredTopology::new(cluster.clone(), vec![]).of(id).members.clone();
            let owners = members.into_iter().filter(|it| !it.slots.is_empty());
            owners.map(|member| member.id).collect()
        };
        assert_eq!(owners(&cluster, &master), std::slice::from_ref(&replica));
        assert_eq!(owners(&cluster, &replica), std::slice::from_ref(&master));
        cluster.abort_handover(0);
        assert_eq!(owners(&cluster, &master), [master]);
        assert_eq!(cluster.version, 3, "or the master would ignore it");
    }
}
