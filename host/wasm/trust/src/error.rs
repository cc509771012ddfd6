//! Why a version of a plugin is not accepted.

use std::path::PathBuf;

use portolan_consensus::documents::{DocumentError, LostRace};
use portolan_sandbox::LoadError;

use crate::holder::{Holder, list as holders};
use crate::users::{BrokenUser, list as users};

/// Why plugins cannot be managed, or a version of one is not accepted.
#[derive(Debug, thiserror::Error)]
pub enum PluginsError {
    /// The members are configured to run what their directories have.
    #[error(
        "plugins are managed as files here, because `plugins_trust` is \"directory\": put the component into the \
         plugin directory of every member"
    )]
    Directory,
    /// It cannot be a plugin.
    #[error("the component cannot be used: {0}")]
    Component(#[from] LoadError),
    /// It is another plugin.
    #[error("the component is the plugin {found}, not {asked}")]
    OtherName {
        /// The name in its manifest.
        found: String,
        /// The name in the request.
        asked: String,
    },
    /// There is no such plugin, or no such version of it.
    #[error("{0}")]
    NotFound(String),
    /// The plugin is in use.
    #[error("the plugin {name} is used by {}", .users.join(", "))]
    InUse {
        /// The plugin.
        name: String,
        /// `the provider ali`
        users: Vec<String>,
    },
    /// The version does not work for all users of the plugin.
    #[error(
        "version {version} of the plugin {name} would break {}; the version before it goes on. Change what does \
         not fit, or accept it all the same with `--force` (`?force=true`)",
        users(.broken)
    )]
    Breaks {
        /// The plugin.
        name: String,
        /// The new version.
        version: String,
        /// For whom it does not work.
        broken: Vec<BrokenUser>,
    },
    /// Members of the last release could not read its record.
    #[error("this plugin can be installed once all members run this version")]
    Upgrading,
    /// Too few members have the component.
    #[error("only a minority of the voters has the component now, so nothing was changed: {}", holders(.0))]
    Minority(Vec<Holder>),
    /// Nobody has the component.
    #[error("no member has the component; install it again ({0})")]
    Lost(String),
    /// A component cannot be written to the data directory.
    #[error("cannot keep a component in {}: {reason}", path.display())]
    Disk {
        /// The file.
        path: PathBuf,
        /// The system's error.
        reason: String,
    },
    /// Something else failed.
    #[error("{0}")]
    Failed(String),
    /// The store refused or did not answer.
    #[error(transparent)]
    Document(#[from] DocumentError),
}

impl LostRace for PluginsError {
    fn is_lost_race(&self) -> bool {
        matches!(self, Self::Document(error) if error.is_lost_race())
    }
}
