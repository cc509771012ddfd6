//! Why a request about sites fails.

use portolan_consensus::documents::{DocumentError, LostRace};

/// Why a request about sites, or a step of a plan, has failed.
#[derive(Debug, thiserror::Error)]
pub enum SitesError {
    /// Something in the request is wrong.
    #[error("{at}: {message}")]
    Invalid {
        /// The field's path in the request.
        at: String,
        message: String,
    },
    /// There is nothing with this name.
    #[error("{0}")]
    NotFound(String),
    /// The present state does not allow it, and waiting does not help.
    #[error("{0}")]
    Conflict(String),
    /// It may work later without any change.
    #[error("{0}")]
    Unavailable(String),
    /// The store has refused, does not answer, or holds a document that cannot be read.
    #[error(transparent)]
    Store(#[from] DocumentError),
}

impl SitesError {
    /// An error about a wrong field.
    pub fn invalid(at: impl Into<String>, message: impl Into<String>) -> Self {
        Self::Invalid { at: at.into(), message: message.into() }
    }

    /// Whether another attempt may succeed.
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Unavailable(_) | Self::Store(DocumentError::Store(_)))
    }
}

impl From<portolan_consensus::Error> for SitesError {
    fn from(error: portolan_consensus::Error) -> Self {
        Self::Store(error.into())
    }
}

impl LostRace for SitesError {
    fn is_lost_race(&self) -> bool {
        matches!(self, Self::Store(error) if error.is_lost_race())
    }
}
