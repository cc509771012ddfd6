//! Frees migrated slots to which their new Kvrocks owner forbids writes.
//!
//! A Kvrocks node forbids writes to the slots that it sent away last. Before version 2.12, if only some of those slots
//! come back, they stay forbidden until other slots leave the node. So Portolan sends one other slot to another shard
//! and back. When that slot leaves, the ban moves from the old slots to it. When it returns, the ban ends, because the
//! whole sent range has come back. The same round trip lifts the ban at a migration's source if the target has not kept
//! the slots, and at a master that was a replica while the slots came back to its shard.

use std::collections::BTreeMap;
use std::time::Duration;

use portolan_consensus::Consistency;
use portolan_consensus::documents::Stored;
use portolan_engine::SlotRange;
use portolan_types::{Message, message};
use tokio::time::sleep;

use super::Migrator;
use super::outcome::Outcome;
use crate::error::ShardsError;
use crate::events::EventKind;
use crate::keys;
use crate::migration::{Job, JobState, Migrations};
use crate::model::{Cluster, Shard, ShardTraits};

/// The pause between two looks for new masters.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// A workaround for Kvrocks that migrates one slot to another shard and back. A Kvrocks node refuses writes to the
/// slots that it last migrated away, even after it owns them again. Migrating a different slot away lifts that block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Detour {
    pub(super) slot: SlotRange,
    /// The id of the shard that holds the slot during its round trip.
    pub(super) there: u64,
    pub(super) back: u64,
}

impl Detour {
    /// Puts both migrations in front of all others.
    pub(super) fn queue(self, queue: &mut Migrations) {
        queue.add_first(self.slot, self.back);
        queue.add_first(self.slot, self.there);
    }
}

/// Picks a slot outside of the ranges `taken` to move from the shard at `index` to another shard and back. `None` if
/// there is no such slot or no other shard.
pub(super) fn detour(
    cluster: &Cluster,
    index: usize,
    taken: impl IntoIterator<Item = SlotRange>,
) -> Option<Detour> {
    let back = &cluster.shards[index];
    let is_ready = |traits: &ShardTraits| !traits.draining;
    let others = cluster.shards.iter().filter(|shard| shard.id != back.id);
    let there = others.clone().find(|shard| is_ready(&shard.traits)).or(others.clone().next())?;
    let free = taken.into_iter().fold(back.slots.clone(), |free, it| free.without(&it.into()));
    let slot = free.iter().next().and_then(SlotRange::single)?;
    Some(Detour { slot, there: there.id, back: back.id })
}

pub(super) fn write_forbidden_text(job: &Job, detour: Option<&Detour>) -> Message {
    let what = message!(
        "cluster-new-owner-slots-forbids-writes",
        "the new owner of slots {slots} forbids writes to them, because it once sent them away together with \
         others",
        slots = job.slots
    );
    with_remedy(&what, detour)
}

fn with_remedy(what: &Message, detour: Option<&Detour>) -> Message {
    match detour {
        Some(Detour { slot, .. }) => {
            message!(
                "cluster-slot-leaves-comes-back-frees",
                "{what}: slot {slot} leaves it and comes back, which frees them"
            )
        }
        None => message!(
            "cluster-restart-migrate-any-other-slot",
            "{what}: restart it, or migrate any other slot away from it"
        ),
    }
}

impl Migrator<'_> {
    /// Frees the slots to which a master forbids writes after a failover. It never ends.
    pub(in crate::control) async fn free_new_masters(&self) {
        let (mut examined, mut settled_at) = (BTreeMap::new(), None);
        loop {
            sleep(LOOK_EVERY).await;
            if let Ok(revision) = self.store.revision(self.cluster_ref).await
                && revision != settled_at
                && Box::pin(self.examine_new_masters(&mut examined)).await.unwrap_or(false)
            {
                settled_at = revision;
            }
        }
    }

    /// `examined` has the version of the last failover that was examined, for the id of each shard. Returns whether none is
    /// left.
    async fn examine_new_masters(
        &self,
        examined: &mut BTreeMap<u64, u64>,
    ) -> Result<bool, ShardsError> {
        // The queue is read first, so that the cluster has the new owners of all migrations that it lists as ended.
        let key = keys::migrations(self.cluster_ref);
        let queue: Option<Stored<Migrations>> = self.store.load(&key, Consistency::Stale).await?;
        let Some(mut queue) = queue else {
            return Ok(true);
        };
        let stored = self.store.here(self.cluster_ref).await?;
        let Some(stored) =
            stored.filter(|it| !it.document.uses_gossip() && !it.document.is_watched)
        else {
            return Ok(true);
        };
        let (cluster, mut is_settled) = (&stored.document, true);
        for (index, shard) in cluster.shards.iter().enumerate() {
            let failover = shard.forks.newest();
            let is_new = failover > examined.get(&shard.id).copied().unwrap_or(0);
            let Some(master) = shard.master().filter(|_| is_new) else { continue };
            let asked = async {
                let (engine, access) = self.nodes.reach(cluster, master)?;
                let forbidden = engine.write_forbidden_slots(&access, &shard.slots);
                self.nodes.in_time(cluster, forbidden).await
            };
            match asked.await {
                Ok(None) => drop(examined.insert(shard.id, failover)),
                Ok(Some(slots)) if !is_being_freed(&queue.document, shard, slots) => {
                    let running = queue.document.jobs.iter().filter(|it| it.is_running());
                    let detour = detour(cluster, index, running.map(|it| it.slots).chain([slots]));
                    let what = message!(
                        "cluster-new-master-forbids-writes",
                        "{addr}, the new master of shard {index}, forbids writes to slots {slots}, because it once sent them away",
                        addr = master.addr
                    );
                    let text = with_remedy(&what, detour.as_ref());
                    if let Some(detour) = detour {
                        detour.queue(&mut queue.document);
                    }
                    let events = vec![(EventKind::MigrationFailed, text)];
                    self.commit(&stored, &queue, Outcome { events, ..Outcome::default() }).await?;
                    // A detour can be cancelled, so its master is asked until it takes writes. Without one, the event
                    // has left the remedy to the operator.
                    if detour.is_none() {
                        examined.insert(shard.id, failover);
                    }
                    return Ok(false);
                }
                Ok(Some(_)) | Err(_) => is_settled = false,
            }
        }
        Ok(is_settled)
    }
}

/// Whether a migration will end a master's ban on writes to `forbidden`. A step forbids writes to its own slots for a
/// moment. A detour that has not yet left shows as a migration to the shard that has its slot. That one stays queued if
/// the way out fails, so the operator gets one failed migration, and not a new one each time.
fn is_being_freed(queue: &Migrations, shard: &Shard, forbidden: SlotRange) -> bool {
    queue.jobs.iter().any(|job| match job.state {
        JobState::Queued | JobState::Paused => {
            job.target == shard.id && shard.slots.contains(job.slots)
        }
        state => state.is_under_way() && job.in_flight().overlaps(forbidden),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::samples::cluster;

    #[test]
    fn a_detour_sends_a_slot_that_is_not_forbidden_away_and_back() {
        let mut cluster = cluster(2, 1);
        let mut queue = Migrations::default();
        let id = queue.add("5".parse().unwrap(), 0, false);
        let job = queue.get_mut(id).unwrap().clone();
        let shut = "0-9".parse().unwrap();
        let found = detour(&cluster, 0, [shut, job.slots]).unwrap();
        assert_eq!((found.there, found.back), (1, 0));
        assert_eq!(found.slot.to_string(), "10");
        assert!(write_forbidden_text(&job, Some(&found)).contains("slot 10 leaves it"));

        let rest = cluster.shards[0].slots.without(&job.slots.into());
        cluster.move_slots(&rest, 0, 1);
        assert_eq!(detour(&cluster, 0, [shut, job.slots]), None, "it has no other");
        assert!(write_forbidden_text(&job, None).contains("restart it"));
    }

    #[test]
    fn a_ban_is_left_only_to_a_step_under_way_or_to_an_open_detour() {
        let cluster = cluster(2, 1);
        let shut = "0-9".parse().unwrap();
        let is_left = |queue: &Migrations| is_being_freed(queue, &cluster.shards[0], shut);
        let mut queue = Migrations::default();
        queue.add("5".parse().unwrap(), 1, false);
        for (state, expected) in [
            (JobState::Running, true),
            (JobState::Queued, false),
            (JobState::Failed, false),
            (JobState::Paused, false),
        ] {
            queue.jobs[0].enter(state);
            assert_eq!(is_left(&queue), expected, "{state:?}");
        }

        detour(&cluster, 0, [shut]).unwrap().queue(&mut queue);
        assert!(is_left(&queue));
        queue.jobs.range_mut(..2).for_each(|job| job.enter(JobState::Cancelled));
        assert!(!is_left(&queue));
    }
}
