//! Replaces a restarted master by a replica with more data, or says why the master stays.

use std::cmp::Reverse;

use portolan_engine::Probe;
use portolan_types::{Message, message};

use super::ahead::{ReplicaAhead, restarted};
use super::lineage::Amount;
use crate::control::decide::failover::master_had;
use crate::control::decide::{RoundInputs, RoundPlan, given_up, is_barred};
use crate::events::{EventKind, NewEvent, writes_lost};
use crate::model::{Loss, Node};
use crate::probed::ProbedShard;

pub(super) fn replace(
    inputs: &RoundInputs<'_>,
    shard: ProbedShard<'_>,
    (master, probe): (&Node, &Probe),
    ahead: &[ReplicaAhead<'_>],
    plan: &mut RoundPlan,
) {
    let RoundInputs { cluster, options, .. } = inputs;
    let (index, views) = (shard.index, &inputs.evidence(shard).views);
    let known = inputs.health.reading(&master.id);
    let is_fit = |it: &ReplicaAhead<'_>| !is_barred(it.node, it.probe, views);
    let Some(best) = ahead.iter().rev().max_by_key(|it| {
        (
            is_fit(it),
            !inputs.evidence(shard).blockers.contains_key(&it.node.id),
            !inputs.health.has_failed_to_replace(&it.node.id, &master.id),
            !known.is_some_and(|known| known.is_newer_than(it.probe)),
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
                addr = best.node.addr
            )
        }
    };
    let lead = match restarted(inputs, shard) {
        Some(restarted) => restarted.taken(),
        None => probe.sequence.saturating_sub(best.probe.sequence),
    };
    let refusal = if let Some(veto) = plan.veto(options) {
        Some(veto)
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
        return refuse(shard, (best.node, best.missing), &what, &refusal, plan);
    }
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
        // The old master may have accepted writes since its restart. They are reported as lost later, when the old
        // master is demoted.
        None => {
            plan.cluster.doubt_history(&master.id, best.shared);
            // The old master has restarted, and a replica may have copied writes that it accepted since then. Mark each
            // replica for a full resync, unless its replication was stopped in time to rule that out.
            for (node, seen) in shard.replicas() {
                let is_witness = ahead.iter().any(|it| it.node.id == node.id);
                let is_safe = |it: &Probe| it.is_held && it.sequence <= best.shared;
                // If the new master never finished syncing, schedule a comparison of its replication log with those of
                // the other replicas. Equal sequence numbers are not enough. One number may mean one write before the
                // old master's restart, and another after it.
                let is_in_step = |it: &Probe| it.is_held && best.node.has_synced;
                if !is_witness && !seen.as_ref().is_ok_and(is_safe) {
                    plan.cluster.change_node(&node.id, Node::require_resync);
                    plan.spoilt_copies.push(node.id.clone());
                } else if let Ok(theirs) = seen
                    && node.id != best.node.id
                    && !is_in_step(theirs)
                {
                    plan.cluster.change_node(&node.id, |it| {
                        it.compare_from = it.compare_from.or(Some(theirs.sequence))
                    });
                }
            }
        }
        Some(_) if !cluster.mode.is_sharded() => plan.cluster.doubt_history(&master.id, 0),
        Some(_) => {
            // Mark the old master's data as diverged, so that it is replaced even though it has accepted new writes.
            plan.cluster.doubt_history(&master.id, 0);
            let writes = inputs.evidence(shard).since_start.map_or(0, |it| it.writes);
            plan.uncounted.push((index, master.clone(), writes));
        }
    }
}

/// Records that a restarted master has lost data and cannot be replaced. The replica `keeper` still has the data. It
/// stays disconnected from the master until an operator decides what to do.
pub(super) fn refuse(
    shard: ProbedShard<'_>,
    (keeper, (count, unit)): (&Node, Amount),
    what: &Message,
    refusal: &Message,
    plan: &mut RoundPlan,
) {
    let (Some(master), index) = (shard.shard.master(), shard.index) else {
        return;
    };
    if shard.shard.loss.as_ref().is_none_or(|it| it.kept_by.is_none()) {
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
        plan.cluster.shards[index].loss =
            Some(Loss { kept_by: Some(keeper.addr.clone()), ..Loss::new(count, unit, reason) });
    }
    let text = message!(
        "cluster-the-master-of-shard-and-is-not",
        "{addr}, the master of shard {index}, {what}, and is not replaced: {refusal}",
        addr = master.addr
    );
    plan.notices.push((EventKind::FailoverRefused, text));
}

/// Builds the `writes-lost` event for a master in cluster mode that restarted and was replaced. The event counts the
/// writes that this master accepted after its restart. The master discards them when it learns of its successor. `None`
/// if there were none.
pub(crate) fn taken_since_start(index: usize, master: &Node, writes: u64) -> Option<NewEvent> {
    let cause = message!(
        "cluster-took-after-came-back",
        "{addr} took them after it came back",
        addr = master.addr
    );
    let amount = message!("cluster-at-least-writes", "at least {writes} writes");
    (writes > 0).then(|| writes_lost(index, &amount, &cause))
}
