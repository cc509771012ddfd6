//! Finds the notifier plugin of each webhook, and caches it with that webhook's settings and credentials.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use portolan_sandbox::{Plugin, PluginKind, Plugins};

use crate::binding::NotifierBinding;
use crate::error::WebhookError;
use crate::notifier::BoundNotifier;

/// The configured notifier plugins by webhook name. Each has a hash of the plugin and its configuration, which shows
/// when it is out of date.
type Bound = HashMap<String, ([u8; 32], Arc<BoundNotifier>)>;

/// This member's notifier plugins, which deliver the messages of webhooks.
#[derive(Default)]
pub(crate) struct Notifiers {
    pub(crate) plugins: Option<Plugins>,
    bound: Mutex<Bound>,
}

impl Notifiers {
    pub(crate) fn new(plugins: Plugins) -> Self {
        Self { plugins: Some(plugins), bound: Mutex::default() }
    }

    /// Returns the running version of a webhook's plugin, set up with that webhook's settings and credentials. The
    /// result is cached, with its connections and tokens, until the plugin or its configuration changes.
    pub(crate) async fn bound(
        &self,
        webhook: &str,
        binding: &NotifierBinding,
    ) -> Result<Arc<BoundNotifier>, WebhookError> {
        let plugin = self.plugin(&binding.plugin).await?;
        let current = binding.version(plugin.digest());
        let kept = self.lock().get(webhook).cloned();
        if let Some((_, kept)) = kept.filter(|(made_from, _)| *made_from == current) {
            return Ok(kept);
        }
        let bound = Arc::new(BoundNotifier::new(&plugin, webhook, binding).await?);
        self.lock().insert(webhook.to_owned(), (current, bound.clone()));
        Ok(bound)
    }

    /// Drops the notifiers, and with them the credentials, of the webhooks that `is_kept` rejects.
    pub(crate) fn retain(&self, is_kept: impl Fn(&str) -> bool) {
        self.lock().retain(|webhook, _| is_kept(webhook));
    }

    /// The running version of a plugin.
    pub(crate) async fn plugin(&self, name: &str) -> Result<Plugin, WebhookError> {
        let refuse = |message| WebhookError::new("plugin", message);
        let Some(plugins) = &self.plugins else {
            return Err(refuse(Plugins::missing(name, &[])));
        };
        plugins.once_ready(name, PluginKind::Notifier).await.map_err(refuse)
    }

    fn lock(&self) -> MutexGuard<'_, Bound> {
        self.bound.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
