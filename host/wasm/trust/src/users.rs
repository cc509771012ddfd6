//! The port to the users of plugins.

use std::collections::BTreeMap;

use async_trait::async_trait;
use portolan_consensus::Member;
use portolan_sandbox::Plugin;
use portolan_types::{Joined as _, Message, ToMessage, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::error::PluginsError;

/// Knows who uses plugins. It reads the store through the given handle.
#[async_trait]
pub trait Users: Send + Sync {
    /// The users of each plugin that has any, such as `the provider ali`, as far as this member knows.
    async fn all(&self, member: &Member) -> Result<BTreeMap<String, Vec<Message>>, PluginsError>;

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
    pub user: Message,
    /// Why.
    pub reason: Message,
}

impl ToMessage for BrokenUser {
    fn to_message(&self) -> Message {
        message!("{user} ({reason})", user = self.user, reason = self.reason)
    }
}

portolan_types::display_message!(BrokenUser);

/// `the provider ali (settings.url: …), the provider b (…)`
pub(crate) fn list(broken: &[BrokenUser]) -> Message {
    broken.joined(", ")
}
