//! Which members run all plugins in use. A leader that does not hands the leadership to a voter that does, and the
//! feature level rises only when every member does.

use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::MemberId;
use portolan_types::{Message, ToMessage as _, message};
use tokio::time::sleep;

use crate::{PluginTrust, PluginsError};

/// The topic of the peer request that asks whether all of the named plugins are running.
const RUNS: &str = "plugin-runs";
/// How long a new Raft leader waits for a plugin to compile before it transfers the leadership to a voter that can run
/// the plugin. Most plugins compile faster. It is also the timeout for asking a voter whether it can.
const PATIENCE: Duration = Duration::from_secs(2);

impl PluginTrust {
    pub(crate) fn tell_what_runs(self: &Arc<Self>) {
        let weak = Arc::downgrade(self);
        self.member.on_ask(RUNS, move |question| {
            let asked = weak.upgrade().zip(serde_json::from_slice::<Vec<String>>(&question).ok());
            let runs = asked.is_some_and(|(trust, names)| trust.runs_all(&names));
            std::future::ready(vec![u8::from(runs)])
        });
    }

    fn runs_all(&self, plugins: &[String]) -> bool {
        let runs =
            |name| self.plugins.get(name).is_some() && self.plugins.retirement(name).is_none();
        plugins.iter().all(|name| runs(name))
    }

    async fn run_at(&self, plugins: &[String], id: MemberId) -> bool {
        if id == self.member.id() {
            return self.runs_all(plugins);
        }
        let question = serde_json::to_vec(plugins).unwrap_or_default();
        self.member.ask(id, RUNS, question, PATIENCE).await.is_ok_and(|it| it == [1])
    }

    /// Keeps the feature level from rising while a member does not run a plugin in use. The operator can then go back
    /// to the release under which it ran. Call this after [`PluginTrust::used_by`].
    pub fn guard_feature_level(self: &Arc<Self>) {
        let weak = Arc::downgrade(self);
        self.member.check_before_raising_level(move || {
            let trust = weak.upgrade();
            async move {
                match trust {
                    Some(trust) => trust.objection().await,
                    None => Some(message!("plugin-it-is-stopping", "it is stopping")),
                }
            }
        });
    }

    async fn objection(&self) -> Option<Message> {
        let used = match self.all_users().await {
            Ok(users) => Vec::from_iter(users.into_keys()),
            Err(error) => return Some(error.to_message()),
        };
        for id in self.member.addresses().into_keys() {
            if used.is_empty() || self.run_at(&used, id).await {
                continue;
            }
            for name in &used {
                if !self.run_at(std::slice::from_ref(name), id).await {
                    return Some(message!(
                        "plugin-in-use-does-not-run",
                        "the plugin {name} is in use, and does not run on member {id}"
                    ));
                }
            }
        }
        None
    }

    /// Hands Raft leadership to another member if a plugin in use is still being compiled here, or is retired. Returns
    /// after the handover, or when there is no such plugin.
    pub(crate) async fn hand_over_while_missing(&self) -> Result<(), PluginsError> {
        let used = Vec::from_iter(self.all_users().await?.into_keys());
        let is_compiled = |name: &str| {
            self.plugins.list().iter().any(|it| it.name == name && it.compiling_ms.is_some())
        };
        let missing = || {
            let absent =
                Vec::from_iter(used.iter().filter(|name| self.plugins.get(name).is_none()));
            absent.into_iter().find(|name| {
                self.plugins.is_awaited(name)
                    || self.plugins.retirement(name).is_some()
                    || is_compiled(name)
            })
        };
        while missing().is_some() {
            sleep(PATIENCE).await;
            if let Some(plugin) = missing()
                && let Some(to) = self.voter_with(&used).await
            {
                tracing::warn!(
                    plugin,
                    to,
                    "a plugin in use does not run here; handing the leadership over"
                );
                if self.member.membership().hand_over(Some(to)).await.is_ok() {
                    break;
                }
            }
        }
        Ok(())
    }

    async fn voter_with(&self, plugins: &[String]) -> Option<MemberId> {
        for id in self.member.voters().into_iter().filter(|id| *id != self.member.id()) {
            if self.run_at(plugins, id).await {
                return Some(id);
            }
        }
        None
    }
}
