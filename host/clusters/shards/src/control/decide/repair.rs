//! Picks the next command for each node, by comparing what the node's state requires with the topology and the
//! restrictions on replication and writes that it already has.

use std::time::Duration;

use portolan_engine::{ClusterState, Doubt, NodeId, Probe, Role};
use portolan_types::{Joined as _, Message, message};

use super::data::was_replaced;
use super::state::{NodeState, master_data};
use super::treatment::{self, Care, Restraint};
use super::{RoundInputs, RoundPlan};
use crate::events::EventKind;
use crate::model::{Cluster, Node, Rival, Shard};
use crate::probed::{ProbeResult, ProbedShard};

/// How many probes in a row a master must have been healthy before a replica's own data is replaced by a full copy.
const STABLE: u32 = 3;
/// A Kvrocks replica is forced to make a full copy only if it lags by at most this many writes. Portolan forces the
/// copy by padding the replica's log until it is ahead of the master's, which a larger lag makes too costly.
const NEAR: u64 = 1_000_000;
/// The pause between two attempts to resynchronise a node.
const RESYNC_AGAIN: Duration = Duration::from_secs(20);

/// The pause between two full copies for a Redis or Valkey replica. A replica that lacks keys again after a full copy
/// is dropping them itself, so copying sooner would not help.
const RECOPY_AGAIN: Duration = Duration::from_secs(3_600);

/// A command that the leader sends to a node after a round of probes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::control) enum Repair {
    /// Send the topology to the node. The argument is the node's current cluster state.
    Push(ClusterState),
    /// Read the node's topology and check that it matches the stored one.
    Compare(ClusterState),
    /// Keep the replica from connecting to its master.
    Hold,
    /// Keep the master from accepting writes until the next topology version.
    Fence,
    /// With `true`, keep the master from sending replicas a full copy of its data. With `false`, allow that again.
    Withhold(bool),
    /// Let the replica follow its master again.
    Release,
    /// Replace the replica's data with a full copy.
    Resync,
    /// Make the server at the replica's address read-only, because it may be a second master of the shard.
    Quarantine(Doubt),
}

/// What the leader must do about the topology that a node reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Need {
    /// The node's topology is outdated: send it the current one.
    Push,
    /// The node has the right topology version. Check that its topology also matches the stored one.
    Compare,
    /// The node has a newer topology version, which came from outside Portolan: report that.
    Explain,
    Nothing,
}

pub(super) fn decide(inputs: &RoundInputs<'_>, plan: &mut RoundPlan) {
    let rival = plan.cluster.rival();
    if rival != Some(Rival::Controller) {
        renew_version(inputs, plan);
    }
    let (cluster, observation) = (&plan.cluster, inputs.observation);
    // If another writer changed the stored cluster while the nodes were probed, the probes may show an outdated
    // topology.
    let is_current = observation.is_settled || cluster.version != inputs.cluster.version;
    let (mut repairs, mut notices, mut masters) = (vec![], vec![], vec![]);
    for shard in cluster.probed(&observation.seen) {
        let master = master_data(inputs, shard, plan);
        masters.extend(shard.master().map(|(node, _)| (node.id.clone(), master)));
        for (node, seen) in shard.nodes() {
            let state = NodeState::of(shard, (node, seen), master, rival, plan);
            let (restraints, care) = treatment::of(cluster.engine, cluster.mode, state);
            let patient = Patient { inputs, shard, node, seen };
            let restraint = restraints.iter().find_map(|restraint| patient.impose(*restraint));
            let restraint = restraint.or_else(|| patient.quarantine().filter(|_| rival.is_none()));
            let repair =
                restraint.or_else(|| is_current.then(|| patient.follow_up(care)).flatten());
            repairs.extend(repair.map(|repair| (node.clone(), repair)));
            if is_current && seen.is_ok() && node.is_ahead_of(cluster.version) {
                notices.push((EventKind::Conflict, ahead(cluster, node)));
            }
        }
    }
    (plan.repairs, plan.masters) = (repairs, masters);
    plan.notices.extend(notices);
}

/// Raises the topology version so that the nodes get the stored topology again. That corrects a node whose topology
/// differs from it, and unblocks a master whose writes are blocked until the next version.
fn renew_version(inputs: &RoundInputs<'_>, plan: &mut RoundPlan) {
    if !inputs.differing.is_empty() && plan.cluster.version == inputs.cluster.version {
        // Bump the version, because nodes ignore a version that they already have. Forcing the same version on a node
        // is unsafe: the command could arrive after a failover and undo it.
        plan.cluster.bump_version();
        let text = message!(
            "cluster-other-content",
            "{differing} with other content; the same topology follows as version {version}",
            differing = inputs.differing.joined(", "),
            version = plan.cluster.version
        );
        plan.events.push((EventKind::TopologyPushed, text));
    }
    // A restarted master's writes are blocked until its data has been checked. Only a higher topology version unblocks
    // them, so raise the version once the check has passed.
    let is_stuck = |(id, version): (&NodeId, &u64)| {
        *version == plan.cluster.version && !plan.unchecked.contains(id)
    };
    if inputs.observation.holds.fenced.iter().any(is_stuck) {
        plan.cluster.bump_version();
    }
}

/// A node for which the leader is choosing the next repair command, with its probe result and the other inputs of that
/// decision.
#[derive(Clone, Copy)]
struct Patient<'a> {
    inputs: &'a RoundInputs<'a>,
    shard: ProbedShard<'a>,
    node: &'a Node,
    seen: &'a ProbeResult,
}

impl Patient<'_> {
    /// The command that restricts a node's replication or writes as `restraint` demands. `None` if the node is already
    /// restricted in that way or need not be.
    fn impose(self, restraint: Restraint) -> Option<Repair> {
        let (holds, id) = (&self.inputs.observation.holds, &self.node.id);
        match (restraint, self.seen) {
            (Restraint::Hold, Ok(probe)) => {
                // A node of a replica set may have forgotten that it is a replica. Disable replication on such a node
                // too. The setting persists, so the node will not copy its master's data when it becomes a replica
                // again.
                let has_forgotten = !self.shard.cluster.mode.is_sharded()
                    && probe.cluster_state == ClusterState::Outside;
                ((probe.role == Role::Slave || has_forgotten) && !probe.is_held)
                    .then_some(Repair::Hold)
            }
            (Restraint::Hold, Err(_)) => (!holds.held.contains(id)).then_some(Repair::Hold),
            (Restraint::Withhold, Ok(probe)) => {
                // The master must refuse full resyncs while a replica is down. A replica that is down cannot be told to
                // stop replicating, and it asks for a full resync as soon as it starts.
                let is_needed =
                    self.shard.replicas().any(|(it, seen)| it.has_synced && seen.is_err());
                let lacks_it =
                    probe.lineage.is_some() && holds.withholding.get(id) != Some(&probe.process);
                (is_needed && lacks_it).then_some(Repair::Withhold(true))
            }
            (Restraint::Fence, Ok(_)) => (!holds.fenced.contains_key(id)).then_some(Repair::Fence),
            (Restraint::Withhold | Restraint::Fence, Err(_)) => None,
        }
    }

    /// The quarantine for a server that may be ours. The shard's master never gets one, because no other node would take
    /// its writes.
    fn quarantine(self) -> Option<Repair> {
        let doubt = self.seen.as_ref().err()?.doubt().filter(|it| it.calls_for_quarantine())?;
        // In cluster mode, an unknown server has no topology, and so serves no client.
        let is_second = (doubt == Doubt::Restored || !self.shard.cluster.mode.is_sharded())
            && self.shard.shard.announced_master().is_some_and(|it| it.id != self.node.id)
            && self.node.role == Role::Slave;
        is_second.then_some(Repair::Quarantine(doubt))
    }

    /// The next repair command to send to the node, if any. `care` limits which commands are allowed in the node's
    /// state.
    fn follow_up(self, care: Care) -> Option<Repair> {
        let Self { inputs, shard, node, seen } = self;
        let probe = seen.as_ref().ok().filter(|_| care >= Care::Topology)?;
        let holds = &inputs.observation.holds;
        let is_held = probe.is_held || holds.held.contains(&node.id);
        let is_withholding = probe.is_withholding || holds.withholding.contains_key(&node.id);
        let was_pushed = inputs.health.was_pushed(&node.id, shard.cluster.version);
        match need(shard.cluster, node, seen, inputs.compares && !is_held, was_pushed) {
            Need::Push => Some(Repair::Push(probe.cluster_state)),
            Need::Compare => Some(Repair::Compare(probe.cluster_state)),
            Need::Explain => None,
            Need::Nothing if care < Care::Release => None,
            Need::Nothing if is_held => Some(Repair::Release),
            Need::Nothing if is_withholding => Some(Repair::Withhold(false)),
            Need::Nothing if node.has_setting_to_change(shard.cluster) => {
                Some(Repair::Push(probe.cluster_state))
            }
            Need::Nothing => (care == Care::Copy && is_due_for_resync(inputs, shard, node, probe))
                .then_some(Repair::Resync),
        }
    }
}

/// Whether a replica with writes that its master lacks may be overwritten by a full copy. After a data loss the replica
/// may have the last copy of some writes, so it is left alone until an operator accepts the loss.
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
    let is_near = (probe.is_linked || probe.has_other_link)
        && (probe.lineage.is_some() || theirs.sequence.saturating_sub(probe.sequence) < NEAR);
    let is_time = health.resync(&node.id).is_none_or(|(ago, _)| ago >= RESYNC_AGAIN);
    let is_futile = probe.lineage.is_some()
        && health.since_resynced(&node.id).is_some_and(|ago| ago < RECOPY_AGAIN);
    is_safe && is_near && is_time && !is_futile && !was_replaced(node, probe)
}

fn ahead(cluster: &Cluster, node: &Node) -> Message {
    message!(
        "cluster-version-ahead-version-here",
        "{addr} is at version {version_ahead}, ahead of the version {version} here: its topology came from elsewhere; adopt that with \
         `portolan cluster sync NS/NAME --adopt`, or overwrite it with `portolan cluster sync NS/NAME --force`, which \
         loses the writes of a master that was chosen there",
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
    // The node reports another id or role than the stored one: it is misconfigured, or is in the middle of a change.
    let is_odd = probe.id.as_ref() != Some(&node.id) || probe.role != node.role;
    match probe.cluster_state {
        ClusterState::Outside => Need::Push,
        ClusterState::At(version) if version < cluster.version => Need::Push,
        ClusterState::At(version) if version > cluster.version => Need::Explain,
        ClusterState::At(_) if !cluster.mode.is_sharded() => {
            // Outside cluster mode, the probe shows the node's whole topology, so no separate comparison is needed.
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
        // One reason to resend the topology is that the node reports the cluster as down. That happens when it looks
        // for a master at an outdated address.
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
    use portolan_engine::NodeError;

    use super::*;
    use crate::model::samples::cluster;

    #[test]
    fn a_node_with_an_older_version_is_pushed_and_one_with_a_newer_is_not() {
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
