//! Why the log cannot be opened.

use std::path::PathBuf;

use crate::machine::IoError;

/// Why the log cannot be opened, in a sentence for the operator.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The log is damaged before its end: acknowledged entries may be lost on this member.
    #[error(
        "the Raft log is damaged in {}: {reason}. It is not served. In a group: remove this member with \
         `portolan member delete` on another one, empty {} and start it with --join <another member>. \
         Alone: restore {} from a backup",
        file.display(), data.display(), data.display()
    )]
    Damaged {
        /// The damaged file.
        file: PathBuf,
        /// The data directory.
        data: PathBuf,
        /// A description of the damage.
        reason: String,
    },
    /// The system refused access to a file or directory.
    #[error(transparent)]
    Io(#[from] IoError),
}
