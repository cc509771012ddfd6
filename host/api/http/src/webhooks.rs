//! What webhooks have beyond other resources: grants, and a test.

use axum::extract::State;
use axum::response::NoContent;
use portolan_access::{Scope, Target, Verb};
use portolan_api_types::webhooks::WebhookResource;
use portolan_consensus::Revision;
use portolan_steering::changed_grant;
use serde_json::json;

use crate::params::Names;
use crate::resource::{Change, Rights, WriteRequest};
use crate::{ApiError, Shared};

/// Only a client that may change grants gives a webhook's plugin more hosts, or another way to them.
pub(crate) struct Grants;

impl Rights<WebhookResource> for Grants {
    async fn check(
        write: WriteRequest<'_>,
        change: Change<'_>,
    ) -> Result<Option<Revision>, ApiError> {
        let may_grant = write.client.may(Scope::Plugins, Verb::Write, Target::All);
        let (body, refusal) = match (change, may_grant) {
            (Change::Put(body), Err(refusal)) if body["plugin"].is_string() => (body, refusal),
            _ => return Ok(write.revision),
        };
        let (before, found) = write.state.webhooks.get(write.name).await.ok().unzip();
        let granted = before.as_ref().map(|it| &it.hosts[..]).unwrap_or_default();
        let mut hosts = body["hosts"].as_array().into_iter().flatten();
        let is_new = hosts.any(|host| granted.iter().all(|it| json!(it) != *host));
        match is_new.then_some("hosts").or(changed_grant(&json!(before), body)) {
            None => Ok(write.revision.or(found)),
            Some(field) => Err(refusal.at(field)),
        }
    }
}

/// `POST /api/v1/webhooks/{name}/test`: sends a test message. An error has the answer of the webhook's
/// service.
pub(crate) async fn test(State(state): Shared, Names(name): Names) -> Result<NoContent, ApiError> {
    state.webhooks.test(&name).await?;
    Ok(NoContent)
}
