//! Completes or aborts handovers, which are failovers from a master that still answers. The leader does this for its
//! own handovers. It also takes over a handover that an API request started, if that request's member or client has
//! gone away.

use std::time::Duration;

use portolan_engine::{ClusterState, Probe};
use portolan_types::message;

use super::{RoundInputs, RoundPlan};
use crate::events::{EventKind, NewEvent};
use crate::model::Cluster;
use crate::probed::ProbedShard;

/// The leader aborts a handover this long after its timeout, so that the API request that started it can abort first
/// and tell its client.
const GRACE: Duration = Duration::from_secs(1);

pub(super) fn decide(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, plan: &mut RoundPlan) {
    let (Some(handover), Some((master, seen))) = (&shard.shard.handover, shard.master()) else {
        return;
    };
    plan.is_urgent = true;
    let fenced = seen.as_ref().ok().filter(|it| inputs.health.is_trusted(&master.id, it));
    let successor = shard.node(&handover.to).and_then(|(_, seen)| seen.as_ref().ok());
    if let Some((fenced, successor)) = fenced.zip(successor)
        && let Some(event) = complete_handover(&mut plan.cluster, shard.index, fenced, successor)
    {
        plan.events.push(event);
        return;
    }
    let age = inputs.health.handover_age(shard.shard.id, handover.version);
    if age > Duration::from_millis(handover.timeout_ms) + GRACE {
        plan.cluster.abort_handover(shard.index);
        let text = message!(
            "cluster-gets-slots-shard-back",
            "{addr} gets the slots of shard {index} back: its replica did not catch up within {timeout_ms} ms",
            addr = master.addr,
            index = shard.index,
            timeout_ms = handover.timeout_ms
        );
        plan.events.push((EventKind::FailoverRefused, text));
    }
}

/// Completes a planned change of master: makes the chosen replica the master, if the old master's writes are blocked
/// and the replica has all of them. Returns the event that reports the change.
pub(crate) fn complete_handover(
    cluster: &mut Cluster,
    index: usize,
    master: &Probe,
    successor: &Probe,
) -> Option<NewEvent> {
    let shard = &cluster.shards[index];
    let handover = shard.handover.clone()?;
    let is_fenced = matches!(master.cluster_state, ClusterState::At(at) if (handover.version..=cluster.version).contains(&at));
    let is_fenced = is_fenced && (master.is_fenced || cluster.mode.is_sharded());
    // Require a live replication link: without one, the replica's sequence number may belong to another replication
    // history.
    let has_all = shard.is_followed_by(successor)
        && successor.is_linked
        && successor.has_caught_up_with(master);
    let old = shard.master()?.clone();
    let new = shard.nodes.iter().find(|node| node.id == handover.to)?;
    if !is_fenced || !has_all || new.needs_resync {
        return None;
    }
    let text = message!(
        "cluster-takes-over-shard-from",
        "{addr} takes over shard {index} from {old_addr}, {reason}",
        addr = new.addr,
        old_addr = old.addr,
        reason = handover.reason
    );
    cluster.promote(index, &handover.to, Some(successor.sequence)).ok()?;
    // The old master has all data of the new one, so it is a failover candidate at once.
    cluster.change_node(&old.id, |node| node.has_synced = true);
    Some((EventKind::Failover, text))
}
