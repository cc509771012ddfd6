//! A hook for all transactions of one handle.
//!
//! A request may write through any domain crate. The API adds the guards of the client's token to those writes, and
//! tells the audit about them.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use portolan_store::{Revision, Txn};

use crate::error::Error;
use crate::member::{Destination, Member, unexpected};
use crate::peers::{Forward, ForwardReply};

/// Stands between a handle and the leader.
pub trait WriteHook: Send + Sync {
    /// Is called for each transaction of the handle, and passes it on to `next`.
    fn write<'a>(&'a self, txn: Txn, next: Committer<'a>)
    -> BoxFuture<'a, Result<Revision, Error>>;

    /// For whom the handle writes.
    fn author(&self) -> Option<Author> {
        None
    }
}

/// For whom a handle writes.
#[derive(Debug, Clone)]
pub struct Author {
    /// The client's name, as in the audit.
    pub name: String,
    /// What the request does as a whole, if it says so.
    pub via: Option<&'static str>,
}

/// The way from a [`WriteHook`] to the leader.
#[derive(Clone, Copy)]
pub struct Committer<'a>(pub(super) &'a Member);

impl Committer<'_> {
    /// The handle that writes.
    pub fn member(&self) -> &Member {
        self.0
    }

    /// Has the leader commit a transaction.
    ///
    /// # Errors
    /// As [`Member::txn`].
    pub async fn commit(self, txn: Arc<Txn>) -> Result<Revision, Error> {
        match self.0.deliver(Forward::Write(txn)).await? {
            ForwardReply::Written(revision) => Ok(revision),
            other => Err(unexpected(self.0.id(), &other)),
        }
    }
}

impl Member {
    /// A handle whose transactions pass `hook`.
    #[must_use]
    pub fn with_hook(&self, hook: Arc<dyn WriteHook>) -> Self {
        Self(Arc::clone(&self.0), Destination::Hook(hook))
    }

    /// For whom this handle writes. None in the daemon's own work.
    pub fn author(&self) -> Option<Author> {
        match &self.1 {
            Destination::Hook(hook) => hook.author(),
            Destination::Leader | Destination::Draft(_) => None,
        }
    }
}
