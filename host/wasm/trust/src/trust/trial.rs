//! Tries out plugin versions without accepting them.

use portolan_consensus::Consistency;
use portolan_sandbox::Plugin;
use portolan_types::Message;

use super::{PluginTrust, TrustMode};
use crate::{Digest, PluginsError};

impl PluginTrust {
    /// The name and digest of each trusted plugin, and what uses it, such as providers and webhooks. Empty if the
    /// daemon runs whatever is in the plugin directory instead of tracking trusted versions.
    pub async fn trusted(&self) -> Result<Vec<(String, Digest, Vec<Message>)>, PluginsError> {
        if self.mode == TrustMode::Directory {
            return Ok(Vec::new());
        }
        let records = self.records(Consistency::Linearizable).await?;
        let mut users = self.all_users().await?;
        let trusted = records.into_iter().map(|(name, record)| {
            let users = users.remove(&name).unwrap_or_default();
            (name, record.digest, users)
        });
        Ok(trusted.collect())
    }

    /// The version of a plugin with this digest. If this member has not loaded it, it is compiled if `may_compile`, and
    /// otherwise the result is `None`.
    ///
    /// # Errors
    /// The same errors as [`PluginTrust::accept`], if no member has the component with this digest, or that component
    /// is not a version of this plugin.
    pub async fn version(
        &self,
        name: &str,
        digest: Digest,
        may_compile: bool,
    ) -> Result<Option<Plugin>, PluginsError> {
        self.check_mode()?;
        let version = match self.plugins.prepare_version(&digest.to_string()).await {
            Some(version) => version,
            None if may_compile => self.plugins.load(self.obtain(digest).await?).await?,
            None => return Ok(None),
        };
        if version.manifest().name != name {
            return Err(PluginsError::OtherName {
                found: version.manifest().name.clone(),
                asked: name.to_owned(),
            });
        }
        Ok(Some(version))
    }

    /// Fails if this plugin version would break any provider, webhook or the like that uses the plugin.
    pub async fn check_users(&self, version: &Plugin) -> Result<(), PluginsError> {
        let broken = self.broken_by(version).await?;
        if broken.is_empty() {
            return Ok(());
        }
        Err(PluginsError::Breaks {
            name: version.manifest().name.clone(),
            version: version.manifest().version.clone(),
            broken,
        })
    }
}
