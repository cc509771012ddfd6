//! Why the cluster key cannot be managed.

use portolan_consensus::documents::{DocumentError, LostRace};
use portolan_consensus::{Error, MemberId, StartError};
use portolan_types::{ErrorKind, ToMessage};

/// Why the cluster key cannot be managed.
#[derive(Debug, thiserror::Error, ToMessage)]
pub enum KeyringError {
    /// This member has no cluster key, because no group has added it.
    #[error("this member has no cluster key yet: it belongs to no group")]
    #[message("cluster-member-no-key-yet")]
    NoKey,
    /// Another rotation is in progress.
    #[error("the key is being rotated already; `portolan key status` shows what that waits for")]
    #[message("key-rotation-in-progress")]
    InProgress,
    /// The operator has asked the key rotation not to wait for a member, but that member is not in the group.
    #[error("member {0} is not in the group; `portolan member list` shows its members")]
    #[message("key-not-a-member", id)]
    NotAMember(MemberId),
    /// The store refused or did not answer.
    #[error(transparent)]
    Document(#[from] DocumentError),
    /// `cluster.key` cannot be written.
    #[error(transparent)]
    File(#[from] StartError),
}

impl KeyringError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::NotAMember(_) => ErrorKind::Invalid,
            Self::InProgress => ErrorKind::Conflict,
            Self::NoKey => ErrorKind::Unavailable,
            Self::Document(DocumentError::Store(_)) => ErrorKind::Store,
            Self::Document(_) | Self::File(_) => ErrorKind::Internal,
        }
    }
}

impl From<Error> for KeyringError {
    fn from(error: Error) -> Self {
        Self::Document(error.into())
    }
}

impl LostRace for KeyringError {
    fn is_lost_race(&self) -> bool {
        matches!(self, Self::Document(error) if error.is_lost_race())
    }
}
