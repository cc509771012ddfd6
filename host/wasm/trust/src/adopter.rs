//! Makes the Raft group trust a plugin's current version when the plugin is first used.

use portolan_consensus::Member;
use portolan_consensus::documents::DocumentError;
use portolan_types::{Message, ToMessage as _};

use crate::{PluginTrust, PluginsError};

/// Makes the group trust a plugin's running version when a provider, webhook or similar is first configured to use it.
/// `Adopter::default()` does nothing.
#[derive(Clone, Default)]
pub struct Adopter(pub(crate) Option<PluginTrust>);

impl Adopter {
    /// A copy of this adopter that writes to the store through the given member handle.
    #[must_use]
    pub fn through(&self, member: &Member) -> Self {
        Self(self.0.as_ref().map(|it| it.through(member)))
    }

    /// Makes the Raft group trust the plugin's running version. Call it before storing the provider or webhook that
    /// uses the plugin (`user`, such as `the provider ali`), so that only the version with which it was checked runs.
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
        // Run this as a side effect, which a dry run skips, because trusting a plugin version also saves its component
        // to a file and makes the sandbox run it.
        let Some(version) = trust.member.side_effect(|| trust.plugins.get(plugin)).flatten() else {
            return Ok(());
        };
        trust.settle(&version, user).await.map_err(|error| match error {
            PluginsError::Document(error) => error.into(),
            error => refusal(error.to_message()),
        })
    }
}
