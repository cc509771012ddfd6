//! The lists of DNS steering that can have thousands of items, whole or in pages.

use axum::extract::State;
use portolan_api_types::dns::CheckList;
use portolan_dns::{TextFilter, ZoneName};
use portolan_steering::{ServicePage, ServiceQuery};
use schemars::JsonSchema;
use serde::Deserialize;

use super::zone_rights;
use crate::identity::Client;
use crate::json::Json;
use crate::params::Params;
use crate::{ApiError, Shared};

/// Which health checks to list; all by default. Other parameters are ignored.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct CheckQuery {
    /// Lists only checks whose target or one of whose purposes contains this text, ignoring case.
    find: String,
    /// Lists first the checks that at least one member sees as down.
    troubled_first: bool,
    /// The number of checks to skip.
    offset: usize,
    /// The maximum number of checks. If omitted, all are listed.
    limit: Option<usize>,
}

/// `GET /api/v1/dns/services`: lists the services in the zones that the client may read.
pub(crate) async fn services(
    State(state): Shared,
    client: Client,
    Params(query): Params<ServiceQuery>,
) -> Result<Json<ServicePage>, ApiError> {
    let may_read = |zone: &ZoneName| zone_rights::may_read(&client, zone);
    let services = &state.steering.catalogue.services;
    Ok(Json(services.page(&query, &may_read).await?))
}

/// `GET /api/v1/dns/checks`: each health check, as each voter sees it now.
pub(crate) async fn checks(
    State(state): Shared,
    Params(query): Params<CheckQuery>,
) -> Json<CheckList> {
    let filter = TextFilter::new(&query.find);
    let mut found = state.steering.health.checks().await;
    found.retain(|check| check.matches(&filter));
    if query.troubled_first {
        found.sort_by_key(|check| !check.is_seen_down());
    }
    let total = query.limit.map(|_| found.len());
    let shown = found.into_iter().skip(query.offset);
    let checks = shown.take(query.limit.unwrap_or(usize::MAX)).collect();
    Json(CheckList { checks, total })
}
