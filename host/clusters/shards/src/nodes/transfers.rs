//! How running migrations affect a master that is their source or target.

use portolan_engine::{NodeError, SlotRange, Transfer};

use super::Nodes;
use crate::error::ShardsError;
use crate::migration::Job;
use crate::model::{Cluster, Node};
use crate::names::ClusterRef;

/// A slot migration has finished, but the slots' new owner is not stored yet. This says whether a Kvrocks master has
/// sent or received those slots. A planned failover at that moment would lose their keys.
pub(crate) enum UnsettledSlots {
    /// The master has migrated these slots to another shard. A failover now is unsafe, because it sends the master a
    /// new topology to block its writes. Kvrocks would then delete the migrated keys, on the replicas too.
    Sent(SlotRange),
    /// The master has received these slots, and the master that sent them has since been replaced. The only record of
    /// their arrival is in this master's memory.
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
