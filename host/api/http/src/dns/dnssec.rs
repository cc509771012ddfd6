//! DNSSEC: `/api/v1/dns/zones/{zone}/dnssec`.

use axum::extract::State;
use portolan_access::Scope;
use portolan_api_types::dns::ROOT;
use portolan_api_types::dnssec::{SignedZones, SigningSpec, SigningView};
use portolan_dns::ZoneName;
use portolan_dnssec::DnssecError;
use serde_json::json;

use crate::json::Json;
use crate::params::Names;
use crate::replies::Accepted;
use crate::route::{Route, route};
use crate::{ApiError, Shared};

#[inline]
pub(crate) fn routes() -> Vec<Route> {
    let at = |path: &str| route(format!("{ROOT}{path}"), Scope::Dns);
    vec![
        at("/dnssec").get(list, "List signed zones"),
        at("/zones/{zone}/dnssec")
            .get(get, "Get the signing of a zone")
            .put(enable, "Sign a zone")
            .example(json!({"parent_servers": []}))
            .delete(disable, "Stop signing a zone"),
        at("/zones/{zone}/dnssec/roll").post(roll, "Roll the key of a zone"),
        at("/zones/{zone}/dnssec/confirm").post(confirm, "Confirm the parent of a zone"),
    ]
}

fn named(zone: &str) -> Result<ZoneName, ApiError> {
    ZoneName::parse(zone).map_err(|why| ApiError::invalid(why.0).at("zone"))
}

async fn list(State(state): Shared) -> Result<Json<SignedZones>, ApiError> {
    Ok(Json(state.signing.list().await?.into()))
}

async fn get(State(state): Shared, Names(zone): Names) -> Result<Json<SigningView>, ApiError> {
    let zone = named(&zone)?;
    let view = state.signing.get(&zone).await?;
    Ok(Json(view.ok_or(DnssecError::NotSigned(zone))?))
}

async fn enable(
    State(state): Shared,
    Names(zone): Names,
    Json(spec): Json<SigningSpec>,
) -> Result<Json<SigningView>, ApiError> {
    let zone = named(&zone)?;
    state.steering.catalogue.bindings.check_signable(&zone).await?;
    Ok(Json(state.signing.enable(&zone, spec.parent_servers.as_deref()).await?))
}

async fn roll(State(state): Shared, Names(zone): Names) -> Result<Accepted<SigningView>, ApiError> {
    Ok(Accepted(state.signing.roll(&named(&zone)?).await?))
}

async fn confirm(
    State(state): Shared,
    Names(zone): Names,
) -> Result<Accepted<SigningView>, ApiError> {
    Ok(Accepted(state.signing.confirm(&named(&zone)?).await?))
}

async fn disable(
    State(state): Shared,
    Names(zone): Names,
) -> Result<Accepted<SigningView>, ApiError> {
    Ok(Accepted(state.signing.disable(&named(&zone)?).await?))
}
