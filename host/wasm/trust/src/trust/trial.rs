//! Versions of plugins that are tried, and not accepted.

use portolan_consensus::Consistency;
use portolan_sandbox::Plugin;
use portolan_types::Message;

use super::{PluginTrust, TrustMode};
use crate::{Digest, PluginsError};

impl PluginTrust {
    /// Each trusted plugin, with its version and its users. None where plugins are managed as files.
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

    /// The version of a plugin with this digest. If this member has not loaded it, that takes `may_compile`.
    ///
    /// # Errors
    /// As [`PluginTrust::accept`], if no member has it, or it is no version of this plugin.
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

    /// Refuses a version that does not work for everybody who uses its plugin.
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
