//! `/api/v1/leases`. A lease is accessible to its holder, and to clients with rights on all keys.

use axum::extract::State;
use axum::response::NoContent;
use http::StatusCode;
use portolan_access::{Scope, Target, Verb, decide};
use portolan_api_types::kv::NewLease;
use portolan_consensus::Key;
use portolan_kv::{Lease, LeaseId};
use portolan_types::message;
use schemars::JsonSchema;
use serde::Serialize;

use crate::identity::Client;
use crate::json::Json;
use crate::params::Names;
use crate::replies::Created;
use crate::{ApiError, ApiState, Shared};

#[derive(Serialize, JsonSchema)]
pub(crate) struct Leases {
    leases: Vec<Lease>,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct LeaseWithKeys {
    #[serde(flatten)]
    lease: Lease,
    /// The keys that are deleted when the lease ends. Only keys that the client may read are listed.
    keys: Vec<Key>,
}

/// `POST /api/v1/leases`
pub(crate) async fn grant(
    State(state): Shared,
    client: Client,
    Json(NewLease { ttl_s }): Json<NewLease>,
) -> Result<Created<Lease>, ApiError> {
    let lease = state.kv.grant(ttl_s, client.identity.name()).await?;
    Ok(Created(lease))
}

/// `GET /api/v1/leases`
pub(crate) async fn list(State(state): Shared, client: Client) -> Result<Json<Leases>, ApiError> {
    let mut leases = state.kv.leases().await?;
    leases.retain(|lease| may(&client, Verb::Read, lease));
    Ok(Json(Leases { leases }))
}

/// `GET /api/v1/leases/{id}`
pub(crate) async fn one(
    State(state): Shared,
    client: Client,
    Names(id): Names<LeaseId>,
) -> Result<Json<LeaseWithKeys>, ApiError> {
    let lease = allowed(&state, &client, Verb::Read, id).await?;
    let mut keys = state.kv.keys_of(id).await?;
    let role = client.identity.role();
    keys.retain(|key| decide(role, Scope::Keys, Verb::Read, Target::One(key)).is_ok());
    Ok(Json(LeaseWithKeys { lease, keys }))
}

/// `POST /api/v1/leases/{id}/keep-alive`
pub(crate) async fn keep_alive(
    State(state): Shared,
    client: Client,
    Names(id): Names<LeaseId>,
) -> Result<Json<Lease>, ApiError> {
    let lease = allowed(&state, &client, Verb::Write, id).await?;
    state.kv.keep_alive(&lease).await?;
    Ok(Json(lease))
}

/// `DELETE /api/v1/leases/{id}`
pub(crate) async fn revoke(
    State(state): Shared,
    client: Client,
    Names(id): Names<LeaseId>,
) -> Result<NoContent, ApiError> {
    allowed(&state, &client, Verb::Write, id).await?;
    state.kv.revoke(id).await?;
    Ok(NoContent)
}

async fn allowed(
    state: &ApiState,
    client: &Client,
    verb: Verb,
    id: LeaseId,
) -> Result<Lease, ApiError> {
    let lease = state.kv.lease(id).await?;
    if may(client, verb, &lease) {
        return Ok(lease);
    }
    let text = message!(
        "api-another-token-holds-lease-needs",
        "another token holds the lease {id}; that needs `keys:{verb}` for all keys"
    );
    Err(ApiError::new(StatusCode::FORBIDDEN, "forbidden", text))
}

fn may(client: &Client, verb: Verb, lease: &Lease) -> bool {
    let identity = &client.identity;
    lease.holder == **identity.name()
        || decide(identity.role(), Scope::Keys, verb, Target::Prefix("")).is_ok()
}
