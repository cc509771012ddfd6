//! What each node needs in order to agree with the stored cluster.

use std::time::Duration;

use portolan_engine::{ClusterState, NodeError, NodeId, Probe, Role};
use portolan_types::{Joined as _, Message, message};

use super::data::was_replaced;
use super::{RoundInputs, RoundPlan};
use crate::events::EventKind;
use crate::model::{Cluster, Node, Shard};
use crate::probed::{ProbeResult, ProbedShard};

/// How many probes in a row a master must have been well before a replica gives up its own data for a copy.
const STABLE: u32 = 3;
/// A replica that is further behind catches up first, because it has to overtake its master to get a full copy.
const NEAR: u64 = 1_000_000;
/// The pause between two attempts to resynchronise a node.
const RESYNC_AGAIN: Duration = Duration::from_secs(20);

/// What is done at a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::control) enum Repair {
    /// Give it the topology; this is what it knows of its cluster now.
    Push(ClusterState),
    /// Compare the content of its topology.
    Compare(ClusterState),
    /// Keep it from its master.
    Hold,
    /// Keep it from taking writes until the next version.
    Fence,
    /// Keep it from sending a copy of its data, or let it do so again.
    Withhold(bool),
    /// Let it follow its master again.
    Release,
    /// Replace its data with a full copy.
    Resync,
}

/// What a node's topology needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Need {
    /// The node is behind: push the topology.
    Push,
    /// The version is right: compare the content.
    Compare,
    /// The node is ahead, because it got a topology from outside Portolan: report that.
    Explain,
    Nothing,
}

/// Whether replicas may copy a master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MasterState {
    /// It has the shard's data.
    Sound,
    /// It may have less than its replicas, now or when it returns.
    Suspect,
    /// It does not answer here, a majority does not miss it, and nothing has suggested a restart.
    Elsewhere,
    Unknown,
}

pub(super) fn decide(inputs: &RoundInputs<'_>, plan: &mut RoundPlan) {
    let RoundInputs { observation, health, .. } = inputs;
    if !inputs.differing.is_empty() && plan.cluster.version == inputs.cluster.version {
        // Nodes ignore a version that they already have. Forcing it could undo a failover: by the time it arrives,
        // the node may have a newer version and writes of its own.
        plan.cluster.bump_version();
        let text = message!(
            "cluster-other-content",
            "{differing} with other content; the same topology follows as version {version}",
            differing = inputs.differing.joined(", "),
            version = plan.cluster.version
        );
        plan.events.push((EventKind::TopologyPushed, text));
    }
    let is_stuck = |(id, version): (&NodeId, &u64)| {
        *version == plan.cluster.version && !plan.unchecked.contains(id)
    };
    if observation.holds.fenced.iter().any(is_stuck) {
        plan.cluster.bump_version();
    }
    let cluster = &plan.cluster;
    let is_current = observation.is_settled || cluster.version != inputs.cluster.version;
    let (mut repairs, mut notices, mut suspects) = (vec![], vec![], vec![]);
    for shard in cluster.probed(&observation.seen) {
        let master_state = master_state(inputs, shard, plan);
        if master_state == MasterState::Suspect {
            suspects.extend(shard.master().map(|(master, _)| master.id.clone()));
        }
        for (node, seen) in shard.nodes() {
            if plan.undecided.contains(&node.id) {
                continue;
            }
            let probe = seen.as_ref().ok();
            let is_held =
                probe.is_some_and(|it| it.is_held) || observation.holds.held.contains(&node.id);
            let is_exposed = match seen {
                Ok(probe) => {
                    // Outside cluster mode, one that has forgotten its role would copy its master with the next push.
                    let has_forgotten =
                        !cluster.mode.is_sharded() && probe.cluster_state == ClusterState::Outside;
                    (probe.role == Role::Slave || has_forgotten)
                        && !probe.is_linked
                        && !probe.is_held
                }
                Err(error) => *error == NodeError::Loading && !is_held,
            };
            let has_data = node.role == Role::Slave && node.has_synced;
            if master_state == MasterState::Suspect && has_data && is_exposed {
                repairs.push((node.clone(), Repair::Hold));
                continue;
            }
            // A replica that is down cannot be held, and would copy it as soon as it has started.
            let withholds = observation.holds.withholding.get(&node.id);
            let may_overwrite = node.role == Role::Master
                && master_state == MasterState::Suspect
                && shard.replicas().any(|(it, seen)| it.has_synced && seen.is_err());
            if may_overwrite
                && probe.is_some_and(|it| it.lineage.is_some() && withholds != Some(&it.process))
            {
                repairs.push((node.clone(), Repair::Withhold(true)));
                continue;
            }
            // What it takes now is lost if a replica replaces it.
            let is_fenced = observation.holds.fenced.contains_key(&node.id);
            if plan.unchecked.contains(&node.id) && !is_fenced && !cluster.uses_gossip() {
                repairs.push((node.clone(), Repair::Fence));
                continue;
            }
            // One that stays although it has lost data goes on serving.
            let stays = shard.shard.loss.is_some()
                && probe.is_some_and(|it| {
                    it.cluster_state != ClusterState::Outside || !cluster.mode.is_sharded()
                });
            let is_unchecked =
                node.role == Role::Master && master_state == MasterState::Suspect && !stays;
            let Some(probe) = probe.filter(|_| is_current && !is_unchecked) else {
                continue;
            };
            let was_pushed = health.was_pushed(&node.id, cluster.version);
            let may_follow = matches!(master_state, MasterState::Sound | MasterState::Elsewhere)
                || probe.is_linked;
            let repair = match need(cluster, node, seen, inputs.compares && !is_held, was_pushed) {
                Need::Push => Repair::Push(probe.cluster_state),
                Need::Compare => Repair::Compare(probe.cluster_state),
                Need::Explain => {
                    notices.push((EventKind::Conflict, ahead(cluster, node)));
                    continue;
                }
                // One that is ahead of its master would get a full copy before it is compared.
                Need::Nothing if is_held && may_follow && node.compare_from.is_none() => {
                    Repair::Release
                }
                Need::Nothing
                    if (withholds.is_some() || probe.is_withholding)
                        && master_state == MasterState::Sound =>
                {
                    Repair::Withhold(false)
                }
                Need::Nothing if is_due_for_resync(inputs, shard, node, probe) => Repair::Resync,
                Need::Nothing => continue,
            };
            repairs.push((node.clone(), repair));
        }
    }
    (plan.repairs, plan.suspects) = (repairs, suspects);
    plan.notices.extend(notices);
}

fn master_state(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, plan: &RoundPlan) -> MasterState {
    let evidence = inputs.evidence(shard);
    let Some((master, seen)) = shard.master().filter(|_| !evidence.is_outdated) else {
        return MasterState::Unknown;
    };
    let is_trusted = |probe: &Probe| {
        let mut trusted = plan.trusted.iter();
        inputs.health.is_trusted(&master.id, probe) || trusted.any(|(id, _)| *id == master.id)
    };
    match (seen, evidence.votes) {
        (Ok(probe), _) if !is_trusted(probe) => MasterState::Suspect,
        (Ok(probe), _) if probe.role == Role::Master => MasterState::Sound,
        (Err(NodeError::Loading | NodeError::Stranger(_)), _) => MasterState::Suspect,
        (Err(_), Some(votes)) if votes.is_majority() => MasterState::Suspect,
        (Err(_), _) if evidence.has_ended => MasterState::Suspect,
        // The voters may have reached a new process, whose data nobody has checked.
        (Err(_), Some(_)) if !inputs.health.is_suspect(&master.id) => MasterState::Elsewhere,
        _ => MasterState::Unknown,
    }
}

/// Whether a replica with writes of its own can give them up. After a loss they may be the last copy, so they stay
/// until an operator has accepted it.
fn is_due_for_resync(
    inputs: &RoundInputs<'_>,
    shard: ProbedShard<'_>,
    node: &Node,
    probe: &Probe,
) -> bool {
    let Some((master, Ok(theirs))) = shard.master() else {
        return false;
    };
    let health = inputs.health;
    let is_safe = health.stability(&master.id) >= STABLE
        && shard.shard.loss.is_none()
        && shard.shard.handover.is_none();
    let is_near = probe.is_linked && theirs.sequence.saturating_sub(probe.sequence) < NEAR;
    let is_time = health.resync(&node.id).is_none_or(|(ago, _)| ago >= RESYNC_AGAIN);
    node.needs_resync && is_safe && is_near && is_time && !was_replaced(node, probe)
}

fn ahead(cluster: &Cluster, node: &Node) -> Message {
    message!(
        "cluster-version-ahead-version-here",
        "{addr} is at version {version_ahead}, ahead of the version {version} here: its topology came from elsewhere; adopt that with \
         `portolan cluster sync --adopt`, or overwrite it with `portolan cluster sync --force`",
        addr = node.addr,
        version_ahead = node.version_ahead.unwrap_or_default(),
        version = cluster.version
    )
}

fn need(
    cluster: &Cluster,
    node: &Node,
    seen: &ProbeResult,
    compare: bool,
    was_pushed: bool,
) -> Need {
    let Ok(probe) = seen else {
        return Need::Nothing;
    };
    // The probe says that the node is not what it should be, or is just changing.
    let is_odd = probe.id.as_ref() != Some(&node.id) || probe.role != node.role;
    match probe.cluster_state {
        ClusterState::Outside => Need::Push,
        ClusterState::At(version) if version < cluster.version => Need::Push,
        ClusterState::At(version) if version > cluster.version => Need::Explain,
        ClusterState::At(_) if !cluster.mode.is_sharded() => {
            // Its probe shows all that it knows.
            let differs = |shard: &Shard| {
                shard.is_left_by(probe)
                    || probe.is_fenced != (shard.is_handing_over() && node.role == Role::Master)
            };
            match is_odd || cluster.shards.iter().any(differs) {
                true => Need::Push,
                false => Need::Nothing,
            }
        }
        ClusterState::At(_) if compare || is_odd => Need::Compare,
        // A node that misses a master may look for it at an old address.
        ClusterState::Gossip
            if compare || is_odd || !was_pushed || probe.is_cluster_down && !probe.is_held =>
        {
            Need::Push
        }
        ClusterState::At(_) | ClusterState::Gossip => Need::Nothing,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::samples::cluster;

    #[test]
    fn who_is_behind_is_pushed_and_who_is_ahead_is_not() {
        let mut cluster = cluster(1, 1);
        cluster.version = 7;
        let node = cluster.shards[0].nodes[0].clone();
        let probe = |cluster_state, role| {
            Ok(Probe { id: Some(node.id.clone()), ..Probe::new(cluster_state, role, 0) })
        };
        let need_of = |seen: &ProbeResult| need(&cluster, &node, seen, false, true);
        let at = |version, role| probe(ClusterState::At(version), role);
        assert_eq!(need_of(&probe(ClusterState::Outside, Role::Master)), Need::Push);
        assert_eq!(need_of(&at(6, Role::Master)), Need::Push);
        assert_eq!(need_of(&at(8, Role::Master)), Need::Explain);
        assert_eq!(need_of(&at(7, Role::Master)), Need::Nothing);
        assert_eq!(need_of(&at(7, Role::Slave)), Need::Compare);
        assert_eq!(need_of(&Err(NodeError::Loading)), Need::Nothing);
        assert_eq!(need(&cluster, &node, &at(7, Role::Master), true, true), Need::Compare);

        let gossip = probe(ClusterState::Gossip, Role::Master);
        assert_eq!(need_of(&gossip), Need::Nothing);
        assert_eq!(
            need(&cluster, &node, &gossip, false, false),
            Need::Push,
            "it was not told this version"
        );
        assert_eq!(need(&cluster, &node, &gossip, true, true), Need::Push);
        assert_eq!(need_of(&probe(ClusterState::Gossip, Role::Slave)), Need::Push);
    }
}
