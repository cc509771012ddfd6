//! Accounts for the acknowledged writes once a cluster has come to rest.
//!
//! Faults may lose writes, because replication is asynchronous. The audit requires only that each lost write is
//! followed by a warning event for its shard: `writes-lost`, an automatic failover, or a master's restart. It does not
//! check the amounts that the events report.

use std::collections::BTreeSet;
use std::time::Duration;

use portolan_engine::{SlotRange, hash_slot};
use portolan_shards::EventKind;

use super::clients::Acknowledged;
use super::journal::StoredEvent;
use super::stage::RedisStage;

/// The longest time between storing a failover and the successor's takeover. The old master accepts writes meanwhile.
const TAKING_OVER: Duration = Duration::from_secs(5);

/// The acknowledged writes whose key is missing at the master that owns its slot. Each comes with the index of that
/// master's shard.
fn missing(stage: &RedisStage) -> Vec<(usize, Acknowledged)> {
    let cluster = stage.journal.cluster();
    let masters = (0..cluster.shards.len()).map(|shard| stage.master(shard).unwrap());
    let contents = Vec::from_iter(masters.map(|master| stage.world.contents(master)));
    let owner = |key: &str| cluster.owner(SlotRange::single(hash_slot(key)).unwrap()).unwrap();
    let writes =
        std::mem::take(&mut *stage.writes.lock()).into_iter().map(|it| (owner(&it.key), it));
    let (kept, missing): (Vec<_>, _) =
        writes.partition(|(shard, it)| contents[*shard].contains_key(&*it.key));
    stage.count("writes kept", kept.len());
    missing
}

/// Checks that `writes` is empty. Otherwise the error starts with `what`, and gives their number and the first and last
/// write.
fn none(stage: &RedisStage, writes: &[(usize, Acknowledged)], what: &str) -> Result<(), String> {
    let describe =
        |Acknowledged { key, by, at }: &_| format!("{key} ({by}, {} ms)", stage.trace.ms(*at));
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
    for (owner, write) in missing(stage) {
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
        let is_later = |it: &StoredEvent| {
            it.at >= write.at || it.kind == EventKind::Failover && write.at - it.at < TAKING_OVER
        };
        let later = || events.iter().filter(|it| is_later(it) && is_about(it));
        if later().any(|it| it.kind == EventKind::WritesLost) {
            stage.count("writes lost, and reported", 1);
        } else if later().any(warns_of_loss) {
            stage.count("writes lost in a reported failover or restart", 1);
        } else {
            silent.push((owner, write));
        }
    }
    none(stage, &silent, "no event tells of the loss of")
}

fn slot_of(write: &Acknowledged) -> SlotRange {
    SlotRange::single(hash_slot(&write.key)).unwrap()
}

fn warns_of_loss(event: &StoredEvent) -> bool {
    match event.kind {
        EventKind::Failover => !event.text.contains(", as requested"),
        EventKind::NodeUp => event.text.contains("was restarted"),
        _ => false,
    }
}
