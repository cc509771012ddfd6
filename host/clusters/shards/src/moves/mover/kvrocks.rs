//! What a Kvrocks cluster needs apart from the steps: detours, and its setting to save the topology.
//!
//! A Kvrocks node forbids writes to the slots that it sent away last. Before version 2.12, if only some of those slots
//! come back, they stay forbidden until other slots leave the node. So Portolan sends one other slot to another shard
//! and back. When that slot leaves, the ban moves from the old slots to it. When it returns, the ban ends, because the
//! whole sent range has come back. The same round trip lifts the ban at a migration's source if the target has not kept
//! the slots, and at a master that was a replica while the slots came back to its shard.

use std::collections::BTreeMap;
use std::time::Duration;

use portolan_consensus::documents::Stored;
use portolan_engine::{ClusterState, SlotRange};
use portolan_types::{Message, message};
use tokio::time::sleep;

use super::Mover;
use crate::error::ShardsError;
use crate::events::EventKind;
use crate::model::{Cluster, Node, Shard};
use crate::moves::{Job, JobState, Migrations};

/// The pause between two looks for new masters.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// One slot that goes to another shard and back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Detour {
    slot: SlotRange,
    /// The id of the shard that holds the slot during its round trip.
    there: u64,
    back: u64,
}

impl Detour {
    /// Picks a slot of the shard at `index` that is neither excluded nor in the ranges `taken`. `None` if there is no such
    /// slot or no other shard.
    pub(super) fn from(
        cluster: &Cluster,
        index: usize,
        taken: impl IntoIterator<Item = SlotRange>,
    ) -> Option<Self> {
        let back = &cluster.shards[index];
        let others = cluster.shards.iter().filter(|shard| shard.id != back.id);
        let there = others.min_by_key(|it| (it.nodes.len() < 2, it.traits.draining))?;
        let free = back
            .slots
            .without(&cluster.settings.excluded_slots)
            .without(&Vec::from_iter(taken).into());
        let slot = free.iter().next().and_then(SlotRange::single)?;
        Some(Self { slot, there: there.id, back: back.id })
    }

    /// The next slot for a migration that is the way out of a detour, if its own cannot be sent.
    pub(super) fn slot_after(
        job: &Job,
        cluster: &Cluster,
        queue: &Migrations,
    ) -> Option<SlotRange> {
        let back = &cluster.shards
            [cluster.index_of(queue.jobs.iter().find(|it| is_way_back(it, job))?.target)?];
        let taken = queue.jobs.iter().filter(|it| !it.state().is_over()).map(|it| it.slots);
        let free = back
            .slots
            .without(&cluster.settings.excluded_slots)
            .without(&Vec::from_iter(taken).into());
        free.iter().find(|it| *it > job.slots.last()).and_then(SlotRange::single)
    }

    /// Gives the way back of a detour the slot that its way out has now.
    pub(super) fn follow(queue: &mut Migrations, before: &Job, slots: SlotRange) {
        queue.jobs.iter_mut().filter(|it| is_way_back(it, before)).for_each(|it| it.slots = slots);
    }

    /// Puts both migrations in front of all others.
    pub(super) fn queue(self, queue: &mut Migrations) {
        queue.add_first(self.slot, self.back);
        queue.add_first(self.slot, self.there);
    }
}

/// Whether two migrations are a detour that has not begun. No others that wait have the same slots.
fn is_way_back(back: &Job, out: &Job) -> bool {
    back.slots == out.slots
        && back.id + 1 == out.id
        && [back, out].iter().all(|it| it.is_pending() && it.started_at_ms.is_none())
}

pub(super) fn forbids_moved_slots(job: &Job, detour: Option<Detour>) -> Message {
    let what = message!(
        "cluster-new-owner-slots-forbids-writes",
        "the new owner of slots {slots} forbids writes to them, because it once sent them away together with \
         others",
        slots = job.slots
    );
    with_remedy(&what, detour)
}

fn with_remedy(what: &Message, detour: Option<Detour>) -> Message {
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

impl Mover<'_> {
    /// Has the masters that are no longer the source of a migration save their topology again, once they have the current one.
    pub(super) async fn restore_persistence(
        &self,
        stored: &Stored<Cluster>,
        queue: &Migrations,
    ) -> Result<(), ShardsError> {
        let (cluster, mut after) = (&stored.document, None);
        let is_sending = |node: &Node| {
            queue.jobs.iter().any(|job| job.is_running() && job.source.as_ref() == Some(&node.id))
        };
        for (_, node) in Vec::from_iter(
            cluster.nodes().filter(|(_, it)| it.is_volatile && !it.is_down() && !is_sending(it)),
        ) {
            let probe = self.nodes.probe(cluster, node).await;
            if probe.is_ok_and(|it| it.cluster_state == ClusterState::At(cluster.version))
                && self.nodes.door(cluster).persist_topology(node, true).await.is_ok()
            {
                after
                    .get_or_insert_with(|| cluster.clone())
                    .change_node(&node.id, |it| it.is_volatile = false);
            }
        }
        match after {
            Some(after) => self.store.amend(self.cluster_ref, stored, after, &[]).await.map(drop),
            None => Ok(()),
        }
    }

    /// Frees the slots to which a master forbids writes after a failover. It never ends.
    pub(crate) async fn free_new_masters(&self) {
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
        let loaded = self.load().await?;
        let Some((stored, mut queue)) =
            loaded.filter(|(it, _)| !it.document.uses_gossip() && !it.document.is_watched)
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
                    let detour =
                        Detour::from(cluster, index, running.map(|it| it.slots).chain([slots]));
                    let what = message!(
                        "cluster-new-master-forbids-writes",
                        "{addr}, the new master of shard {index}, forbids writes to slots {slots}, because it once sent them away",
                        addr = master.addr
                    );
                    let text = with_remedy(&what, detour);
                    if let Some(detour) = detour {
                        detour.queue(&mut queue.document);
                    }
                    self.commit(&stored, &queue, None, &[(EventKind::MigrationFailed, text)])
                        .await?;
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
    queue.jobs.iter().any(|job| match job.state() {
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
        let found = Detour::from(&cluster, 0, [shut, job.slots]).unwrap();
        assert_eq!((found.there, found.back), (1, 0));
        assert_eq!(found.slot.to_string(), "10");
        assert!(forbids_moved_slots(&job, Some(found)).contains("slot 10 leaves it"));

        cluster.settings.excluded_slots = "10-19".parse::<SlotRange>().unwrap().into();
        assert_eq!(Detour::from(&cluster, 0, [shut]).unwrap().slot.to_string(), "20");

        let rest = cluster.shards[0].slots.without(&job.slots.into());
        cluster.move_slots(&rest, 0, 1);
        assert_eq!(Detour::from(&cluster, 0, [shut, job.slots]), None, "it has no other");
        assert!(forbids_moved_slots(&job, None).contains("restart it"));
    }

    #[test]
    fn a_detour_goes_on_to_a_slot_that_no_other_migration_has() {
        let (cluster, mut queue) = (cluster(2, 1), Migrations::default());
        let [first, later] = ["0-9", "11-19"].map(|it| it.parse().unwrap());
        queue.add(first, 1, false);
        queue.add(later, 1, false);
        Detour::from(&cluster, 0, [first]).unwrap().queue(&mut queue);
        let next =
            Vec::from_iter(queue.jobs.iter().map(|it| Detour::slot_after(it, &cluster, &queue)));
        assert_eq!(next, [SlotRange::single(20), None, None, None]);
        let out = queue.jobs[0].clone();
        Detour::follow(&mut queue, &out, next[0].unwrap());
        assert_eq!(queue.jobs[1].slots.to_string(), "20");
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

        Detour::from(&cluster, 0, [shut]).unwrap().queue(&mut queue);
        assert!(is_left(&queue));
        queue.jobs.range_mut(..2).for_each(|job| job.enter(JobState::Cancelled));
        assert!(!is_left(&queue));
    }
}
