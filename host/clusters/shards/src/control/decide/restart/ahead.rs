//! Finds out what a replica has that its restarted master lacks.

use portolan_engine::{DataUnit, LogComparison, Probe, Role};

use super::lineage::{Amount, Restarted};
use crate::control::decide::RoundInputs;
use crate::control::health::DataReading;
use crate::model::Node;
use crate::probed::ProbedShard;

/// By how many log entries a replica may be ahead of a master that has lost no client write. A server may log an entry
/// of its own at each start.
const OWN_ENTRIES: u64 = 8;

/// A replica with writes that its restarted master lacks.
pub(super) struct ReplicaAhead<'a> {
    pub(super) node: &'a Node,
    pub(super) probe: &'a Probe,
    pub(super) missing: Amount,
    /// The sequence number up to which the replica and its master have the same history, or 0 if unknown.
    pub(super) shared: u64,
}

/// Whether the logs show that a replica diverged from its master only after the last failover. Then the replica's extra
/// writes came from this master, and the replica lacks no earlier write.
pub(super) fn has_its_writes(
    inputs: &RoundInputs<'_>,
    shard: ProbedShard<'_>,
    node: &Node,
) -> bool {
    let forks = &shard.shard.forks;
    let began_at = forks.shared_since(forks.newest().saturating_sub(1));
    let compared = inputs.evidence(shard).comparison(node);
    // If the master was empty when last probed, only a replica can show what the master has lost.
    let known = shard.shard.master().and_then(|it| inputs.health.reading(&it.id));
    let was_empty = known.is_some_and(|it| it.sequence <= 1) && !node.needs_resync;
    matches!(compared, Some(LogComparison::Diverged { shared, .. }) if shared > began_at || was_empty)
}

/// How much data a restarted master has lost since the last probe before its restart.
pub(super) fn lost_since(
    known: &DataReading,
    now: &Probe,
    restarted: Option<Restarted<'_>>,
) -> Option<Amount> {
    match restarted {
        Some(restarted) => restarted.lost(),
        None => Some((known.sequence.saturating_sub(now.sequence), DataUnit::Writes))
            .filter(|(count, _)| *count > 0),
    }
}

/// How many writes a Kvrocks master has lost of those it had when it was promoted. A new leader may have no later
/// sequence number of the master to compare with.
pub(super) fn lost_since_takeover(shard: ProbedShard<'_>, now: &Probe) -> Option<Amount> {
    let lost = shard.shard.forks.taken_over_at().saturating_sub(now.sequence);
    (lost > 0 && now.lineage.is_none() && shard.shard.replaced.is_some())
        .then_some((lost, DataUnit::Writes))
}

/// The evidence from probes about a restarted Redis or Valkey master. `None` for Kvrocks.
pub(super) fn restarted<'a>(
    inputs: &'a RoundInputs<'_>,
    shard: ProbedShard<'a>,
) -> Option<Restarted<'a>> {
    let (master, seen) = shard.master()?;
    let mut moving = inputs.observation.moving.iter();
    let is_moving = moving.any(|job| job.concerns(inputs.cluster, shard.index));
    Some(Restarted {
        now: seen.as_ref().ok()?.lineage.as_ref()?,
        known: inputs.health.reading(&master.id),
        since_start: inputs.evidence(shard).since_start,
        has_migrated: is_moving || inputs.health.had_other_slots(&master.id, &shard.shard.slots),
    })
}

pub(super) fn replica_ahead<'a>(
    inputs: &RoundInputs<'_>,
    shard: ProbedShard<'_>,
    (master, known): (&Probe, Option<&DataReading>),
    (node, probe): (&'a Node, &'a Probe),
) -> Option<ReplicaAhead<'a>> {
    let (missing, shared) = match restarted(inputs, shard).zip(probe.lineage.as_ref()) {
        Some((restarted, theirs)) => {
            // A master that was restarted in the replica role keeps the replication id of its snapshot, so its offset
            // can be compared directly.
            let is_same = !inputs.cluster.mode.is_sharded()
                && master.role == Role::Slave
                && restarted.now.id == theirs.id;
            let missing = match is_same {
                true => Some((probe.sequence.saturating_sub(master.sequence), DataUnit::Bytes))
                    .filter(|it| it.0 > 0),
                false => restarted
                    .lacks(probe, inputs.evidence(shard).compared_keys.get(&node.id).copied()),
            };
            (missing.filter(|_| !probe.is_linked)?, 0)
        }
        None => {
            // Until a replica has caught up after a failover, its extra writes may come from the previous master.
            let is_current = node.synced_at >= shard.shard.forks.newest()
                || shard.shard.replaced.is_none()
                || shard.shard.has_handed_over(node)
                || has_its_writes(inputs, shard, node);
            let ahead = probe.sequence.saturating_sub(master.sequence);
            let ahead = if probe.is_linked { 0 } else { ahead };
            if !is_current && known.map_or(ahead == 0, |known| known.sequence <= master.sequence) {
                return None;
            }
            match inputs.evidence(shard).comparison(node) {
                // Tolerate a small lead: servers that compare replication histories log an entry of their own at each
                // start.
                Some(LogComparison::Contained) if ahead <= OWN_ENTRIES => return None,
                None if ahead <= OWN_ENTRIES && known.is_none() => return None,
                Some(LogComparison::Diverged { shared, missing }) => {
                    ((ahead.max(missing), DataUnit::Writes), shared.unwrap_or(0))
                }
                _ => ((ahead, DataUnit::Writes), 0),
            }
        }
    };
    (missing.0 > 0 || probe.lineage.is_some()).then_some(ReplicaAhead {
        node,
        probe,
        missing,
        shared,
    })
}
