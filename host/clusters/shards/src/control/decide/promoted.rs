//! Sentinels that still run, or an operator, may promote a replica of a replica set. The store follows where clients
//! have gone to that node: undoing it would lose their writes. A second master beside a working one is demoted.

use portolan_engine::{ClusterState, Probe, Role};
use portolan_types::message;

use super::{RoundInputs, RoundPlan, given_up};
use crate::probed::ProbedShard;

pub(super) fn decide(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, plan: &mut RoundPlan) {
    let RoundInputs { cluster, health, .. } = inputs;
    let Some((old, seen)) = shard.master().filter(|_| !cluster.mode.is_sharded()) else {
        return;
    };
    if old.is_appointed() {
        return;
    }
    // It knows that it should be a replica, so it is no former master.
    let is_promoted = |probe: &Probe| {
        probe.role == Role::Master
            && matches!(probe.cluster_state, ClusterState::At(at) if (shard.shard.forks.newest()..=cluster.version).contains(&at))
    };
    let copies = shard.replicas().filter(|(node, _)| node.has_synced && !node.needs_resync);
    let mut answers = copies.filter_map(|(node, seen)| Some((node, seen.as_ref().ok()?)));
    let Some((new, probe)) = answers.find(|(_, probe)| is_promoted(probe)) else {
        return;
    };
    let is_watched = shard.nodes().any(|(_, seen)| seen.as_ref().is_ok_and(|it| it.sentinels > 0));
    match seen {
        _ if is_watched || health.is_down(&old.id) => {}
        Ok(theirs) if theirs.follows.is_some() => {}
        Ok(_) => return,
        Err(_) => return plan.undecided.push(new.id.clone()),
    }
    let parent = probe.lineage.as_ref().and_then(|it| it.parent.as_ref());
    let shared =
        parent.map(|(_, sequence)| *sequence).or(health.sequence_before(&new.id)).unwrap_or(0);
    let text = message!(
        "cluster-taken-over-shard-sentinel-operator",
        "{addr} has taken over shard {index} from {old_addr}, as a Sentinel or an operator decided",
        addr = new.addr,
        index = shard.index,
        old_addr = old.addr
    );
    plan.promote(shard.index, new, shared, text);
    plan.cluster.confirm_master(&new.id);
    // What an old master that answers has beyond that is counted as it is demoted.
    let had = health.reading(&old.id).filter(|_| seen.is_err()).map(|it| it.written);
    plan.events.extend(given_up(cluster.engine, shard.index, had, shared).1);
}
