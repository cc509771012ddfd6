//! Counts what a successor lacks once it has taken over. Until then, a replica of Redis or Valkey that is still linked may get
//! writes that were on their way.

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
    // A failover that was taken back has given up nothing.
    if master.id != shortfall.of {
        let forked_at = lineage.and_then(|it| it.parent.as_ref()).map_or(0, |it| it.1);
        let got = shortfall.got.max(forked_at);
        plan.events
            .extend(given_up(inputs.cluster.engine, shard.index, Some(shortfall.had), got).1);
    }
}
