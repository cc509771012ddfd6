//! Why a checkpoint cannot be used.

use std::path::PathBuf;

/// Why a checkpoint cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CheckpointError {
    /// An I/O error of the system. It is no evidence that the checkpoint's data is damaged.
    #[error("{0}")]
    Io(#[from] std::io::Error),
    /// The sled database that says which of the checkpoint's rows are valid cannot be read or written.
    #[error("catalogue: {0}")]
    Catalogue(String),
    /// The checkpoint is older than the start of the log, so entries between them are missing.
    #[error("it lacks entries that were purged from the log")]
    Behind,
    /// The rows file is damaged or missing.
    #[error("{}: {reason}", file.display())]
    Rows {
        /// The rows file.
        file: PathBuf,
        reason: String,
    },
    /// The thread that writes the checkpoint has ended.
    #[error("the checkpoint thread has ended")]
    Ended,
}
