//! What people changed in a zone, and reverts: `/api/v1/dns/zones/{zone}/changes` and `…/revert`.

use axum::extract::State;
use portolan_access::Scope;
use portolan_api_types::changes::{
    ChangeDiff, ChangeFilter, ChangeList, DiffWindow, RevertOutcome, RevertPreview, RevertQuery,
    RevertSpec,
};
use portolan_api_types::dns::ROOT;
use portolan_steering::changes::ChangeLog;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

use super::zone_rights;
use crate::identity::Client;
use crate::json::Json;
use crate::params::{Names, Params};
use crate::route::{Route, route};
use crate::{ApiError, Shared};

/// The page size of the list of changes that were sent to providers.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct HistoryLimit {
    /// At most this many changes, from 1 to 1,000. The default is 1,000.
    #[schemars(range(min = 1, max = 1000))]
    pub(crate) limit: Option<usize>,
}

#[inline]
pub(crate) fn routes() -> Vec<Route> {
    let at = |path: &str| route(format!("{ROOT}/zones/{{zone}}{path}"), Scope::Dns);
    vec![
        at("/changes").get(list, "List the changes of a zone"),
        at("/changes/{id}").get(diff, "Get a change of a zone"),
        at("/revert")
            .get(preview, "Preview a revert")
            .also(|it| it.fails(&[409, 412]))
            .post(revert, "Revert a zone")
            .also(|it| it.fails(&[409, 412]))
            .example(json!({"entry": 42, "preview": "the `preview` of the preview"})),
    ]
}

async fn list(
    State(state): Shared,
    Names(zone): Names,
    Params(filter): Params<ChangeFilter>,
) -> Result<Json<ChangeList>, ApiError> {
    let log = ChangeLog::open(&state.steering.store, &zone).await?;
    Ok(Json(log.list(&filter)?))
}

async fn diff(
    State(state): Shared,
    Names((zone, id)): Names<(String, u64)>,
    Params(window): Params<DiffWindow>,
) -> Result<Json<ChangeDiff>, ApiError> {
    let log = ChangeLog::open(&state.steering.store, &zone).await?;
    Ok(Json(log.diff(id, window)?))
}

async fn preview(
    State(state): Shared,
    Names(zone): Names,
    Params(query): Params<RevertQuery>,
) -> Result<Json<RevertPreview>, ApiError> {
    let catalogue = &state.steering.catalogue;
    Ok(Json(catalogue.preview_revert(&zone, &query).await?))
}

async fn revert(
    State(state): Shared,
    client: Client,
    Names(zone): Names,
    Json(spec): Json<RevertSpec>,
) -> Result<Json<RevertOutcome>, ApiError> {
    zone_rights::check_revert(&state, &client, &zone, &spec).await?;
    Ok(Json(state.steering.catalogue.revert(&zone, &spec).await?))
}
