//! Finds the slots of Redis and Valkey that a move key by key has left with keys at two shards. Such a slot can only go on
//! to the shard that has some of its keys: at any other owner, those would be out of reach.
//!
//! The masters' marks are the evidence. A Redis replica does not inherit them, so the keys are also counted where a
//! migration has left a step unfinished.

use futures_util::future::join_all;
use portolan_engine::{Depth, NodeId, SlotRange, SlotSet, Topology};
use portolan_types::{Message, message};

use crate::model::{Cluster, Shard};
use crate::moves::Job;
use crate::nodes::Nodes;
use crate::nodes::migrated;

/// Slots of which a shard has some keys, although it does not own them.
pub(crate) struct HalfMoved {
    pub(crate) slots: SlotSet,
    /// The index of that shard.
    pub(crate) at: usize,
    evidence: Evidence,
}

/// What shows that a shard has keys of another's slots.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Evidence {
    /// The shard's master answers. It has such keys, or their owner sends clients to it.
    Seen,
    /// The shard's master does not answer, and the owner sends clients to it.
    Marked,
    /// The shard's master does not answer, and the owner's marks were lost in a failover.
    Lost,
}

impl HalfMoved {
    /// Those of `slots` that may not move to the shard at the index `to`, and why.
    pub(crate) fn obstacle(&self, slots: SlotRange, to: usize) -> Option<(SlotSet, Message)> {
        (self.at != to && self.slots.overlaps(slots))
            .then(|| (self.slots.common(&slots.into()), self.refusal()))
    }

    /// Why the shard at `index` may not be deleted. Deleting it is the only way to end a doubt that no server can settle.
    pub(crate) fn keeps_shard(&self, index: usize) -> Option<Message> {
        (self.at == index && self.evidence != Evidence::Lost).then(|| self.refusal())
    }

    /// Says what is half moved, and how to end that.
    fn refusal(&self) -> Message {
        let Self { slots, at, evidence } = self;
        let finish = message!(
            "cluster-finish-half-moved-slots",
            "the slots {slots} are half moved to shard {at}: first finish that with \
             `portolan migrate NS/NAME {slots} --to {at}`"
        );
        match evidence {
            Evidence::Seen => finish,
            Evidence::Marked => message!(
                "cluster-half-moved-to-silent-shard",
                "{finish}, once that shard answers. To give up its keys instead, send `CLUSTER SETSLOT SLOT STABLE` \
                 for each of these slots to their owner"
            ),
            Evidence::Lost => message!(
                "cluster-maybe-half-moved-to-silent-shard",
                "the slots {slots} may be half moved to shard {at}, which does not answer: bring it back, or delete \
                 that shard to give up its keys"
            ),
        }
    }
}

impl Nodes {
    /// The half-moved slots of a cluster, including those that a migration is moving. `jobs` are its migrations.
    pub(crate) async fn half_moved_slots(&self, cluster: &Cluster, jobs: &[Job]) -> Vec<HalfMoved> {
        if !cluster.uses_gossip() {
            return vec![];
        }
        let asked = cluster.shards.iter().map(|shard| async move {
            let (engine, access) = self.reach(cluster, shard.master()?).ok()?;
            self.in_time(cluster, engine.topology(&access)).await.ok()?
        });
        let views: Vec<Option<Topology>> = join_all(Vec::from_iter(asked)).await;
        let marks = Vec::from_iter(cluster.shards.iter().zip(&views).flat_map(|(shard, view)| {
            view.iter().flat_map(|it| &it.imports).filter(|(slot, _)| shard.slots.contains(*slot))
        }));
        // A node that starts from an old snapshot has stale keys of the slots that have left it, and marks them.
        let settled = migrated(cluster, jobs);
        let is_master =
            |id: &NodeId| cluster.shards.iter().filter_map(Shard::master).any(|it| it.id == *id);
        let mut found = vec![];
        for (at, (shard, view)) in cluster.shards.iter().zip(&views).enumerate() {
            let foreign = |slots: &SlotSet| slots.without(&shard.slots).without(&settled);
            let unfinished = |is_wanted: &dyn Fn(&Job) -> bool| {
                let ours = jobs.iter().filter(|job| job.target == shard.id && is_wanted(job));
                foreign(&Vec::from_iter(ours.filter_map(|job| Some(job.step()?.slots))).into())
            };
            let begun = unfinished(&|_| true);
            // The node that a mark names may have been replaced and removed since.
            let marked = marks.iter().filter(|(slot, id)| match cluster.shard_of(id) {
                Some(named) => named.id == shard.id,
                None => begun.contains(*slot),
            });
            let marked =
                SlotSet::from(Vec::from_iter(marked.map(|(slot, _)| *slot))).without(&shard.slots);
            let filled = match view {
                Some(view) => {
                    let doubtful = begun.union(&foreign(&view.migrating)).without(&marked);
                    self.filled_slots(cluster, shard, &doubtful).await
                }
                None => None,
            };
            let mut add = |slots, evidence| found.push(HalfMoved { slots, at, evidence });
            if let Some(filled) = filled {
                add(marked.union(&filled), Evidence::Seen);
            } else {
                let lost = unfinished(&|job| !job.source.as_ref().is_some_and(is_master));
                add(lost.without(&marked), Evidence::Lost);
                add(marked, Evidence::Marked);
            }
        }
        found.retain(|it| !it.slots.is_empty());
        found
    }

    /// Those of `slots` in which a shard's master has keys. `None` if it does not answer.
    async fn filled_slots(
        &self,
        cluster: &Cluster,
        shard: &Shard,
        slots: &SlotSet,
    ) -> Option<SlotSet> {
        let (engine, access) = self.reach(cluster, shard.master()?).ok()?;
        let mut filled = vec![];
        for range in slots.ranges() {
            let contents = engine.contents(&access, *range, Depth::COUNT_ALL).await.ok()?;
            filled.extend(contents.filled.iter().filter_map(|it| SlotRange::single(it.slot)));
        }
        Some(filled.into())
    }
}
