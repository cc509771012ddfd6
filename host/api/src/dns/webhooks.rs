//! Webhooks: `/api/v1/dns/webhooks/…`.

use axum::extract::State;
use axum::response::NoContent;
use portolan_alerts::{WebhookSpec, WebhookView};
use schemars::JsonSchema;
use serde::Serialize;

use super::bodies::Unparsed;
use super::{Document, Shared};
use crate::ApiError;
use crate::json::Json;
use crate::params::{Expected, Names};
use crate::trouble::Kind;

#[derive(Serialize, JsonSchema)]
pub(crate) struct Webhooks {
    webhooks: Vec<WebhookView>,
}

/// `GET /api/v1/dns/webhooks`
pub(crate) async fn list(State(state): Shared) -> Result<Json<Webhooks>, ApiError> {
    let webhooks = state.steering.webhooks().await?;
    Ok(Json(Webhooks { webhooks }))
}

/// `GET /api/v1/dns/webhooks/{name}`
pub(crate) async fn one(
    State(state): Shared,
    Names(name): Names,
) -> Result<Document<WebhookView>, ApiError> {
    let (view, revision) = state.steering.webhook(&name).await?;
    Ok(Document(view, revision))
}

/// `PUT /api/v1/dns/webhooks/{name}`
pub(crate) async fn put(
    State(state): Shared,
    Names(name): Names,
    Expected(revision): Expected,
    Unparsed(body, _): Unparsed<WebhookSpec>,
) -> Result<Document<WebhookView>, ApiError> {
    let put = state
        .steering
        .put_webhook(&name, body, revision, Kind::NAMES);
    let (view, revision) = put.await?;
    Ok(Document(view, revision))
}

/// `DELETE /api/v1/dns/webhooks/{name}`
pub(crate) async fn delete(
    State(state): Shared,
    Names(name): Names,
    Expected(revision): Expected,
) -> Result<NoContent, ApiError> {
    state.steering.delete_webhook(&name, revision).await?;
    Ok(NoContent)
}

/// `POST /api/v1/dns/webhooks/{name}/test`: sends a test message. An error has the answer of the webhook's
/// service.
pub(crate) async fn test(State(state): Shared, Names(name): Names) -> Result<NoContent, ApiError> {
    state.steering.test_webhook(&name).await?;
    Ok(NoContent)
}
