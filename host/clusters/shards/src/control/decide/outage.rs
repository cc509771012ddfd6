//! Decides which nodes clients should avoid. The result is stored, so DNS and the Sentinel port of every member agree on it.

use portolan_engine::{ClusterState, NodeError, Probe, Role};

use super::{RoundInputs, RoundPlan};
use crate::model::{Node, Outage};
use crate::probed::{ProbeResult, ProbedShard};

/// After this many probes without a replication link, a replica counts as behind. One such probe is normal after a
/// change of master.
const APART: u32 = 2;

pub(super) fn decide(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, plan: &mut RoundPlan) {
    if !inputs.observation.is_settled {
        return;
    }
    let planned = &mut plan.cluster.shards[shard.index].nodes;
    for (planned, (node, seen)) in planned.iter_mut().zip(shard.nodes()) {
        planned.outage = outage(inputs, shard, node, seen);
    }
    if inputs.cluster.uses_gossip() {
        return fit_fences(inputs, shard, plan);
    }
    // Adjust `min-replicas-to-write` only on a master that answers and whose data is trusted. A master that is cut off
    // or has lost data keeps its setting.
    if let Some((master, Ok(probe))) = shard.master()
        && inputs.health.is_trusted(&master.id, probe)
        && probe.cluster_state == ClusterState::At(plan.cluster.version)
    {
        let cluster = &mut plan.cluster;
        match (cluster.wanted_replicas(), cluster.min_replicas) {
            (None, Some(0)) => cluster.min_replicas = None,
            _ => cluster.fit_min_replicas(shard.index),
        }
    }
}

/// Adjusts `min-replicas-to-write` for the masters of a sharded cluster. A change increments the topology version,
/// because the setting is sent to the masters only as part of a new topology version.
fn fit_fences(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, plan: &mut RoundPlan) {
    let (before, cluster) = (inputs.cluster, &mut plan.cluster);
    let is_lifted = before.min_replicas == Some(0)
        && before.nodes().all(|(_, node)| inputs.health.was_pushed(&node.id, before.version));
    if is_lifted && cluster.settings.min_replicas_to_write.is_none() {
        cluster.min_replicas = None;
        return;
    }
    cluster.fit_min_replicas(shard.index);
    if cluster.required_replicas(shard.index) != before.required_replicas(shard.index) {
        cluster.bump_version();
    }
}

fn outage(
    inputs: &RoundInputs<'_>,
    shard: ProbedShard<'_>,
    node: &Node,
    seen: &ProbeResult,
) -> Option<Outage> {
    let is_master = node.role == Role::Master;
    let is_agreed = !is_master || inputs.evidence(shard).votes.is_some_and(|it| it.is_majority());
    let has_taken_over = matches!(seen, Ok(probe) if probe.is_unfenced_master());
    match seen {
        _ if node.is_appointed() && !has_taken_over => node.outage,
        Err(NodeError::Stranger(_)) if is_agreed => Some(Outage::Stranger),
        Err(NodeError::Loading) if !is_master => Some(Outage::Behind),
        Err(_) if is_agreed && inputs.health.is_down(&node.id) => Some(Outage::Down),
        Err(_) => node.outage,
        Ok(probe) => {
            (!is_master && is_behind(inputs, shard, node, probe)).then_some(Outage::Behind)
        }
    }
}

fn is_behind(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, node: &Node, probe: &Probe) -> bool {
    let (health, was_out) = (inputs.health, node.outage.is_some());
    if !probe.is_linked {
        // While the master is down, do not count a replica as lagging: no replica is connected to the master then, so
        // clients have no better replica to read from.
        let has_lost = health.sequence_before(&node.id) > Some(probe.sequence);
        let is_master = probe.role == Role::Master && !shard.shard.has_handed_over(node);
        return was_out || has_lost || is_master || health.apart(&node.id) >= APART;
    }
    let Some((master, Ok(theirs))) = shard.master().filter(|_| shard.shard.is_followed_by(probe))
    else {
        return was_out;
    };
    // The master and the replica are not probed at the same instant, so compare the replica's sequence number with the
    // one from the master's previous probe.
    let goal = health.sequence_before(&master.id).unwrap_or(u64::MAX).min(theirs.sequence);
    let limit =
        inputs.cluster.settings.replica_max_lag.unwrap_or_default().of(inputs.cluster.engine);
    // A replica that is marked as behind keeps that mark until its lag falls to half the limit, so that the mark does
    // not flap.
    limit.is_some_and(|limit| {
        goal.saturating_sub(probe.sequence) > if was_out { limit / 2 } else { limit }
    })
}
