//! A Kvrocks source that forgets what it has sent.
//!
//! Only its process knows that it must refuse writes to slots whose keys have left. If it is restarted or replaced
//! before it has the new topology, it accepts writes that the target never gets. Sending the slots again would overwrite
//! what the target has accepted meanwhile. So this cannot be repaired, and the operator is told.

use portolan_consensus::Txn;
use portolan_consensus::documents::until_settled;
use portolan_engine::Transfer;

use crate::error::ShardsError;
use crate::events::EventKind;
use crate::migration::Job;
use crate::model::Cluster;
use crate::names::Place;
use crate::shards::Shards;

impl Shards {
    /// Asks the source of slots that have just got their new owner. `before` is the topology without that change.
    pub(super) async fn warn_if_forgotten(
        &self,
        place: &Place,
        before: &Cluster,
        job: &Job,
    ) -> Result<(), ShardsError> {
        if job.slot_only || before.engine.hands_over() {
            return Ok(());
        }
        let master = |shard: Option<usize>| before.shards[shard?].master();
        let ends = (
            master(before.owner(job.slots)),
            master(before.index_of(job.target)),
        );
        let (Some(source), Some(target)) = ends else {
            return Ok(());
        };
        let transfer = Transfer {
            slots: job.slots,
            source: self.secrets.access(source)?,
            source_id: source.id.clone(),
            target: self.secrets.access(target)?,
            target_id: target.id.clone(),
            attempts: job.attempts,
        };
        if self.engines.of(before.engine).was_sent(&transfer).await == Ok(true) {
            return Ok(());
        }
        let text = format!(
            "{} does not confirm that it has sent the slots {}: if it was restarted or replaced after their \
             keys had left, writes to them that it accepts until it has the new topology are missing at {}",
            source.addr, job.slots, target.addr
        );
        let events = [(EventKind::Conflict, text)];
        until_settled(|| self.commit_with(place, Txn::new(), &events))
            .await
            .map(drop)
    }
}
