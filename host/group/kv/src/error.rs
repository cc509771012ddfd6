//! The errors of requests for keys, with messages for the user.

use portolan_consensus::documents::DocumentError;
use portolan_consensus::{Error as StoreError, Key, Revision, WatchError};
use portolan_types::{ErrorKind, Message, ToMessage};

use crate::lease::LeaseId;

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum KvError {
    /// A field of the request is wrong.
    #[error("{message}")]
    Invalid {
        /// The name of the invalid field.
        at: &'static str,
        message: Message,
    },
    /// The lease does not exist.
    #[error("there is no lease {0}: it has expired, was revoked, or never existed")]
    #[message("kv-no-lease-expired-revoked-never", lease)]
    NoLease(LeaseId),
    /// On every attempt, another client changed a key that the transaction had read.
    #[error("the key {0:?} changes too often: the transaction has changed nothing; try again")]
    #[message("kv-key-changes-too-often", key)]
    Contended(Key),
    /// Changes that a watch needs are no longer kept.
    #[error(
        "this member no longer has the changes up to revision {oldest}: list the keys, and watch from the \
         list's revision"
    )]
    #[message("kv-member-no-longer-changes-up")]
    Compacted {
        /// The oldest revision from which a watch can begin.
        oldest: Revision,
    },
    /// The next page of a list cannot be read, because the store's revision at the first page is no longer kept.
    #[error(
        "this member no longer has the keys as of revision {0}: begin again with the first page"
    )]
    #[message("kv-member-no-longer-keys-revision", revision)]
    PageGone(Revision),
    /// The requested revision is later than the store's.
    #[error(
        "the store is at revision {current}, and {asked} is later: it comes from another group, or from \
         before a restore; list the keys again"
    )]
    #[message("kv-store-revision-later")]
    Future {
        /// The revision of the request.
        asked: Revision,
        /// The revision of the store.
        current: Revision,
    },
    /// A watcher has fallen too far behind.
    #[error(
        "this watch was read more slowly than its keys change: read faster, or watch a longer prefix"
    )]
    #[message("kv-watch-read-more-slowly-than")]
    TooSlow,
    /// The store failed.
    #[error(transparent)]
    Document(#[from] DocumentError),
}

impl KvError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Invalid { .. } => ErrorKind::Invalid,
            Self::NoLease(_) | Self::Compacted { .. } | Self::PageGone(_) | Self::TooSlow => {
                ErrorKind::NotFound
            }
            Self::Contended(_) | Self::Future { .. } => ErrorKind::Conflict,
            Self::Document(DocumentError::Store(_)) => ErrorKind::Store,
            Self::Document(_) => ErrorKind::Internal,
        }
    }
}

impl From<StoreError> for KvError {
    fn from(error: StoreError) -> Self {
        Self::Document(error.into())
    }
}

impl From<WatchError> for KvError {
    fn from(error: WatchError) -> Self {
        match error {
            WatchError::Compacted { oldest } => Self::Compacted { oldest },
            WatchError::Closed => StoreError::ShuttingDown.into(),
        }
    }
}
