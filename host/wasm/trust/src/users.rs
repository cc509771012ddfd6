//! The trait for finding what uses each plugin, such as DNS providers and webhooks.

use std::collections::BTreeMap;

use async_trait::async_trait;
use portolan_consensus::Member;
use portolan_sandbox::Plugin;
use portolan_types::{Joined as _, Message, ToMessage, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::error::PluginsError;

/// Finds the users of plugins, such as providers and webhooks. Its methods read the store through the given member
/// handle.
#[async_trait]
pub trait Users: Send + Sync {
    /// For each plugin that is in use, describes what uses it, such as `the provider ali`. Based on what this member
    /// knows.
    async fn all(&self, member: &Member) -> Result<BTreeMap<String, Vec<Message>>, PluginsError>;

    /// Checks a plugin version against all users of that plugin, without any network request. Returns the users for
    /// which it does not work.
    async fn broken_by(
        &self,
        member: &Member,
        version: &Plugin,
    ) -> Result<Vec<BrokenUser>, PluginsError>;
}

/// A user of a plugin, such as a provider, that would not work with a new version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Broken")]
pub struct BrokenUser {
    /// A description of the provider, webhook or the like that uses the plugin, such as `the provider ali`.
    pub user: Message,
    /// Why the plugin version does not work for this provider, webhook or the like.
    pub reason: Message,
}

impl ToMessage for BrokenUser {
    fn to_message(&self) -> Message {
        message!("{user} ({reason})", user = self.user, reason = self.reason)
    }
}

portolan_types::display_message!(BrokenUser);

/// Lists the providers, webhooks and the like that a plugin version would break, with reasons:
/// `the provider ali (settings.url: …), the provider b (…)`.
pub(crate) fn list(broken: &[BrokenUser]) -> Message {
    broken.joined(", ")
}
