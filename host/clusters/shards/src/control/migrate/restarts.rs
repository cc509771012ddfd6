//! What a migration does about masters that were restarted or replaced.
//!
//! A restarted master may have lost data, so no slots move from or to it until the leader has checked its data. If both
//! the source and the target of a Kvrocks migration restart, the outcome is unknown and the migration is repeated. That
//! overwrites any writes that the target accepted for the slots, so an event reports them as possibly lost.

use futures_util::future::join_all;
use portolan_consensus::documents::{PutDocument as _, Stored};
use portolan_consensus::{Space, Txn};
use portolan_engine::{ClusterState, MigrationState, Role, Transfer};
use portolan_types::{Message, message};

use super::Migrator;
use super::next::{Endpoints, NextStep};
use crate::control::Readings;
use crate::error::ShardsError;
use crate::events::writes_lost;
use crate::keys;
use crate::migration::{ImportProcess, Job, Migrations};
use crate::model::{Cluster, Node, Shard};

pub(super) fn changing_master(index: usize) -> Message {
    message!("cluster-shard-changing-master", "shard {index} is changing its master")
}

/// Why no slots move from or to a shard whose master has lost writes that a replica still has. A failover to that
/// replica could no longer bring back the keys of slots that have left, and would lose those that have arrived.
pub(super) fn undecided_loss(cluster: &Cluster, index: usize) -> Option<Message> {
    let replica = cluster.shards[index].loss.as_ref()?.kept_by.as_ref()?;
    Some(message!(
        "cluster-loss-undecided",
        "shard {index} has lost writes that {replica} still has: it waits for a failover, or for the loss to be accepted"
    ))
}

impl Migrator<'_> {
    /// Returns why a migration must wait, if the shard's master is new or has restarted and the leader has not yet
    /// checked it for data loss.
    pub(super) async fn unchecked(&self, cluster: &Cluster, index: usize) -> Option<Message> {
        let master = cluster.shards[index].master()?;
        let probe = self.nodes.probe(cluster, master).await.ok()?;
        let readings = Readings::load(self.store, self.cluster_ref).await;
        let is_new =
            cluster.shards[index].replaced.is_some() || master.was_restarted_since_added(&probe);
        if is_new && readings.of(&master.id).is_none() {
            return Some(changing_master(index));
        }
        readings.unchecked(master, &probe)
    }

    /// Restricts a transfer to the processes whose data the leader has checked, or says why it must wait.
    ///
    /// Each look at a Redis or Valkey migration moves keys and slots. A source that has restarted without its keys would
    /// hand its slots over empty, and the replica that has the keys would then drop them. Keys that went to such a target
    /// would be lost when its replica takes over.
    pub(super) async fn keep_to_checked_processes(
        &self,
        cluster: &Cluster,
        ends: &mut Endpoints,
    ) -> Result<(), Message> {
        let readings = Readings::load(self.store, self.cluster_ref).await;
        // The cluster is read again after the readings, which also get a restarted master's process once it is replaced.
        let now = self.store.here(self.cluster_ref).await.ok().flatten();
        let Transfer { source, source_id, target, target_id, .. } = &mut ends.transfer;
        for (index, id, access) in [(ends.from, source_id, source), (ends.to, target_id, target)] {
            let master = now.as_ref().and_then(|it| it.document.shard_of(id)?.master());
            let reading = readings.of(id);
            let is_new = cluster.shards[index].replaced.is_some() && reading.is_none();
            if is_new || master.is_none_or(|it| it.id != *id) {
                return Err(changing_master(index));
            }
            undecided_loss(cluster, index).map_or(Ok(()), Err)?;
            access.process = reading.and_then(|it| it.process);
        }
        Ok(())
    }

    /// Returns a reason to delay a migration if one of its Kvrocks masters has an old topology. A source still thinks
    /// that it owns the slots that it last sent away, and another migration would unblock writes to them. Either end
    /// would forget the step if the topology reached it just as the step ends.
    pub(super) async fn outdated(&self, cluster: &Cluster, index: usize) -> Option<Message> {
        let master = cluster.shards[index].master().filter(|_| !cluster.uses_gossip())?;
        let state = self.nodes.probe(cluster, master).await.ok()?.cluster_state;
        matches!(state, ClusterState::At(version) if version < cluster.version).then(|| {
            message!(
                "cluster-source-lacks-topology",
                "{addr} does not have the current topology yet",
                addr = master.addr
            )
        })
    }

    /// If the shard's master does not serve clients yet, as in the first seconds of a new shard, returns a message that
    /// explains why the migration must wait.
    pub(super) async fn unready(&self, cluster: &Cluster, index: usize) -> Option<Message> {
        let master = cluster.shards[index].master().filter(|_| cluster.uses_gossip())?;
        let addr = &master.addr;
        if self.nodes.probe(cluster, master).await.ok()?.is_cluster_down {
            return Some(message!(
                "cluster-target-answers-clusterdown",
                "its target {addr} answers CLUSTERDOWN"
            ));
        }
        // A master that has not met the new owner of a slot finds that slot unserved, and answers CLUSTERDOWN.
        let is_new = cluster.shards[index].slots.is_empty();
        let others =
            Vec::from_iter(cluster.shards.iter().filter_map(Shard::master).filter(|_| is_new));
        let views =
            join_all(Vec::from_iter(others.iter().map(|it| self.nodes.peers(cluster, it)))).await;
        let (other, _) = others
            .iter()
            .zip(views)
            .find(|(_, peers)| !peers.is_empty() && peers.iter().all(|it| it.id != master.id))?;
        Some(message!(
            "cluster-master-not-know-target",
            "{other} does not know its target {addr} yet",
            other = other.addr
        ))
    }

    /// Clears leftover *importing* states at the target by sending it the topology, so that a new migration does not
    /// mistake those slots for half moved. Redis marks a slot as *importing* if it finds old keys of that slot at
    /// startup.
    pub(super) async fn close_leftovers(
        &self,
        cluster: &Cluster,
        job: &Job,
        target: &Node,
    ) -> Result<(), ShardsError> {
        let is_new = cluster.uses_gossip() && job.started_at_ms.is_none();
        if is_new && self.nodes.open_slots(cluster, target).await.overlaps(job.slots) {
            let desired = self.nodes.desired(self.cluster_ref, cluster).await;
            self.nodes.push(self.cluster_ref, &desired, target, false).await?;
        }
        Ok(())
    }

    /// During a migration, keeps the source shard's replicas out of the cluster's own failover elections. An elected
    /// replica would serve a half-moved slot as if it had all keys. When Portolan promotes a replica itself, it
    /// restores the slot's MIGRATING state. The replicas may take part again once they get a topology after the
    /// migration.
    pub(super) async fn keep_replicas_from_elections(
        &self,
        cluster: &Cluster,
        job: &Job,
        index: usize,
    ) {
        let nodes = cluster.shards[index].nodes.iter();
        let is_due = |it: &&Node| {
            it.role == Role::Slave && !(it.is_kept_from_elections && job.slots_done > 0)
        };
        for replica in nodes.filter(is_due) {
            // Ignore a failure to disable the replica's automatic failover. At worst it is promoted during the
            // migration, and keys that then exist at both shards are reported as conflicts.
            let _ = self.nodes.keep_from_elections(self.cluster_ref, cluster, replica, true).await;
        }
    }

    /// The process id and sequence number of a Kvrocks migration's target master, for detecting its restart later.
    /// `None` for Redis and Valkey, or if the master does not answer.
    pub(super) async fn receiver(&self, cluster: &Cluster, index: usize) -> Option<ImportProcess> {
        let master = cluster.shards[index].master().filter(|_| !cluster.uses_gossip())?;
        let probe = self.nodes.probe(cluster, master).await.ok()?;
        Some(ImportProcess {
            id: master.id.clone(),
            process: probe.process,
            sequence: probe.sequence,
        })
    }

    /// Whether a migration attempt is ending with a known outcome: it has succeeded, or its source master reports that
    /// it has failed.
    pub(super) async fn has_known_end(
        &self,
        cluster: &Cluster,
        job: &Job,
        next: &NextStep,
    ) -> bool {
        let has_failed = async {
            let (_, transfer) =
                self.transfer_of(cluster, job).filter(|_| job.state.is_under_way())?;
            let last = self.nodes.door(cluster).poll_migration(&transfer);
            let last = self.nodes.in_time(cluster, last).await.ok()??;
            let is_ours =
                job.source.as_ref() == Some(&transfer.source_id) && last.slots == transfer.slots;
            Some(is_ours && last.state == MigrationState::Failed)
        };
        match next {
            _ if job.receiver.is_none() => false,
            NextStep::Move { .. } => true,
            NextStep::Retry(_) | NextStep::GiveUp(_) => has_failed.await == Some(true),
            _ => false,
        }
    }

    /// Reports that writes may be lost if a migration attempt's outcome is unknown. That happens when both its source
    /// and its target master were restarted or replaced. Returns whether the migration queue has changed.
    pub(super) async fn settle_attempts(
        &self,
        cluster: &Cluster,
        stored: &Stored<Migrations>,
    ) -> Result<bool, ShardsError> {
        let (mut queue, mut events) = (stored.document.clone(), vec![]);
        for job in queue.jobs.iter_mut().filter(|job| !job.state.is_under_way()) {
            let (Some(was), Some(to)) = (&job.receiver, cluster.index_of(job.target)) else {
                job.receiver = None;
                continue;
            };
            let Some(is) = self.receiver(cluster, to).await else {
                continue;
            };
            // The migration's target master has restarted. Do not count its writes as lost until the leader has checked
            // its data. If it came back empty, a replica that still has those writes may yet replace it.
            if is.sequence <= was.sequence
                && is.process != was.process
                && self.unchecked(cluster, to).await.is_some()
            {
                continue;
            }
            let writes = is.sequence.saturating_sub(was.sequence);
            // A master that was replaced and has taken over again has forgotten the slots, too.
            let was_replaced =
                job.steps.current.is_some_and(|it| cluster.shards[to].forks.newest() > it.version);
            if (was_replaced || (&is.id, &is.process) != (&was.id, &was.process)) && writes > 0 {
                let cause = message!(
                    "cluster-both-ends-migration-restarted-replaced",
                    "the target of migration {id} was restarted or replaced, and its source did not report how the attempt \
                     ended; if the slots {slots} had just arrived, what the target accepted for them is lost; otherwise nothing is lost",
                    id = job.id,
                    slots = job.in_flight()
                );
                events.push(writes_lost(
                    to,
                    &message!("cluster-up-to-writes", "up to {writes} writes"),
                    &cause,
                ));
            }
            job.receiver = None;
        }
        if queue == stored.document {
            return Ok(false);
        }
        let key = keys::migrations(self.cluster_ref);
        let txn = Txn::new().put_if(Space::Shards, &key, stored.modified, &queue);
        self.store.commit_with(self.cluster_ref, txn, &events).await?;
        Ok(true)
    }
}
