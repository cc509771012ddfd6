//! The routes of sites: forecasts of what a site's outage would cause, and the plans that evacuate a site and bring it
//! back into service.

use axum::extract::{Request, State};
use portolan_api_types::sites::{
    CheckOptions, Direction, ExpectedStep, Forecast, ForecastList, MoveRequest, Plan, PlanAction,
    PlanRequest, PlanView, ResourceView, SitePlanList, SiteView, WholeSiteList,
};
use portolan_types::message;

use crate::identity::Client;
use crate::json::{self, Json};
use crate::params::{Names, Params};
use crate::replies::Created;
use crate::{ApiError, Shared};

/// The size limit of a request that creates a site's evacuation or return plan, in bytes.
const REQUEST_LIMIT: usize = 16 << 10;

/// `GET /api/v1/sites`
pub(crate) async fn list(State(state): Shared) -> Result<Json<WholeSiteList>, ApiError> {
    Ok(Json(state.sites.list().await?.into()))
}

/// `GET /api/v1/sites/{site}`
pub(crate) async fn show(
    State(state): Shared,
    Names(site): Names,
) -> Result<Json<SiteView>, ApiError> {
    Ok(Json(state.sites.show(&site).await?))
}

/// `GET /api/v1/sites/{site}/check`: forecasts what the loss of this site would cause.
pub(crate) async fn check(
    State(state): Shared,
    Names(site): Names,
    Params(options): Params<CheckOptions>,
) -> Result<Json<Forecast>, ApiError> {
    let forecasts = state.sites.check(Some(&site), options.providers.unwrap_or(true));
    let forecast = forecasts.await?.pop().map(Json);
    forecast.ok_or_else(|| {
        ApiError::not_found(message!("api-there-is-no-site", "there is no site {site}"))
    })
}

/// `GET /api/v1/site-check`: forecasts what the loss of each site would cause.
pub(crate) async fn check_all(
    State(state): Shared,
    Params(options): Params<CheckOptions>,
) -> Result<Json<ForecastList>, ApiError> {
    let forecasts = state.sites.check(None, options.providers.unwrap_or(true));
    Ok(Json(forecasts.await?.into()))
}

/// `POST /api/v1/sites/{site}/evacuate` and `…/return`: creates a plan that evacuates or returns the site.
pub(crate) async fn create_plan(
    direction: Direction,
    State(state): Shared,
    Names(site): Names,
    request: Request,
) -> Result<Created<PlanView>, ApiError> {
    let client = Client::of(request.extensions())?;
    let body = json::read(request, REQUEST_LIMIT).await?;
    let request: PlanRequest = match body.trim_ascii().is_empty() {
        true => PlanRequest::default(),
        false => json::parse_naming_field(&body)?,
    };
    let view = state.sites.plans.create(&site, direction, &request).await?;
    client.note(summary(&view.plan));
    Ok(Created(view))
}

/// `GET /api/v1/site-plans`
pub(crate) async fn plans(State(state): Shared) -> Result<Json<SitePlanList>, ApiError> {
    Ok(Json(state.sites.plans.list().await?.into()))
}

/// `GET /api/v1/site-plans/{id}`
pub(crate) async fn plan(
    State(state): Shared,
    Names(id): Names<u64>,
) -> Result<Json<PlanView>, ApiError> {
    Ok(Json(state.sites.plans.show(id).await?))
}

/// `POST /api/v1/site-plans/{id}/{action}`: runs an action, such as `apply`, `pause` or `approve`, on a site's
/// evacuation or return plan.
pub(crate) async fn act(
    action: PlanAction,
    State(state): Shared,
    client: Client,
    Names(id): Names<u64>,
    Params(ExpectedStep { mut step }): Params<ExpectedStep>,
) -> Result<Json<PlanView>, ApiError> {
    let plans = &state.sites.plans;
    // If the request names no step, use the current step of the site's evacuation or return plan. The audit entry names
    // that step. The action must not hit a later one if the plan advances meanwhile.
    if step.is_none()
        && matches!(action, PlanAction::Skip | PlanAction::Approve | PlanAction::Reject)
    {
        step = plans.show(id).await?.plan.current().map(|(index, _)| index);
    }
    let view = plans.act(id, action, step).await?;
    let plan = &view.plan;
    client.note(match step.and_then(|it| plan.steps.get(it)).filter(|_| plan.id == id) {
        Some(step) => format!("step {} of {}", step.name(), summary(plan)),
        None => summary(plan),
    });
    Ok(Json(view))
}

/// `POST /api/v1/site-resources/{name}/move`
pub(crate) async fn move_resource(
    State(state): Shared,
    client: Client,
    Names(name): Names,
    Json(request): Json<MoveRequest>,
) -> Result<Json<ResourceView>, ApiError> {
    let stored = state.sites.resources().order(&name, &request).await?;
    client.note(format!("to {}{}", request.to, if request.force { ", forced" } else { "" }));
    Ok(Json(stored.document))
}

/// Summarizes a site's evacuation or return plan for the audit log, as in
/// `plan 3 (evacuation of sh to bj, traffic-first, forced): running`.
fn summary(plan: &Plan) -> String {
    let Plan { id, scenario, order, state, .. } = plan;
    let (change, site) = (scenario.change, &scenario.site);
    let to = scenario.to.as_ref().map(|to| format!(" to {to}")).unwrap_or_default();
    let forced = if plan.force { ", forced" } else { "" };
    format!("plan {id} ({change} of {site}{to}, {order}{forced}): {state}")
}
