//! Derives each node's `NodeState` from the stored cluster, the latest probes, and what the leader has already decided
//! from them.

use portolan_engine::{ClusterState, EngineKind, MasterData, NodeError, Probe, Role};

use super::{RoundInputs, RoundPlan};
use crate::model::{Node, Rival};
use crate::probed::{ProbeResult, ProbedShard};

/// The state of a node in its shard. The `treatment` module maps each state to the commands that the node may get.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NodeState {
    /// The node does not answer.
    Absent,
    /// Another server answers at the node's address.
    Stranger,
    /// Another controller decides the node's role, or the role was just changed outside Portolan.
    Contested,
    /// Sentinels decide the node's role, and the stored topology agrees with them.
    Delegated,

    /// A healthy master whose data is trusted. This is the normal state of a master.
    Serving,
    /// A newly chosen master that has not been seen in that role yet.
    TakingOver,
    /// A restarted master that is about to be compared with its replicas.
    Unproven,
    /// A restarted master that may have lost data. One of its replicas may have more, but has not answered yet. The
    /// master is not trusted until that replica answers.
    Suspect,
    /// A master that has lost data, but keeps the master role until an operator decides what to do.
    Diminished,

    /// A replica that may replicate freely, because its master's data is trusted. This is the normal state of a
    /// replica.
    Following,
    /// A replica that must stay disconnected to protect its data. Its master may have lost data, or another server may
    /// run at the master's address.
    Keeper,
    /// A replica that must wait: too little is known about its master, or its log has to be compared with the master's
    /// first.
    Waiting,
    /// A former master that still reports the master role.
    Deposed,
    /// A replica whose data differs from its master's in a way that only a full resync can repair.
    NeedsCopy,
}

/// What a round shows about the data of a shard's master.
pub(super) fn master_data(
    inputs: &RoundInputs<'_>,
    shard: ProbedShard<'_>,
    plan: &RoundPlan,
) -> MasterData {
    use MasterData::{Elsewhere, InDoubt, Sound, Unknown};
    let evidence = inputs.evidence(shard);
    let Some((master, seen)) = shard.master().filter(|_| !evidence.is_outdated) else {
        return Unknown;
    };
    let is_trusted = |probe: &Probe| {
        let mut trusted = plan.trusted.iter();
        inputs.health.is_trusted(&master.id, probe) || trusted.any(|(id, _)| *id == master.id)
    };
    match (seen, evidence.votes) {
        (Ok(probe), _) if !is_trusted(probe) => InDoubt,
        (Ok(probe), _) if probe.role == Role::Master => Sound,
        (Err(NodeError::Loading | NodeError::Stranger(_)), _) => InDoubt,
        (Err(_), Some(votes)) if votes.is_majority() => InDoubt,
        (Err(_), _) if evidence.has_ended => InDoubt,
        // Other voters may reach a master that the leader cannot. Do not trust its data if it may have restarted.
        // The voters may have reached a new process, whose data nobody has checked.
        (Err(_), Some(_)) if !inputs.health.is_suspect(&master.id) => Elsewhere,
        _ => Unknown,
    }
}

impl NodeState {
    /// Derives the state of a node. `shard` must include the changes that this probe round has already decided
    /// (`plan`). `rival` is set if a controller other than Portolan is in charge of the cluster.
    pub(super) fn of(
        shard: ProbedShard<'_>,
        (node, seen): (&Node, &ProbeResult),
        master: MasterData,
        rival: Option<Rival>,
        plan: &RoundPlan,
    ) -> Self {
        let has_keys =
            seen.as_ref().is_ok_and(|it| it.lineage.as_ref().is_some_and(|it| it.keys > 0));
        let may_copy_stranger = match shard.master() {
            Some((_, Err(NodeError::Stranger(_)))) => true,
            Some((_, Err(_))) => shard.cluster.engine == EngineKind::Redis,
            _ => false,
        };
        let is_keeper = node.role == Role::Slave
            && (node.has_synced || has_keys || may_copy_stranger)
            && master == MasterData::InDoubt;
        match (seen, rival) {
            (Err(NodeError::Stranger(_)), _) => Self::Stranger,
            (Err(NodeError::Loading), None) if is_keeper => Self::Keeper,
            (Err(_), _) => Self::Absent,
            (Ok(probe), Some(Rival::Sentinels)) if shard.shard.is_settled_for(node, probe) => {
                Self::Delegated
            }
            (Ok(_), Some(_)) => Self::Contested,
            (Ok(_), None) if plan.undecided.contains(&node.id) => Self::Contested,
            (Ok(probe), None) if node.role == Role::Master => {
                Self::of_master(shard, (node, probe), master, plan)
            }
            (Ok(probe), None) if is_keeper && !probe.is_linked => Self::Keeper,
            // This replica has writes that its master lacks, and copying the master would erase them. Block that copy
            // until an operator has accepted the loss.
            (Ok(probe), None)
                if probe.is_held && node.needs_resync && shard.shard.loss.is_some() =>
            {
                Self::Keeper
            }
            (Ok(probe), None) if shard.shard.keeps_strays(node) && !probe.is_linked => Self::Keeper,
            (Ok(probe), None) => Self::of_replica(node, probe, master),
        }
    }

    fn of_master(
        shard: ProbedShard<'_>,
        (node, probe): (&Node, &Probe),
        data: MasterData,
        plan: &RoundPlan,
    ) -> Self {
        // The state `Diminished` is for a master that has lost data but keeps serving clients. In cluster mode, a
        // master without a topology cannot serve clients. So that state does not apply to it.
        let can_serve =
            probe.cluster_state != ClusterState::Outside || !shard.cluster.mode.is_sharded();
        match data {
            _ if plan.unchecked.contains(&node.id) => Self::Unproven,
            MasterData::Sound => Self::Serving,
            MasterData::InDoubt if shard.shard.loss.is_some() && can_serve => Self::Diminished,
            MasterData::InDoubt => Self::Suspect,
            MasterData::Elsewhere | MasterData::Unknown => Self::TakingOver,
        }
    }

    fn of_replica(node: &Node, probe: &Probe, master: MasterData) -> Self {
        let may_follow =
            probe.is_linked || matches!(master, MasterData::Sound | MasterData::Elsewhere);
        // Keep a replica waiting until its log has been compared with its master's. If it reconnected first, a full
        // copy could erase the writes that the comparison looks for.
        if !may_follow || node.compare_from.is_some() {
            Self::Waiting
        } else if probe.role == Role::Master {
            Self::Deposed
        } else if node.needs_resync {
            Self::NeedsCopy
        } else {
            Self::Following
        }
    }
}
