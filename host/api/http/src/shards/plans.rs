//! The routes for rebalancing: a policy proposes a plan of slot moves for a cluster, which can then be applied.

use axum::extract::State;
use portolan_api_types::clusters::{
    AllPlans, Automation, Explained, MAX_MOVES, OnePlan, OneSnapshot, PlanRate, Planned,
    RebalanceBody,
};
use portolan_shards::{Automatic, Budget, JobAction, PlanRequest, PlanView, Terms};

use super::envelope::{Body, Data, OptionalBody, Shared, data, done};
use crate::ApiError;
use crate::json::Json;
use crate::params::Names;
use crate::replies::Created;

fn planned(plan: PlanView) -> Planned {
    let migrations = plan.moves.iter().filter_map(|step| step.planned.migration);
    Planned { migrations: migrations.collect(), data: OnePlan { plan } }
}

/// `POST /api/v1/namespaces/{namespace}/clusters/{cluster}/rebalance`: asks a rebalancing policy for a plan of slot
/// moves.
pub(crate) async fn rebalance(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
    Body(body): Body<RebalanceBody>,
) -> Result<Created<Planned>, ApiError> {
    let request = PlanRequest {
        policy: body.policy,
        settings: body.settings,
        trigger: body.trigger.into(),
        budget: Budget {
            max_moves: body.max_moves.min(MAX_MOVES),
            max_slots: body.max_slots,
            max_bytes: body.max_bytes,
        },
        terms: Terms { accept: body.accept, max_bytes_per_s: body.max_bytes_per_s },
        is_scheduled: false,
    };
    let plan =
        state.shards.balancer.rebalance(&namespace, &cluster, request, !body.dry_run).await?;
    Ok(Created(planned(plan)))
}

/// `GET /api/v1/namespaces/{namespace}/clusters/{cluster}/plans`
pub(crate) async fn plans(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
) -> Result<Data<AllPlans>, ApiError> {
    let plans = state.shards.balancer.plans(&namespace, &cluster).await?;
    Ok(data(AllPlans { plans }))
}

/// `GET /api/v1/namespaces/{namespace}/clusters/{cluster}/plans/{id}`
pub(crate) async fn plan(
    State(state): Shared,
    Names((namespace, cluster, id)): Names<(String, String, u64)>,
) -> Result<Data<OnePlan>, ApiError> {
    let plan = state.shards.balancer.plan(&namespace, &cluster, id).await?;
    Ok(data(OnePlan { plan }))
}

/// `POST /api/v1/namespaces/{namespace}/clusters/{cluster}/plans/{id}/apply`
pub(crate) async fn apply(
    State(state): Shared,
    Names((namespace, cluster, id)): Names<(String, String, u64)>,
    OptionalBody(rate): OptionalBody<Option<PlanRate>>,
) -> Result<Json<Planned>, ApiError> {
    let rate = rate.and_then(|it| it.max_bytes_per_s);
    let plan = state.shards.balancer.apply_plan(&namespace, &cluster, id, rate).await?;
    Ok(Json(planned(plan)))
}

/// `POST /api/v1/namespaces/{namespace}/clusters/{cluster}/plans/{id}/pause`: lets no further step start.
pub(crate) async fn pause_plan(
    State(state): Shared,
    Names((namespace, cluster, id)): Names<(String, String, u64)>,
) -> Result<Json<Planned>, ApiError> {
    let changed =
        state.shards.balancer.change_plan(&namespace, &cluster, id, JobAction::Pause, None);
    Ok(Json(planned(changed.await?)))
}

/// `POST /api/v1/namespaces/{namespace}/clusters/{cluster}/plans/{id}/resume`: goes on after a pause or a failure.
pub(crate) async fn resume_plan(
    State(state): Shared,
    Names((namespace, cluster, id)): Names<(String, String, u64)>,
    OptionalBody(rate): OptionalBody<Option<PlanRate>>,
) -> Result<Json<Planned>, ApiError> {
    let changed = state.shards.balancer.change_plan(
        &namespace,
        &cluster,
        id,
        JobAction::Resume,
        rate.and_then(|it| it.max_bytes_per_s),
    );
    Ok(Json(planned(changed.await?)))
}

/// `POST /api/v1/namespaces/{namespace}/clusters/{cluster}/plans/{id}/cancel`: gives up the slots that have not moved.
pub(crate) async fn cancel_plan(
    State(state): Shared,
    Names((namespace, cluster, id)): Names<(String, String, u64)>,
) -> Result<Json<Planned>, ApiError> {
    let changed =
        state.shards.balancer.change_plan(&namespace, &cluster, id, JobAction::Cancel, None);
    Ok(Json(planned(changed.await?)))
}

/// `GET /api/v1/namespaces/{namespace}/clusters/{cluster}/plans/{id}/explain`
pub(crate) async fn explain(
    State(state): Shared,
    Names((namespace, cluster, id)): Names<(String, String, u64)>,
) -> Result<Data<Explained>, ApiError> {
    let explanation = state.shards.balancer.explain_plan(&namespace, &cluster, id).await?;
    Ok(data(Explained { explanation }))
}

/// `GET /api/v1/namespaces/{namespace}/clusters/{cluster}/plans/{id}/snapshot`: what the policy saw.
pub(crate) async fn plan_snapshot(
    State(state): Shared,
    Names((namespace, cluster, id)): Names<(String, String, u64)>,
) -> Result<Data<OneSnapshot>, ApiError> {
    let snapshot = state.shards.balancer.plan_snapshot(&namespace, &cluster, id).await?;
    Ok(data(OneSnapshot { snapshot }))
}

/// `GET /api/v1/namespaces/{namespace}/clusters/{cluster}/automatic`: the settings of automatic rebalancing, or null if
/// it is off.
pub(crate) async fn automatic(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
) -> Result<Data<Automation>, ApiError> {
    let automatic = state.shards.balancer.automatic(&namespace, &cluster).await?;
    let stopped = state.shards.balancer.schedule_stop(&namespace, &cluster).await?;
    Ok(data(Automation { automatic, stopped }))
}

/// `PUT /api/v1/namespaces/{namespace}/clusters/{cluster}/automatic`: turns on automatic rebalancing.
pub(crate) async fn put_automatic(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
    Body(automatic): Body<Automatic>,
) -> Result<Data<Automation>, ApiError> {
    let automatic = Some(automatic);
    state.shards.balancer.set_automatic(&namespace, &cluster, automatic.clone()).await?;
    let stopped = state.shards.balancer.schedule_stop(&namespace, &cluster).await?;
    Ok(data(Automation { automatic, stopped }))
}

/// `DELETE /api/v1/namespaces/{namespace}/clusters/{cluster}/automatic`: turns off automatic rebalancing.
pub(crate) async fn delete_automatic(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
) -> Result<Data, ApiError> {
    state.shards.balancer.set_automatic(&namespace, &cluster, None).await?;
    Ok(done(None))
}
