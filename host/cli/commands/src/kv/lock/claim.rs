//! Acquires the keys of a lock, and detects their loss.
//!
//! A holder cannot stop its command at the instant when somebody deletes the lock's key. So it also holds a second key
//! under the same lease, which goes away only when the command has ended. The next holder waits for both keys.

use std::cell::Cell;
use std::time::Duration;

use portolan_api_types::client::CallError;
use portolan_api_types::kv::{self, Txn, TxnComparison, TxnOutcome, TxnStep};
use portolan_kv::LeaseId;
use portolan_types::Revision;
use tokio::time::{sleep, timeout};

use super::AGAIN_AFTER;
use crate::kv::requests::steps;
use crate::kv::watch::Changes;
use crate::{ClientError, Session};

/// The suffix of a lock's second key, appended to the lock's own key. The second key marks that the lock's holder is
/// still running.
const HOLDER: &str = "/.holder";
/// How often the lock's holder rereads the key although its watch has reported no change. A watch on a member that is
/// cut off from the group stays silent.
const READ_AGAIN_AFTER: Duration = Duration::from_secs(5);

/// An attempt to acquire and hold a lock under one lease.
pub(super) struct Claim<'a> {
    session: &'a Session,
    key: &'a str,
    lease: LeaseId,
    /// The value stored in the lock's keys: the name of the program that holds it.
    value: &'a str,
    /// Whether to try watching the lock's keys. Turns false once a watch request is denied, because every denial adds
    /// an audit entry. A denial happens if the client's role covers the lock's own key but not the keys below it.
    may_watch: Cell<bool>,
}

impl<'a> Claim<'a> {
    pub(super) fn new(session: &'a Session, key: &'a str, lease: LeaseId, value: &'a str) -> Self {
        Self { session, key, lease, value, may_watch: Cell::new(true) }
    }

    /// Takes the lock, and returns its revision.
    pub(super) async fn acquire(&self, waits: bool) -> Result<Revision, ClientError> {
        let key = self.key;
        let mut keys = vec![key.to_owned(), format!("{key}{HOLDER}")];
        let refused = |message| Err(ClientError::refused(409, message));
        let mut wait_is_reported = false;
        loop {
            let outcome = match self.put_if_absent(&keys).await {
                Err(error) if error.is_transient() => {
                    sleep(AGAIN_AFTER).await;
                    continue;
                }
                // A lock uses a main key, and an extra key that marks a running holder. Retry without the extra key:
                // either the client's role may not write it (403), or its name is too long (413).
                Err(CallError::Refused { status: 403 | 413, .. }) if keys.len() > 1 => {
                    keys.pop();
                    continue;
                }
                outcome => outcome?,
            };
            let revision = outcome.revision;
            let Some(held) = outcome.items.into_iter().flatten().next() else {
                return Ok(revision);
            };
            match held.lease {
                // An earlier attempt acquired the lock, but its answer was lost.
                Some(holder) if holder == self.lease => {
                    return Ok(held.revision);
                }
                None => {
                    return refused(format!("the key {:?} is no lock: it has no lease", held.key));
                }
                Some(holder) if !waits => {
                    return refused(format!("the lease {holder} holds the lock {key:?}"));
                }
                Some(holder) if !wait_is_reported => {
                    let waiting = format!("waiting: the lease {holder} holds the lock");
                    self.session.note(&waiting);
                }
                Some(_) => {}
            }
            wait_is_reported = true;
            self.change_of(&held.key, revision).await;
        }
    }

    /// Returns an error once the lock's key, written at revision `put_at`, has been deleted or overwritten.
    pub(super) async fn taken_away(&self, put_at: Revision) -> ClientError {
        let mut known = put_at;
        loop {
            let _ = timeout(READ_AGAIN_AFTER, self.change_of(self.key, known)).await;
            let read = steps(vec![TxnStep::Get { key: self.key.into() }]);
            let found = self.session.api.call(read).await.and_then(|reply| reply.read());
            let found = found.map(|mut outcome| (outcome.revision, outcome.items.pop().flatten()));
            let what = match found {
                Ok((revision, Some(item))) if item.revision == put_at => {
                    known = revision;
                    continue;
                }
                Ok((_, Some(_))) => "overwritten",
                Ok((_, None)) => "deleted",
                // Ignore a failed read of the lock's key and retry: if reads keep failing, the lease's renewal fails
                // too, and that ends the lock.
                Err(_) => {
                    sleep(AGAIN_AFTER).await;
                    continue;
                }
            };
            return ClientError::Failed(format!("the lock is lost: its key was {what}"));
        }
    }

    async fn put_if_absent(&self, keys: &[String]) -> Result<TxnOutcome, CallError> {
        let mut txn = Txn::default();
        for key in keys.iter().map(String::as_str) {
            txn.compare.push(TxnComparison {
                key: key.into(),
                exists: Some(false),
                ..TxnComparison::default()
            });
            txn.then.push(TxnStep::put(key.into(), self.value.as_bytes(), Some(self.lease)));
            txn.otherwise.push(TxnStep::Get { key: key.into() });
        }
        self.session.fetch(kv::transact(&txn).about(self.key)).await
    }

    /// Waits until `key` may have changed since `revision`. If the key cannot be watched, only sleeps briefly.
    async fn change_of(&self, key: &str, revision: Revision) {
        let mut changes = Changes::new(self.session, key, Some(revision));
        while self.may_watch.get() {
            match changes.next().await {
                Ok(changed) if *changed.key == *key => return,
                Ok(_) => {}
                Err(ClientError::Call(CallError::Refused { status: 403, .. })) => {
                    self.may_watch.set(false)
                }
                Err(_) => break,
            }
        }
        sleep(AGAIN_AFTER).await;
    }
}
