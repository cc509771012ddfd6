//! Why a checkpoint cannot be used.

use std::path::PathBuf;

/// Why a checkpoint cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CheckpointError {
    /// An error of the machine. It says nothing about the checkpoint's data.
    #[error("{0}")]
    Io(#[from] std::io::Error),
    /// The catalogue cannot be read or written.
    #[error("catalogue: {0}")]
    Catalogue(String),
    /// It ends before the entries that the log still has.
    #[error("it lacks entries that were purged from the log")]
    Behind,
    /// The rows are not those that were written.
    #[error("{}: {reason}", file.display())]
    Rows {
        /// The rows file.
        file: PathBuf,
        reason: String,
    },
    /// Nothing writes the checkpoint any more.
    #[error("the checkpoint thread has ended")]
    Ended,
}
