//! Measures a cluster after a plan, and records what the plan has achieved.

use std::collections::BTreeMap;

use portolan_consensus::documents::{PutDocument as _, until_settled};
use portolan_consensus::{Space, Txn};
use portolan_sandbox::migration::{Budget, Trigger};

use super::Balancer;
use super::Measured;
use crate::error::ShardsError;
use crate::events::{EventKind, NewEvent};
use crate::keys;
use crate::model::Cluster;
use crate::moves::Migrations;
use crate::moves::plans::{Plan, PlanState, Plans};
use crate::names::ClusterRef;
use crate::nodes::Purpose;

/// The budget of a call that only asks a policy for its score.
const ANY_PLAN: Budget = Budget { max_moves: 256, max_slots: 16_384, max_bytes: None };

/// Whether a plan has ended, and its result is still to be measured.
pub(crate) fn is_ripe(plan: &Plan, cluster: &Cluster, queue: &Migrations) -> bool {
    plan.awaits_measurement()
        && matches!(plan.state(cluster, queue), PlanState::Done | PlanState::Cancelled)
}

impl Balancer {
    /// Measures a cluster for the sake of the plans that have ended. Returns whether none of them is left unmeasured.
    pub(crate) async fn measure_results(
        &self,
        cluster_ref: &ClusterRef,
        ripe: &[&Plan],
    ) -> Result<bool, ShardsError> {
        let needs_slots = ripe.iter().any(|plan| !plan.is_judged_by_totals());
        let purpose = if needs_slots { Purpose::Result } else { Purpose::Totals };
        let Measured { inputs, plans, .. } = self.measure(cluster_ref, purpose).await?;
        Ok(!plans.entries.iter().any(|it| is_ripe(it, &inputs.stored.document, &inputs.queue)))
    }

    /// Records what a measurement says about earlier plans, and returns the plans.
    pub(super) async fn learn(&self, measured: &Measured) -> Result<Plans, ShardsError> {
        let Measured { inputs, load, .. } = measured;
        let (cluster_ref, cluster) = (&inputs.cluster_ref, &inputs.stored.document);
        // A shard that does not answer would look relieved, and so would one whose slots have moved meanwhile.
        let has_changed =
            self.store.cluster(cluster_ref).await?.document.version != cluster.version;
        if has_changed || load.shards.iter().any(|it| it.figures.is_empty()) {
            return Ok(measured.plans.clone());
        }
        let mut scores = BTreeMap::new();
        for plan in measured.plans.entries.iter().filter(|it| is_ripe(it, cluster, &inputs.queue)) {
            if measured.purpose.has_rates() || plan.is_judged_by_totals() {
                scores.insert(plan.id, self.score(measured, plan).await);
            }
        }
        until_settled(|| async {
            let (revision, before) = self.stored_plans(cluster_ref).await?;
            let (mut plans, mut events) = (before.clone(), vec![]);
            for plan in &mut plans.entries {
                match scores.get(&plan.id).filter(|_| plan.awaits_measurement()) {
                    Some(score) => events.extend(settle(plan, measured, *score)),
                    None => plan.effect.iter_mut().for_each(|it| it.notice_change(cluster, load)),
                }
            }
            if let Some(schedule) = &cluster.automatic
                && let (None, Some(stop)) = (before.stop_of(schedule), plans.stop_of(schedule))
            {
                events = vec![(EventKind::PlanFailed, stop)];
            }
            if plans != before {
                let txn =
                    Txn::new().put_if(Space::Shards, &keys::plans(cluster_ref), revision, &plans);
                self.store.commit_with(cluster_ref, txn, &events).await?;
            }
            Ok(plans)
        })
        .await
    }

    /// The score that a plan's policy gives the cluster now. It is asked only if the plan names no metric.
    async fn score(&self, measured: &Measured, plan: &Plan) -> Option<f64> {
        plan.effect.as_ref().filter(|it| it.evens_out.is_none() && it.distances.is_some())?;
        let triggers =
            [Trigger::Manual, Trigger::ScaleOut, Trigger::Drain, Trigger::Periodic, Trigger::Hot];
        let trigger = triggers.into_iter().find(|it| it.to_string() == plan.trigger)?;
        let (shown, binding) =
            (self.snapshot(measured, trigger, vec![]), measured.inputs.cluster_ref.to_string());
        let proposed =
            self.policies.propose(&plan.policy, &binding, &shown, &plan.settings, ANY_PLAN);
        Some(proposed.await.ok()?.score_before)
    }
}

fn settle(plan: &mut Plan, measured: &Measured, score: Option<f64>) -> Option<NewEvent> {
    let (cluster, queue) = (&measured.inputs.stored.document, &measured.inputs.queue);
    let mut effect = plan.effect.take()?;
    if plan.state(cluster, queue) != PlanState::Done {
        effect.withdraw();
    }
    effect.settle(cluster, &measured.load, plan.accepted(), score);
    let event = effect.has_gained.map(|_| (EventKind::Plan, plan.verdict(&effect)));
    plan.effect = Some(effect);
    event
}
