//! How running migrations affect a master that is their source or target.

use portolan_engine::{NodeError, SlotRange, Transfer};

use super::Nodes;
use crate::error::ShardsError;
use crate::migration::Job;
use crate::model::{Cluster, Node};
use crate::names::ClusterRef;

/// Slots that Kvrocks has moved, and that do not have their new owner yet. A handover of the master would lose their keys.
pub(crate) enum UnsettledSlots {
    /// The master has sent these slots. Fencing it would delete their keys, on its replicas too.
    Sent(SlotRange),
    /// The master has received these slots from a source that was since replaced, so only the master's process knows
    /// that they have arrived.
    Arrived(SlotRange),
}

impl Nodes {
    /// The running migrations whose source or target is `master`.
    pub(crate) async fn transfers_at(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        master: &Node,
    ) -> Result<Vec<(Job, Transfer)>, ShardsError> {
        let jobs = self.store.under_way(cluster_ref).await;
        let ours = jobs.into_iter().filter_map(|job| {
            let (from, to) = job.ends(cluster)?;
            let (source, target) = (cluster.shards[from].master()?, cluster.shards[to].master()?);
            let is_ours = source.id == master.id || target.id == master.id;
            is_ours.then(|| {
                self.transfer(cluster, &job, job.slots, source, target).map(|it| (job, it))
            })
        });
        ours.collect()
    }

    /// The migrated slots whose new owner must be stored before `master` can hand over to a replica. Fails if the
    /// master does not report whether there are any.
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
                    return Ok(Some(UnsettledSlots::Sent(job.slots)));
                }
            } else if job.source.as_ref() != Some(&transfer.source_id)
                && job.is_proven_by(engine.arrival(&transfer).await.map_err(failed)?)
            {
                return Ok(Some(UnsettledSlots::Arrived(job.slots)));
            }
        }
        Ok(None)
    }
}
