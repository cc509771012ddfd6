//! Checks a master that was restarted. It keeps its id and its slots, and may have less data: nothing, an old
//! snapshot, or a log without its end. Its replicas would copy that, so they are held until it is checked.
//!
//! A master whose history went back has failed, and the replica with the most data replaces it at once. No vote is
//! needed: the evidence is what the nodes have said, not their silence.

use std::cmp::Reverse;

use portolan_engine::{ClusterState, Lineage, LogComparison, NodeError, Probe, Role};

use super::failover::SWITCHED_OFF;
use super::{RoundInputs, RoundPlan, given_up, is_barred};
use crate::control::health::DataReading;
use crate::events::{EventKind, writes_lost};
use crate::model::{Loss, Node};
use crate::probed::ProbedShard;

/// How many entries a replica may be ahead of a master that has all of its writes.
const OWN_ENTRIES: u64 = 8;
/// A replica that waits for a full copy has logged at least this much padding, which no client has written.
const PADDING: u64 = 50_000;

/// A replica with writes that its restarted master lacks.
struct ReplicaAhead<'a> {
    node: &'a Node,
    probe: &'a Probe,
    /// How many, at least, and their unit.
    missing: (u64, &'static str),
    /// The sequence number up to which both have the same history; 0 if that is not known.
    shared: u64,
}

pub(super) fn decide(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, plan: &mut RoundPlan) {
    let is_accepted = shard
        .shard
        .loss
        .as_ref()
        .is_some_and(|loss| loss.is_accepted);
    let Some((master, Ok(probe))) = shard.master() else {
        return;
    };
    if is_accepted {
        plan.cluster.shards[shard.index].loss = None;
    }
    if inputs.health.is_trusted(&master.id, probe) {
        return;
    }
    let known = inputs.health.reading(&master.id);
    let lost = known.and_then(|known| lost_since(known, probe));
    let replica_ahead = |replica| replica_ahead(inputs, shard, (probe, known), replica);
    // One that was never seen with all data still has more than a master that is known to have lost some.
    let has_more = |theirs: &Probe| {
        lost.is_some() && probe.lineage.is_none() && theirs.sequence > probe.sequence
    };
    let (mut late, in_time): (Vec<_>, Vec<_>) = shard
        .followers()
        .filter(|(node, theirs)| {
            node.has_synced || has_more(theirs) || has_its_writes(inputs, shard, node)
        })
        .filter_map(replica_ahead)
        .partition(|it| it.probe.is_linked);
    // One that has writes of its own cannot take over, but shows what the master has lost.
    let is_news = lost.is_some() || shard.shard.loss.is_none();
    let strayed = shard
        .answering()
        .filter(|(node, _)| is_news && node.needs_resync && has_its_writes(inputs, shard, node));
    late.extend(
        strayed
            .filter_map(replica_ahead)
            .filter(|it| it.missing.0 < PADDING),
    );
    if !is_accepted
        && known.is_some()
        && (inputs.is_holding(shard) || awaits_replica(inputs, shard))
    {
        plan.is_urgent = true;
        if inputs.options.automatic_failover && inputs.is_holding(shard) {
            plan.unchecked.push(master.id.clone());
        }
        return;
    }
    if !is_accepted && !in_time.is_empty() {
        return replace(inputs, shard, (master, probe), &in_time, plan);
    }
    plan.trusted.push((master.id.clone(), probe.into()));
    let most = late.iter().map(|it| it.missing).chain(lost).max();
    let diverged = late.iter().chain(&in_time).map(|it| it.node);
    let silent = shard
        .replicas()
        .filter(|(node, seen)| most.is_some() && node.has_synced && seen.is_err());
    let silent: Vec<&Node> = silent.map(|(node, _)| node).collect();
    if probe.lineage.is_none() {
        // Such a replica may go on from its own sequence number, with other contents than its master.
        let comparisons = &inputs.evidence(shard).comparisons;
        let doubtful = shard
            .replicas()
            .filter(|(node, seen)| match comparisons.get(&node.id) {
                Some(compared) => *compared != LogComparison::Contained,
                None => {
                    most.is_some()
                        && !seen
                            .as_ref()
                            .is_ok_and(|it| it.is_linked || it.sequence == 0)
                }
            });
        for node in diverged.chain(doubtful.map(|(node, _)| node)) {
            plan.cluster.change_node(&node.id, Node::require_resync);
        }
    }
    let Some((count, unit)) = most.filter(|_| !is_accepted) else {
        return;
    };
    let rest = match (late.first(), silent.first()) {
        (Some(it), _) => format!(
            "{} still has them, but has gone on with the master's new writes",
            it.node.addr
        ),
        (_, Some(node)) => format!(
            "copy the data of {} before you start it: it may have them",
            node.addr
        ),
        _ => "no replica has them".to_owned(),
    };
    let keys = known
        .and_then(|it| it.lineage.as_ref())
        .zip(probe.lineage.as_ref());
    let keys = keys.map(|(was, is)| format!(" ({} keys, before {})", is.keys, was.keys));
    let reason = format!(
        "its master {} came back with less data{}; {rest}",
        master.addr,
        keys.unwrap_or_default()
    );
    record(inputs, shard.index, Loss::new(count, unit, reason), plan);
}

/// Whether the logs show that a replica has left its master's history only after that became the master. Then what it
/// has beyond is from this master, and it lacks nothing before.
fn has_its_writes(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, node: &Node) -> bool {
    let forks = &shard.shard.forks;
    let began_at = forks.shared_since(forks.newest().saturating_sub(1));
    let compared = inputs.evidence(shard).comparisons.get(&node.id);
    matches!(compared, Some(LogComparison::Diverged { shared, .. }) if *shared > began_at)
}

/// Reports a loss that no failover can undo. It is trouble until an operator accepts it.
pub(super) fn record(inputs: &RoundInputs<'_>, index: usize, loss: Loss, plan: &mut RoundPlan) {
    plan.events
        .push(writes_lost(index, &loss.amount(), &loss.reason));
    if inputs.is_upgraded {
        plan.cluster.shards[index].loss = Some(loss);
    }
}

/// Whether a replica that may have the data is about to answer.
fn awaits_replica(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>) -> bool {
    shard.replicas().any(|(node, seen)| match seen {
        _ if !node.has_synced || node.needs_resync => false,
        Err(NodeError::Loading) => true,
        Err(error) => error.is_absence() && !inputs.health.is_down(&node.id),
        // It is held and made a replica first.
        Ok(probe) => {
            !inputs.cluster.mode.is_sharded() && probe.cluster_state == ClusterState::Outside
        }
    })
}

fn replace(
    inputs: &RoundInputs<'_>,
    shard: ProbedShard<'_>,
    (master, probe): (&Node, &Probe),
    ahead: &[ReplicaAhead<'_>],
    plan: &mut RoundPlan,
) {
    let RoundInputs {
        cluster, options, ..
    } = inputs;
    let (index, views) = (shard.index, &inputs.evidence(shard).views);
    let is_fit = |it: &ReplicaAhead<'_>| !is_barred(it.node, it.probe, views);
    let Some(best) = ahead.iter().rev().max_by_key(|it| {
        (
            is_fit(it),
            it.probe.sequence,
            Reverse(shard.preference(it.node, it.probe)),
        )
    }) else {
        return;
    };
    let (count, unit) = best.missing;
    let what = format!(
        "came back without at least {count} {unit} that {} has",
        best.node.addr
    );
    let lead = probe.sequence.saturating_sub(best.probe.sequence);
    let refusal = if !options.automatic_failover {
        Some(SWITCHED_OFF)
    } else if best.node.is_drained {
        Some("that replica is drained")
    } else if !is_fit(best) {
        Some("that replica has the priority 0 or `cluster-replica-no-failover`")
    } else if options
        .failover_max_lag
        .of(cluster.engine)
        .is_some_and(|most| lead > most)
    {
        Some("it has taken more writes since than failover_max_lag allows to give up")
    } else {
        None
    };
    if let Some(refusal) = refusal {
        let text = format!(
            "{}, the master of shard {index}, {what}, and is not replaced: {refusal}",
            master.addr
        );
        if inputs.is_upgraded
            && shard
                .shard
                .loss
                .as_ref()
                .is_none_or(|it| it.kept_by.is_none())
        {
            plan.cluster.shards[index].loss = Some(Loss {
                kept_by: Some(best.node.addr.clone()),
                ..Loss::new(
                    count,
                    unit,
                    format!("its master {} came back with less data", master.addr),
                )
            });
        }
        plan.notices.push((EventKind::FailoverRefused, text));
        return;
    }
    let known = inputs.health.reading(&master.id).map(|it| it.sequence);
    let had = known.max(ahead.iter().map(|it| it.probe.sequence).max());
    let (given_up, lost) = given_up(cluster.engine, index, had, best.probe.sequence);
    let text = format!(
        "{} takes over shard {index} from {}, which came back with less data{given_up}",
        best.node.addr, master.addr
    );
    plan.promote(index, best.node, best.probe.sequence, text);
    plan.events.extend(lost);
    match &probe.lineage {
        // What it has taken since its start is counted when it learns whom to follow.
        None => {
            plan.cluster
                .doubt_history(&master.id, best.shared, inputs.is_upgraded);
            // A replica that was not kept from it may have copied those writes.
            for (node, seen) in shard.replicas() {
                let is_witness = ahead.iter().any(|it| it.node.id == node.id);
                let is_safe = |it: &Probe| it.is_held && it.sequence <= best.shared;
                if !is_witness && !seen.as_ref().is_ok_and(is_safe) {
                    plan.cluster.change_node(&node.id, Node::require_resync);
                }
            }
        }
        Some(_) if !cluster.mode.is_sharded() => plan.cluster.doubt_history(&master.id, 0, true),
        Some(lineage) if !lineage.is_logged && lineage.unsaved > 0 => {
            let cause = format!(
                "{} took them after it came back with less data",
                master.addr
            );
            let amount = format!("at least {} writes", lineage.unsaved);
            plan.events.push(writes_lost(index, &amount, &cause));
        }
        Some(_) => {}
    }
}

/// Up to which sequence number a restarted Redis or Valkey master has the history `id`. None if it has read an
/// append-only file, which does not say.
fn retained(master: &Lineage, id: &str) -> Option<u64> {
    let parent = master.parent.as_ref().filter(|(parent, _)| parent == id);
    (!master.is_logged).then(|| parent.map_or(0, |(_, sequence)| *sequence))
}

/// How many keys a restarted master lacks. Those that expire may have done so meanwhile, unless it has loaded nothing.
fn fewer_keys(other: &Lineage, master: &Lineage) -> u64 {
    let lasting = |it: &Lineage| it.keys.saturating_sub(it.expiring);
    match master.keys == 0 && !master.is_logged && master.parent.is_none() {
        true => other.keys,
        false => lasting(other).saturating_sub(lasting(master)),
    }
}

/// By how many bytes a master's append-only file has become shorter.
fn cut_off(was: &Lineage, is: &Lineage) -> Option<u64> {
    was.log_bytes?
        .checked_sub(is.log_bytes?)
        .filter(|bytes| *bytes > 0)
}

/// How much a master has lost since its last reading, at least, and the unit.
fn lost_since(known: &DataReading, now: &Probe) -> Option<(u64, &'static str)> {
    let lost = match (&known.lineage, &now.lineage) {
        (_, None) => (known.sequence.saturating_sub(now.sequence), "writes"),
        (None, Some(_)) => return None,
        (Some(was), Some(is)) => {
            let keys = (fewer_keys(was, is), "keys");
            match retained(is, &was.id) {
                // Keys expire and are deleted, and a log is rewritten. Both at once are a loss.
                None if cut_off(was, is).is_some() => (was.keys.saturating_sub(is.keys), "keys"),
                None if keys.0 * 2 > was.keys => keys,
                None => return None,
                Some(retained) if retained > 0 && retained >= known.sequence => return None,
                // Pings move the offset, too. A snapshot that was saved on the way down has all writes.
                Some(_) if keys.0 > 0 && (keys.0 * 2 > was.keys || was.unsaved > 0) => keys,
                Some(retained) if was.unsaved > 0 && was.keys > 0 => {
                    (known.sequence.saturating_sub(retained), "bytes")
                }
                Some(_) => return None,
            }
        }
    };
    Some(lost).filter(|(count, _)| *count > 0)
}

fn replica_ahead<'a>(
    inputs: &RoundInputs<'_>,
    shard: ProbedShard<'_>,
    (master, known): (&Probe, Option<&DataReading>),
    (node, probe): (&'a Node, &'a Probe),
) -> Option<ReplicaAhead<'a>> {
    let (missing, shared) = match (&master.lineage, &probe.lineage) {
        (Some(ours), Some(theirs)) => {
            // A source logs that it has deleted migrated keys before its replicas hear of it.
            let mut moving = inputs.observation.moving.iter();
            let was = known.and_then(|known| known.lineage.as_ref());
            let has_grown =
                was.is_some_and(|was| was.log_bytes.is_some() && ours.log_bytes > was.log_bytes);
            if has_grown && moving.any(|job| job.concerns(inputs.cluster, shard.index)) {
                return None;
            }
            // A master that was started as a replica has kept the history of its snapshot.
            let is_same = !inputs.cluster.mode.is_sharded()
                && master.role == Role::Slave
                && ours.id == theirs.id;
            let missing = match is_same {
                true => Some((probe.sequence.saturating_sub(master.sequence), "bytes")),
                false => more_by_lineage((ours, known), (theirs, probe.sequence)),
            };
            (missing.filter(|_| !probe.is_linked)?, 0)
        }
        _ => {
            // Until a replica has caught up after a failover, it may have writes of the master before.
            let is_current = node.synced_at >= shard.shard.forks.newest()
                || shard.shard.replaced.is_none()
                || shard.shard.has_handed_over(node)
                || has_its_writes(inputs, shard, node);
            let ahead = probe.sequence.saturating_sub(master.sequence);
            let ahead = if probe.is_linked { 0 } else { ahead };
            if !is_current && known.map_or(ahead == 0, |known| known.sequence <= master.sequence) {
                return None;
            }
            match inputs.evidence(shard).comparisons.get(&node.id) {
                // A node that compares histories logs an entry of its own whenever it starts.
                Some(LogComparison::Contained) if ahead <= OWN_ENTRIES => return None,
                None if ahead <= OWN_ENTRIES && known.is_none() => return None,
                Some(LogComparison::Diverged { shared, missing }) => {
                    ((ahead.max(*missing), "writes"), shared.unwrap_or(0))
                }
                _ => ((ahead, "writes"), 0),
            }
        }
    };
    (missing.0 > 0).then_some(ReplicaAhead {
        node,
        probe,
        missing,
        shared,
    })
}

/// How much a Redis or Valkey replica has that its restarted master lacks, and the unit.
fn more_by_lineage(
    (master, known): (&Lineage, Option<&DataReading>),
    (replica, sequence): (&Lineage, u64),
) -> Option<(u64, &'static str)> {
    let keys = Some((fewer_keys(replica, master), "keys")).filter(|(more, _)| *more > 0);
    if replica.id == master.id {
        return None;
    }
    let Some((had, was)) = known.and_then(|it| Some((it.sequence, it.lineage.as_ref()?))) else {
        return keys.filter(|_| master.keys == 0);
    };
    // A replica that has been away for long has other keys, and they are not newer.
    let is_current = sequence >= had || master.keys * 2 < was.keys;
    let by_either = retained(master, &replica.id).max(retained(master, &was.id));
    match by_either {
        None => {
            let cut_off = cut_off(was, master).filter(|_| sequence >= had);
            keys.filter(|_| is_current)
                .or(cut_off.map(|bytes| (bytes, "bytes")))
        }
        Some(0) if replica.keys == 0 && master.keys == 0 => None,
        Some(retained) if sequence > retained => keys.or(Some((sequence - retained, "bytes"))),
        Some(0) => keys,
        Some(_) => None,
    }
}
