//! The errors of the commands for plugin authors.

use std::io;
use std::path::{Path, PathBuf};

use portolan_commands::session::ClientError;
use portolan_dns::suite::Broken;
use portolan_dns::{ConnectError, ProviderError};
use portolan_sandbox::{BindingError, CallError, LoadError, SetupError};

/// The placeholder name of the account that a plugin author's command builds from its flags. It appears in error
/// messages.
pub(crate) const BINDING: &str = "trial";

/// Why a command for plugin authors failed.
#[derive(Debug, thiserror::Error)]
pub enum AuthorError {
    /// A file or a folder cannot be used.
    #[error("cannot {action} {}: {error}", path.display())]
    File {
        /// The operation that failed, such as `read`.
        action: &'static str,
        /// The file or folder.
        path: PathBuf,
        error: io::Error,
    },
    /// The daemon would refuse the component.
    #[error("{}: {error}", path.display())]
    Component {
        /// The component's file.
        path: PathBuf,
        error: LoadError,
    },
    /// An argument is wrong.
    #[error("{0}")]
    Argument(String),
    /// A credential cannot be read.
    #[error(transparent)]
    Credential(#[from] ClientError),
    /// The settings, credentials or hosts given on the command line do not fit the plugin's manifest.
    #[error("{0}; see --setting, --credential-file and --host")]
    Account(ConnectError),
    /// The DNS provider plugin has failed.
    #[error("{}", with_flags(.0))]
    Provider(ProviderError),
    /// A call into the plugin failed.
    #[error("{}", of_call(.0))]
    Call(CallError),
    /// An external program failed, and has already printed its own error.
    #[error("`{0}` has failed")]
    Program(String),
    /// The conformance suite has failed.
    #[error("the suite fails at the step \"{}\": {}", .0.step, with_flags(&.0.message))]
    Suite(Broken),
    /// The sandbox cannot be started.
    #[error(transparent)]
    Sandbox(#[from] SetupError),
    /// The async runtime cannot be started.
    #[error("cannot start the runtime: {0}")]
    Runtime(io::Error),
}

impl AuthorError {
    pub(crate) fn file(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |error| Self::File { action, path: path.to_owned(), error }
    }

    pub(crate) fn component(path: &Path) -> impl FnOnce(LoadError) -> Self {
        move |error| Self::Component { path: path.to_owned(), error }
    }
}

// These conversions are written by hand because `#[from]` would make the inner error the `source`, and it
// would be printed twice.
impl From<ProviderError> for AuthorError {
    fn from(error: ProviderError) -> Self {
        Self::Provider(error)
    }
}

impl From<CallError> for AuthorError {
    fn from(error: CallError) -> Self {
        Self::Call(error)
    }
}

fn of_call(error: &CallError) -> String {
    match error {
        CallError::Binding { error: BindingError::Settings { reason, .. }, .. } => {
            reason.to_string()
        }
        error => error.to_string(),
    }
}

/// Adapts the hint in a permission error for plugin authors. The hint names a daemon command such as `portolan dns
/// provider grant`. The authoring tools take flags such as `--host` instead.
pub(crate) fn with_flags(error: &impl ToString) -> String {
    error
        .to_string()
        .replace(&format!("portolan dns provider grant {BINDING} "), "--host ")
        .replace(&format!("portolan dns provider set {BINDING} "), "")
        .replace(&format!("portolan webhook grant {BINDING} "), "--host ")
        .replace(&format!("portolan webhook set {BINDING} "), "")
}
