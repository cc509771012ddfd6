//! The parts of a plan that give a replica another role or another shard, and the rules that they must satisfy.

use portolan_engine::{NodeAddr, NodeId, Role};
use portolan_sandbox::migration as policy;
use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::MoveChecks;
use crate::model::{Cluster, Node};
use crate::moves::{JobAction, JobState};

/// A replica that takes over from its master without losing a write, or that joins another shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeChange {
    /// The id of the replica.
    pub node: NodeId,
    /// Its address.
    pub addr: NodeAddr,
    /// The id of its shard when the plan was made.
    pub from_shard: u64,
    /// The id of the shard that it joins, which erases its copy of the data. Null if it becomes the master of its own.
    pub to_shard: Option<u64>,
    /// The policy's reason, as a short code.
    pub reason: Message,
    /// The policy's reason, as a sentence.
    pub text: String,
    /// Why Portolan refuses the change. Null if it is accepted.
    pub refused: Option<Message>,
    /// Null until the plan is applied.
    pub state: Option<JobState>,
    /// Why the last attempt has failed.
    pub failure: Option<Message>,
}

impl NodeChange {
    pub(super) fn of(proposed: policy::NodeChange, cluster: &Cluster) -> Option<Self> {
        let (index, node) = cluster.find_node(&proposed.node).ok()?;
        Some(Self {
            node: node.id.clone(),
            addr: node.addr.clone(),
            from_shard: cluster.shards[index].id,
            to_shard: proposed.to_shard,
            reason: Message::verbatim(proposed.reason),
            text: proposed.text,
            refused: None,
            state: None,
            failure: None,
        })
    }

    /// What the change does, as a sentence.
    pub(crate) fn action(&self, cluster: &Cluster) -> Message {
        let shard = |id| super::view::shard_name(cluster.index_of(id));
        let (addr, from) = (&self.addr, shard(self.from_shard));
        match self.to_shard {
            None => message!("cluster-plan-hands-over", "{addr} becomes the master of {from}"),
            Some(to) => message!(
                "cluster-plan-reassigns",
                "{addr} joins {to} as a replica, which erases its copy of {from}",
                to = shard(to)
            ),
        }
    }

    /// Pauses, resumes or cancels the change, unless it has begun.
    pub(crate) fn obey(&mut self, action: JobAction) {
        use JobState::{Cancelled, Failed, Paused, Queued};
        self.state = self.state.map(|state| match (action, state) {
            (JobAction::Pause, Queued) => Paused,
            (JobAction::Resume, Paused | Failed) => Queued,
            (JobAction::Cancel, Queued | Paused | Failed) => Cancelled,
            _ => state,
        });
    }

    /// Whether the cluster is as the change leaves it.
    pub(crate) fn is_made(&self, cluster: &Cluster) -> bool {
        cluster.find_node(self.node.as_str()).is_ok_and(|(index, node)| match self.to_shard {
            None => node.role == Role::Master,
            Some(to) => cluster.shards[index].id == to,
        })
    }
}

impl MoveChecks<'_> {
    /// Why a change is refused; none if it is accepted. `earlier` are the changes that will be made before it.
    pub(crate) fn refuse_change(
        &self,
        change: &NodeChange,
        earlier: &[NodeChange],
    ) -> Option<Message> {
        self.check_change(change, earlier).err()
    }

    fn check_change(&self, change: &NodeChange, earlier: &[NodeChange]) -> Result<(), Message> {
        let (addr, from) = (&change.addr, self.index_of(change.from_shard)?);
        let shard = &self.cluster.shards[from];
        let is_copy = |node: &Node| {
            let probe = self.seen.get(&node.id).and_then(|it| it.as_ref().ok());
            node.serves_reads() && probe.is_some_and(|it| it.is_linked && shard.is_followed_by(it))
        };
        if !shard.nodes.iter().any(|it| it.id == change.node && is_copy(it)) {
            return Err(message!(
                "cluster-not-a-replica-in-sync",
                "{addr} is not a replica of shard {from} that is in service and has its data"
            ));
        }
        self.is_healthy(shard.master(), from)?;
        let mut earlier =
            earlier.iter().filter(|it| it.refused.is_none() && it.from_shard == shard.id);
        let Some(to) = change.to_shard else {
            if earlier.any(|it| it.to_shard.is_none()) {
                return Err(message!(
                    "cluster-one-handover",
                    "the plan gives shard {from} another master already"
                ));
            }
            return match self.barred.contains(&change.node) {
                true => {
                    Err(message!("cluster-may-not-be-master", "{addr} may not become a master"))
                }
                false => Ok(()),
            };
        };
        let to = self.index_of(to)?;
        self.is_healthy(self.cluster.shards[to].master(), to)?;
        let leaving = Vec::from_iter(
            earlier.filter(|it| it.to_shard.is_some()).chain([change]).map(|it| &it.node),
        );
        let staying = Vec::from_iter(
            shard.nodes.iter().filter(|it| is_copy(it) && !leaving.contains(&&it.id)),
        );
        let required = self.cluster.settings.min_replicas_to_write.unwrap_or(0) as usize;
        if shard.loss.is_some()
            || staying.len() < required
            || staying.iter().all(|it| self.barred.contains(&it.id))
        {
            return Err(message!(
                "cluster-replica-is-not-spare",
                "shard {from} cannot spare {addr}: it needs enough other replicas, one of which can take over, and no open loss"
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeSet, HashMap};

    use portolan_engine::{ClusterState, Probe, SlotSet};
    use serde_json::json;

    use super::*;
    use crate::model::samples::cluster;
    use crate::moves::plans::{Plan, PlanRequest, PlanState};
    use crate::moves::{Migrations, Terms};
    use crate::probed::ProbeResult;

    fn linked(cluster: &Cluster) -> HashMap<NodeId, ProbeResult> {
        let probe = |node: &Node| Probe {
            is_linked: true,
            ..Probe::new(ClusterState::At(1), node.role, 1)
        };
        cluster.nodes().map(|(_, it)| (it.id.clone(), Ok(probe(it)))).collect()
    }

    #[test]
    fn a_schedule_erases_no_copy_and_a_plan_of_changes_can_be_paused_and_cancelled() {
        let mut cluster = cluster(2, 3);
        cluster.shards[0].nodes.iter_mut().for_each(|it| it.has_synced = true);
        let (seen, queue) = (linked(&cluster), Migrations::default());
        let (barred, excluded) = (&BTreeSet::new(), &SlotSet::default());
        let checks = MoveChecks {
            cluster: &cluster,
            queue: &queue,
            seen: &seen,
            barred,
            excluded,
            cool_down_ms: 0,
            now_ms: 0,
        };
        let plan = |is_scheduled| {
            let request = PlanRequest {
                policy: "spread".into(),
                settings: json!({}),
                trigger: policy::Trigger::Manual,
                budget: policy::Budget { max_moves: 1, max_slots: 0, max_bytes: None },
                terms: Terms::default(),
                is_scheduled,
            };
            let change = json!({"node": cluster.shards[0].nodes[1].id, "to_shard": 1, "reason": "x", "text": "x"});
            let proposed = json!({
                "moves": [], "score_before": 1, "score_after": 0, "nothing_to_do": [], "rejected": [], "node_changes": [change],
            });
            Plan::of(&request, serde_json::from_value(proposed).unwrap(), &checks)
        };
        assert_eq!(plan(true).state(&cluster, &queue), PlanState::NothingToDo);
        let mut plan = plan(false);
        assert_eq!(plan.state(&cluster, &queue), PlanState::Proposed);
        (plan.applied_at_ms, plan.node_changes[0].state) = (Some(1), Some(JobState::Queued));
        for (action, state) in [
            (JobAction::Pause, PlanState::Paused),
            (JobAction::Resume, PlanState::Applying),
            (JobAction::Cancel, PlanState::Cancelled),
            (JobAction::Resume, PlanState::Cancelled),
        ] {
            plan.node_changes[0].obey(action);
            assert_eq!(plan.state(&cluster, &queue), state);
        }
    }

    #[test]
    fn a_shard_keeps_a_replica_that_can_take_over_whatever_a_policy_proposes() {
        let mut cluster = cluster(2, 4);
        cluster.shards[0].nodes.iter_mut().for_each(|it| it.has_synced = true);
        let ids = Vec::from_iter(cluster.shards[0].nodes.iter().map(|it| it.id.clone()));
        let seen = linked(&cluster);
        let checks = MoveChecks {
            cluster: &cluster,
            queue: &Migrations::default(),
            seen: &seen,
            barred: &BTreeSet::from([ids[3].clone()]),
            excluded: &SlotSet::default(),
            cool_down_ms: 0,
            now_ms: 0,
        };
        let refusal = |changes: &[(usize, Option<u64>)]| {
            let changes = Vec::from_iter(changes.iter().map(|(node, to_shard)| {
                let (node, to_shard) = (ids[*node].to_string(), *to_shard);
                let proposed =
                    policy::NodeChange { node, to_shard, reason: "x".into(), text: "x".into() };
                NodeChange::of(proposed, &cluster).unwrap()
            }));
            let (last, earlier) = changes.split_last().unwrap();
            checks.refuse_change(last, earlier).unwrap_or_default().to_string()
        };
        assert_eq!(refusal(&[(1, None)]), "");
        assert_eq!(refusal(&[(3, Some(1)), (1, Some(1))]), "");
        assert!(refusal(&[(0, None)]).contains("is not a replica"));
        assert!(refusal(&[(3, None)]).contains("may not become a master"));
        assert!(refusal(&[(1, None), (2, None)]).contains("another master already"));
        assert!(refusal(&[(1, Some(1)), (2, Some(1))]).contains("cannot spare"));
    }
}
