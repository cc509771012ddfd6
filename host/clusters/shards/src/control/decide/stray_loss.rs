//! Keeps the record of a former master's own writes true to where they are.

use portolan_engine::Role;

use super::{RoundInputs, RoundPlan};
use crate::probed::ProbedShard;

pub(super) fn decide(_: &RoundInputs<'_>, shard: ProbedShard<'_>, plan: &mut RoundPlan) {
    let Some(loss) =
        plan.cluster.shards[shard.index].stray_loss.as_mut().filter(|it| !it.is_accepted)
    else {
        return;
    };
    let is_master = |id| shard.node(id).is_some_and(|(it, _)| it.role == Role::Master);
    if !loss.kept_by.is_empty() && loss.kept_by.iter().all(is_master) {
        // The failover was taken back, so the shard has the writes again.
        return plan.cluster.shards[shard.index].stray_loss = None;
    }
    loss.kept_by.retain(|id| match shard.node(id) {
        Some((node, Ok(probe))) => {
            node.role == Role::Slave && !probe.is_empty() && !probe.is_linked
        }
        found => found.is_some(),
    });
}
