//! Rebalancing plans: the slots that a policy wants to move, whether Portolan accepts each move, and the result.

mod assess;
mod check;
mod effect;
mod history;
mod node_change;
mod saved;
mod snapshot;
mod view;

use portolan_engine::{Method, SlotRange};
use portolan_sandbox::migration as policy;
use portolan_types::{Message, message, now_ms};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub(crate) use self::assess::Assessor;
pub(crate) use self::check::MoveChecks;
pub use self::effect::{Effect, PlanFigure};
pub(crate) use self::history::{KEPT_PLANS, Plans};
pub use self::node_change::NodeChange;
pub(crate) use self::saved::{KEPT_SNAPSHOTS, SavedSnapshot};
pub(crate) use self::snapshot::{SnapshotInputs, snapshot};
pub use self::view::{Explanation, PlanView};
use crate::model::Cluster;
use crate::moves::{Amount, Job, JobState, Migrations, Terms};

/// One move of slots to another shard, as part of a rebalancing plan.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PlannedMove {
    /// The slots to move.
    pub slots: SlotRange,
    /// The id of the shard that owns the slots.
    pub from_shard: u64,
    /// The id of the shard that gets the slots.
    pub to_shard: u64,
    /// Moves with a higher priority come first.
    pub priority: u32,
    /// The balancing policy's reason for moving the slots, as a short code.
    pub reason: Message,
    /// The balancing policy's reason for moving the slots, as a sentence.
    pub text: String,
    /// By how much moving the slots lowers the cluster's score, which measures the distance from the balancing policy's
    /// goal.
    pub expected_gain: f64,
    /// The size of the slots' keys, as Portolan has measured it. For a move that was not measured, the policy's estimate.
    pub estimated_bytes: Option<u64>,
    /// The number of keys in the slots, if they were measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<u64>,
    /// The method by which the slots would move at present. Each step chooses again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<Method>,
    /// Why no quicker method would be used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method_reason: Option<Message>,
    /// Why Portolan refuses this slot move, which the balancing policy has proposed. Absent if the move is accepted.
    pub refused: Option<Message>,
    /// The id of the migration that carries out the move.
    pub migration: Option<u64>,
}

/// A slot move that the balancing policy has considered and rejected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RejectedMove {
    /// The slots that would have moved.
    pub slots: SlotRange,
    /// The id of the shard that owns the slots.
    pub from_shard: u64,
    /// The id of the shard that would have got the slots.
    pub to_shard: Option<u64>,
    /// The balancing policy's reason for rejecting the slot move, as a short code.
    pub reason: Message,
    /// The balancing policy's reason for rejecting the slot move, as a sentence.
    pub text: String,
}

/// A rebalancing plan as it is stored: the slot moves that a policy has proposed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// The number of the rebalancing plan within its cluster. Numbers ascend.
    pub id: u64,
    /// The balancing policy that proposed the slot moves.
    pub policy: String,
    /// The settings of the balancing policy.
    pub settings: Value,
    /// What triggered the rebalancing plan.
    pub trigger: String,
    /// The topology version that the rebalancing plan is based on.
    pub version: u64,
    /// When the rebalancing plan was made, in milliseconds since 1970.
    pub created_at_ms: u64,
    /// When the rebalancing plan was applied, in milliseconds since 1970.
    pub applied_at_ms: Option<u64>,
    /// The slot moves, in the order in which they are carried out.
    pub moves: Vec<PlannedMove>,
    /// How far the cluster is from the balancing policy's goal before the slot moves. 0 is best.
    pub score_before: f64,
    /// How far the cluster would be from the balancing policy's goal after all slot moves. 0 is best.
    pub score_after: f64,
    /// Why the balancing policy proposes no slot moves.
    pub nothing_to_do: Vec<Message>,
    /// The slot moves that the balancing policy has considered and rejected.
    pub rejected: Vec<RejectedMove>,
    /// The terms of the plan's migrations.
    #[serde(flatten)]
    pub terms: Terms,
    /// Whether the cluster's schedule has made the plan.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_scheduled: bool,
    /// What clients will notice of the moves.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Message>,
    /// The changes of replicas, which are made after the moves.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub node_changes: Vec<NodeChange>,
    /// `None` if the plan has nothing to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effect: Option<Effect>,
}

impl PlannedMove {
    /// Why the move needs a consent that `terms` do not give.
    pub(crate) fn loses_copy(&self, cluster: &Cluster, terms: &Terms) -> Option<Message> {
        terms.loses_copy(
            cluster,
            cluster.index_of(self.from_shard).zip(cluster.index_of(self.to_shard))?,
        )
    }

    /// What the slots held when the move was measured.
    pub(crate) fn size(&self) -> Option<Amount> {
        Some(Amount {
            slots: self.slots.count().into(),
            keys: self.keys?,
            bytes: self.estimated_bytes?,
        })
    }
}

/// The state of a rebalancing plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum PlanState {
    /// The rebalancing plan has no accepted slot moves.
    NothingToDo,
    /// The rebalancing plan can be applied.
    Proposed,
    /// The topology has changed since the rebalancing plan was made, so the plan cannot be applied.
    Stale,
    /// The rebalancing plan's slot moves are being carried out.
    Applying,
    /// All slot moves of the rebalancing plan are done.
    Done,
    /// Some slot moves of the rebalancing plan have failed, and no other is left. The plan can be resumed.
    Failed,
    /// The plan will be paused once the slots in transit have arrived.
    Pausing,
    /// No slot moves until the plan is resumed.
    Paused,
    /// The plan will be cancelled once the slots in transit have arrived.
    Cancelling,
    /// Some slot moves of the plan were cancelled. Slots that had moved stay where they are.
    Cancelled,
}

impl std::fmt::Display for PlanState {
    /// Writes the state as in JSON, such as `nothing-to-do`.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.serialize(f)
    }
}

impl Plan {
    /// Builds a rebalancing plan from a policy's proposal. The slot moves are sorted by descending priority, and each
    /// move and change is checked.
    pub(crate) fn of(request: &PlanRequest, plan: policy::Plan, checks: &MoveChecks<'_>) -> Self {
        // The sandbox has already checked that the policy's slot ranges are valid.
        let range = |range: policy::SlotRange| SlotRange::new(range.first, range.last);
        let moves = plan.moves.into_iter().filter_map(|proposed| {
            Some(PlannedMove {
                slots: range(proposed.range)?,
                from_shard: proposed.from_shard,
                to_shard: proposed.to_shard,
                priority: proposed.priority,
                reason: Message::verbatim(proposed.reason),
                text: proposed.text,
                expected_gain: proposed.expected_gain,
                estimated_bytes: proposed.estimated_bytes,
                keys: None,
                method: None,
                method_reason: None,
                refused: None,
                migration: None,
            })
        });
        let mut moves: Vec<PlannedMove> = moves.collect();
        moves.sort_by_key(|planned| std::cmp::Reverse(planned.priority));
        for planned in &mut moves {
            planned.refused = checks
                .refuse(planned)
                .or_else(|| planned.loses_copy(checks.cluster, &request.terms));
        }
        let mut node_changes: Vec<NodeChange> = vec![];
        for mut change in
            plan.node_changes.into_iter().filter_map(|it| NodeChange::of(it, checks.cluster))
        {
            change.refused = match request.is_scheduled && change.to_shard.is_some() {
                true => Some(message!(
                    "cluster-schedule-erases-nothing",
                    "a schedule erases no replica's copy: make this plan with `portolan rebalance`"
                )),
                false => checks.refuse_change(&change, &node_changes),
            };
            node_changes.push(change);
        }
        let rejected = plan.rejected.into_iter().filter_map(|rejected| {
            Some(RejectedMove {
                slots: range(rejected.range)?,
                from_shard: rejected.from_shard,
                to_shard: rejected.to_shard,
                reason: Message::verbatim(rejected.reason),
                text: rejected.text,
            })
        });
        Self {
            id: 0,
            policy: request.policy.clone(),
            settings: request.settings.clone(),
            trigger: request.trigger.to_string(),
            version: checks.cluster.version,
            created_at_ms: now_ms(),
            applied_at_ms: None,
            moves,
            score_before: plan.score_before,
            score_after: plan.score_after,
            nothing_to_do: plan.nothing_to_do.into_iter().map(Message::verbatim).collect(),
            rejected: rejected.collect(),
            terms: request.terms.clone(),
            is_scheduled: request.is_scheduled,
            warnings: vec![],
            node_changes,
            effect: None,
        }
    }

    /// The ids of the migrations that carry out the plan.
    pub(crate) fn migrations(&self) -> Vec<u64> {
        self.moves.iter().filter_map(|planned| planned.migration).collect()
    }

    /// The plan's migrations. One that is no longer in the queue ended long ago.
    pub(crate) fn jobs<'a>(&self, queue: &'a Migrations) -> Vec<&'a Job> {
        let ids = self.migrations();
        queue.jobs.iter().filter(|job| ids.contains(&job.id)).collect()
    }

    /// The proposed slot moves that Portolan has not refused.
    pub(crate) fn accepted(&self) -> impl Iterator<Item = &PlannedMove> + Clone {
        self.moves.iter().filter(|planned| planned.refused.is_none())
    }

    /// Whether Portolan accepts any move or change.
    pub(crate) fn has_work(&self) -> bool {
        self.accepted().next().is_some() || self.node_changes.iter().any(|it| it.refused.is_none())
    }

    /// The policy's score before and after the accepted part of the plan, if the latter can be told.
    pub(crate) fn scores(&self) -> Option<(f64, f64)> {
        let has_all_moves = self.accepted().count() == self.moves.len();
        let after = match self.node_changes.iter().all(|it| it.refused.is_none()) {
            true if has_all_moves => self.score_after,
            true => self.score_before - self.accepted().map(|it| it.expected_gain).sum::<f64>(),
            false => return None,
        };
        Some((self.score_before, after))
    }

    /// Whether the plan was applied, and the cluster has not been measured since.
    pub(crate) fn awaits_measurement(&self) -> bool {
        self.applied_at_ms.is_some()
            && self.effect.as_ref().is_some_and(|it| it.measured_at_ms.is_none())
    }

    /// Whether the nodes' totals show what the plan has achieved, because it has promised nothing about single slots.
    pub(crate) fn is_judged_by_totals(&self) -> bool {
        let is_unmeasured = |it: &Effect| {
            it.evens_out.is_none()
                && it.figures.iter().all(|it| it.source == crate::load::Source::Average)
        };
        self.moves.is_empty() || self.effect.as_ref().is_some_and(is_unmeasured)
    }

    /// Derives the state of the rebalancing plan from the cluster's version and the states of the plan's migrations.
    pub(crate) fn state(&self, cluster: &Cluster, queue: &Migrations) -> PlanState {
        if self.applied_at_ms.is_none() {
            return match self.has_work() {
                false => PlanState::NothingToDo,
                true if self.version != cluster.version => PlanState::Stale,
                true => PlanState::Proposed,
            };
        }
        let jobs = self.jobs(queue).into_iter().map(|job| job.state());
        let states = Vec::from_iter(jobs.chain(self.node_changes.iter().filter_map(|it| it.state)));
        let by_precedence = [
            (JobState::Cancelling, PlanState::Cancelling),
            (JobState::Pausing, PlanState::Pausing),
            (JobState::Starting, PlanState::Applying),
            (JobState::Running, PlanState::Applying),
            (JobState::Queued, PlanState::Applying),
            (JobState::Paused, PlanState::Paused),
            (JobState::Failed, PlanState::Failed),
            (JobState::Cancelled, PlanState::Cancelled),
        ];
        match by_precedence.into_iter().find(|(state, _)| states.contains(state)) {
            Some((_, state)) => state,
            None if queue.dropped.get(&self.id).is_some_and(|it| it.has_cancelled) => {
                PlanState::Cancelled
            }
            None => PlanState::Done,
        }
    }
}

/// A request for a rebalancing plan.
#[derive(Debug, Clone)]
pub struct PlanRequest {
    /// The name of the balancing policy.
    pub policy: String,
    /// The balancing policy's settings, as a JSON object.
    pub settings: Value,
    /// What triggered the request for a rebalancing plan.
    pub trigger: policy::Trigger,
    /// The limits on how much the rebalancing plan may move between shards.
    pub budget: policy::Budget,
    pub terms: Terms,
    /// Whether the cluster's schedule asks, so that nobody reviews the plan.
    pub is_scheduled: bool,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::samples::cluster;
    use serde_json::json;

    pub(super) fn planned(slots: &str, refused: Option<&str>) -> PlannedMove {
        PlannedMove {
            slots: slots.parse().unwrap(),
            from_shard: 0,
            to_shard: 1,
            priority: 1,
            reason: "above-share".into(),
            text: "for a test".into(),
            expected_gain: 1.0,
            estimated_bytes: None,
            keys: None,
            method: None,
            method_reason: None,
            refused: refused.map(Message::verbatim),
            migration: None,
        }
    }

    pub(super) fn plan(moves: Vec<PlannedMove>) -> Plan {
        Plan {
            id: 0,
            policy: "even-slots".into(),
            settings: json!({}),
            trigger: "manual".into(),
            version: 1,
            created_at_ms: 0,
            applied_at_ms: None,
            moves,
            score_before: 1.0,
            score_after: 0.0,
            nothing_to_do: vec![],
            rejected: vec![],
            terms: Terms::default(),
            is_scheduled: false,
            warnings: vec![],
            node_changes: vec![],
            effect: None,
        }
    }

    #[test]
    fn the_state_of_a_plan_follows_from_its_migrations() {
        let mut cluster = cluster(2, 1);
        let mut queue = Migrations::default();
        assert_eq!(plan(vec![]).state(&cluster, &queue), PlanState::NothingToDo);
        let refused = plan(vec![planned("1", Some("no"))]);
        assert_eq!(refused.state(&cluster, &queue), PlanState::NothingToDo);

        let mut good = plan(vec![planned("1", None), planned("2", None)]);
        assert_eq!(good.state(&cluster, &queue), PlanState::Proposed);
        cluster.version = 2;
        assert_eq!(good.state(&cluster, &queue), PlanState::Stale);

        good.applied_at_ms = Some(1);
        for planned in &mut good.moves {
            planned.migration = Some(queue.add(planned.slots, 1, false));
        }
        assert_eq!(good.state(&cluster, &queue), PlanState::Applying);
        queue.get_mut(0).unwrap().enter(JobState::Done);
        assert_eq!(good.state(&cluster, &queue), PlanState::Applying);
        for (job, plan) in [
            (JobState::Pausing, PlanState::Pausing),
            (JobState::Paused, PlanState::Paused),
            (JobState::Failed, PlanState::Failed),
            (JobState::Done, PlanState::Done),
            (JobState::Cancelling, PlanState::Cancelling),
            (JobState::Cancelled, PlanState::Cancelled),
        ] {
            queue.get_mut(1).unwrap().enter(job);
            assert_eq!(good.state(&cluster, &queue), plan);
        }

        queue.get_mut(1).unwrap().plan = Some(good.id);
        for _ in 0..200 {
            let later = queue.add("9".parse().unwrap(), 1, false);
            queue.get_mut(later).unwrap().enter(JobState::Done);
        }
        assert!(good.jobs(&queue).is_empty());
        assert_eq!(good.state(&cluster, &queue), PlanState::Cancelled);
    }
}
