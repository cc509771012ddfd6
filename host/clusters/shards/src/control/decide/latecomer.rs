//! Checks a Kvrocks replica that did not answer while its restarted master was checked.
//!
//! Such a replica may have writes that the master lost in the restart. Kvrocks resumes replication by sequence number,
//! so the replica would keep those writes and never receive the new ones with the same numbers.

use portolan_engine::{DataUnit, LogComparison, Role};
use portolan_types::message;

use super::{RoundInputs, RoundPlan, restart};
use crate::events::recounted_strays;
use crate::model::{Loss, Node};
use crate::probed::ProbedShard;

/// A replica whose replication was stopped waits this many probes for its log to be compared with its master's. After
/// that it gets a full copy of the master's data instead.
const PATIENCE: u32 = 20;

/// After a master's restart, schedules a comparison of each replica's log with the master's log. Replicas that were
/// already compared are skipped. `known` is the master's last known sequence number before the restart.
pub(super) fn expect(
    inputs: &RoundInputs<'_>,
    shard: ProbedShard<'_>,
    known: u64,
    plan: &mut RoundPlan,
) {
    let comparisons = &inputs.evidence(shard).comparisons;
    for (node, _) in shard.replicas() {
        if !comparisons.contains_key(&node.id) {
            let from = node.compare_from.map_or(known, |from| from.min(known));
            plan.cluster.change_node(&node.id, |node| node.compare_from = Some(from));
        }
    }
}

pub(super) fn decide(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, plan: &mut RoundPlan) {
    let Some((master, Ok(probe))) = shard.master() else {
        return expect_former_masters(shard, plan);
    };
    if !inputs.health.is_trusted(&master.id, probe) {
        return;
    }
    for (node, seen) in shard.nodes().filter(|(it, _)| it.compare_from.is_some()) {
        // The number of writes that a former master did not replicate may already have been reported. That was an
        // estimate from sequence numbers. Comparing its log with the current master's corrects the estimate.
        let was_counted = !node.has_synced && node.strayed_at > 0;
        let is_moot = node.role == Role::Master || node.needs_resync && !was_counted;
        let compared = inputs.evidence(shard).comparisons.get(&node.id);
        if !is_moot && compared.is_none() {
            // If the replica answers but comparing its log with the master's keeps failing, only a full
            // resynchronisation from the master is safe.
            let has_waited = inputs.health.apart(&node.id) >= PATIENCE;
            if seen.as_ref().is_ok_and(|it| it.is_linked || has_waited) {
                plan.cluster.change_node(&node.id, Node::require_resync);
            }
            continue;
        }
        plan.cluster.change_node(&node.id, |node| node.compare_from = None);
        if let Some(Some(LogComparison::Diverged { missing, .. })) = compared.filter(|_| !is_moot) {
            plan.cluster.change_node(&node.id, Node::require_resync);
            if was_counted {
                let fork = shard.shard.forks.shared_since(node.synced_at).unwrap_or(0);
                let counted = node.strayed_at.saturating_sub(fork);
                plan.events.extend(recounted_strays(shard.index, &node.addr, *missing, counted));
                continue;
            }
            let reason = message!(
                "cluster-master-came-back-less-data",
                "its master {addr} came back with less data; {node_addr} still has them, but did not answer in time",
                addr = master.addr,
                node_addr = node.addr
            );
            let loss = Loss::new(*missing, DataUnit::Writes, reason);
            restart::record(shard.index, loss, plan);
        }
    }
}

/// Handles former masters that are demoted while the new master does not answer. Schedules a later comparison of their
/// replication logs with the new master's. Sequence numbers alone do not show whether two logs hold different writes.
fn expect_former_masters(shard: ProbedShard<'_>, plan: &mut RoundPlan) {
    for (node, seen) in shard.replicas().filter(|(it, _)| !it.has_synced && it.synced_at > 0) {
        if let Ok(probe) = seen
            && probe.role == Role::Master
            && probe.lineage.is_none()
        {
            plan.cluster.change_node(&node.id, |node| {
                node.compare_from = node.compare_from.or(Some(probe.sequence))
            });
        }
    }
}
