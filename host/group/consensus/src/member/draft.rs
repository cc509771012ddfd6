//! A private copy of the store, on which a request can try changes.
//!
//! The reads and transactions of [`StoreDraft::member`] go to the copy. So the code of any domain can check a change on
//! top of others that are not committed yet, and several changes can become one transaction. Any other effect of a
//! change, such as a log line, belongs in [`Member::side_effect`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use portolan_store::{Consistency, Key, Op, Record, Revision, Space, State, Txn};
use portolan_types::Message;
use serde_json::Value;

use crate::documents::journal::Journal;
use crate::documents::{DocumentError, decode, encode};
use crate::error::Error;
use crate::member::{Destination, Inner, Member};

/// The next revision for a write to a draft (a private copy of the store). It is far above any real revision and never
/// repeats, so that a cache cannot confuse a draft's version of a key with another version.
static NEXT_REVISION: AtomicU64 = AtomicU64::new(1 << 62);

/// A copy of the store, with the transactions that were made on it. Clones share it.
#[derive(Clone)]
pub struct StoreDraft(Arc<Mutex<Versions>>, Arc<Inner>);

struct Versions {
    base: State,
    now: Savepoint,
    steps: Vec<Step>,
}

/// One change that was made on a draft.
enum Step {
    /// A transaction, with the revision that it got in the draft.
    Transaction(Txn, Revision),
    /// An event for the journal at a key, with its kind as JSON. A journal is a large document, so it is rewritten only
    /// once, by [`StoreDraft::transaction`].
    Event((Space, Key), Value, Message),
}

/// The state of a [`StoreDraft`] at one moment. Taking it does not copy the data.
#[derive(Clone)]
pub struct Savepoint {
    state: State,
    steps: usize,
    bytes: u64,
}

impl Member {
    /// Creates a draft: a private copy of the store on which changes can be tried. It starts with everything that the
    /// group has acknowledged.
    ///
    /// # Errors
    /// The same errors as for a linearizable read with [`Member::get`].
    pub async fn draft(&self) -> Result<StoreDraft, Error> {
        let base = self.state(Consistency::Linearizable).await?;
        let now = Savepoint { state: base.clone(), steps: 0, bytes: 0 };
        let versions = Versions { base, now, steps: Vec::new() };
        Ok(StoreDraft(Arc::new(Mutex::new(versions)), Arc::clone(&self.0)))
    }

    /// Runs a transaction's side effect outside the store, such as writing a log line. The effect is skipped if this
    /// handle writes only to a draft, a private copy of the store.
    pub fn side_effect<T>(&self, effect: impl FnOnce() -> T) -> Option<T> {
        self.own_draft().is_none().then(effect)
    }

    /// The draft that this handle reads and writes instead of the store, if there is one.
    pub fn own_draft(&self) -> Option<&StoreDraft> {
        match &self.1 {
            Destination::Draft(draft) => Some(draft),
            Destination::Leader | Destination::Hook(_) => None,
        }
    }

    /// Runs `read` on this handle's draft, which is a private copy of the store. `None` if the handle has no draft.
    pub(super) fn read_draft<T>(&self, read: impl FnOnce(&State) -> T) -> Option<T> {
        Some(read(&self.own_draft()?.0.lock().now.state))
    }
}

impl StoreDraft {
    /// The `Member` handle whose reads and writes go to this private copy of the store.
    pub fn member(&self) -> Member {
        Member(Arc::clone(&self.1), Destination::Draft(self.clone()))
    }

    pub(super) fn apply(&self, txn: &Txn) -> Result<Revision, Error> {
        self.0.lock().apply(txn)
    }

    /// Notes an event for the journal at `key`. Reads of the draft do not show the event.
    pub(crate) fn add_event(&self, space: Space, key: &str, kind: Value, text: Message) {
        self.0.lock().push(Step::Event((space, key.into()), kind, text));
    }

    /// Captures the current state of this private copy of the store, so that later transactions can be undone.
    pub fn savepoint(&self) -> Savepoint {
        self.0.lock().now.clone()
    }

    /// Undoes all transactions since a savepoint.
    pub fn restore(&self, savepoint: Savepoint) {
        let mut versions = self.0.lock();
        versions.steps.truncate(savepoint.steps);
        versions.now = savepoint;
    }

    /// The revision of the draft's last transaction. `None` if it has none.
    pub fn last_revision(&self) -> Option<Revision> {
        self.0.lock().newest_first().next().map(|(_, revision)| revision)
    }

    /// The keys of `space` that have changed since the draft's transaction with this revision, each with its current
    /// record. `None` if that transaction has been undone.
    pub fn changes_after(
        &self,
        space: Space,
        revision: Revision,
    ) -> Option<BTreeMap<Key, Option<Record>>> {
        let (versions, mut changes) = (self.0.lock(), BTreeMap::new());
        for (txn, made) in versions.newest_first() {
            if made <= revision {
                return (made == revision).then_some(changes);
            }
            let keys = txn.ops.iter().filter_map(|op| op.key_in(space));
            changes.extend(keys.map(|key| (Arc::clone(key), versions.now.state.get(space, key))));
        }
        None
    }

    /// The approximate size in bytes of the transactions made on this private copy of the store.
    pub fn bytes(&self) -> u64 {
        self.0.lock().now.bytes
    }

    /// Merges the transactions made on this private copy of the store into one. Committing it fails if any key in their
    /// conditions has changed since the copy was made.
    ///
    /// # Errors
    /// If a journal that gets new events cannot be read.
    pub fn transaction(&self) -> Result<Txn, DocumentError> {
        let versions = self.0.lock();
        let (mut guarded, mut last) = (BTreeMap::new(), BTreeMap::new());
        let mut events = BTreeMap::<_, Vec<_>>::new();
        for step in &versions.steps {
            match step {
                Step::Event((space, key), kind, text) => {
                    events.entry((*space, key)).or_default().push((kind, text));
                }
                Step::Transaction(txn, _) => {
                    for guard in &txn.guards {
                        let found = revision_of(versions.base.get(guard.space, &guard.key));
                        guarded.insert((guard.space, &guard.key), found);
                    }
                    for op in &txn.ops {
                        let (Op::Put { space, key, .. } | Op::Delete { space, key }) = op;
                        last.insert((*space, key), op);
                        events.remove(&(*space, key));
                    }
                }
            }
        }
        let mut txn = Txn::new();
        for ((space, key), events) in events {
            // Append to the store's newest journal, so that others' events since the draft began cause no conflict.
            let newest = Member(Arc::clone(&self.1), Destination::Leader).peek(space, key);
            guarded.entry((space, key)).or_insert(revision_of(newest.clone()));
            let stored = match last.remove(&(space, key)) {
                Some(_) => versions.now.state.get(space, key),
                None => newest,
            };
            let journal = stored.map(|it| decode::<Journal<Value>>(key, &it.value));
            let mut journal = journal.transpose()?.unwrap_or_default();
            events.into_iter().for_each(|(kind, text)| journal.push(kind.clone(), text.clone()));
            txn = txn.put(space, Arc::clone(key), encode(&journal));
        }
        txn.ops.extend(last.into_values().cloned());
        for ((space, key), found) in guarded {
            txn = txn.guard(space, Arc::clone(key), found);
        }
        Ok(txn)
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
        self.push(Step::Transaction(txn.clone(), modified));
        self.now.bytes += txn.bytes();
        Ok(modified)
    }

    fn newest_first(&self) -> impl Iterator<Item = (&Txn, Revision)> {
        self.steps.iter().rev().filter_map(|step| match step {
            Step::Transaction(txn, revision) => Some((txn, *revision)),
            Step::Event(..) => None,
        })
    }

    fn push(&mut self, step: Step) {
        self.steps.push(step);
        self.now.steps += 1;
    }
}

fn revision_of(record: Option<Record>) -> Revision {
    record.map_or(Revision::ZERO, |it| it.modified)
}

#[cfg(test)]
mod tests {
    use portolan_store::Consistency::Linearizable;
    use portolan_store::Scan;

    use super::*;
    use crate::documents::Documents;
    use crate::testing::start_ready;

    #[tokio::test]
    async fn a_draft_changes_nothing_until_it_is_committed_as_one() {
        let data = tempfile::tempdir().unwrap();
        let member = start_ready(data.path()).await;
        let draft = member.draft().await.unwrap();
        // Write to the private copy of the store from a separate task, as the crates that use it may do.
        let put = async |key: &str, read: Revision| {
            let txn = Txn::new().guard(Space::User, key, read).put(Space::User, key, "v");
            let drafted = draft.member();
            tokio::spawn(async move { drafted.txn(txn).await }).await.unwrap()
        };
        let keys = async |member: &Member| {
            let page = member.scan(Space::User, Scan::prefix(""), Linearizable);
            Vec::from_iter(page.await.unwrap().items.iter().map(|it| it.0.to_string()))
        };
        let first = put("a", Revision::ZERO).await.unwrap().revision;
        put("a", Revision::ZERO).await.unwrap_err();
        put("a", first).await.unwrap();
        let savepoint = draft.savepoint();
        let undone = put("undone", Revision::ZERO).await.unwrap().revision;
        draft.restore(savepoint);
        let last = put("b", Revision::ZERO).await.unwrap().revision;
        let changed = |after| Some(draft.changes_after(Space::User, after)?.len());
        assert_eq!([first, undone, last].map(changed), [Some(2), None, Some(0)]);
        assert_eq!(draft.last_revision(), Some(last));
        assert_eq!(keys(&draft.member()).await, ["a", "b"]);
        assert!(keys(&member).await.is_empty());
        assert_eq!(
            [draft.member(), member.clone()].map(|it| it.side_effect(|| 1)),
            [None, Some(1)]
        );

        member.txn(draft.transaction().unwrap()).await.unwrap();
        assert_eq!(keys(&member).await, ["a", "b"]);
        let again = member.txn(draft.transaction().unwrap()).await;
        assert!(matches!(again, Err(Error::GuardFailed { .. })));
    }

    #[tokio::test]
    async fn a_drafts_events_follow_those_that_others_have_stored_meanwhile() {
        let data = tempfile::tempdir().unwrap();
        let member = start_ready(data.path()).await;
        let draft = member.draft().await.unwrap();
        let stored = Documents::new(member.clone(), Space::Steering);
        let drafted = stored.through(&draft.member());
        let add = async |to: &Documents, text: &'static str| {
            to.commit_with(Txn::new(), "events", &[('k', text.into())]).await.unwrap();
        };
        add(&drafted, "first").await;
        let savepoint = draft.savepoint();
        add(&drafted, "undone").await;
        draft.restore(savepoint);
        add(&stored, "meanwhile").await;
        add(&drafted, "second").await;
        assert!(draft.bytes() < 100, "the journal is not rewritten for each event");

        stored.commit(draft.transaction().unwrap()).await.unwrap();
        let journal = stored.journal::<char>("events", Linearizable).await.unwrap().unwrap();
        let events = journal.document.entries.iter().map(|it| (it.number, it.text.as_str()));
        assert_eq!(Vec::from_iter(events), [(0, "meanwhile"), (1, "first"), (2, "second")]);
    }
}
