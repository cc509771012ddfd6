//! Where the value of a daemon option came from: its default, the configuration file, an environment variable or a
//! flag.

use std::fmt;
use std::path::PathBuf;

/// Where an option's value was set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// The option is not set anywhere, so it has its default value.
    Default,
    /// The option was set in the configuration file.
    File {
        /// The path of the configuration file.
        path: PathBuf,
        /// The line number, from 1.
        line: usize,
    },
    /// The option was set by this environment variable.
    Variable(String),
    /// The option was set by this flag.
    Flag(&'static str),
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Default => f.write_str("default"),
            Source::File { path, line } => write!(f, "{}:{line}", path.display()),
            Source::Variable(name) => f.write_str(name),
            Source::Flag(name) => f.write_str(name),
        }
    }
}
