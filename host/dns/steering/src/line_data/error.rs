//! Why a request about line data fails.

use portolan_consensus::Error as StoreError;
use portolan_consensus::documents::{DocumentError, LostRace};

/// Why a request about line data fails.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LineDataError {
    /// The request is wrong.
    #[error("{message}")]
    Invalid {
        /// Where: a field, or `body`.
        at: String,
        /// What is wrong, and what to do.
        message: String,
    },
    /// No source has this name.
    #[error("there is no line source {0}")]
    NotFound(String),
    /// The request does not fit the state of the source.
    #[error("{0}")]
    Conflict(String),
    /// The same request may succeed later.
    #[error("{0}")]
    Unavailable(&'static str),
    /// The store has refused, or has something that cannot be read.
    #[error(transparent)]
    Document(#[from] DocumentError),
}

impl LineDataError {
    pub(crate) fn invalid(at: impl ToString, message: impl ToString) -> Self {
        Self::Invalid { at: at.to_string(), message: message.to_string() }
    }
}

impl From<StoreError> for LineDataError {
    fn from(error: StoreError) -> Self {
        Self::Document(error.into())
    }
}

impl LostRace for LineDataError {
    fn is_lost_race(&self) -> bool {
        matches!(self, Self::Document(error) if error.is_lost_race())
    }
}
