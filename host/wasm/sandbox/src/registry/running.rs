//! Looks up a running plugin by name, and explains why there is none.

use std::time::Duration;

use portolan_types::{Message, message};

use super::Plugins;
use crate::{Plugin, PluginKind};

/// How long a caller waits for a plugin that is being compiled or fetched.
const PATIENCE: Duration = Duration::from_secs(15);

impl Plugins {
    /// The running version of a plugin, once it is compiled.
    ///
    /// # Errors
    /// The reason why the plugin is not running. If there is no such plugin, the message lists the plugins of this
    /// `kind`.
    pub async fn once_ready(&self, name: &str, kind: PluginKind) -> Result<Plugin, Message> {
        let mut changes = self.changes();
        let waiting = async {
            loop {
                if let Some(plugin) = self.get(name) {
                    return Ok(plugin);
                }
                let known = self.list();
                // Look again: the plugin may have finished compiling between `get` and `list`.
                if let Some(plugin) = self.get(name) {
                    return Ok(plugin);
                }
                let own = || known.iter().filter(|it| it.name == name);
                let is_coming = own().any(|it| it.compiling_ms.is_some()) || self.is_awaited(name);
                if is_coming && changes.changed().await.is_ok() {
                    continue;
                }
                let others = known.iter().filter(|it| it.kind == Some(kind));
                return Err(match own().find_map(|it| it.error.as_ref()) {
                    Some(error) => {
                        message!("dns-plugin-not-run", "the plugin {name} does not run: {error}")
                    }
                    None => Self::missing(name, &Vec::from_iter(others.map(|it| &*it.name))),
                });
            }
        };
        let found = tokio::time::timeout(PATIENCE, waiting).await;
        found.unwrap_or_else(|_| {
            Err(message!(
                "webhook-plugin-not-ready-member-yet",
                "the plugin {name} is not ready on this member yet; try again"
            ))
        })
    }

    /// The error message for an unknown plugin. It lists `others` as alternatives.
    pub fn missing(name: &str, others: &[&str]) -> Message {
        let name = name.escape_debug();
        match others {
            [] => message!(
                "webhook-no-plugin-install-portolan-plugin-install",
                "there is no plugin {name}; install it with `portolan plugin install`"
            ),
            _ => message!(
                "webhook-no-plugin-install-portolan-plugin",
                "there is no plugin {name}; install it with `portolan plugin install`, or take one of {notifiers}",
                notifiers = others.join(", ")
            ),
        }
    }
}
