//! The leader's decisions for a cluster that Portolan only watches. The stored topology is updated to match the nodes,
//! and no node gets a command.
//!
//! In a watch-only cluster, the failover logic runs on a copy of the topology, as if Portolan alone were in charge. Its
//! findings about the nodes' data are kept, but the replicas that it would promote are only reported.

use std::collections::BTreeMap;

use portolan_engine::NodeAddr;

use super::{
    RoundInputs, RoundPlan, authority, data, deposed, failover, follow, note_versions, outage,
    promoted, restart, shortfall,
};
use crate::model::Cluster;
use crate::probed::ProbedShard;

/// For each shard id in a watch-only cluster, the replica that Portolan would promote if it managed the cluster.
pub(in crate::control) type Successors = BTreeMap<u64, NodeAddr>;

pub(in crate::control) fn decide(inputs: &RoundInputs<'_>) -> (RoundPlan, Successors) {
    let (cluster, seen) = (inputs.cluster, &inputs.observation.seen);
    let mut plan = RoundPlan::new(cluster.clone());
    let mut in_charge = RoundPlan::new(Cluster {
        is_watched: false,
        is_left_to_sentinels: false,
        ..cluster.clone()
    });
    let mut successors = Successors::new();
    note_versions(&mut plan.cluster, seen);
    authority::decide(inputs, &mut plan);
    for shard in cluster.probed(seen).filter(|it| !inputs.evidence(*it).is_outdated) {
        let steps = [
            shortfall::decide,
            follow::decide,
            promoted::decide,
            deposed::decide,
            data::decide,
            forget_mended,
            outage::decide,
        ];
        plan.take(&steps, inputs, shard);
        if plan.has_new_master(shard) {
            continue;
        }
        in_charge.take(&[restart::decide], inputs, shard);
        if !in_charge.trusted.is_empty() {
            plan.trusted.append(&mut in_charge.trusted);
            plan.events.append(&mut in_charge.events);
        }
        in_charge.take(&[failover::decide], inputs, shard);
        in_charge.events.clear();
        successors.extend(successor(&in_charge, shard).map(|addr| (shard.shard.id, addr)));
    }
    plan.notices.append(&mut in_charge.notices);
    (plan, successors)
}

/// The replica that the leader has decided to promote, at once or by a lossless handover.
fn successor(plan: &RoundPlan, shard: ProbedShard<'_>) -> Option<NodeAddr> {
    let planned = &plan.cluster.shards[shard.index];
    let promoted = planned.master().filter(|_| plan.has_new_master(shard));
    let node = promoted.or_else(|| Some(shard.node(&planned.handover.as_ref()?.to)?.0))?;
    Some(node.addr.clone())
}

/// Clears two resolved warnings of a shard that Portolan only watches. A data loss is cleared once an operator has
/// accepted it. The `needs_resync` flag of a Redis or Valkey replica is cleared once the replica has received a full
/// copy.
fn forget_mended(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, plan: &mut RoundPlan) {
    let Some((master, Ok(_))) = shard.master() else {
        return;
    };
    plan.cluster.shards[shard.index].loss.take_if(|loss| loss.is_accepted);
    for (node, probe) in shard.answering().filter(|(node, _)| node.needs_resync) {
        let is_like_master =
            inputs.health.stability(&master.id) > 0 && inputs.health.unlike_master(&node.id) == 0;
        if probe.lineage.is_some() && probe.is_linked && is_like_master {
            plan.cluster.change_node(&node.id, |node| node.needs_resync = false);
        }
    }
}
