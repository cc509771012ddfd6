//! Checks a master that was restarted. It keeps its id and its slots, and may have less data: nothing, an old
//! snapshot, or a log without its end. Its replicas would copy that, so they are held until it is checked.
//!
//! A master whose history went back, or that cannot show that it has all that a replica has, has failed. The replica
//! with the most data replaces it at once. No vote is needed: the evidence is what the nodes have said, not their silence.

mod lineage;

use std::cmp::Reverse;

use portolan_engine::{ClusterState, LogComparison, NodeError, Probe, Role};
use portolan_types::{Message, message};

use self::lineage::{Amount, Restarted};
use super::failover::{master_had, switched_off};
use super::{RoundInputs, RoundPlan, given_up, is_barred, latecomer};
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
    missing: Amount,
    /// The sequence number up to which both have the same history; 0 if that is not known.
    shared: u64,
}

pub(super) fn decide(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, plan: &mut RoundPlan) {
    let is_accepted = shard.shard.loss.as_ref().is_some_and(|loss| loss.is_accepted);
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
    let lost = known.and_then(|known| lost_since(known, probe, restarted(inputs, shard)));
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
    late.extend(strayed.filter_map(replica_ahead).filter(|it| it.missing.0 < PADDING));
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
    // What was found while a replica was down stands, whatever new writes have hidden since.
    let earlier =
        shard.shard.loss.as_ref().filter(|it| it.kept_by.is_some() && probe.lineage.is_some());
    let earlier = earlier.map(|it| (it.count, if it.unit == "keys" { "keys" } else { "bytes" }));
    let most = earlier.or(late.iter().map(|it| it.missing).chain(lost).max());
    if let Some(amount) =
        most.filter(|_| !is_accepted && probe.lineage.is_some() && inputs.is_upgraded)
        && let Some((keeper, _)) = shard
            .replicas()
            .find(|(it, seen)| it.has_synced && matches!(seen, Err(NodeError::Unreachable(_))))
    {
        let what = message!(
            "cluster-came-back-less-data-may",
            "came back with less data, and {addr} may have the rest",
            addr = keeper.addr
        );
        return refuse(
            inputs,
            shard,
            (keeper, amount),
            &what,
            &message!("cluster-that-replica-is-down", "that replica is down"),
            plan,
        );
    }
    plan.trusted.push((master.id.clone(), probe.into()));
    let diverged = late.iter().chain(&in_time).map(|it| it.node);
    let silent =
        shard.replicas().filter(|(node, seen)| most.is_some() && node.has_synced && seen.is_err());
    let silent: Vec<&Node> = silent.map(|(node, _)| node).collect();
    if probe.lineage.is_none() {
        // Such a replica may go on from its own sequence number, with other contents than its master.
        let doubtful =
            shard.replicas().filter(|(node, seen)| match inputs.evidence(shard).comparison(node) {
                Some(compared) => compared != LogComparison::Contained,
                None => {
                    most.is_some()
                        && !seen.as_ref().is_ok_and(|it| it.is_linked || it.sequence == 0)
                }
            });
        for node in diverged.chain(doubtful.map(|(node, _)| node)) {
            plan.cluster.change_node(&node.id, Node::require_resync);
        }
        if let Some(known) = known {
            latecomer::expect(inputs, shard, known.sequence, plan);
        }
    }
    if let Some(loss) = shard.shard.loss.as_ref().filter(|_| is_accepted && earlier.is_some()) {
        plan.events.push(writes_lost(shard.index, &loss.amount(), &loss.reason));
    }
    if most.is_none() && known.is_some() && !is_accepted {
        // Nobody can count what it has lost of its last instant, so its operator has to know that there was one.
        let text = message!(
            "cluster-master-shard-restarted",
            "{addr}, the master of shard {index}, was restarted; it has all that was seen there",
            addr = master.addr,
            index = shard.index
        );
        plan.events.push((EventKind::NodeUp, text));
    }
    let Some((count, unit)) = most.filter(|_| !is_accepted) else {
        return;
    };
    let rest = match (late.first(), silent.first()) {
        (Some(it), _) => {
            message!(
                "cluster-still-gone-master-new-writes",
                "{addr} still has them, but has gone on with the master's new writes",
                addr = it.node.addr
            )
        }
        (_, Some(node)) => {
            message!(
                "cluster-copy-data-before-you-start",
                "copy the data of {addr} before you start it: it may have them",
                addr = node.addr
            )
        }
        _ => message!("cluster-no-replica-has-them", "no replica has them"),
    };
    let keys = known.and_then(|it| it.lineage.as_ref()).zip(probe.lineage.as_ref());
    let keys = keys.map(|(was, is)| {
        message!("cluster-keys-before", " ({is} keys, before {was})", is = is.keys, was = was.keys)
    });
    let reason = message!(
        "cluster-master-came-back-less-addr-value",
        "its master {addr} came back with less data{value}; {rest}",
        addr = master.addr,
        value = keys.unwrap_or_default()
    );
    record(inputs, shard.index, Loss::new(count, &Message::word(unit), reason), plan);
}

/// Whether the logs show that a replica has left its master's history only after that became the master. Then what it
/// has beyond is from this master, and it lacks nothing before.
fn has_its_writes(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, node: &Node) -> bool {
    let forks = &shard.shard.forks;
    let began_at = forks.shared_since(forks.newest().saturating_sub(1));
    let compared = inputs.evidence(shard).comparison(node);
    matches!(compared, Some(LogComparison::Diverged { shared, .. }) if shared > began_at)
}

/// Reports a loss that no failover can undo. It is trouble until an operator accepts it.
pub(super) fn record(inputs: &RoundInputs<'_>, index: usize, loss: Loss, plan: &mut RoundPlan) {
    plan.events.push(writes_lost(index, &loss.amount(), &loss.reason));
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
    let RoundInputs { cluster, options, .. } = inputs;
    let (index, views) = (shard.index, &inputs.evidence(shard).views);
    let is_fit = |it: &ReplicaAhead<'_>| !is_barred(it.node, it.probe, views);
    let Some(best) = ahead.iter().rev().max_by_key(|it| {
        (
            is_fit(it),
            !inputs.evidence(shard).blockers.contains_key(&it.node.id),
            !inputs.health.has_failed_to_replace(&it.node.id, &master.id),
            it.probe.sequence,
            !inputs.is_unfit(shard, it.node),
            Reverse(shard.preference(it.node, it.probe)),
        )
    }) else {
        return;
    };
    let what = match best.missing {
        (0, _) => message!(
            "cluster-came-back-cannot-show-all",
            "came back, and cannot show that it has all that {addr} has",
            addr = best.node.addr
        ),
        (count, unit) => {
            message!(
                "cluster-came-back-without-least",
                "came back without at least {count} {unit} that {addr} has",
                addr = best.node.addr,
                unit = Message::word(unit)
            )
        }
    };
    let lead = match restarted(inputs, shard) {
        Some(restarted) => restarted.taken(),
        None => probe.sequence.saturating_sub(best.probe.sequence),
    };
    let refusal = if !options.automatic_failover {
        Some(switched_off())
    } else if best.node.is_drained {
        Some(message!("cluster-that-replica-is-drained", "that replica is drained"))
    } else if !is_fit(best) {
        Some(message!(
            "cluster-replica-priority-replica-no-failover",
            "that replica has the priority 0 or `cluster-replica-no-failover`"
        ))
    } else if options.failover_max_lag.of(cluster.engine).is_some_and(|most| lead > most) {
        Some(message!(
            "cluster-taken-more-writes-since-than",
            "it has taken more writes since than failover_max_lag allows to give up"
        ))
    } else {
        inputs.evidence(shard).blockers.get(&best.node.id).cloned()
    };
    if let Some(refusal) = refusal {
        return refuse(inputs, shard, (best.node, best.missing), &what, &refusal, plan);
    }
    let known = inputs.health.reading(&master.id);
    let had = master_had(known, best.probe, ahead.iter().map(|it| it.probe));
    let (given_up, lost) = given_up(cluster.engine, index, had, best.probe.sequence);
    let (new, old) = (&best.node.addr, &master.addr);
    let text = match best.missing {
        (0, _) => message!(
            "cluster-takes-over-shard-came-back-cannot",
            "{new} takes over shard {index} from {old}, which came back and cannot prove its data{given_up}"
        ),
        _ => message!(
            "cluster-takes-over-shard-came-back",
            "{new} takes over shard {index} from {old}, which came back with less data{given_up}"
        ),
    };
    plan.promote(index, best.node, best.probe.sequence, text);
    plan.events.extend(lost);
    match &probe.lineage {
        // What it has taken since its start is counted when it learns whom to follow.
        None => {
            plan.cluster.doubt_history(&master.id, best.shared, inputs.is_upgraded);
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
        Some(_) => {
            let writes = inputs.evidence(shard).since_start.map_or(0, |it| it.writes);
            let cause = message!(
                "cluster-took-after-came-back",
                "{addr} took them after it came back",
                addr = master.addr
            );
            let amount = message!("cluster-at-least-writes", "at least {writes} writes");
            plan.events.extend((writes > 0).then(|| writes_lost(index, &amount, &cause)));
        }
    }
}

/// The master stays, and is not trusted. So `keeper` keeps its data until an operator decides.
fn refuse(
    inputs: &RoundInputs<'_>,
    shard: ProbedShard<'_>,
    (keeper, (count, unit)): (&Node, Amount),
    what: &Message,
    refusal: &Message,
    plan: &mut RoundPlan,
) {
    let (Some(master), index) = (shard.shard.master(), shard.index) else {
        return;
    };
    if inputs.is_upgraded && shard.shard.loss.as_ref().is_none_or(|it| it.kept_by.is_none()) {
        let reason = match count {
            0 => message!(
                "cluster-master-came-back-cannot-prove",
                "its master {addr} came back and cannot prove its data",
                addr = master.addr
            ),
            _ => message!(
                "cluster-its-master-came-back-with-less-data",
                "its master {addr} came back with less data",
                addr = master.addr
            ),
        };
        plan.cluster.shards[index].loss = Some(Loss {
            kept_by: Some(keeper.addr.clone()),
            ..Loss::new(count, &Message::word(unit), reason)
        });
    }
    let text = message!(
        "cluster-the-master-of-shard-and-is-not",
        "{addr}, the master of shard {index}, {what}, and is not replaced: {refusal}",
        addr = master.addr
    );
    plan.notices.push((EventKind::FailoverRefused, text));
}

/// How much a master has lost since its last reading.
fn lost_since(
    known: &DataReading,
    now: &Probe,
    restarted: Option<Restarted<'_>>,
) -> Option<Amount> {
    match restarted {
        Some(restarted) => restarted.lost(),
        None => Some((known.sequence.saturating_sub(now.sequence), "writes"))
            .filter(|(count, _)| *count > 0),
    }
}

/// A master of Redis or Valkey; none for Kvrocks.
fn restarted<'a>(inputs: &'a RoundInputs<'_>, shard: ProbedShard<'a>) -> Option<Restarted<'a>> {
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

fn replica_ahead<'a>(
    inputs: &RoundInputs<'_>,
    shard: ProbedShard<'_>,
    (master, known): (&Probe, Option<&DataReading>),
    (node, probe): (&'a Node, &'a Probe),
) -> Option<ReplicaAhead<'a>> {
    let (missing, shared) = match restarted(inputs, shard).zip(probe.lineage.as_ref()) {
        Some((restarted, theirs)) => {
            // A master that was started as a replica has kept the history of its snapshot.
            let is_same = !inputs.cluster.mode.is_sharded()
                && master.role == Role::Slave
                && restarted.now.id == theirs.id;
            let missing = match is_same {
                true => Some((probe.sequence.saturating_sub(master.sequence), "bytes"))
                    .filter(|it| it.0 > 0),
                false => restarted.lacks(probe),
            };
            (missing.filter(|_| !probe.is_linked)?, 0)
        }
        None => {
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
            match inputs.evidence(shard).comparison(node) {
                // A node that compares histories logs an entry of its own whenever it starts.
                Some(LogComparison::Contained) if ahead <= OWN_ENTRIES => return None,
                None if ahead <= OWN_ENTRIES && known.is_none() => return None,
                Some(LogComparison::Diverged { shared, missing }) => {
                    ((ahead.max(missing), "writes"), shared.unwrap_or(0))
                }
                _ => ((ahead, "writes"), 0),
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
