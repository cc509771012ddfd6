//! Why a request about sites fails.

use portolan_consensus::documents::{DocumentError, LostRace};
use portolan_types::{ErrorKind, Message, ToMessage};

/// Why a request about sites, or a step of a site's move plan, has failed.
#[derive(Debug, thiserror::Error, ToMessage)]
pub enum SitesError {
    /// Something in the request is wrong.
    #[error("{at}: {message}")]
    Invalid {
        /// The field's path in the request.
        at: String,
        message: Message,
    },
    /// There is nothing with this name.
    #[error("{0}")]
    NotFound(Message),
    /// The current state does not allow the request, and waiting does not help.
    #[error("{0}")]
    Conflict(Message),
    /// A temporary failure: the same request may succeed later.
    #[error("{0}")]
    Unavailable(Message),
    /// The store has refused, does not answer, or holds a document that cannot be read.
    #[error(transparent)]
    Store(#[from] DocumentError),
}

impl SitesError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Invalid { .. } => ErrorKind::Invalid,
            Self::NotFound(_) => ErrorKind::NotFound,
            Self::Conflict(_) => ErrorKind::Conflict,
            Self::Unavailable(_) => ErrorKind::Unavailable,
            Self::Store(error) => error.kind(),
        }
    }

    /// An error about a wrong field.
    pub fn invalid(at: impl Into<String>, message: impl Into<Message>) -> Self {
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
