//! Webhooks. Their stored documents are sealed as a whole, so each change tells the audit what it has changed.

use axum::extract::State;
use axum::response::NoContent;
use portolan_access::{Scope, Target, Verb};
use portolan_api_types::resource::NoOptions;
use portolan_api_types::webhooks::{WebhookResource, WebhookView};
use portolan_consensus::Revision;
use portolan_steering::changed_grant;
use serde_json::{Value, json};

use crate::params::Names;
use crate::replies::{Document, Found};
use crate::resource::{Served, WriteRequest};
use crate::{ApiError, ApiState, Shared};

impl Served for WebhookResource {
    const SCOPE: Scope = Scope::Dns;

    fn example() -> Value {
        json!({"url": "http://127.0.0.1:9000/alerts", "allow_private": true})
    }

    async fn load_all(state: &ApiState) -> Result<Vec<WebhookView>, ApiError> {
        Ok(state.monitor.webhooks().list().await?)
    }

    async fn load(state: &ApiState, name: &str) -> Found<WebhookView> {
        let (view, revision) = state.monitor.webhooks().get(name).await?;
        Ok(Document(view, revision))
    }

    async fn store(write: WriteRequest<'_>, body: Value, _: NoOptions) -> Found<WebhookView> {
        let (webhooks, name) = (write.state.monitor.webhooks(), write.name);
        let (before, found) = webhooks.get(name).await.ok().unzip();
        let expected = check_grants(write, &body, before.as_ref(), found)?;
        let (view, revision) = webhooks.put(name, body, expected).await?;
        let what = format!("webhook/{name}");
        write.client.changed(&what, before, &view);
        Ok(Document(view, revision))
    }

    async fn remove(write: WriteRequest<'_>, _: NoOptions) -> Result<(), ApiError> {
        let (webhooks, name) = (write.state.monitor.webhooks(), write.name);
        let before = webhooks.get(name).await.ok().map(|(view, _)| view);
        webhooks.delete(name, write.revision).await?;
        write.client.changed(&format!("webhook/{name}"), before, ());
        Ok(())
    }
}

/// Refuses a change that grants a plugin more hosts, or another way to them, unless the client may change grants. Returns the revision that
/// the change must be based on, so that it holds for what was compared.
fn check_grants(
    write: WriteRequest<'_>,
    body: &Value,
    before: Option<&WebhookView>,
    found: Option<Revision>,
) -> Result<Option<Revision>, ApiError> {
    let may_grant = write.client.may(Scope::Plugins, Verb::Write, Target::All);
    let (true, Err(refusal)) = (body["plugin"].is_string(), may_grant) else {
        return Ok(write.revision);
    };
    let granted = before.map(|it| &it.hosts[..]).unwrap_or_default();
    let mut hosts = body["hosts"].as_array().into_iter().flatten();
    let is_new = hosts.any(|host| granted.iter().all(|it| json!(it) != *host));
    match is_new.then_some("hosts").or(changed_grant(&json!(before), body)) {
        None => Ok(write.revision.or(found)),
        Some(field) => Err(refusal.at(field)),
    }
}

/// `POST /api/v1/webhooks/{name}/test`: sends a test message. An error has the answer of the webhook's
/// service.
pub(crate) async fn test(State(state): Shared, Names(name): Names) -> Result<NoContent, ApiError> {
    state.monitor.webhooks().test(&name).await?;
    Ok(NoContent)
}
