//! Takes back a failover in a replica set whose successor does not become the master. No client was sent there, and
//! no other node was told to follow it. The next rounds try another replica.

use portolan_engine::Role;
use portolan_types::{ToMessage as _, message};

use super::{RoundInputs, RoundPlan};
use crate::events::EventKind;
use crate::probed::ProbedShard;

/// How many probes a successor gets at least.
const LEAST_PROBES: u32 = 3;

pub(super) fn decide(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, plan: &mut RoundPlan) {
    let Some((successor, seen)) = shard.master().filter(|(it, _)| it.is_appointed()) else {
        return;
    };
    let (health, id) = (inputs.health, &successor.id);
    let state = match seen {
        Ok(probe) if health.reading(id).is_some() && !health.is_trusted(id, probe) => {
            message!("cluster-was-restarted", "was restarted")
        }
        Ok(probe) if probe.role == Role::Master && !probe.is_fenced => return,
        _ if health.waits_for_role(id) <= inputs.options.failover_after.min(LEAST_PROBES) => return,
        Ok(_) => message!("cluster-is-still-replica", "is still a replica"),
        Err(error) => error.to_message(),
    };
    let has_choice = shard.replicas().any(|(_, seen)| seen.is_ok());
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
