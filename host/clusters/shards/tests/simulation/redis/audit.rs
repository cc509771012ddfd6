//! Accounts for the acknowledged writes once a cluster has come to rest. The `ledger` says which may be missing.

use std::collections::BTreeSet;

use portolan_engine::{SlotRange, hash_slot};
use portolan_shards::EventKind;

use super::journal::StoredEvent;
use super::ledger::{Acknowledged, Covers};
use super::stage::RedisStage;

/// The acknowledged writes whose key is missing at the master that owns its slot. Each comes with the index of that
/// master's shard.
fn missing(stage: &RedisStage) -> Vec<(usize, Acknowledged)> {
    let cluster = stage.journal.cluster();
    let masters = (0..cluster.shards.len()).map(|shard| stage.master(shard).unwrap());
    let contents = Vec::from_iter(masters.map(|master| stage.world.contents(master)));
    let owner = |key: &str| cluster.owner(SlotRange::single(hash_slot(key)).unwrap()).unwrap();
    let writes =
        std::mem::take(&mut stage.ledger.lock().writes).into_iter().map(|it| (owner(&it.key), it));
    let (kept, missing): (Vec<_>, _) =
        writes.partition(|(shard, it)| contents[*shard].contains_key(&*it.key));
    stage.count("writes kept", kept.len());
    missing
}

/// Checks that `writes` is empty. Otherwise the error starts with `what`, and gives their number and the first and last
/// write.
fn none(stage: &RedisStage, writes: &[(usize, Acknowledged)], what: &str) -> Result<(), String> {
    let describe = |Acknowledged { key, by, at, dropped }: &_| {
        let dropped = dropped.as_ref().map(|(at, holders)| (stage.trace.ms(*at), holders));
        format!("{key} ({by}, {} ms, dropped {dropped:?})", stage.trace.ms(*at))
    };
    match writes.first().zip(writes.last()) {
        Some(((_, first), (_, last))) => Err(format!(
            "{what} {} writes, from {} to {}",
            writes.len(),
            describe(first),
            describe(last)
        )),
        None => Ok(()),
    }
}

pub(super) fn nothing_is_lost(stage: &RedisStage) -> Result<(), String> {
    none(stage, &missing(stage), "a short fault has caused the loss of")?;
    match stage.journal.events().iter().find(|it| it.kind == EventKind::WritesLost) {
        Some(event) => Err(format!("a loss is reported that did not happen: {}", event.text)),
        None => Ok(()),
    }
}

pub(super) fn no_loss_is_silent(stage: &RedisStage) -> Result<(), String> {
    let (events, mut silent) = (stage.journal.events(), vec![]);
    let mut covers = Covers::default();
    // The newest writes come first, because they have the fewest events to choose from.
    for (owner, write) in missing(stage).into_iter().rev() {
        let first_owner =
            stage.servers().iter().position(|it| *it == write.by).unwrap() / stage.layout.per_shard;
        // A lost write must be followed by a warning event about its shard. If its slot was migrated, an event about
        // any shard will do, because the write may have been lost at any of them.
        let shards =
            match stage.journal.jobs().iter().any(|job| job.slots.overlaps(slot_of(&write))) {
                true => BTreeSet::from_iter(0..stage.layout.shards),
                false => BTreeSet::from([owner, first_owner]),
            };
        let is_about = |it: &StoredEvent| {
            shards.iter().any(|shard| it.text.contains(&format!("shard {shard}")))
        };
        let about = Vec::from_iter(events.iter().enumerate().filter(|(_, it)| is_about(it)));
        match stage.ledger.lock().excuse(&write, &about, &mut covers) {
            Some(excuse) => stage.count(excuse, 1),
            None => silent.push((owner, write)),
        }
    }
    none(stage, &silent, "no event tells of the loss of")
}

fn slot_of(write: &Acknowledged) -> SlotRange {
    SlotRange::single(hash_slot(&write.key)).unwrap()
}
