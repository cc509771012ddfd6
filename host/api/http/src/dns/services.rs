//! Actions on a service, and the list of its servers.

use axum::extract::State;
use portolan_api_types::dns::{FigureReport, Figures, OneLine, ReleasedLines};
use portolan_steering::ServiceServers;
use portolan_types::ErrorKind;

use super::zone_rights;
use crate::identity::Client;
use crate::json::Json;
use crate::params::{Names, Params};
use crate::resource::{WriteKind, WriteRequest, hidden};
use crate::{ApiError, Shared};

/// `POST /api/v1/dns/services/{name}/fail-back[?line=]`: moves the service's ISP lines back to their recovered sites at
/// once, instead of letting them wait for fail-back.
pub(crate) async fn fail_back(
    State(state): Shared,
    client: Client,
    Names(name): Names,
    Params(OneLine { line }): Params<OneLine>,
) -> Result<Json<ReleasedLines>, ApiError> {
    let write = WriteRequest::new(&state, &client, &name);
    let revision = zone_rights::check(write, WriteKind::Order).await?;
    let services = &state.steering.catalogue.services;
    Ok(Json(services.fail_back(&name, line.as_ref(), revision).await?))
}

/// `PATCH /api/v1/dns/services/{name}/figures`: reports the demand on a service's ISP lines and the load of its sites,
/// as input for its steering policy.
pub(crate) async fn report_figures(
    State(state): Shared,
    client: Client,
    Names(name): Names,
    Json(report): Json<FigureReport>,
) -> Result<Json<Figures>, ApiError> {
    let write = WriteRequest::new(&state, &client, &name);
    let revision = zone_rights::check(write, WriteKind::Order).await?;
    let policies = &state.steering.policies;
    Ok(Json(policies.report(&name, &report, revision).await?))
}

/// `GET /api/v1/dns/services/{name}/servers`: the state, response time and certificate of each of a service's servers.
pub(crate) async fn servers(
    State(state): Shared,
    client: Client,
    Names(name): Names,
) -> Result<Json<ServiceServers>, ApiError> {
    let services = &state.steering.catalogue.services;
    match services.get(&name).await {
        Ok(view) if zone_rights::may_read(&client, &view.service.zone) => {
            Ok(Json(services.servers(&view.service)))
        }
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error.into()),
        _ => Err(hidden("service", &name)),
    }
}
