//! Finds out what a replica has that its restarted master lacks.

use portolan_engine::{DataUnit, LogComparison, Probe, Role};

use super::lineage::{Amount, Restarted};
use crate::control::decide::RoundInputs;
use crate::control::health::DataReading;
use crate::model::Node;
use crate::probed::ProbedShard;

/// A replica may be this many log entries ahead of its restarted master without showing that client writes were lost. A
/// server may log an entry of its own at each start.
const OWN_ENTRIES: u64 = 8;

/// A replica with writes that its restarted master lacks.
pub(super) struct ReplicaAhead<'a> {
    pub(super) node: &'a Node,
    pub(super) probe: &'a Probe,
    pub(super) missing: Amount,
    /// The sequence number up to which the replica and its master have the same history, or 0 if unknown.
    pub(super) shared: u64,
}

/// This replica has writes that its master lacks. Returns whether it got them from that same master, and not from an
/// earlier one. It did if both replication logs still agree after the point of the last failover.
pub(super) fn has_its_writes(
    inputs: &RoundInputs<'_>,
    shard: ProbedShard<'_>,
    node: &Node,
) -> bool {
    let forks = &shard.shard.forks;
    let began_at = forks.shared_since(forks.newest().saturating_sub(1));
    let compared = inputs.evidence(shard).comparison(node);
    // If the master was empty at its last probe before the restart, its own probes cannot show a loss. The replica's
    // log is then the only evidence. So count any difference between the two logs, wherever it begins.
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

/// Counts a Kvrocks master's lost writes: how far its sequence number has fallen below the one stored at its promotion.
/// This works even for a new Raft leader, which may know no more recent sequence number.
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
        sequence: seen.as_ref().ok()?.sequence,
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
            // If the master came back from its restart configured as a replica, it still has its old replication id.
            // Its offset can then be compared directly with this replica's.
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
            // This replica is ahead of the master. That proves a loss of writes only if the replica has synced since
            // the last failover. Otherwise its extra writes may come from the previous master.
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
                // Ignore a replica that is only a few log entries ahead of the master: some Kvrocks servers log an
                // entry of their own at each start.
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
