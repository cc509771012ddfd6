//! Why an index is not written, or not believed.

use std::path::PathBuf;

use portolan_sandbox::SignatureError;

use crate::plugin_index::Timestamp;

/// Why an index cannot be used. The caller says which index it is.
#[derive(Debug, thiserror::Error)]
pub enum IndexError {
    /// None of the reader's keys has signed these bytes.
    #[error("{0}; {remedy}", remedy = remedy(.0))]
    Unsigned(SignatureError),
    /// Its format is that of another release.
    #[error("it has format {0}, and this program reads format 1; upgrade the program")]
    Format(u64),
    /// It breaks a rule of the format.
    #[error("{0}")]
    Invalid(String),
    /// Its publisher no longer vouches for it.
    #[error(
        "it expired at {0}; check this machine's clock, or ask its publisher to run `portolan plugin index` again"
    )]
    Expired(Timestamp),
    /// It is older than the reader accepts.
    #[error(
        "it was written at {0}, longer ago than --max-age allows; the server may have an old copy"
    )]
    TooOld(Timestamp),
    /// A file or a folder cannot be listed in it.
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
