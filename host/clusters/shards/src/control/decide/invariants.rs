//! What must hold for every plan, whichever steps have made it.

use portolan_engine::{NodeError, Probe, Role};

use super::{Repair, RoundInputs, RoundPlan};
use crate::model::Node;
use crate::probed::{ProbeResult, ProbedShard};

/// Returns the first rule that a plan breaks.
pub(super) fn check(inputs: &RoundInputs<'_>, plan: &RoundPlan) -> Result<(), String> {
    // A version that is unchanged would reach no node.
    let mut before = inputs.cluster.probed(&inputs.observation.seen);
    if before.any(|it| plan.has_new_master(it)) && plan.cluster.version <= inputs.cluster.version {
        return Err("a master changes without a new version".into());
    }
    for shard in plan.cluster.probed(&inputs.observation.seen) {
        let masters = shard.shard.nodes.iter().filter(|it| it.role == Role::Master).count();
        if masters != 1 {
            return Err(format!("shard {} has {masters} masters", shard.index));
        }
        for (node, seen) in shard.nodes() {
            let repair = plan.repairs.iter().find(|(it, _)| it.id == node.id).map(|(_, it)| *it);
            let rules = Rules { inputs, plan, shard, node, seen, repair };
            if let Some(broken) = rules.broken() {
                return Err(format!("{} {broken}: {repair:?} after {seen:?}", node.addr));
            }
        }
    }
    Ok(())
}

struct Rules<'a> {
    inputs: &'a RoundInputs<'a>,
    plan: &'a RoundPlan,
    /// The shard as the plan leaves it.
    shard: ProbedShard<'a>,
    node: &'a Node,
    seen: &'a ProbeResult,
    repair: Option<Repair>,
}

impl Rules<'_> {
    fn broken(&self) -> Option<&'static str> {
        match self.seen {
            Err(NodeError::Stranger(_)) => {
                (!matches!(self.repair, None | Some(Repair::Quarantine(_))))
                    .then_some("is another server, and is changed")
            }
            _ if matches!(self.repair, Some(Repair::Quarantine(_))) => {
                Some("is the node, and is put in quarantine")
            }
            Ok(probe) if self.node.role == Role::Slave => {
                if self.stays_second_master(probe) {
                    return Some("stays a second writable master");
                }
                self.loses_last_copy(probe).then_some("may have the last copy, and is overwritten")
            }
            _ => None,
        }
    }

    /// Whether a node takes writes beside a healthy master, and nothing is done about it.
    fn stays_second_master(&self, probe: &Probe) -> bool {
        let Self { inputs, plan, node, .. } = *self;
        let is_left_to_others = plan.cluster.rival().is_some()
            || plan.undecided.contains(&node.id)
            || node.version_ahead.is_some();
        probe.is_unfenced_master()
            && self.repair.is_none()
            && inputs.observation.is_settled
            && !is_left_to_others
            && self.has_sound_master()
    }

    /// Whether a replica is allowed to copy a master that answers with unchecked data or is another server, or although it
    /// keeps writes that an operator has not given up.
    fn loses_last_copy(&self, probe: &Probe) -> bool {
        let loss = self.shard.shard.loss.as_ref().filter(|it| !it.is_accepted);
        let is_keeper = loss.is_some_and(|it| it.kept_by.as_ref() == Some(&self.node.addr));
        let is_master_in_doubt = match self.shard.master() {
            Some((_, Ok(_))) => !self.has_sound_master(),
            Some((_, Err(error))) => matches!(error, NodeError::Stranger(_) | NodeError::Loading),
            None => true,
        };
        match self.repair {
            Some(Repair::Resync) => loss.is_some() || !self.has_sound_master(),
            Some(Repair::Release) => !probe.is_linked && (is_keeper || is_master_in_doubt),
            _ => false,
        }
    }

    fn has_sound_master(&self) -> bool {
        let Some((master, Ok(probe))) = self.shard.master() else {
            return false;
        };
        let is_trusted = self.inputs.health.is_trusted(&master.id, probe)
            || self.plan.trusted.iter().any(|(id, _)| *id == master.id);
        is_trusted && probe.role == Role::Master
    }
}
