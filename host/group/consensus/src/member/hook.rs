//! A hook that intercepts all transactions of one `Member` handle.
//!
//! An API request may write to the store through any subsystem's crate. With this hook, the API makes each such write
//! conditional on the client's token still being valid, and records the write in the audit log.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use portolan_store::{Revision, Txn};

use crate::error::Error;
use crate::member::{Destination, Member, unexpected};
use crate::peers::{Forward, ForwardReply};

/// Intercepts the transactions of a `Member` handle on their way to the leader.
pub trait WriteHook: Send + Sync {
    /// Intercepts each transaction written through the `Member` handle that has this hook. The hook commits the
    /// transaction by passing it to `next`.
    fn write<'a>(&'a self, txn: Txn, next: Committer<'a>)
    -> BoxFuture<'a, Result<Revision, Error>>;

    /// The client on whose behalf a `Member` handle with this hook writes.
    fn author(&self) -> Option<Author> {
        None
    }
}

/// The client on whose behalf a `Member` handle writes.
#[derive(Debug, Clone)]
pub struct Author {
    /// The client's name, as it appears in the audit log.
    pub name: String,
    /// The larger operation that this write is part of, such as an import or an apply, if the request names one.
    pub via: Option<&'static str>,
}

/// The object that a [`WriteHook`] calls to commit the transaction that it has intercepted. It sends the transaction to
/// the leader.
#[derive(Clone, Copy)]
pub struct Committer<'a>(pub(super) &'a Member);

impl Committer<'_> {
    /// The `Member` handle through which the transaction is written.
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
    /// A copy of this handle whose transactions go through `hook` on their way to the leader.
    #[must_use]
    pub fn with_hook(&self, hook: Arc<dyn WriteHook>) -> Self {
        Self(Arc::clone(&self.0), Destination::Hook(hook))
    }

    /// The client on whose behalf this handle writes. `None` for the daemon's own work.
    pub fn author(&self) -> Option<Author> {
        match &self.1 {
            Destination::Hook(hook) => hook.author(),
            Destination::Leader | Destination::Draft(_) => None,
        }
    }
}
