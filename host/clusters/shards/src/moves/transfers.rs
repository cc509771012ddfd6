//! How running migrations affect a master that is their source or target.

use std::time::Duration;

use portolan_engine::{Arrival, ClusterState, Method, NodeAccess, NodeError, SlotRange, Transfer};
use portolan_types::message;
use tokio::time::{Instant, sleep};

use crate::error::ShardsError;
use crate::model::{Cluster, Node};
use crate::moves::Job;
use crate::names::ClusterRef;
use crate::nodes::Nodes;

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
    /// The Kvrocks steps in transit whose source or target is `master`.
    pub(crate) async fn transfers_at(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        master: &Node,
    ) -> Result<Vec<(Job, Transfer)>, ShardsError> {
        let jobs = self.store.jobs(cluster_ref).await?;
        let ours = jobs
            .into_iter()
            .filter(|job| job.phase.is_in_transit() && !cluster.uses_gossip())
            .filter_map(|job| {
                let (from, to) = job.ends(cluster)?;
                let (source, target) =
                    (cluster.shards[from].master()?, cluster.shards[to].master()?);
                let is_ours = source.id == master.id || target.id == master.id;
                is_ours.then(|| {
                    self.transfer(cluster, job.in_flight(), source, target).map(|it| (job, it))
                })
            });
        ours.collect()
    }

    /// What the target of a Kvrocks step says about its slots.
    pub(crate) async fn arrival(
        &self,
        cluster: &Cluster,
        transfer: &Transfer,
    ) -> Result<Arrival, NodeError> {
        let report =
            self.report(cluster, Method::Kvrocks, &at_one_end(transfer, &transfer.target)).await;
        report.target.clone().map(|_| report.arrival(transfer.slots))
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
        let failed = |error: NodeError| ShardsError::node(&master.addr)(error);
        for (job, transfer) in self.transfers_at(cluster_ref, cluster, master).await? {
            let (is_source, slots) = (transfer.source_id == master.id, transfer.slots);
            let end =
                at_one_end(&transfer, if is_source { &transfer.source } else { &transfer.target });
            let report = self.report(cluster, Method::Kvrocks, &end).await;
            report.source.clone().and(report.target.clone()).map_err(failed)?;
            let was_there = job.step().is_some_and(|it| it.was_there);
            match (is_source, report.arrival(slots)) {
                (true, _) if report.was_sent(slots) => {
                    return Ok(Some(UnsettledSlots::Sent(slots)));
                }
                (false, Arrival::Served) => return Ok(Some(UnsettledSlots::Arrived(slots))),
                (false, Arrival::Remembered) if !was_there => {
                    return Ok(Some(UnsettledSlots::Arrived(slots)));
                }
                _ => {}
            }
        }
        Ok(None)
    }

    /// Delays the topology `cluster` for a Kvrocks master until its step has ended. Any topology makes both ends forget
    /// that the slots have moved, so one that arrives just after the last key would have the source serve stale values.
    /// The migration calls a long step off for this. Returns whether the topology is still the newest.
    pub(crate) async fn await_end_of_step(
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
                && job
                    .step()
                    .and_then(|it| it.receiver.as_ref())
                    .is_none_or(|it| it.id == transfer.target_id);
            match self.in_time(cluster, self.arrival(cluster, &transfer)).await {
                Ok(arrival) if is_same || arrival == Arrival::Served => {
                    return Ok(Some((job, arrival)));
                }
                _ => {}
            }
        }
        Ok(None)
    }
}

/// A transfer whose report is that of one end alone, so that the other end need not answer.
fn at_one_end(transfer: &Transfer, end: &NodeAccess) -> Transfer {
    Transfer { source: end.clone(), target: end.clone(), ..transfer.clone() }
}
