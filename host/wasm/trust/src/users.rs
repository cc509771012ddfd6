//! The port to the users of plugins.

use std::collections::BTreeMap;
use std::fmt;

use async_trait::async_trait;
use portolan_consensus::Member;
use portolan_sandbox::Plugin;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::error::PluginsError;

/// Knows who uses plugins. It reads the store through the given handle.
#[async_trait]
pub trait Users: Send + Sync {
    /// The users of each plugin that has any, such as `the provider ali`, as far as this member knows.
    async fn all(&self, member: &Member) -> Result<BTreeMap<String, Vec<String>>, PluginsError>;

    /// Tries a version of a plugin for all users of that plugin, without any request to the outside. Returns
    /// those for whom it does not work.
    async fn broken_by(
        &self,
        member: &Member,
        version: &Plugin,
    ) -> Result<Vec<BrokenUser>, PluginsError>;
}

/// A user of a plugin for whom a version does not work.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Broken")]
pub struct BrokenUser {
    /// Who: `the provider ali`.
    pub user: String,
    /// Why.
    pub reason: String,
}

impl fmt::Display for BrokenUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.user, self.reason)
    }
}

/// `the provider ali (settings.url: …), the provider b (…)`
pub(crate) fn list(broken: &[BrokenUser]) -> String {
    let texts: Vec<String> = broken.iter().map(ToString::to_string).collect();
    texts.join(", ")
}
