//! Frees migrated slots to which their new Kvrocks owner forbids writes.
//!
//! A Kvrocks node forbids writes to the slots that it sent away last. Before version 2.12, if only some of those slots
//! come back, they stay forbidden until other slots leave the node. So Portolan sends one other slot to another shard
//! and back. When that slot leaves, the ban moves from the old slots to it. When it returns, the ban ends, because the
//! whole sent range has come back. The same round trip lifts the ban at a migration's source if the target has not kept
//! the slots.

use portolan_engine::SlotRange;
use portolan_types::{Message, message};

use crate::migration::Job;
use crate::model::{Cluster, ShardTraits};

/// A workaround for Kvrocks that migrates one slot to another shard and back. A Kvrocks node refuses writes to the
/// slots that it last migrated away, even after it owns them again. Migrating a different slot away lifts that block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Detour {
    pub(super) slot: SlotRange,
    /// The id of the shard that holds the slot during its round trip.
    pub(super) there: u64,
    pub(super) back: u64,
}

/// Picks a slot to move from the shard at `index` to another shard and back. The purpose is to make the slots in
/// `forbidden` writable again. This works because Kvrocks refuses writes only to the slots that it sent away last.
/// `None` if there is no other slot or no other shard.
pub(super) fn detour(
    cluster: &Cluster,
    job: &Job,
    index: usize,
    forbidden: SlotRange,
) -> Option<Detour> {
    let back = &cluster.shards[index];
    let is_ready = |traits: &ShardTraits| !traits.draining;
    let others = cluster.shards.iter().filter(|shard| shard.id != back.id);
    let there = others.clone().find(|shard| is_ready(&shard.traits)).or(others.clone().next())?;
    let free = back.slots.without(&forbidden.into()).without(&job.slots.into());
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::migration::Migrations;
    use crate::model::samples::cluster;

    #[test]
    fn a_detour_sends_a_slot_that_is_not_forbidden_away_and_back() {
        let mut cluster = cluster(2, 1);
        let mut queue = Migrations::default();
        let id = queue.add("5".parse().unwrap(), 0, false);
        let job = queue.get_mut(id).unwrap().clone();
        let shut = "0-9".parse().unwrap();
        let found = detour(&cluster, &job, 0, shut).unwrap();
        assert_eq!((found.there, found.back), (1, 0));
        assert_eq!(found.slot.to_string(), "10");
        assert!(write_forbidden_text(&job, Some(&found)).contains("slot 10 leaves it"));

        let rest = cluster.shards[0].slots.without(&job.slots.into());
        cluster.move_slots(&rest, 0, 1);
        assert_eq!(detour(&cluster, &job, 0, shut), None, "it has no other");
        assert!(write_forbidden_text(&job, None).contains("restart it"));
    }
}
