//! Counts the old master's writes that a promoted replica lacks, once it has taken over. They cannot be counted
//! earlier: a Redis or Valkey replica that is still linked may yet receive writes that are in transit.

use portolan_engine::Role;

use super::{RoundInputs, RoundPlan, given_up};
use crate::probed::ProbedShard;

pub(super) fn decide(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, plan: &mut RoundPlan) {
    let (Some(shortfall), Some((master, seen))) = (&shard.shard.shortfall, shard.master()) else {
        return;
    };
    let lineage = match seen {
        Ok(probe) if probe.role == Role::Slave && master.id != shortfall.of => return,
        seen => seen.as_ref().ok().and_then(|it| it.lineage.as_ref()),
    };
    plan.cluster.shards[shard.index].shortfall = None;
    // If the failover was reverted, no writes were lost.
    if master.id != shortfall.of {
        let forked_at = lineage.and_then(|it| it.parent.as_ref()).map_or(0, |it| it.1);
        let got = shortfall.got.max(forked_at);
        plan.events
            .extend(given_up(inputs.cluster.engine, shard.index, Some(shortfall.had), got).1);
    }
}
