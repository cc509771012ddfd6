//! An operator's orders to a service.

use axum::extract::State;
use portolan_api_types::dns::{FigureReport, Figures, OneLine, ReleasedLines};

use super::zone_rights;
use crate::identity::Client;
use crate::json::Json;
use crate::params::{Names, Params};
use crate::resource::{Change, WriteRequest};
use crate::{ApiError, Shared};

/// `POST /api/v1/dns/services/{name}/fail-back[?line=]`: its lines return to the sites that they wait for.
pub(crate) async fn fail_back(
    State(state): Shared,
    client: Client,
    Names(name): Names,
    Params(OneLine { line }): Params<OneLine>,
) -> Result<Json<ReleasedLines>, ApiError> {
    let write = WriteRequest::new(&state, &client, &name);
    let revision = zone_rights::check(write, Change::Order).await?;
    let services = &state.steering.catalogue.services;
    Ok(Json(services.fail_back(&name, line.as_ref(), revision).await?))
}

/// `PATCH /api/v1/dns/services/{name}/figures`: the demand of its lines and the load of its sites, for its policy.
pub(crate) async fn report_figures(
    State(state): Shared,
    client: Client,
    Names(name): Names,
    Json(report): Json<FigureReport>,
) -> Result<Json<Figures>, ApiError> {
    let write = WriteRequest::new(&state, &client, &name);
    let revision = zone_rights::check(write, Change::Order).await?;
    let policies = &state.steering.policies;
    Ok(Json(policies.report(&name, &report, revision).await?))
}
