//! Looks up a running plugin by name, and explains why there is none.

use std::time::Duration;

use portolan_types::{Message, message};

use super::Plugins;
use crate::{Plugin, PluginKind};

/// How long a caller waits for a plugin that is being compiled or fetched.
const PATIENCE: Duration = Duration::from_secs(15);

/// Why no version of a plugin runs on this member.
#[derive(Debug)]
pub enum Absence {
    /// The plugin is being compiled.
    Compiling {
        /// How long the plugin has been compiling, in seconds.
        seconds: u64,
    },
    /// This member is fetching the plugin's trusted version from other members.
    Awaited,
    /// The plugin's file cannot run, for this reason.
    Broken(Message),
    /// No plugin has this name.
    Unknown,
}

impl Plugins {
    /// The running version of a plugin.
    ///
    /// # Errors
    /// The reason why no version runs.
    pub fn find(&self, name: &str) -> Result<Plugin, Absence> {
        if let Some(plugin) = self.get(name) {
            return Ok(plugin);
        }
        if let Some(reason) = self.retirement(name) {
            return Err(Absence::Broken(reason));
        }
        let known = self.list();
        let own = || known.iter().filter(|it| it.name == name);
        let absence = match own().find_map(|it| it.compiling_ms) {
            Some(ms) => Absence::Compiling { seconds: ms / 1_000 },
            None if self.is_awaited(name) => Absence::Awaited,
            None if own().next().is_none() => Absence::Unknown,
            None => Absence::Broken(
                own()
                    .find_map(|it| it.error.clone())
                    .unwrap_or_else(|| message!("dns-it-is-being-loaded", "it is being loaded")),
            ),
        };
        // Look again: the plugin may have finished loading since the first look.
        self.get(name).ok_or(absence)
    }

    /// The running version of a plugin, once it is compiled.
    ///
    /// # Errors
    /// The reason why the plugin is not running. If there is no such plugin, the message lists the plugins of this
    /// `kind`.
    pub async fn once_ready(&self, name: &str, kind: PluginKind) -> Result<Plugin, Message> {
        let mut changes = self.changes();
        let waiting = async {
            loop {
                let absence = match self.find(name) {
                    Ok(plugin) => return Ok(plugin),
                    Err(absence) => absence,
                };
                let is_coming = matches!(absence, Absence::Compiling { .. } | Absence::Awaited);
                if is_coming && changes.changed().await.is_ok() {
                    continue;
                }
                return Err(match absence {
                    Absence::Broken(error) => {
                        message!("dns-plugin-not-run", "the plugin {name} does not run: {error}")
                    }
                    _ => {
                        let known = self.list();
                        let others = known.iter().filter(|it| it.kind == Some(kind));
                        Self::missing(name, &Vec::from_iter(others.map(|it| &*it.name)))
                    }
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
