//! The first use of a plugin, which makes the group trust its present version.

use portolan_consensus::Member;
use portolan_consensus::documents::DocumentError;
use portolan_types::{Message, ToMessage as _};

use crate::{PluginTrust, PluginsError};

/// Adopts plugins for their users. The default does nothing, as in a group that trusts whatever runs.
#[derive(Clone, Default)]
pub struct Adopter(pub(crate) Option<PluginTrust>);

impl Adopter {
    /// The same, written through another handle.
    #[must_use]
    pub fn through(&self, member: &Member) -> Self {
        Self(self.0.as_ref().map(|it| it.through(member)))
    }

    /// Is called before `user`, such as `the provider ali`, is stored. From then on, the group runs no other version of
    /// the plugin than the one that the user was checked with.
    ///
    /// # Errors
    /// That of the store, or else the `refusal` of a sentence for the operator. The plugin must not be used then.
    pub async fn adopt<E: From<DocumentError>>(
        &self,
        plugin: &str,
        user: &str,
        refusal: impl FnOnce(Message) -> E,
    ) -> Result<(), E> {
        let Some(trust) = &self.0 else {
            return Ok(());
        };
        // It also keeps the component in a file, and has the sandbox run it.
        let Some(version) = trust.member.side_effect(|| trust.plugins.get(plugin)).flatten() else {
            return Ok(());
        };
        trust.settle(&version, user).await.map_err(|error| match error {
            PluginsError::Document(error) => error.into(),
            error => refusal(error.to_message()),
        })
    }
}
