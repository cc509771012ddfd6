//! Derives the one state of each node from the stored cluster, the round's evidence, and the decisions so far.

use portolan_engine::{ClusterState, EngineKind, NodeError, Probe, Role};

use super::{RoundInputs, RoundPlan};
use crate::model::{Node, Rival};
use crate::probed::{ProbeResult, ProbedShard};

/// What a node is to its shard. `treatment` says what it gets for that.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NodeState {
    /// The node does not answer.
    Absent,
    /// Another server answers at the node's address.
    Stranger,
    /// Somebody else decides the node's role, or has just changed it.
    Contested,
    /// Sentinels decide the node's role, and the store agrees with them.
    Delegated,

    /// A master with the shard's data.
    Serving,
    /// A master that was chosen, and has not been seen in that role.
    TakingOver,
    /// A restarted master that is about to be compared with its replicas.
    Unproven,
    /// A restarted master that waits for a replica, which may have more data.
    Suspect,
    /// A master that stays although it has lost data, until an operator decides.
    Diminished,

    /// A replica whose master may be copied.
    Following,
    /// A replica with data that its master may have lost, or that might copy another server at its master's address.
    Keeper,
    /// A replica of whose master too little is known, or that has to be compared with its master first.
    Waiting,
    /// A former master that still calls itself one.
    Deposed,
    /// A replica whose data only a full copy can mend.
    NeedsCopy,
}

/// Whether replicas may copy a master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MasterData {
    /// The master has the shard's data.
    Sound,
    /// The master may have less than its replicas, now or when it returns.
    InDoubt,
    /// The master does not answer here, a majority does not miss it, and nothing has suggested a restart.
    Elsewhere,
    Unknown,
}

impl MasterData {
    pub(super) fn of(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, plan: &RoundPlan) -> Self {
        let evidence = inputs.evidence(shard);
        let Some((master, seen)) = shard.master().filter(|_| !evidence.is_outdated) else {
            return Self::Unknown;
        };
        let is_trusted = |probe: &Probe| {
            let mut trusted = plan.trusted.iter();
            inputs.health.is_trusted(&master.id, probe) || trusted.any(|(id, _)| *id == master.id)
        };
        match (seen, evidence.votes) {
            (Ok(probe), _) if !is_trusted(probe) => Self::InDoubt,
            (Ok(probe), _) if probe.role == Role::Master => Self::Sound,
            (Err(NodeError::Loading | NodeError::Stranger(_)), _) => Self::InDoubt,
            (Err(_), Some(votes)) if votes.is_majority() => Self::InDoubt,
            (Err(_), _) if evidence.has_ended => Self::InDoubt,
            // The voters may have reached a new process, whose data nobody has checked.
            (Err(_), Some(_)) if !inputs.health.is_suspect(&master.id) => Self::Elsewhere,
            _ => Self::Unknown,
        }
    }
}

impl NodeState {
    /// `shard` is as `plan` has it. `rival` is that of its cluster.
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
            // The writes that only this replica has stay until an operator has accepted their loss.
            (Ok(probe), None)
                if probe.is_held && node.needs_resync && shard.shard.loss.is_some() =>
            {
                Self::Keeper
            }
            (Ok(probe), None) => Self::of_replica(node, probe, master),
        }
    }

    fn of_master(
        shard: ProbedShard<'_>,
        (node, probe): (&Node, &Probe),
        data: MasterData,
        plan: &RoundPlan,
    ) -> Self {
        // In cluster mode, a master without a topology serves nobody, and so cannot go on serving.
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
        // A replica that is ahead of its master would get a full copy before it is compared.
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
