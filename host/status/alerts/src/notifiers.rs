//! Finds the plugins of webhooks, and keeps them bound.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use portolan_sandbox::{Plugin, PluginKind, Plugins};
use portolan_types::{Message, message};

use crate::binding::NotifierBinding;
use crate::error::WebhookError;
use crate::notifier::BoundNotifier;

/// How long a webhook waits for a plugin that is being compiled or fetched.
const PATIENCE: Duration = Duration::from_secs(15);

/// By the name of the webhook, with the fingerprint of the component and the binding that each was made from.
type Bound = HashMap<String, ([u8; 32], Arc<BoundNotifier>)>;

/// The notifiers of this member.
#[derive(Default)]
pub(crate) struct Notifiers {
    pub(crate) plugins: Option<Plugins>,
    bound: Mutex<Bound>,
}

impl Notifiers {
    pub(crate) fn new(plugins: Plugins) -> Self {
        Self { plugins: Some(plugins), bound: Mutex::default() }
    }

    /// The running version of a webhook's plugin, bound to it. Its connections, tokens and cache last until one of
    /// the two changes.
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

    /// Drops the notifiers of all other webhooks, and with them their credentials.
    pub(crate) fn retain(&self, is_kept: impl Fn(&str) -> bool) {
        self.lock().retain(|webhook, _| is_kept(webhook));
    }

    /// The running version of a plugin.
    pub(crate) async fn plugin(&self, name: &str) -> Result<Plugin, WebhookError> {
        let refuse = |message| WebhookError::new("plugin", message);
        let Some(plugins) = &self.plugins else {
            return Err(refuse(missing(name, &[])));
        };
        let mut changes = plugins.changes();
        let waiting = async {
            loop {
                let (found, known) = (plugins.get(name), plugins.list());
                // Its compilation may have ended between the two.
                if let Some(plugin) = found.or_else(|| plugins.get(name)) {
                    return Ok(plugin);
                }
                let own = || known.iter().filter(|it| it.name == name);
                let is_coming =
                    own().any(|it| it.compiling_ms.is_some()) || plugins.is_awaited(name);
                if is_coming && changes.changed().await.is_ok() {
                    continue;
                }
                let notifiers = known.iter().filter(|it| it.kind == Some(PluginKind::Notifier));
                return Err(match own().find_map(|it| it.error.as_ref()) {
                    Some(error) => {
                        message!("dns-plugin-not-run", "the plugin {name} does not run: {error}")
                    }
                    None => missing(name, &Vec::from_iter(notifiers.map(|it| &*it.name))),
                });
            }
        };
        let found = tokio::time::timeout(PATIENCE, waiting).await;
        let late = |_| {
            Err(message!(
                "webhook-plugin-not-ready-member-yet",
                "the plugin {name} is not ready on this member yet; try again"
            ))
        };
        found.unwrap_or_else(late).map_err(refuse)
    }

    fn lock(&self) -> MutexGuard<'_, Bound> {
        self.bound.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn missing(name: &str, notifiers: &[&str]) -> Message {
    let name = name.escape_debug();
    match notifiers {
        [] => message!(
            "webhook-no-plugin-install-portolan-plugin-install",
            "there is no plugin {name}; install it with `portolan plugin install`"
        ),
        _ => message!(
            "webhook-no-plugin-install-portolan-plugin",
            "there is no plugin {name}; install it with `portolan plugin install`, or take one of {notifiers}",
            notifiers = notifiers.join(", ")
        ),
    }
}
