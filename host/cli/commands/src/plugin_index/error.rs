//! Why a plugin index cannot be written or is rejected.

use std::path::PathBuf;

use portolan_sandbox::SignatureError;

use crate::plugin_index::Timestamp;

/// Why a plugin index cannot be used. The caller adds the index's location to the message.
#[derive(Debug, thiserror::Error)]
pub enum IndexError {
    /// The plugin index is not signed by any of the keys that the user trusts.
    #[error("{0}; {remedy}", remedy = remedy(.0))]
    Unsigned(SignatureError),
    /// The index has a format version that this release cannot read.
    #[error("it has format {0}, and this program reads format 1; upgrade the program")]
    Format(u64),
    /// The index breaks a rule of its format.
    #[error("{0}")]
    Invalid(String),
    /// The index is past the expiry time that its publisher set.
    #[error(
        "it expired at {0}; check this machine's clock, or ask its publisher to run `portolan plugin index` again"
    )]
    Expired(Timestamp),
    /// The index is older than `--max-age` allows.
    #[error(
        "it was written at {0}, longer ago than --max-age allows; the server may have an old copy"
    )]
    TooOld(Timestamp),
    /// A file or a folder cannot be added to the index.
    #[error("{}: {reason}", path.display())]
    File { path: PathBuf, reason: String },
}

fn remedy(error: &SignatureError) -> &'static str {
    match error {
        SignatureError::Missing | SignatureError::Damaged => {
            "the .minisig file that `portolan plugin index` writes must be beside it"
        }
        SignatureError::Stranger(_) => "get the key from the publisher, and not from that server",
        SignatureError::Wrong(_) => {
            "it is forged, was changed on its way (even line ends count), or is being replaced just now"
        }
    }
}
