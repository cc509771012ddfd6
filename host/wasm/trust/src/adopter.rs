//! Makes the Raft group trust a plugin's current version when the plugin is first used.

use portolan_consensus::Member;
use portolan_consensus::documents::DocumentError;
use portolan_types::{Message, ToMessage as _};

use crate::{PluginTrust, PluginsError};

/// Records a plugin's running version as trusted by the group, at the plugin's first use. That is when a provider,
/// webhook or similar is first configured with it. `Adopter::default()` does nothing.
#[derive(Clone, Default)]
pub struct Adopter(pub(crate) Option<PluginTrust>);

impl Adopter {
    /// Returns a copy that writes to the replicated store through `member`, another handle to the local Raft member.
    #[must_use]
    pub fn through(&self, member: &Member) -> Self {
        Self(self.0.as_ref().map(|it| it.through(member)))
    }

    /// Records the plugin's running version as trusted by the Raft group. Call it before storing a provider or webhook
    /// that uses the plugin. That way, only the version that checked its settings will run. `user` describes that
    /// provider or webhook, such as `the provider ali`.
    ///
    /// # Errors
    /// Any error of the store, or the error that `refusal` makes from a message for the operator. The plugin must not
    /// be used after either.
    pub async fn adopt<E: From<DocumentError>>(
        &self,
        plugin: &str,
        user: &str,
        refusal: impl FnOnce(Message) -> E,
    ) -> Result<(), E> {
        let Some(trust) = &self.0 else {
            return Ok(());
        };
        // Use `side_effect`, so that a dry run skips this. Trusting a plugin version does more than write to the store:
        // it saves the component to a file, and makes the sandbox run it.
        let Some(version) = trust.member.side_effect(|| trust.plugins.get(plugin)).flatten() else {
            return Ok(());
        };
        trust.settle(&version, user).await.map_err(|error| match error {
            PluginsError::Document(error) => error.into(),
            error => refusal(error.to_message()),
        })
    }
}
