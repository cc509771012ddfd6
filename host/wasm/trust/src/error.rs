//! Why a version of a plugin is not accepted.

use std::path::PathBuf;

use portolan_consensus::documents::{DocumentError, LostRace};
use portolan_sandbox::LoadError;
use portolan_types::{ErrorKind, Joined as _, Message, ToMessage};

use crate::holder::{Holder, list as holders};
use crate::users::{BrokenUser, list as users};

/// Why plugins cannot be managed, or a version of one is not accepted.
#[derive(Debug, thiserror::Error, ToMessage)]
pub enum PluginsError {
    /// Plugins cannot be managed through the API, because the members are configured to run whatever is in their plugin
    /// directories.
    #[error(
        "plugins are managed as files here, because `plugins_trust` is \"directory\": put the component into the \
         plugin directory of every member"
    )]
    #[message("plugin-plugins-managed-files-here-because")]
    Directory,
    /// The component is not a valid plugin.
    #[error("the component cannot be used: {0}")]
    #[message("plugin-component-cannot-used", error)]
    Component(#[from] LoadError),
    /// The component is a different plugin from the one named in the request.
    #[error("the component is the plugin {found}, not {asked}")]
    #[message("plugin-component-is")]
    OtherName {
        /// The plugin name in the component's manifest.
        found: String,
        /// The plugin name in the request.
        asked: String,
    },
    /// There is no such plugin, or no such version of it.
    #[error("{0}")]
    NotFound(Message),
    /// The plugin is in use.
    #[error("the plugin {name} is used by {users}", users = .users.joined(", "))]
    #[message("plugin-is-used-by")]
    InUse {
        /// The plugin's name.
        name: String,
        /// The providers, webhooks and the like that use the plugin, such as `the provider ali`.
        users: Vec<Message>,
    },
    /// The plugin version does not work for all providers, webhooks and the like that use the plugin.
    #[error("version {version} of the plugin {name} would break {broken}; the version before it goes on. Change what does \
         not fit, or accept it all the same with `--force` (`?force=true`)", broken = users(.broken))]
    #[message("plugin-version-break-version-before-goes")]
    Breaks {
        /// The plugin's name.
        name: String,
        /// The new version.
        version: String,
        /// The providers, webhooks and the like that use the plugin and would not work with the new version.
        broken: Vec<BrokenUser>,
    },
    /// Only a minority of the Raft voters has the plugin's WebAssembly file.
    #[error("only a minority of the voters has the component now, so nothing was changed: {holders}", holders = holders(.0))]
    #[message("plugin-only-minority-voters-component-now")]
    Minority(Vec<Holder>),
    /// No member has the plugin's WebAssembly file.
    #[error("no member has the component; install it again ({0})")]
    #[message("plugin-no-member-component", reason)]
    Lost(Message),
    /// A component cannot be written to the data directory.
    #[error("cannot keep a component in {path}: {reason}", path = path.display())]
    #[message("plugin-cannot-keep-component")]
    Disk {
        /// The file.
        path: PathBuf,
        /// The system's error.
        reason: Message,
    },
    /// Something else failed.
    #[error("{0}")]
    Failed(Message),
    /// The Raft store refused the request or did not answer.
    #[error(transparent)]
    Document(#[from] DocumentError),
}

impl PluginsError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Component(_) | Self::OtherName { .. } => ErrorKind::Invalid,
            Self::NotFound(_) => ErrorKind::NotFound,
            Self::Directory | Self::InUse { .. } | Self::Breaks { .. } => ErrorKind::Conflict,
            Self::Minority(_) | Self::Lost(_) => ErrorKind::Unavailable,
            Self::Document(DocumentError::Store(_)) => ErrorKind::Store,
            Self::Disk { .. } | Self::Failed(_) | Self::Document(_) => ErrorKind::Internal,
        }
    }
}

impl LostRace for PluginsError {
    fn is_lost_race(&self) -> bool {
        matches!(self, Self::Document(error) if error.is_lost_race())
    }
}
