//! Hands the leadership to a voter that runs all plugins in use, if the new leader is still compiling one of them.

use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::MemberId;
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
            let runs = asked.is_some_and(|(trust, names)| {
                names.iter().all(|it| trust.plugins.get(it).is_some())
            });
            std::future::ready(vec![u8::from(runs)])
        });
    }

    /// Hands Raft leadership to another member if this member is still compiling a plugin that is in use. Returns after
    /// the handover, or when no such plugin is being compiled.
    pub(crate) async fn hand_over_while_compiling(&self) -> Result<(), PluginsError> {
        let used = Vec::from_iter(self.all_users().await?.into_keys());
        let compiling = || {
            let missing =
                Vec::from_iter(used.iter().filter(|name| self.plugins.get(name).is_none()));
            let is_compiled = |name: &&String| {
                self.plugins.is_awaited(name)
                    || self
                        .plugins
                        .list()
                        .iter()
                        .any(|it| it.name == **name && it.compiling_ms.is_some())
            };
            missing.into_iter().find(is_compiled)
        };
        while compiling().is_some() {
            sleep(PATIENCE).await;
            if let Some(plugin) = compiling()
                && let Some(to) = self.voter_with(&used).await
            {
                tracing::warn!(
                    plugin,
                    to,
                    "a plugin in use is still being compiled; handing the leadership over"
                );
                if self.member.membership().hand_over(Some(to)).await.is_ok() {
                    break;
                }
            }
        }
        Ok(())
    }

    async fn voter_with(&self, plugins: &[String]) -> Option<MemberId> {
        let question = serde_json::to_vec(plugins).ok()?;
        for id in self.member.voters().into_iter().filter(|id| *id != self.member.id()) {
            let answer = self.member.ask(id, RUNS, question.clone(), PATIENCE).await;
            if answer.is_ok_and(|it| it == [1]) {
                return Some(id);
            }
        }
        None
    }
}
