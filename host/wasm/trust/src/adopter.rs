//! The first use of a plugin, which makes the group trust its present version.

use portolan_consensus::Member;

use crate::PluginTrust;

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
    /// A sentence for the operator. The plugin must not be used then.
    pub async fn adopt(&self, plugin: &str, user: &str) -> Result<(), String> {
        let Some(trust) = &self.0 else {
            return Ok(());
        };
        // It also keeps the component in a file, and has the sandbox run it.
        let version = trust.member.side_effect(|| trust.plugins.get(plugin)).flatten();
        match version {
            Some(version) => trust.settle(&version, user).await.map_err(|error| error.to_string()),
            None => Ok(()),
        }
    }
}
