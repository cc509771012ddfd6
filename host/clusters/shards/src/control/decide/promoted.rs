//! Handles a replica that a Sentinel or an operator has promoted to master of its replica set. If clients may already
//! use that node, Portolan stores it as the master. Undoing the promotion would lose their writes. If the old master
//! still works, the promoted node is demoted instead.

use portolan_engine::{ClusterState, Probe, Role};
use portolan_types::message;

use super::{RoundInputs, RoundPlan, given_up};
use crate::model::Node;
use crate::nodes::subscribed_sentinels;
use crate::probed::ProbedShard;

pub(super) fn decide(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, plan: &mut RoundPlan) {
    let RoundInputs { cluster, health, .. } = inputs;
    let Some((old, seen)) = shard.master().filter(|_| !cluster.mode.is_sharded()) else {
        return;
    };
    if old.is_appointed() {
        return;
    }
    let found = chosen_by_sentinels(inputs, shard, plan).or_else(|| match cluster.is_watched {
        true => master_in_fact(inputs, shard),
        false => promoted_replica(inputs, shard, plan),
    });
    let Some((new, probe)) = found else {
        return;
    };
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
    // Report lost writes here only if the old master does not answer. Otherwise they are reported when it is demoted.
    let had = health.reading(&old.id).filter(|_| seen.is_err()).map(|it| it.written);
    plan.events.extend(given_up(cluster.engine, shard.index, had, shared).1);
}

/// The replica that Redis Sentinels have promoted while they had a quorum. Portolan accepts it as master, even without
/// knowing that it has all data.
fn chosen_by_sentinels<'a>(
    inputs: &RoundInputs<'_>,
    shard: ProbedShard<'a>,
    plan: &RoundPlan,
) -> Option<(&'a Node, &'a Probe)> {
    let followed = shard.master()?.1.as_ref().ok().and_then(|old| old.follows.as_ref());
    let named = inputs.observation.sentinels.master.as_ref();
    let mut answers = shard.replicas().filter_map(|(node, seen)| Some((node, seen.as_ref().ok()?)));
    answers.find(|(node, probe)| {
        let is_chosen = named == Some(&node.id) || followed == Some(&node.addr);
        plan.cluster.is_left_to_sentinels && probe.role == Role::Master && is_chosen
    })
}

/// The replica that was promoted outside Portolan, if clients probably use it as their master. That is assumed if
/// Sentinels are present, or if the old master is down or has become a replica.
fn promoted_replica<'a>(
    inputs: &RoundInputs<'_>,
    shard: ProbedShard<'a>,
    plan: &mut RoundPlan,
) -> Option<(&'a Node, &'a Probe)> {
    // A node that calls itself master may be a promoted replica, or a former master that was never demoted. Only a
    // promoted replica has a topology version at least as new as the last failover.
    let current = shard.shard.forks.newest()..=inputs.cluster.version;
    let is_promoted = |probe: &Probe| {
        probe.role == Role::Master
            && matches!(probe.cluster_state, ClusterState::At(at) if current.contains(&at))
    };
    let copies = shard.replicas().filter(|(node, _)| node.has_synced && !node.needs_resync);
    let mut answers = copies.filter_map(|(node, seen)| Some((node, seen.as_ref().ok()?)));
    let (new, probe) = answers.find(|(_, probe)| is_promoted(probe))?;
    let (old, seen) = shard.master()?;
    let has_sentinels = subscribed_sentinels(&inputs.observation.seen) > Some(0);
    let has_clients = match seen {
        _ if has_sentinels || inputs.health.is_down(&old.id) => true,
        Ok(theirs) => theirs.follows.is_some(),
        Err(_) => {
            plan.undecided.push(new.id.clone());
            false
        }
    };
    has_clients.then_some((new, probe))
}

/// The actual master of a watch-only replica set, if it is not the stored one. Several nodes may report the master
/// role, so this also looks at which one the replicas follow and which has data.
fn master_in_fact<'a>(
    inputs: &RoundInputs<'_>,
    shard: ProbedShard<'a>,
) -> Option<(&'a Node, &'a Probe)> {
    let answers = || shard.nodes().filter_map(|(node, seen)| Some((node, seen.as_ref().ok()?)));
    let followers =
        |node: &Node| answers().filter(|(_, it)| it.follows.as_ref() == Some(&node.addr)).count();
    let (old, seen) = shard.master()?;
    let is_gone = seen.as_ref().map_or(inputs.health.is_down(&old.id), |it| it.role == Role::Slave);
    let is_deserted =
        followers(old) == 0 && inputs.observation.sentinels.master.as_ref() != Some(&old.id);
    let masters = answers().filter(|(node, probe)| {
        let has_data = node.has_synced && probe.sequence > 1;
        let has_clients = match followers(node) {
            0 => is_gone && has_data,
            _ => is_gone || is_deserted && has_data,
        };
        node.id != old.id && probe.role == Role::Master && has_clients
    });
    masters.max_by_key(|(node, probe)| (followers(node), probe.sequence))
}
