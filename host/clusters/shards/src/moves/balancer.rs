//! Asks balancing policies for plans of slot moves.
//!
//! `actions` applies, pauses and cancels a plan. On the leader, `schedule` makes plans, and `results` follows them to their
//! `node_changes` and their `feedback`.

mod actions;
mod feedback;
mod node_changes;
pub(crate) mod results;
pub(crate) mod schedule;
mod trial;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::documents::{PutDocument as _, Stored, until_settled};
use portolan_consensus::{Revision, Space, Txn};
use portolan_engine::{NodeError, NodeId, Probe};
use portolan_plugins::Adopter;
use portolan_sandbox::migration::{Needs, PastPlan, Snapshot, Trigger};
use portolan_types::{Message, message, now_ms};

use crate::automatic::Automatic;
use crate::error::ShardsError;
use crate::keys;
use crate::load::{Load, Metric};
use crate::model::Cluster;
use crate::moves::Migrations;
use crate::moves::plans::{
    Assessor, Effect, Explanation, KEPT_SNAPSHOTS, MoveChecks, Plan, PlanRequest, PlanView, Plans,
    SavedSnapshot, SnapshotInputs, snapshot,
};
use crate::names::ClusterRef;
use crate::nodes::{Nodes, Purpose};
use crate::policy::{Policies, PolicyFailure};
use crate::service::{Configurator, Failovers};
use crate::store::ClusterStore;

/// How long the moves of a plan are measured, for an operator and for a schedule. What is left after that is estimated.
const MEASURE: (Duration, Duration) = (Duration::from_secs(15), Duration::from_secs(120));

/// A cluster, its migration queue, and the current state of its nodes.
struct PlanInputs {
    cluster_ref: ClusterRef,
    stored: Stored<Cluster>,
    queue_revision: Revision,
    queue: Migrations,
    seen: HashMap<NodeId, Result<Probe, NodeError>>,
    /// The nodes that may not become a master.
    barred: BTreeSet<NodeId>,
}

impl PlanInputs {
    /// The checks that proposed slot moves must pass in this state of the cluster.
    fn checks(&self, cool_down_ms: u64) -> MoveChecks<'_> {
        MoveChecks {
            cluster: &self.stored.document,
            queue: &self.queue,
            seen: &self.seen,
            barred: &self.barred,
            excluded: &self.stored.document.settings.excluded_slots,
            cool_down_ms,
            now_ms: now_ms(),
        }
    }
}

/// A cluster as it was just measured.
pub(crate) struct Measured {
    inputs: PlanInputs,
    load: Load,
    purpose: Purpose,
    pub(crate) plans: Plans,
}

/// Asks balancing policies for plans of slot moves, and applies the plans.
#[derive(Clone)]
pub struct Balancer {
    pub(crate) store: ClusterStore,
    pub(crate) nodes: Nodes,
    pub(crate) configurator: Configurator,
    pub(crate) failovers: Failovers,
    pub(crate) policies: Arc<dyn Policies>,
    pub(crate) adopter: Adopter,
}

impl Balancer {
    /// Asks a balancing policy for a plan of slot moves and stores it. Applies it too if `apply` is set.
    ///
    /// # Errors
    /// [`ShardsError`] if there is no such policy, its settings are wrong, or it fails.
    pub async fn rebalance(
        &self,
        namespace: &str,
        name: &str,
        request: PlanRequest,
        apply: bool,
    ) -> Result<PlanView, ShardsError> {
        let measured = Box::pin(self.measure_for(namespace, name, &request)).await?;
        Box::pin(self.propose(measured, &request, apply)).await
    }

    /// Measures a cluster for a plan, and learns from that what its earlier plans have achieved.
    pub(crate) async fn measure_for(
        &self,
        namespace: &str,
        name: &str,
        request: &PlanRequest,
    ) -> Result<Measured, ShardsError> {
        let (cluster_ref, stored) = self.store.find_managed(namespace, name).await?;
        stored.document.check_migrates()?;
        request.terms.check()?;
        request.terms.check_storable(&*self.store.group)?;
        let binding = cluster_ref.to_string();
        let valid = self.policies.validate(&request.policy, &binding, &request.settings);
        valid.await.map_err(policy_error)?;
        let purpose = match self.policies.needs(&request.policy, &binding).await {
            Needs::Totals if request.budget.max_bytes.is_none() => Purpose::Totals,
            _ if request.is_scheduled => Purpose::Schedule,
            Needs::Totals | Needs::Sizes => Purpose::Sizes,
            Needs::Rates => Purpose::Request,
        };
        self.measure(&cluster_ref, purpose).await
    }

    /// Measures a cluster, and learns from that what its earlier plans have achieved.
    async fn measure(
        &self,
        cluster_ref: &ClusterRef,
        purpose: Purpose,
    ) -> Result<Measured, ShardsError> {
        let turn = self.nodes.last_loads.turn(cluster_ref).await;
        let inputs =
            self.inputs(cluster_ref.namespace.as_str(), cluster_ref.cluster.as_str()).await?;
        let plans = self.stored_plans(cluster_ref).await?.1;
        let load =
            Box::pin(self.nodes.measure_load(cluster_ref, &inputs.stored.document, purpose, turn))
                .await;
        let mut measured = Measured { inputs, load, purpose, plans };
        measured.plans = Box::pin(self.learn(&measured)).await?;
        Ok(measured)
    }

    /// The input of a policy.
    fn snapshot(
        &self,
        measured: &Measured,
        trigger: Trigger,
        past_plans: Vec<PastPlan>,
    ) -> Snapshot {
        let (inputs, cluster) = (&measured.inputs, &measured.inputs.stored.document);
        snapshot(
            cluster,
            &SnapshotInputs {
                cluster_ref: &inputs.cluster_ref,
                queue: &inputs.queue,
                seen: &inputs.seen,
                barred: &inputs.barred,
                load: &measured.load,
                has_statistics: measured.purpose.has_slots(),
                past_plans,
                excluded: &cluster.settings.excluded_slots,
                cool_down_ms: self.cool_down(cluster, &trigger.to_string()),
                max_fill_percent: self.nodes.options.with(&cluster.settings).max_fill_percent,
                trigger,
                now_ms: now_ms(),
            },
        )
    }

    /// Asks a policy for a plan, checks it and stores it. Applies it too if `apply` is set.
    pub(crate) async fn propose(
        &self,
        measured: Measured,
        request: &PlanRequest,
        apply: bool,
    ) -> Result<PlanView, ShardsError> {
        let (inputs, cluster) = (&measured.inputs, &measured.inputs.stored.document);
        let past = measured.plans.past_of(&request.policy, cluster, &inputs.queue);
        let (shown, binding) =
            (self.snapshot(&measured, request.trigger, past), inputs.cluster_ref.to_string());
        let proposed = self.policies.propose(
            &request.policy,
            &binding,
            &shown,
            &request.settings,
            request.budget,
        );
        let proposed = proposed.await.map_err(policy_error)?;
        let evens_out = proposed.evens_out.map(Metric::from);
        let mut plan = Plan::of(request, proposed, &inputs.checks(shown.limits.cool_down_ms));
        self.assess(&mut plan, &measured).await;
        self.assess_changes(&mut plan, inputs).await;
        if plan.has_work() {
            let mut effect =
                Effect::expect(cluster, &measured.load, plan.accepted(), evens_out, plan.scores());
            // A rate from a single window is too unsteady for a promise.
            let is_steady = |it: Metric| measured.purpose.has_rates() || !it.is_rate();
            effect.figures.retain(|it| !plan.moves.is_empty() && is_steady(it.metric));
            plan.effect = Some(effect);
        }
        plan.warnings.extend(measured.load.gaps().filter(|_| measured.purpose.has_slots()));
        plan.warnings.extend(measured.load.hint().filter(|_| evens_out == Some(Metric::Ops)));
        plan.id = self.add_plan(inputs, plan.clone()).await?.id;
        if plan.has_work() || !plan.is_scheduled {
            self.save_snapshot(inputs, plan.id, shown).await;
        }
        if apply && plan.has_work() {
            let ClusterRef { namespace, cluster } = &inputs.cluster_ref;
            let applied =
                self.apply_plan(namespace.as_str(), cluster.as_str(), plan.id, None).await?;
            return Ok(PlanView { warnings: plan.warnings, ..applied });
        }
        Ok(PlanView::of(&plan, cluster, &inputs.queue))
    }

    /// Keeps the snapshot of a plan. The plan does not depend on that.
    async fn save_snapshot(&self, inputs: &PlanInputs, id: u64, shown: Snapshot) {
        let packed = tokio::task::spawn_blocking(move || SavedSnapshot::pack(id, &shown)).await;
        let Ok(Some(packed)) = packed else { return };
        let cluster_ref = &inputs.cluster_ref;
        let key = keys::snapshot(cluster_ref, id);
        let saved = until_settled(|| async {
            // The guard keeps the snapshot from outliving a cluster that is deleted meanwhile.
            let cluster = self.store.cluster(cluster_ref).await?;
            let (revision, _) = self.store.load_or_default::<SavedSnapshot>(&key).await?;
            let txn = Txn::new().guard(Space::Shards, keys::cluster(cluster_ref), cluster.modified);
            Ok::<_, ShardsError>(
                self.store.commit(txn.put_if(Space::Shards, &key, revision, &packed)).await?,
            )
        });
        if let Err(error) = saved.await {
            tracing::warn!(cluster = %cluster_ref, %error, "could not keep the snapshot of a plan");
        }
    }

    /// Measures the moves of a new plan, and refuses those that would do harm.
    async fn assess(&self, plan: &mut Plan, Measured { inputs, load, .. }: &Measured) {
        let time = (if plan.is_scheduled { MEASURE.1 } else { MEASURE.0 }, plan.accepted().count());
        let mut assessor =
            Assessor::new(&self.nodes, &inputs.stored.document, &inputs.queue, &plan.terms, time)
                .await
                .after(load);
        for planned in std::mem::take(&mut plan.moves) {
            plan.moves.extend(assessor.in_parts(planned, plan.is_scheduled).await);
        }
        plan.warnings = assessor.warnings();
    }

    /// A cluster's rebalancing plans, oldest first.
    pub async fn plans(&self, namespace: &str, name: &str) -> Result<Vec<PlanView>, ShardsError> {
        let (cluster_ref, stored) = self.store.find(namespace, name).await?;
        let (_, queue) = self.store.queue(&cluster_ref).await?;
        let (_, plans) = self.stored_plans(&cluster_ref).await?;
        let plans = plans.entries.iter();
        Ok(plans.map(|plan| PlanView::of(plan, &stored.document, &queue)).collect())
    }

    /// The rebalancing plan with this id.
    pub async fn plan(
        &self,
        namespace: &str,
        name: &str,
        id: u64,
    ) -> Result<PlanView, ShardsError> {
        let plans = self.plans(namespace, name).await?;
        let mut plans = plans.into_iter();
        plans.find(|plan| plan.id == id).ok_or_else(|| no_plan(id))
    }

    /// The explanation of a rebalancing plan, in sentences.
    pub async fn explain_plan(
        &self,
        namespace: &str,
        name: &str,
        id: u64,
    ) -> Result<Explanation, ShardsError> {
        Ok(Explanation::of(&self.plan(namespace, name, id).await?))
    }

    /// The snapshot that a plan was made from, in the JSON that `portolan plugin run` reads.
    pub async fn plan_snapshot(
        &self,
        namespace: &str,
        name: &str,
        id: u64,
    ) -> Result<serde_json::Value, ShardsError> {
        self.plan(namespace, name, id).await?;
        let key = keys::snapshot(&self.store.find(namespace, name).await?.0, id);
        let (_, saved) = self.store.load_or_default::<SavedSnapshot>(&key).await?;
        saved.unpack().filter(|_| saved.plan == id).ok_or_else(|| {
            ShardsError::Conflict(message!(
                "cluster-snapshot-is-not-kept",
                "the snapshot of plan {id} is not kept, because only those of the last {count} plans are: make a new \
                 plan with `portolan rebalance`",
                count = KEPT_SNAPSHOTS
            ))
        })
    }

    /// Why a cluster's schedule makes no plans for now.
    pub async fn schedule_stop(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<Option<Message>, ShardsError> {
        let (cluster_ref, stored) = self.store.find(namespace, name).await?;
        let (_, plans) = self.stored_plans(&cluster_ref).await?;
        Ok(stored.document.automatic.and_then(|it| plans.stop_of(&it)))
    }

    /// The settings for automatic balancing of a cluster; none if it is off.
    pub async fn automatic(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<Option<Automatic>, ShardsError> {
        Ok(self.store.find(namespace, name).await?.1.document.automatic)
    }

    /// Sets how a cluster is balanced automatically; none turns it off.
    ///
    /// # Errors
    /// A [`ShardsError`] that names the invalid setting. Nothing is changed then.
    pub async fn set_automatic(
        &self,
        namespace: &str,
        name: &str,
        automatic: Option<Automatic>,
    ) -> Result<(), ShardsError> {
        if let Some(automatic) = &automatic {
            self.store.find(namespace, name).await?.1.document.check_migrates()?;
            automatic.check().map_err(|(at, message)| ShardsError::invalid(at, message))?;
            automatic.terms().check()?;
            let binding = format!("{namespace}/{name}");
            let valid = self.policies.validate(&automatic.policy, &binding, &automatic.settings);
            valid.await.map_err(policy_error)?;
            let refusal = |reason| policy_error(PolicyFailure::Failed(reason));
            let user = message!("cluster-the-cluster", "the cluster {binding}");
            self.adopter.adopt(&automatic.policy, &user, refusal).await?;
        }
        self.configurator
            .note(namespace, name, |cluster| {
                cluster.automatic.clone_from(&automatic);
                Ok(())
            })
            .await
            .map(drop)
    }

    /// How long a slot stays where it is after it has moved, depending on what triggered the rebalancing plan.
    fn cool_down(&self, cluster: &Cluster, trigger: &str) -> u64 {
        let unseen = [Trigger::Periodic, Trigger::Hot];
        if unseen.iter().any(|unseen| unseen.to_string() == trigger) {
            self.nodes.options.with(&cluster.settings).move_cool_down_ms
        } else {
            // A manual rebalancing has no cool-down, so it may move a recently moved slot again. An operator reviews
            // its plan before it is applied.
            0
        }
    }

    async fn inputs(&self, namespace: &str, name: &str) -> Result<PlanInputs, ShardsError> {
        let (cluster_ref, stored) = self.store.find(namespace, name).await?;
        let (queue_revision, queue) = self.store.queue(&cluster_ref).await?;
        let probes = self.nodes.probe_all(&stored.document).await;
        let barred = self.nodes.barred(&stored.document, &probes).await;
        let ids = stored.document.nodes().map(|(_, node)| node.id.clone());
        Ok(PlanInputs {
            barred,
            seen: ids.zip(probes).collect(),
            cluster_ref,
            stored,
            queue_revision,
            queue,
        })
    }

    async fn add_plan(&self, inputs: &PlanInputs, plan: Plan) -> Result<Plan, ShardsError> {
        let cluster_ref = &inputs.cluster_ref;
        until_settled(|| async {
            let (revision, mut plans) = self.stored_plans(cluster_ref).await?;
            let added = plans.add(plan.clone(), &inputs.queue);
            self.put_plans(cluster_ref, revision, &plans).await?;
            Ok::<_, ShardsError>(added)
        })
        .await
    }

    pub(crate) async fn put_plans(
        &self,
        cluster_ref: &ClusterRef,
        revision: Revision,
        plans: &Plans,
    ) -> Result<(), ShardsError> {
        let txn = Txn::new().put_if(Space::Shards, &keys::plans(cluster_ref), revision, plans);
        Ok(self.store.commit(txn).await.map(drop)?)
    }

    pub(crate) async fn stored_plans(
        &self,
        cluster_ref: &ClusterRef,
    ) -> Result<(Revision, Plans), ShardsError> {
        self.store.load_or_default(&keys::plans(cluster_ref)).await
    }
}

fn no_plan(id: u64) -> ShardsError {
    ShardsError::NotFound(message!("cluster-plan", "plan {id}"))
}

fn policy_error(failure: PolicyFailure) -> ShardsError {
    match failure {
        PolicyFailure::Missing(text) => ShardsError::invalid("policy", text),
        PolicyFailure::Compiling(text) => ShardsError::Unavailable(text),
        PolicyFailure::Settings(text) => ShardsError::invalid("settings", text),
        PolicyFailure::Failed(text) => ShardsError::Policy(text),
    }
}
