//! Transactions: compare, then one list of steps or the other, all at one revision.

use std::collections::HashSet;

use bytes::Bytes;
use portolan_consensus::documents::Contention;
use portolan_consensus::{
    Consistency, Error as StoreError, Key, Record, Revision, Space, State, Txn,
};
use portolan_types::message;

use crate::error::KvError;
use crate::item::Item;
use crate::kv::Kv;
use crate::lease::{LeaseId, lease_of};

/// The most comparisons of a transaction, and the most steps of each branch.
pub const MAX_STEPS: usize = 128;
/// The most bytes of values that one transaction returns.
const MAX_READ: usize = 16 << 20;

/// If all comparisons hold, the steps of `then` happen, otherwise those of `otherwise`.
#[derive(Debug, Clone, Default)]
pub struct Transaction {
    /// The comparisons that decide which branch runs.
    pub compare: Vec<Comparison>,
    /// The steps that run if all comparisons hold.
    pub then: Vec<KeyOperation>,
    /// The steps that run if any comparison fails.
    pub otherwise: Vec<KeyOperation>,
}

/// A condition on one key.
#[derive(Debug, Clone)]
pub struct Comparison(pub Key, pub Expectation);

/// The condition that a comparison checks on a key.
#[derive(Debug, Clone)]
pub enum Expectation {
    /// The key was last written at this revision; zero means that it does not exist.
    Revision(Revision),
    /// The key has this value.
    Value(Bytes),
    /// The key exists (`true`), or does not (`false`).
    Exists(bool),
}

/// One step of a transaction.
#[derive(Debug, Clone)]
pub enum KeyOperation {
    /// Reads a key as it was before the transaction.
    Get(Key),
    /// Sets a key's value and, optionally, the lease whose end deletes the key.
    Put(Key, Bytes, Option<LeaseId>),
    /// Deletes a key, if it exists.
    Delete(Key),
}

/// What a transaction has done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// Whether all comparisons held.
    pub succeeded: bool,
    /// The revision of the transaction's changes; if it made none, the revision that it read.
    pub revision: Revision,
    /// What each [`KeyOperation::Get`] has found, in order.
    pub items: Vec<Option<Item>>,
}

impl Kv {
    /// Carries a transaction out.
    ///
    /// # Errors
    /// [`KvError::Invalid`], [`KvError::NoLease`] and [`KvError::Contended`], after which nothing has changed; and any
    /// error of the store.
    pub async fn transact(&self, transaction: &Transaction) -> Result<Outcome, KvError> {
        transaction.check()?;
        let mut contention = Contention::default();
        // Evaluate the transaction on a possibly stale local state first. The commit checks that the keys it has read
        // are unchanged, so a transaction that writes usually needs only one round of Raft.
        let mut consistency = Consistency::Stale;
        loop {
            let decided = transaction.decide(&self.member.state(consistency).await?);
            match decided {
                Ok((outcome, txn)) if !txn.ops.is_empty() => match self.member.txn(txn).await {
                    Err(StoreError::GuardFailed { key, .. }) => {
                        if !contention.may_retry().await {
                            return Err(KvError::Contended(key));
                        }
                    }
                    committed => {
                        let revision = committed?.revision;
                        return Ok(Outcome { revision, ..outcome });
                    }
                },
                _ if consistency == Consistency::Stale => {}
                decided => return decided.map(|(outcome, _)| outcome),
            }
            consistency = Consistency::Linearizable;
        }
    }
}

impl Kv {
    /// About how many bytes of values a transaction would return now, whichever branch it takes.
    pub fn bytes_to_read(&self, transaction: &Transaction) -> usize {
        let length = |step: &KeyOperation| match step {
            KeyOperation::Get(key) => Some(self.member.peek(Space::User, key)?.value.len()),
            KeyOperation::Put(..) | KeyOperation::Delete(_) => None,
        };
        let steps = transaction.then.iter().chain(&transaction.otherwise);
        steps.take(2 * MAX_STEPS).filter_map(length).sum::<usize>().min(MAX_READ)
    }
}

impl Transaction {
    fn check(&self) -> Result<(), KvError> {
        let invalid = |at, message| Err(KvError::Invalid { at, message });
        if self.compare.len() > MAX_STEPS {
            return invalid(
                "compare",
                message!(
                    "kv-most-comparisons-possible",
                    "at most {MAX_STEPS} comparisons are possible"
                ),
            );
        }
        for (at, steps) in [("then", &self.then), ("else", &self.otherwise)] {
            if steps.len() > MAX_STEPS {
                return invalid(
                    at,
                    message!("kv-most-steps-possible", "at most {MAX_STEPS} steps are possible"),
                );
            }
            let mut changed = HashSet::new();
            for step in steps {
                let (KeyOperation::Get(key)
                | KeyOperation::Put(key, ..)
                | KeyOperation::Delete(key)) = step;
                if changed.contains(key) {
                    return invalid(
                        at,
                        message!(
                            "kv-key-used-again-after-change",
                            "the key {key:?} is used again after its change; leave one step out"
                        ),
                    );
                }
                if !matches!(step, KeyOperation::Get(_)) {
                    changed.insert(key);
                }
            }
        }
        Ok(())
    }

    /// Evaluates the transaction on this state. Returns its outcome, and its changes with guards on every key that it
    /// has read.
    fn decide(&self, state: &State) -> Result<(Outcome, Txn), KvError> {
        let unchanged = |txn: Txn, key: &Key| {
            txn.guard(Space::User, key.clone(), state.modified(Space::User, key))
        };
        let failed = self.compare.iter().find(|it| !it.holds(state));
        let (deciding, steps, at) = match failed {
            None => (&self.compare[..], &self.then, "then"),
            Some(failed) => (std::slice::from_ref(failed), &self.otherwise, "else"),
        };
        let mut txn = deciding.iter().map(|it| &it.0).fold(Txn::new(), unchanged);
        let mut items = Vec::new();
        for step in steps {
            txn = match step {
                KeyOperation::Get(key) => {
                    items.push(Item::find(state, key));
                    unchanged(txn, key)
                }
                KeyOperation::Delete(key) => {
                    detach(txn, state, key).delete(Space::User, key.clone())
                }
                KeyOperation::Put(key, value, lease) => {
                    let txn = detach(txn, state, key).put(Space::User, key.clone(), value.clone());
                    attach(txn, state, key, *lease)?
                }
            };
        }
        if items.iter().flatten().map(|item| item.value.len()).sum::<usize>() > MAX_READ {
            let message = message!(
                "kv-values-more-than-mib-get",
                "the values have more than {max_read} MiB; get fewer keys",
                max_read = MAX_READ >> 20
            );
            return Err(KvError::Invalid { at, message });
        }
        let outcome = Outcome { succeeded: failed.is_none(), revision: state.revision(), items };
        Ok((outcome, txn))
    }
}

impl Comparison {
    fn holds(&self, state: &State) -> bool {
        let record = state.get(Space::User, &self.0);
        match &self.1 {
            Expectation::Revision(expected) => revision(record) == *expected,
            Expectation::Value(value) => record.is_some_and(|record| record.value == *value),
            Expectation::Exists(exists) => record.is_some() == *exists,
        }
    }
}

fn revision(record: Option<Record>) -> Revision {
    record.map_or(Revision::ZERO, |record| record.modified)
}

fn attach(txn: Txn, state: &State, key: &str, lease: Option<LeaseId>) -> Result<Txn, KvError> {
    let Some(id) = lease else { return Ok(txn) };
    let granted = state.get(Space::System, &id.granted());
    let granted = granted.ok_or(KvError::NoLease(id))?;
    Ok(id.attach(txn, key).guard(Space::System, id.granted(), granted.modified))
}

/// If `key` is attached to a lease, adds the deletion of the two internal records of that attachment to `txn`.
/// Otherwise they would stay until the lease ends.
fn detach(txn: Txn, state: &State, key: &Key) -> Txn {
    match Item::find(state, key).and_then(|item| item.lease) {
        Some(id) => txn.delete(Space::System, id.keys() + key).delete(Space::System, lease_of(key)),
        None => txn,
    }
}
