//! Reverts a failover in a replica set if the chosen replica does not become the master. That is safe, because no
//! client was sent to that replica and no other node was told to follow it. The next probe rounds try another replica.
//!
//! In the cluster mode of Redis and Valkey, a failover is also reverted if completing it late would destroy data. This
//! happens in two cases. Either the chosen replica was restarted, or it is down while the old master serves clients
//! again. A restarted old master may also have new writes. That is checked when the replica is promoted: see
//! `Pushed::MasterIsBack`.

use portolan_engine::{NodeError, Role};
use portolan_types::{ToMessage as _, message};

use super::{RoundInputs, RoundPlan, deposed};
use crate::events::EventKind;
use crate::model::{Loss, Node};
use crate::probed::ProbedShard;

/// How many probes the leader waits for the replica chosen in a failover to become master. Then it gives up on that
/// replica. A lower `failover_after` shortens the wait.
const LEAST_PROBES: u32 = 3;

pub(super) fn decide(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, plan: &mut RoundPlan) {
    let is_pending = shard.shard.is_switching
        && (deposed::is_undecided(inputs, shard) || is_overtaken(inputs, shard));
    let Some((successor, seen)) = shard.master().filter(|(it, _)| it.is_appointed() || is_pending)
    else {
        return;
    };
    let (health, id) = (inputs.health, &successor.id);
    let is_chosen = shard.shard.loss.as_ref().is_some_and(Loss::is_keeper_given_up);
    let state = match seen {
        Ok(_) if is_chosen => return,
        Ok(probe) if health.reading(id).is_some() && !health.is_trusted(id, probe) => {
            message!("cluster-was-restarted", "was restarted")
        }
        Ok(_) if is_pending => return,
        Err(error) if is_pending => error.to_message(),
        Ok(probe) if probe.is_unfenced_master() => return,
        _ if health.waits_for_role(id) <= inputs.options.failover_after.min(LEAST_PROBES) => return,
        Ok(_) => message!("cluster-is-still-replica", "is still a replica"),
        Err(error) => error.to_message(),
    };
    // The replica chosen as the new master has not taken over. Revert the failover only if there is another replica to
    // try. A revert is risky: the chosen replica reconnects to the old master's address. It would copy the data of
    // whatever server runs there.
    let has_choice = is_pending
        || shard.replicas().any(|(_, seen)| matches!(seen, Ok(_) | Err(NodeError::Stranger(_))));
    if has_choice && let Some(old) = plan.cluster.revert_failover(shard.index, id) {
        let text = message!(
            "cluster-not-taken-over-shard-still",
            "{addr} has not taken over shard {index}, and {old_addr} is still its master: it {state}",
            addr = successor.addr,
            index = shard.index,
            old_addr = old.addr
        );
        plan.events.push((EventKind::FailoverRefused, text));
        plan.failed_successors.push(id.clone());
        plan.is_urgent = true;
    }
}

/// Whether an unfinished failover has become pointless. That is so if the chosen new master is down and the old master
/// works. The old master must still have its slots and reach the other masters.
fn is_overtaken(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>) -> bool {
    let old = shard.shard.replaced.as_ref().and_then(|id| shard.node(id));
    let (Some((successor, Err(_))), Some((old, Ok(probe)))) = (shard.master(), old) else {
        return false;
    };
    let peers = || inputs.evidence(shard).views.values().flatten();
    let has_slots = |node: &Node| peers().any(|it| it.id == node.id && !it.slots.is_empty());
    inputs.health.is_down(&successor.id)
        && probe.role == Role::Master
        && !probe.is_cluster_down
        && has_slots(old)
        && !has_slots(successor)
}
