//! Webhooks as users of plugins.

use portolan_alerts::{Webhook, WebhookError};
use portolan_consensus::{Consistency, Feature};
use portolan_sandbox::Plugin;
use portolan_steering::SteeringError;
use portolan_types::{Message, ToMessage as _, message};

use super::{PREFIX, Webhooks};
use crate::error::WebhooksError;

impl Webhooks {
    /// Each webhook that has a plugin, as a user such as `the webhook ops`, after the name of its plugin.
    pub async fn plugin_users(&self) -> Result<Vec<(String, Message)>, WebhooksError> {
        let webhooks = self.load_readable().await?;
        let users = webhooks.iter().filter_map(|webhook| {
            let plugin = &webhook.binding()?.plugin;
            Some((plugin.clone(), user(webhook)))
        });
        Ok(users.collect())
    }

    /// Tries a version of a plugin for all of its webhooks, without any request to the outside. Returns the users for
    /// whom it does not work, and why.
    pub async fn try_plugin(
        &self,
        version: &Plugin,
    ) -> Result<Vec<(Message, Message)>, WebhooksError> {
        let mut broken = Vec::new();
        for webhook in self.load_readable().await? {
            let is_user = webhook.binding().is_some_and(|it| it.plugin == version.manifest().name);
            if is_user && let Err(error) = self.sender.check(&webhook, Some(version)).await {
                broken.push((user(&webhook), error.to_message()));
            }
        }
        Ok(broken)
    }

    /// Checks a webhook against its plugin, if it has one, and has the group trust that from now on. `version` stands
    /// in for the one that runs.
    pub(super) async fn admit(
        &self,
        webhook: &Webhook,
        version: Option<&Plugin>,
    ) -> Result<(), WebhooksError> {
        let Some(binding) = webhook.binding() else {
            return Ok(());
        };
        if !self.member.has_feature(Feature::Notifiers) {
            let reason = message!(
                "status-plugin-needs-release-all-members",
                "`plugin` needs this release on all members; finish the upgrade, and try again"
            );
            return Err(SteeringError::Unavailable(reason.to_owned()).into());
        }
        self.sender.check(webhook, version).await?;
        let refusal = |reason| WebhookError::new("plugin", reason).into();
        self.adopter.adopt(&binding.plugin, &user(webhook), refusal).await
    }

    /// A webhook that was sealed with another key sends nothing, so it must not stand in the way of a plugin.
    async fn load_readable(&self) -> Result<Vec<Webhook>, WebhooksError> {
        let stored = self.documents.list(PREFIX, Consistency::Stale).await?;
        let opened = stored.into_iter().map(|(name, it)| self.open(&name, &it?.document));
        opened.filter(|it| !matches!(it, Err(WebhooksError::OtherKey(_)))).collect()
    }
}

fn user(webhook: &Webhook) -> Message {
    let name = webhook.name();
    message!("status-webhook", "the webhook {name}")
}
