//! A private copy of the store, on which a task can try changes.
//!
//! Within [`StoreDraft::run`], the reads and transactions of a [`Member`](crate::Member) go to the copy. So the code of
//! any domain checks a change after others that were not made yet, and several changes can become one transaction.
//! Code that has another effect than a transaction, or fills a cache, must ask [`is_drafting`] or stay outside.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use portolan_store::{Op, Record, Revision, State, Txn};

use crate::error::Error;

tokio::task_local! {
    static DRAFT: StoreDraft;
}

/// Far above any revision of the log, and never the same twice: a cache takes no version of a draft for another.
static NEXT_REVISION: AtomicU64 = AtomicU64::new(1 << 62);

/// A copy of the store, with the transactions that were made on it. Clones share it.
#[derive(Clone)]
pub struct StoreDraft(Arc<Mutex<Versions>>);

struct Versions {
    base: State,
    now: Savepoint,
    transactions: Vec<Txn>,
}

/// A [`StoreDraft`] at one moment. It costs no copy of the data.
#[derive(Clone)]
pub struct Savepoint {
    state: State,
    transactions: usize,
    bytes: u64,
}

/// Whether the calling task works on a draft.
pub fn is_drafting() -> bool {
    DRAFT.try_with(|_| ()).is_ok()
}

/// Reads the draft of the calling task, if it has one.
pub(super) fn read<T>(read: impl FnOnce(&State) -> T) -> Option<T> {
    DRAFT.try_with(|draft| read(&draft.0.lock().now.state)).ok()
}

/// Applies a transaction to the draft of the calling task, if it has one.
pub(super) fn write(txn: &Txn) -> Option<Result<Revision, Error>> {
    DRAFT.try_with(|draft| draft.0.lock().apply(txn)).ok()
}

impl StoreDraft {
    /// A draft that begins with what [`Member::state`](crate::Member::state) has returned.
    pub fn new(base: State) -> Self {
        let now = Savepoint { state: base.clone(), transactions: 0, bytes: 0 };
        Self(Arc::new(Mutex::new(Versions { base, now, transactions: Vec::new() })))
    }

    /// Runs `work` on this draft. Tasks that it spawns work on the store.
    pub fn run<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        DRAFT.scope(self.clone(), work)
    }

    /// The draft as it is now.
    pub fn savepoint(&self) -> Savepoint {
        self.0.lock().now.clone()
    }

    /// Undoes all transactions since a savepoint.
    pub fn restore(&self, savepoint: Savepoint) {
        let mut versions = self.0.lock();
        versions.transactions.truncate(savepoint.transactions);
        versions.now = savepoint;
    }

    /// About how many bytes its transactions carry.
    pub fn bytes(&self) -> u64 {
        self.0.lock().now.bytes
    }

    /// All its transactions as one. It fails unless each key that one of them guards is as the draft has found it.
    pub fn transaction(&self) -> Txn {
        let versions = self.0.lock();
        let (mut guarded, mut last) = (BTreeMap::new(), BTreeMap::new());
        for txn in &versions.transactions {
            for guard in &txn.guards {
                let found = revision_of(versions.base.get(guard.space, &guard.key));
                guarded.insert((guard.space, &guard.key), found);
            }
            for op in &txn.ops {
                let (Op::Put { space, key, .. } | Op::Delete { space, key }) = op;
                last.insert((*space, key), op);
            }
        }
        let mut txn = Txn::new();
        txn.ops.extend(last.into_values().cloned());
        for ((space, key), found) in guarded {
            txn = txn.guard(space, Arc::clone(key), found);
        }
        txn
    }
}

impl Versions {
    fn apply(&mut self, txn: &Txn) -> Result<Revision, Error> {
        let state = &mut self.now.state;
        for guard in &txn.guards {
            let actual = revision_of(state.get(guard.space, &guard.key));
            if actual != guard.expected {
                return Err(Error::GuardFailed {
                    space: guard.space,
                    key: guard.key.clone(),
                    expected: guard.expected,
                    actual,
                });
            }
        }
        let modified = Revision(NEXT_REVISION.fetch_add(1, Ordering::Relaxed));
        for op in &txn.ops {
            match op {
                Op::Delete { space, key } => state.set(*space, key.clone(), None),
                Op::Put { space, key, value } => {
                    let record = Record {
                        value: value.clone(),
                        created: state.get(*space, key).map_or(modified, |it| it.created),
                        modified,
                    };
                    state.set(*space, key.clone(), Some(record));
                }
            }
        }
        self.transactions.push(txn.clone());
        self.now.transactions += 1;
        self.now.bytes += txn.bytes();
        Ok(modified)
    }
}

fn revision_of(record: Option<Record>) -> Revision {
    record.map_or(Revision::ZERO, |it| it.modified)
}

#[cfg(test)]
mod tests {
    use portolan_store::Consistency::Linearizable;
    use portolan_store::{Scan, Space};

    use super::*;
    use crate::testing::start_ready;

    #[tokio::test]
    async fn a_draft_changes_nothing_until_it_is_committed_as_one() {
        let data = tempfile::tempdir().unwrap();
        let member = start_ready(data.path()).await;
        let put = |key: &str, read: Revision| {
            let guarded = Txn::new().guard(Space::User, key, read);
            member.txn(guarded.put(Space::User, key, "v"))
        };
        let keys = async || {
            let page = member.scan(Space::User, Scan::prefix(""), Linearizable);
            Vec::from_iter(page.await.unwrap().items.iter().map(|it| it.0.to_string()))
        };
        let draft = StoreDraft::new(member.state(Linearizable).await.unwrap());
        let work = async {
            let first = put("a", Revision::ZERO).await.unwrap().revision;
            put("a", Revision::ZERO).await.unwrap_err();
            put("a", first).await.unwrap();
            let savepoint = draft.savepoint();
            put("undone", Revision::ZERO).await.unwrap();
            draft.restore(savepoint);
            put("b", Revision::ZERO).await.unwrap();
            keys().await
        };
        assert_eq!(draft.run(work).await, ["a", "b"]);
        assert!(keys().await.is_empty() && !is_drafting());

        member.txn(draft.transaction()).await.unwrap();
        assert_eq!(keys().await, ["a", "b"]);
        let again = member.txn(draft.transaction()).await;
        assert!(matches!(again, Err(Error::GuardFailed { .. })));
    }
}
