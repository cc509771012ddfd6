//! Counts the writes that a master of a Redis or Valkey cluster accepted after it was replaced.
//!
//! A replaced master learns of its successor by gossip, and drops its own writes without asking Portolan. The writes
//! can be counted while the old master waits for its full copy. Afterwards, only the fact that it needed a full copy
//! shows that there may have been such writes.

use portolan_engine::{NodeError, Probe, Role, SHORTEST_WRITE};
use portolan_types::{Message, message};

use super::{RoundInputs, RoundPlan};
use crate::control::health::DataReading;
use crate::events::{unknown_amount, writes_lost};
use crate::model::Node;
use crate::probed::ProbedShard;

/// Called when a master is replaced. Records that the new master has the old master's writes only up to the sequence
/// number `shared`. Any later writes of the old master can then be reported as lost.
pub(super) fn expect(
    inputs: &RoundInputs<'_>,
    shard: ProbedShard<'_>,
    shared: u64,
    plan: &mut RoundPlan,
) {
    let Some((master, seen)) = shard.master() else {
        return;
    };
    let has_ended = inputs.evidence(shard).has_ended || matches!(seen, Err(NodeError::Stranger(_)));
    if inputs.cluster.uses_gossip() && !has_ended {
        plan.cluster.doubt_history(&master.id, shared);
    }
}

/// Whether the replica chosen as a shard's new master had not taken over yet when it was probed. Until it takes over,
/// it may receive more writes from the old master.
pub(super) fn is_undecided(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>) -> bool {
    let is_replica = matches!(shard.master(), Some((_, Ok(probe))) if probe.role == Role::Slave);
    inputs.cluster.uses_gossip() && is_replica
}

/// Reports lost writes of former masters. Such a node accepted writes after a failover, and lost them when it became a
/// replica. The loss is computed from the node's `shared_up_to`. `data::decide` clears that field in the same probe
/// round, so each loss is reported once.
pub(super) fn decide(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, plan: &mut RoundPlan) {
    if is_undecided(inputs, shard) {
        return;
    }
    for (node, probe) in shard.answering().filter(|_| inputs.cluster.uses_gossip()) {
        let as_master = inputs.health.as_master(&node.id);
        let was_restarted = as_master.is_some_and(|(was, _)| was.process != probe.process);
        let is_explained = as_master.is_some_and(|(was, slots)| {
            slots.as_ref().is_some_and(|it| *it != shard.shard.slots)
                && has_only_dropped_keys(was, probe)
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
            let lost = writes_lost(shard.index, &amount, &cause);
            let is_cache = inputs.evidence(shard).keeps_nothing;
            plan.events.push(plan.cluster.shards[shard.index].lose_strays(lost, is_cache));
        }
    }
}

/// Whether the node has only deleted keys since the earlier probe `was`. A master deletes the keys of slots that it has
/// lost, and those deletions are not client writes.
fn has_only_dropped_keys(was: &DataReading, now: &Probe) -> bool {
    let both = was.lineage.as_ref().zip(now.lineage.as_ref());
    both.is_some_and(|(was, is)| {
        is.keys < was.keys && is.keys + is.unsaved == was.keys + was.unsaved
    })
}

/// How much data a former master has that its successor lacks. The two nodes have the same writes up to the sequence
/// number `shared`.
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
        // Report a loss of unknown size if the former master has no previous replication id. It has then made a full
        // copy of the new master. Only unreplicated writes make such a copy necessary. Also report that loss after a
        // further failover, which hides the evidence.
        let is_last = shard.shard.replaced.as_ref() == Some(&node.id);
        return (own.parent.is_none() || !is_last).then(unknown_amount);
    }
    if probe.sequence < shared {
        return Some(unknown_amount());
    }
    // Count from the offset at which the new master actually took over: it may have received more writes after it was
    // chosen.
    let theirs = shard.master().and_then(|(_, seen)| seen.as_ref().ok()?.lineage.as_ref());
    if theirs.or(successor).is_some_and(|it| !it.is_related_to(own)) {
        // The successor never had this history, so `shared` is an offset of another one.
        return Some(unknown_amount());
    }
    let forked_at = theirs.map_or(0, |it| it.continues_up_to(own));
    let bytes = probe.written().saturating_sub(shared.max(forked_at));
    (bytes >= SHORTEST_WRITE).then(|| message!("cluster-up-to-bytes", "up to {bytes} bytes"))
}
