//! Why a request about the mapping of IP networks to ISP lines fails.

use portolan_consensus::Error as StoreError;
use portolan_consensus::documents::{DocumentError, LostRace};
use portolan_types::{ErrorKind, Message, ToMessage};

/// Why a request about the mapping of IP networks to ISP lines fails.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum LineDataError {
    /// The request is wrong.
    #[error("{message}")]
    Invalid {
        /// The part of the request that is wrong: a field, or `body`.
        at: String,
        /// What is wrong, and what to do.
        message: Message,
    },
    /// No line source (list of IP networks) has this name.
    #[error("there is no line source {0}")]
    #[message("dns-no-line-source", name)]
    NotFound(String),
    /// The request does not fit the state of the line source (list of IP networks).
    #[error("{0}")]
    Conflict(Message),
    /// A temporary failure: the same request may succeed later.
    #[error("{0}")]
    Unavailable(Message),
    /// The store refused the request, or a stored document cannot be read.
    #[error(transparent)]
    Document(#[from] DocumentError),
}

impl LineDataError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Invalid { .. } => ErrorKind::Invalid,
            Self::NotFound(_) => ErrorKind::NotFound,
            Self::Conflict(_) => ErrorKind::Conflict,
            Self::Unavailable(_) => ErrorKind::Unavailable,
            Self::Document(error) => error.kind(),
        }
    }

    pub(crate) fn invalid(at: impl ToString, message: impl ToMessage) -> Self {
        Self::Invalid { at: at.to_string(), message: message.to_message() }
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
