//! Rebalancing plans as users see them, with explanations.

use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{NodeChange, Plan, PlanFigure, PlanState, PlannedMove, RejectedMove};
use crate::load::Metric;
use crate::model::Cluster;
use crate::moves::{Amount, JobState, Migrations, Terms, time_left};

/// A rebalancing plan as users see it. Its slot moves name shards by their index as well as by their id.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct PlanView {
    /// The number of the rebalancing plan within its cluster.
    pub id: u64,
    /// The state of the rebalancing plan.
    pub state: PlanState,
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
    pub moves: Vec<MoveView>,
    /// How far the cluster is from the balancing policy's goal before the slot moves. 0 is best.
    pub score_before: f64,
    /// How far the cluster would be from the balancing policy's goal after all slot moves. 0 is best.
    pub score_after: f64,
    /// Why the balancing policy proposes no slot moves.
    pub nothing_to_do: Vec<Message>,
    /// The slot moves that the balancing policy has considered and rejected.
    pub rejected: Vec<RejectedView>,
    /// What the accepted moves hold, as measured when the plan was made. Left out unless all of them were measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<Amount>,
    /// What has moved since the plan was applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved: Option<Amount>,
    /// How long the rest will take at the pace so far, or at the rate limit, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remaining_ms: Option<u64>,
    /// Why a migration of the plan waits, is paused or has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<Message>,
    #[serde(flatten)]
    pub terms: Terms,
    /// What clients will notice of the moves.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Message>,
    /// The changes of replicas, which are made after the moves.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub node_changes: Vec<NodeChangeView>,
    /// The metric that the policy says the plan evens out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evens_out: Option<Metric>,
    /// The fullest shard's figures before the plan, as promised, and as measured afterwards.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub figures: Vec<PlanFigure>,
    /// Whether the plan was applied, and the cluster has not been measured since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_measurement: bool,
    /// Whether the plan has helped, as measured afterwards. Left out if that cannot be told.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub has_gained: Option<bool>,
    /// What was measured afterwards, as a sentence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<Message>,
}

/// A change of a replica, as users see it.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct NodeChangeView {
    /// What the change does, as a sentence.
    pub action: Message,
    #[serde(flatten)]
    pub change: NodeChange,
}

/// A slot move of a rebalancing plan, as users see it.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct MoveView {
    /// The index of the shard that owns the slots; none if it no longer exists.
    pub from: Option<usize>,
    /// The index of the shard that gets the slots; none if it no longer exists.
    pub to: Option<usize>,
    /// The details of the planned slot move.
    #[serde(flatten)]
    pub planned: PlannedMove,
}

/// A slot move that the balancing policy has rejected, as users see it.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct RejectedView {
    /// The index of the shard that owns the slots; none if it no longer exists.
    pub from: Option<usize>,
    /// The index of the shard that would have got the slots.
    pub to: Option<usize>,
    /// The details of the slot move that the balancing policy has rejected.
    #[serde(flatten)]
    pub rejected: RejectedMove,
}

impl PlanView {
    pub(crate) fn of(plan: &Plan, cluster: &Cluster, queue: &Migrations) -> Self {
        let moves = plan.moves.iter().map(|planned| MoveView {
            from: cluster.index_of(planned.from_shard),
            to: cluster.index_of(planned.to_shard),
            planned: planned.clone(),
        });
        let rejected = plan.rejected.iter().map(|rejected| RejectedView {
            from: cluster.index_of(rejected.from_shard),
            to: rejected.to_shard.and_then(|to| cluster.index_of(to)),
            rejected: rejected.clone(),
        });
        let (state, jobs) = (plan.state(cluster, queue), plan.jobs(queue));
        let size =
            plan.accepted().next().and_then(|_| plan.accepted().map(PlannedMove::size).sum());
        let dropped = queue.dropped.get(&plan.id).map(|it| it.moved);
        let moved: Amount = jobs.iter().map(|job| job.moved()).chain(dropped).sum();
        let open = jobs.iter().filter(|job| !job.state().is_over());
        // Moves that were cancelled, or that have turned out smaller, leave nothing to wait for.
        let left =
            open.clone().map(|job| Some(job.size?.without(job.moved()))).sum::<Option<Amount>>();
        let (paced, active_ms) =
            (jobs.iter().map(|job| job.moved()).sum(), jobs.iter().map(|job| job.active_ms).sum());
        let remaining_ms = match state {
            PlanState::Proposed => {
                size.and_then(|size| time_left(size, Amount::default(), 0, &plan.terms))
            }
            PlanState::Applying | PlanState::Pausing | PlanState::Paused => {
                left.and_then(|left| time_left(left, paced, active_ms, &plan.terms))
            }
            _ => None,
        };
        let mut effect = plan.effect.clone().unwrap_or_default();
        if matches!(state, PlanState::Cancelling | PlanState::Cancelled | PlanState::Failed) {
            effect.withdraw();
        }
        let changes = plan.node_changes.iter();
        let failure = changes
            .clone()
            .filter(|it| it.state == Some(JobState::Failed))
            .find_map(|it| it.failure.clone());
        Self {
            node_changes: changes
                .map(|it| NodeChangeView { action: it.action(cluster), change: it.clone() })
                .collect(),
            evens_out: effect.evens_out,
            awaits_measurement: plan.awaits_measurement(),
            has_gained: effect.has_gained,
            verdict: effect.measured_at_ms.map(|_| plan.verdict(&effect)),
            figures: effect.figures,
            size,
            moved: (dropped.is_some() || jobs.iter().any(|job| job.plan.is_some()))
                .then_some(moved),
            remaining_ms,
            reason: open.clone().find_map(|job| job.shown_reason()).or(failure),
            terms: plan.terms.clone(),
            warnings: plan.warnings.clone(),
            id: plan.id,
            state,
            policy: plan.policy.clone(),
            settings: plan.settings.clone(),
            trigger: plan.trigger.clone(),
            version: plan.version,
            created_at_ms: plan.created_at_ms,
            applied_at_ms: plan.applied_at_ms,
            moves: moves.collect(),
            score_before: plan.score_before,
            score_after: plan.score_after,
            nothing_to_do: plan.nothing_to_do.clone(),
            rejected: rejected.collect(),
        }
    }
}

/// The explanation of a rebalancing plan, in sentences.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Explanation {
    /// A one-sentence summary of the rebalancing plan.
    pub summary: Message,
    /// The reason for each slot move, and whether Portolan accepts it.
    pub moves: Vec<Message>,
    /// Why the balancing policy proposes no slot moves.
    pub nothing_to_do: Vec<Message>,
    /// The slot moves that the balancing policy has rejected, and why.
    pub rejected: Vec<Message>,
}

pub(super) fn shard_name(index: Option<usize>) -> Message {
    match index {
        Some(index) => message!("cluster-shard", "shard {index}"),
        None => message!("cluster-shard-that-is-gone", "a shard that is gone"),
    }
}

impl Explanation {
    pub(crate) fn of(plan: &PlanView) -> Self {
        let shard = shard_name;
        let changes = plan.node_changes.iter().map(|NodeChangeView { action, change }| {
            let verdict = match &change.refused {
                Some(refused) => {
                    message!("cluster-refused-by-host", "refused by the host: {refused}")
                }
                None => message!("cluster-can-be-made", "can be made"),
            };
            message!(
                "cluster-node-change-explained",
                "{action}: {text} ({reason}); {verdict}",
                text = Message::verbatim(&change.text),
                reason = change.reason
            )
        });
        let planned = plan.moves.iter().map(|step| &step.planned);
        let accepted: Vec<_> = planned.filter(|it| it.refused.is_none()).collect();
        let slots: u32 = accepted.iter().map(|it| u32::from(it.slots.count())).sum();
        let moves = plan.moves.iter().map(|step| {
            let planned = &step.planned;
            let (from, to) = (shard(step.from), shard(step.to));
            let verdict = match (&planned.refused, planned.migration) {
                (Some(refused), _) => {
                    message!("cluster-refused-by-host", "refused by the host: {refused}")
                }
                (None, Some(id)) => message!("cluster-made-by-migration", "made by migration {id}"),
                (None, None) => message!("cluster-can-be-made", "can be made"),
            };
            message!(
                "cluster-slots-from-to",
                "slots {slots} from {from} to {to}: {text} ({reason}); {verdict}",
                slots = planned.slots,
                text = Message::verbatim(&planned.text),
                reason = planned.reason
            )
        });
        let rejected = plan.rejected.iter().map(|step| {
            let rejected = &step.rejected;
            let to = match rejected.to_shard {
                Some(_) => message!("cluster-to", " to {to}", to = shard(step.to)),
                None => Message::default(),
            };
            message!(
                "cluster-slots-from",
                "slots {slots} from {from}{to}: {text} ({reason})",
                slots = rejected.slots,
                from = shard(step.from),
                text = Message::verbatim(&rejected.text),
                reason = rejected.reason
            )
        });
        Self {
            summary: message!(
                "cluster-plan-version-moves-can-made",
                "plan {id} of {policy} for version {version}: {count} of {plan_count} moves can be made, {slots} slots; score {score_before:.4} \
                 before, {score_after:.4} after all of them",
                id = plan.id,
                policy = plan.policy,
                version = plan.version,
                count = accepted.len()
                    + plan.node_changes.iter().filter(|it| it.change.refused.is_none()).count(),
                plan_count = plan.moves.len() + plan.node_changes.len(),
                score_before = plan.score_before,
                score_after = plan.score_after
            ),
            moves: moves.chain(changes).collect(),
            nothing_to_do: plan.nothing_to_do.clone(),
            rejected: rejected.collect(),
        }
    }
}
