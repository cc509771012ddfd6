//! Asks balancing policies for plans of slot moves.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::documents::{PutDocument as _, Stored, until_settled};
use portolan_consensus::{Revision, Space, Txn};
use portolan_engine::{NodeError, NodeId, Probe, Statistics};
use portolan_plugins::Adopter;
use portolan_sandbox::migration::Trigger;
use portolan_types::{message, now_ms};
use tokio::time::{Instant, sleep, timeout};

use super::Configurator;
use crate::automatic::Automatic;
use crate::error::ShardsError;
use crate::keys;
use crate::migration::Migrations;
use crate::model::Cluster;
use crate::names::ClusterRef;
use crate::nodes::Nodes;
use crate::plans::{
    Assessor, Explanation, LoadSample, MoveChecks, Plan, PlanRequest, PlanView, Plans,
    SnapshotInputs, snapshot,
};
use crate::policy::{Policies, PolicyFailure};
use crate::store::ClusterStore;

/// How long a node may take to report its load.
const STATISTICS: Duration = Duration::from_secs(5);
/// The time between the two readings of cumulative counters from which rates are computed.
const WATCH: Duration = Duration::from_secs(1);

/// How long the moves of a plan are measured, for an operator and for a schedule. What is left after that is estimated.
const MEASURE: (Duration, Duration) = (Duration::from_secs(15), Duration::from_secs(120));

/// A cluster, its migration queue, and the current state of its nodes.
pub(super) struct PlanInputs {
    pub(super) cluster_ref: ClusterRef,
    pub(super) stored: Stored<Cluster>,
    pub(super) queue_revision: Revision,
    pub(super) queue: Migrations,
    seen: HashMap<NodeId, Result<Probe, NodeError>>,
}

impl PlanInputs {
    /// The checks that proposed slot moves must pass in this state of the cluster.
    pub(super) fn checks(&self, cool_down_ms: u64) -> MoveChecks<'_> {
        MoveChecks {
            cluster: &self.stored.document,
            queue: &self.queue,
            seen: &self.seen,
            excluded: &self.stored.document.settings.excluded_slots,
            cool_down_ms,
            now_ms: now_ms(),
        }
    }
}

/// Asks balancing policies for plans of slot moves, and applies the plans.
#[derive(Clone)]
pub struct Balancer {
    pub(crate) store: ClusterStore,
    pub(crate) nodes: Nodes,
    pub(crate) configurator: Configurator,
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
        let (cluster_ref, stored) = self.store.find_managed(namespace, name).await?;
        stored.document.check_migrates()?;
        self.store.check_terms(&request.terms)?;
        let binding = cluster_ref.to_string();
        let valid = self.policies.validate(&request.policy, &binding, &request.settings);
        valid.await.map_err(policy_error)?;
        let inputs = self.inputs(namespace, name).await?;
        let cluster = &inputs.stored.document;
        let cool_down_ms = self.cool_down(cluster, &request.trigger.to_string());
        let sample = self.sample(cluster).await;
        let shown = snapshot(
            cluster,
            &SnapshotInputs {
                cluster_ref: &inputs.cluster_ref,
                queue: &inputs.queue,
                seen: &inputs.seen,
                sample: &sample,
                excluded: &cluster.settings.excluded_slots,
                cool_down_ms,
                max_fill_percent: self.nodes.options.with(&cluster.settings).max_fill_percent,
                trigger: request.trigger,
                now_ms: now_ms(),
            },
        );
        let proposed = self.policies.propose(
            &request.policy,
            &binding,
            &shown,
            &request.settings,
            request.budget,
        );
        let proposed = proposed.await.map_err(policy_error)?;
        let checks = inputs.checks(cool_down_ms);
        let mut plan =
            Plan::of(&request, cluster.version, proposed, |planned| checks.refuse(planned));
        self.assess(&mut plan, &inputs).await;
        let stored =
            if self.store.has_steps() { plan.clone() } else { plan.clone().below_level_5() };
        plan.id = self.add_plan(&inputs, stored).await?.id;
        if apply && plan.accepted().next().is_some() {
            let applied = self.apply_plan(namespace, name, plan.id, None).await?;
            return Ok(PlanView { warnings: plan.warnings, ..applied });
        }
        Ok(PlanView::of(&plan, cluster, &inputs.queue))
    }

    /// Measures the moves of a new plan, and refuses those that would do harm.
    async fn assess(&self, plan: &mut Plan, inputs: &PlanInputs) {
        let time = (if plan.is_scheduled { MEASURE.1 } else { MEASURE.0 }, plan.accepted().count());
        let mut assessor =
            Assessor::new(&self.nodes, &inputs.stored.document, &inputs.queue, &plan.terms, time)
                .await;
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
            self.store.check_terms(&automatic.terms())?;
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
    pub(super) fn cool_down(&self, cluster: &Cluster, trigger: &str) -> u64 {
        let unseen = [Trigger::Periodic, Trigger::Hot];
        if unseen.iter().any(|unseen| unseen.to_string() == trigger) {
            self.nodes.options.with(&cluster.settings).move_cool_down_ms
        } else {
            // A manual rebalancing has no cool-down, so it may move a recently moved slot again. An operator reviews
            // its plan before it is applied.
            0
        }
    }

    pub(super) async fn inputs(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<PlanInputs, ShardsError> {
        let (cluster_ref, stored) = self.store.find(namespace, name).await?;
        let (queue_revision, queue) = self.store.queue(&cluster_ref).await?;
        let probes = self.nodes.probe_all(&stored.document).await;
        let ids = stored.document.nodes().map(|(_, node)| node.id.clone());
        Ok(PlanInputs {
            seen: ids.zip(probes).collect(),
            cluster_ref,
            stored,
            queue_revision,
            queue,
        })
    }

    /// Measures the load of the masters.
    async fn sample(&self, cluster: &Cluster) -> LoadSample {
        let first = self.loads(cluster).await;
        let began = Instant::now();
        let mut slots = first.values().flat_map(|load| &load.slots);
        let has_totals = slots.any(|slot| slot.cpu_usec.or(slot.network_bytes).is_some());
        let second = if has_totals {
            sleep(WATCH).await;
            self.loads(cluster).await
        } else {
            HashMap::new()
        };
        LoadSample { first, second, seconds: began.elapsed().as_secs_f64(), at_ms: now_ms() }
    }

    async fn loads(&self, cluster: &Cluster) -> HashMap<NodeId, Statistics> {
        let engine = self.nodes.engine(cluster);
        let masters = cluster.shards.iter().filter_map(|shard| Some((shard.master()?, shard)));
        let loads = masters.map(|(master, shard)| async move {
            let access = self.nodes.access(cluster, master).ok()?;
            let load = engine.statistics(&access, &shard.slots);
            // A node that does not answer has no statistics.
            let load = timeout(STATISTICS, load).await.ok()?.ok()?;
            Some((master.id.clone(), load))
        });
        join_all(loads).await.into_iter().flatten().collect()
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

pub(super) fn no_plan(id: u64) -> ShardsError {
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
