//! Checks webhooks against the notifier plugins that they use.

use portolan_alerts::{Webhook, WebhookError};
use portolan_consensus::documents::{DocumentError, list_in};
use portolan_consensus::{ClusterKey, Consistency, State};
use portolan_sandbox::Plugin;
use portolan_types::{Message, ToMessage as _, message};

use super::{PREFIX, SPACE, SealedWebhook, Webhooks};
use crate::error::WebhooksError;

impl Webhooks {
    /// For each webhook that uses a plugin, the plugin's name and a description such as `the webhook ops`.
    pub fn plugin_users(
        state: &State,
        key: Option<&ClusterKey>,
    ) -> Result<Vec<(String, Message)>, WebhooksError> {
        let webhooks = readable(state, key)?;
        let users = webhooks.iter().filter_map(|webhook| {
            let plugin = &webhook.binding()?.plugin;
            Some((plugin.clone(), user(webhook)))
        });
        Ok(users.collect())
    }

    /// Checks a plugin version against all webhooks that use the plugin, without any network request. Returns the
    /// webhooks for which it fails, each with the reason.
    pub async fn try_plugin(
        &self,
        version: &Plugin,
    ) -> Result<Vec<(Message, Message)>, WebhooksError> {
        let mut broken = Vec::new();
        let state = self.member.state(Consistency::Stale).await.map_err(DocumentError::from)?;
        for webhook in readable(&state, self.member.cluster_key().as_ref())? {
            let is_user = webhook.binding().is_some_and(|it| it.plugin == version.manifest().name);
            if is_user && let Err(error) = self.sender.check(&webhook, Some(version)).await {
                broken.push((user(&webhook), error.to_message()));
            }
        }
        Ok(broken)
    }

    /// If the webhook uses a plugin, checks the webhook against it and makes the group trust the plugin. If `version`
    /// is given, it is checked instead of the running version.
    pub(super) async fn admit(
        &self,
        webhook: &Webhook,
        version: Option<&Plugin>,
    ) -> Result<(), WebhooksError> {
        let Some(binding) = webhook.binding() else {
            return Ok(());
        };
        self.sender.check(webhook, version).await?;
        let refusal = |reason| WebhookError::new("plugin", reason).into();
        self.adopter.adopt(&binding.plugin, &user(webhook), refusal).await
    }
}

/// Loads all webhooks except those encrypted with another cluster key. Such a webhook cannot send anything, so it
/// must not block changes to a plugin.
fn readable(state: &State, key: Option<&ClusterKey>) -> Result<Vec<Webhook>, WebhooksError> {
    let stored = list_in::<SealedWebhook>(state, SPACE, PREFIX);
    let opened = stored.map(|(name, it)| it?.document.open(&name, key));
    opened.filter(|it| !matches!(it, Err(WebhooksError::OtherKey(_)))).collect()
}

fn user(webhook: &Webhook) -> Message {
    let name = webhook.name();
    message!("status-webhook", "the webhook {name}")
}
