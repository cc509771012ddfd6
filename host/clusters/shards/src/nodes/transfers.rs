//! How running migrations affect a master that is their source or target.

use std::time::Duration;

use portolan_engine::{Arrival, ClusterState, NodeError, SlotRange, Transfer};
use portolan_types::message;
use tokio::time::{Instant, sleep};

use super::Nodes;
use crate::error::ShardsError;
use crate::migration::{Circumstances, Job, JobState, Migrations};
use crate::model::{Cluster, Node};
use crate::names::ClusterRef;

/// How long a topology waits for the end of a step.
const END_OF_STEP: Duration = Duration::from_secs(2);
const LOOK_AGAIN: Duration = Duration::from_millis(10);

/// A slot migration has finished, but the slots' new owner is not stored yet. This says whether a Kvrocks master has
/// sent or received those slots. A planned failover at that moment would lose their keys.
pub(crate) enum UnsettledSlots {
    /// The master has migrated these slots to another shard. A failover now is unsafe, because it sends the master a
    /// new topology to block its writes. Kvrocks would then delete the migrated keys, on the replicas too.
    Sent(SlotRange),
    /// The master has received these slots. If the master that sent them is replaced too, the only record of their
    /// arrival is in this master's memory.
    Arrived(SlotRange),
}

impl Nodes {
    /// Finds out what an operator's action on a cluster's migrations depends on.
    pub(crate) async fn circumstances(
        &self,
        cluster: &Cluster,
        queue: &Migrations,
    ) -> Circumstances {
        let now_ms = self.store.group.now_ms();
        let mut around = Circumstances {
            is_watched: cluster.is_watched,
            can_stop: cluster.engine.can_stop_migrations(),
            is_after_hours: cluster
                .automatic
                .as_ref()
                .is_some_and(|it| !it.is_within_hours(now_ms)),
            ..Circumstances::default()
        };
        let retried = queue
            .jobs
            .iter()
            .filter(|job| job.state == JobState::Queued && job.steps.current.is_some());
        for job in retried.filter(|_| cluster.uses_gossip()) {
            if let Some(target) =
                cluster.index_of(job.target).and_then(|to| cluster.shards[to].master())
            {
                self.open_slots(cluster, target)
                    .await
                    .ranges()
                    .iter()
                    .for_each(|it| around.open_slots.insert(*it));
            }
        }
        around
    }

    /// The steps under way whose source or target is `master`.
    pub(crate) async fn transfers_at(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        master: &Node,
    ) -> Result<Vec<(Job, Transfer)>, ShardsError> {
        let jobs = self.store.jobs(cluster_ref).await;
        let ours = jobs.into_iter().filter(|job| job.state.is_under_way()).filter_map(|job| {
            let (from, to) = job.ends(cluster)?;
            let (source, target) = (cluster.shards[from].master()?, cluster.shards[to].master()?);
            let is_ours = source.id == master.id || target.id == master.id;
            is_ours.then(|| {
                self.transfer(cluster, job.attempts, job.in_flight(), source, target)
                    .map(|it| (job, it))
            })
        });
        ours.collect()
    }

    /// The slots, if any, that `master` has just sent or received in a migration and whose new owner is not stored yet.
    /// A planned failover must wait until the new owner is stored, or the slots' keys could be lost. Fails if the
    /// master cannot be queried.
    pub(crate) async fn unsettled_slots(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        master: &Node,
    ) -> Result<Option<UnsettledSlots>, ShardsError> {
        let engine = self.engine(cluster);
        let failed = |error: NodeError| ShardsError::node(&master.addr)(error);
        for (job, transfer) in self.transfers_at(cluster_ref, cluster, master).await? {
            if transfer.source_id == master.id {
                if engine.was_sent(&transfer).await.map_err(failed)? {
                    return Ok(Some(UnsettledSlots::Sent(transfer.slots)));
                }
            } else if job.is_proven_by(engine.arrival(&transfer).await.map_err(failed)?) {
                return Ok(Some(UnsettledSlots::Arrived(transfer.slots)));
            }
        }
        Ok(None)
    }

    /// Delays the topology `cluster` for a Kvrocks master until its step has ended. Any topology makes both ends forget
    /// that the slots have moved, so one that arrives just after the last key would have the source serve stale values.
    /// The migration calls a long step off for this. Returns whether the topology is still the newest.
    pub(super) async fn await_end_of_step(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        master: &Node,
        force: bool,
    ) -> Result<bool, ShardsError> {
        let state = self
            .probe(cluster, master)
            .await
            .map_err(ShardsError::node(&master.addr))?
            .cluster_state;
        if !matches!(state, ClusterState::At(version) if force || version < cluster.version) {
            return Ok(true);
        }
        let deadline = Instant::now() + END_OF_STEP;
        while let Some((job, arrival)) = self.step_at(cluster_ref, cluster, master).await? {
            match (Instant::now() > deadline, arrival) {
                (false, _) => sleep(LOOK_AGAIN).await,
                (true, Arrival::Served) => {
                    return Err(ShardsError::Unavailable(message!(
                        "cluster-gets-topology-after-handover",
                        "it gets its topology when the slots {slots} of migration {id} have their new owner",
                        slots = job.in_flight(),
                        id = job.id
                    )));
                }
                // The step of an old server cannot be called off, and clients need the topology.
                (true, _) => break,
            }
        }
        Ok(self
            .store
            .here(cluster_ref)
            .await?
            .is_none_or(|it| it.document.version == cluster.version))
    }

    /// The step under way at a master, and what its target says of it. `None` if the step cannot succeed any more,
    /// because its target does not answer or one of its masters is new.
    async fn step_at(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        master: &Node,
    ) -> Result<Option<(Job, Arrival)>, ShardsError> {
        for (job, transfer) in self.transfers_at(cluster_ref, cluster, master).await? {
            let is_same = job.source.as_ref() == Some(&transfer.source_id)
                && job.receiver.as_ref().is_none_or(|it| it.id == transfer.target_id);
            match self.in_time(cluster, self.engine(cluster).arrival(&transfer)).await {
                Ok(arrival) if is_same || arrival == Arrival::Served => {
                    return Ok(Some((job, arrival)));
                }
                _ => {}
            }
        }
        Ok(None)
    }
}
