//! Follows a step until a replica of its target has it. If the target's master is replaced or restarted before that, the
//! step's keys are counted, and the missing ones are reported.

use portolan_consensus::documents::Stored;
use portolan_engine::{Depth, Probe, Role, SlotSet};
use portolan_types::{Message, message};
use tokio::time::Instant;

use super::Migrator;
use super::copies::{Goal, Patience, replicas};
use super::flight::Flight;
use super::outcome::{LostKeys, Outcome};
use crate::error::ShardsError;
use crate::migration::{Job, Migrations, Unconfirmed};
use crate::model::Cluster;

impl Unconfirmed {
    fn is_held_by(&self, master: &Probe) -> bool {
        master.id.as_ref() == Some(&self.master) && master.process == self.process
    }
}

impl Migrator<'_> {
    /// The record that follows a step which is about to begin. `None` if no replica is expected to confirm it.
    pub(super) async fn to_confirm(
        &self,
        cluster: &Cluster,
        job: &Job,
        (from, to): (usize, usize),
        flight: &Flight,
    ) -> Option<Unconfirmed> {
        let (shard, keys) = (&cluster.shards[to], flight.size().keys);
        let is_expected = !job.force && keys > 0 && !replicas(shard).is_empty();
        let master = shard.master().filter(|_| is_expected)?;
        let process = self.nodes.probe(cluster, master).await.ok()?.process;
        Some(Unconfirmed {
            slots: flight.slots,
            keys,
            source: cluster.shards[from].id,
            master: master.id.clone(),
            process,
        })
    }

    /// Why a migration has to wait until [`Migrator::settle_unconfirmed`] has counted the keys of its last step.
    pub(super) async fn uncounted(
        &self,
        cluster: &Cluster,
        job: &Job,
        index: usize,
    ) -> Option<Message> {
        let (step, master) = job.steps.unconfirmed.as_ref().zip(cluster.shards[index].master())?;
        match self.nodes.probe(cluster, master).await {
            Ok(probe) if step.is_held_by(&probe) => None,
            Ok(_) => Some(message!(
                "cluster-shard-changing-master",
                "shard {index} is changing its master"
            )),
            Err(error) => Some(message!("{addr} {error}", addr = master.addr)),
        }
    }

    /// Settles the last step of one migration that is not running, if that has become possible. Returns whether it has.
    pub(super) async fn settle_unconfirmed(
        &self,
        stored: &Stored<Cluster>,
        queue: &mut Stored<Migrations>,
    ) -> Result<bool, ShardsError> {
        let cluster = &stored.document;
        let mut settled = None;
        for job in queue.document.jobs.iter_mut().filter(|job| !job.is_running()) {
            let Some(step) = &job.steps.unconfirmed else { continue };
            let lost = match cluster.index_of(job.target) {
                Some(to) => self.count_lost(cluster, job, step, to).await,
                None => Some(None),
            };
            if let Some(lost) = lost {
                job.steps.unconfirmed = None;
                let outcome = settled.insert(Outcome::default());
                lost.into_iter().for_each(|lost| outcome.lose(lost, job, cluster));
                break;
            }
        }
        match settled {
            Some(outcome) => self.commit(stored, queue, outcome).await.map(|()| true),
            None => Ok(false),
        }
    }

    /// The keys of a step that are lost, if any. The outer `None` means that this cannot be known yet.
    async fn count_lost(
        &self,
        cluster: &Cluster,
        job: &Job,
        step: &Unconfirmed,
        to: usize,
    ) -> Option<Option<LostKeys>> {
        let shard = &cluster.shards[to];
        let probe = self.nodes.probe(cluster, shard.master()?).await.ok()?;
        if step.is_held_by(&probe) {
            let goal = Goal::of_last_step(job, shard, probe.sequence);
            let is_safe = replicas(shard).is_empty()
                || self.any_reaches(cluster, shard, &goal, Patience::Brief).await;
            return is_safe.then_some(None);
        }
        // A Kvrocks source has all keys until the slots have their new owner.
        let at_target = shard.slots.common(&step.slots.into());
        if !cluster.uses_gossip() && at_target.is_empty() {
            return Some(None);
        }
        let may_return = shard.loss.as_ref().is_some_and(|it| it.kept_by.is_some());
        if may_return
            || shard.is_switching && cluster.uses_gossip()
            || self.unchecked(cluster, to).await.is_some()
        {
            return None;
        }
        let mut found = self.count_keys(cluster, to, &step.slots.into()).await?;
        if let Some(from) = cluster.index_of(step.source) {
            found += self
                .count_keys(cluster, from, &SlotSet::from(step.slots).without(&at_target))
                .await?;
        }
        let cause = message!(
            "cluster-target-died-before-confirmation",
            "its master was replaced or restarted before a replica had confirmed the slots {slots} of migration {id}, which \
             had {had} keys and now have {found}",
            slots = step.slots,
            id = job.id,
            had = step.keys
        );
        // The count cannot show a loss if clients have created keys since the step was measured. Nor can it show the
        // writes that were sent last, which a replica lacks if it has not confirmed a step that is complete.
        let is_complete = job.steps.current.is_none();
        let old_master = shard.nodes.iter().find(|it| it.id == step.master);
        let was_lost_with_master =
            old_master.is_none_or(|it| it.role == Role::Slave && !shard.has_handed_over(it));
        let is_hidden =
            (found > step.keys || is_complete) && was_lost_with_master && !at_target.is_empty();
        Some((found < step.keys || is_hidden).then(|| LostKeys {
            shard: to,
            keys: step.keys.saturating_sub(found),
            cause,
        }))
    }

    async fn count_keys(&self, cluster: &Cluster, index: usize, slots: &SlotSet) -> Option<u64> {
        let (engine, access) = self.nodes.reach(cluster, cluster.shards[index].master()?).ok()?;
        // Redis counts the keys of a slot without measuring them. Kvrocks has to read them all.
        let depth = match cluster.uses_gossip() {
            true => Depth::Until(Instant::now()),
            false => Depth::ALL,
        };
        let mut keys = 0;
        for range in slots.ranges() {
            keys += engine
                .contents(&access, *range, depth)
                .await
                .ok()?
                .filled
                .iter()
                .map(|it| it.keys)
                .sum::<u64>();
        }
        Some(keys)
    }
}
