//! Counts what a master of a Redis or Valkey cluster has taken after it was replaced.
//!
//! That master hears of its successor from the other nodes, and drops its own writes without asking Portolan. The writes
//! can be counted while it waits for its full copy. Afterwards, only the fact of the copy shows that there may have been some.

use portolan_engine::{NodeError, Probe, Role, SHORTEST_WRITE};
use portolan_types::{Message, message};

use super::{RoundInputs, RoundPlan};
use crate::control::health::DataReading;
use crate::events::{unknown_amount, writes_lost};
use crate::model::Node;
use crate::probed::ProbedShard;

/// Notes that the master of a shard, which is being replaced, may go on from the sequence number `shared`.
pub(super) fn expect(
    inputs: &RoundInputs<'_>,
    shard: ProbedShard<'_>,
    shared: u64,
    plan: &mut RoundPlan,
) {
    let Some((master, seen)) = shard.master() else {
        return;
    };
    let has_ended = inputs.evidence(shard).has_ended
        || matches!(seen, Err(NodeError::Stranger(_) | NodeError::Loading));
    if inputs.cluster.uses_gossip() && inputs.is_upgraded && !has_ended {
        plan.cluster.doubt_history(&master.id, shared, true);
    }
}

/// Whether the successor was still a replica when it was probed. Until it takes over, it may get more from its master.
pub(super) fn is_undecided(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>) -> bool {
    let is_replica = matches!(shard.master(), Some((_, Ok(probe))) if probe.role == Role::Slave);
    inputs.cluster.uses_gossip() && is_replica
}

/// Reports the writes of former masters that have become replicas. `data` clears their `shared_up_to` in the same round.
pub(super) fn decide(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, plan: &mut RoundPlan) {
    if is_undecided(inputs, shard) {
        return;
    }
    for (node, probe) in shard.answering().filter(|_| inputs.cluster.uses_gossip()) {
        let as_master = inputs.health.as_master(&node.id);
        let was_restarted = as_master.is_some_and(|(was, _)| was.process != probe.process);
        let is_explained = as_master.is_some_and(|(was, slots)| {
            *slots != shard.shard.slots && has_only_dropped_keys(was, probe)
        });
        let shared = node.shared_up_to.filter(|_| !was_restarted && !is_explained);
        if let Some(amount) =
            shared.and_then(|shared| own_writes(inputs, shard, (node, probe), shared))
        {
            let cause = message!(
                "cluster-went-master-after-replaced",
                "{addr} went on as a master after it was replaced",
                addr = node.addr
            );
            plan.events.push(writes_lost(shard.index, &amount, &cause));
        }
    }
}

/// Whether each change since a reading has removed a key. A master does that itself with the keys of slots that it has lost.
fn has_only_dropped_keys(was: &DataReading, now: &Probe) -> bool {
    let both = was.lineage.as_ref().zip(now.lineage.as_ref());
    both.is_some_and(|(was, is)| {
        is.keys < was.keys && is.keys + is.unsaved == was.keys + was.unsaved
    })
}

/// How much a former master has that its successor lacks. Both have the history up to `shared`.
fn own_writes(
    inputs: &RoundInputs<'_>,
    shard: ProbedShard<'_>,
    (node, probe): (&Node, &Probe),
    shared: u64,
) -> Option<Message> {
    let own = probe.lineage.as_ref()?;
    let successor =
        inputs.health.reading(&shard.shard.master()?.id).and_then(|it| it.lineage.as_ref());
    let has_joined =
        probe.is_linked || successor.is_some_and(|it| it.id == own.id && it.parent.is_some());
    if has_joined {
        // A full copy leaves no parent, and a node that has nothing of its own needs none.
        // A further failover gives it a parent again.
        let is_last = shard.shard.replaced.as_ref() == Some(&node.id);
        return (own.parent.is_none() || !is_last).then(unknown_amount);
    }
    if probe.sequence < shared {
        return Some(unknown_amount());
    }
    // The successor may have caught up between the decision and its takeover.
    let forked_at = shard
        .master()
        .and_then(|(_, seen)| seen.as_ref().ok()?.lineage.as_ref())
        .map_or(0, |it| it.continues_up_to(own));
    let bytes = probe.written().saturating_sub(shared.max(forked_at));
    (bytes >= SHORTEST_WRITE).then(|| message!("cluster-up-to-bytes", "up to {bytes} bytes"))
}
