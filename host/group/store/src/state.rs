//! The state: every space's keys in memory, in order, ready to read.
//!
//! The tables share structure between clones, so a clone of the whole state is O(1):
//! a checkpoint, a snapshot for a lagging member and a long scan each work on a clone while writes go
//! on.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use portolan_memtable::{NewRow, Revisions, Row, Table, sort_rows};

use crate::live::{LiveBytes, Owner};
use crate::raft::{Entry, LogId, Outcome, Payload, StoredMembership};
use crate::replay::VoidOps;
use crate::types::{Event, Key, KeyInfo, Op, Page, Record, Revision, Scan, Space, Txn};

/// About how many bytes a row costs in memory besides its key and value; counted as live data.
pub(crate) const ROW_OVERHEAD: u64 = 96;

/// The result of all applied log entries.
#[derive(Clone)]
pub struct State {
    spaces: [Table; Space::ALL.len()],
    live: LiveBytes,
    /// The last applied entry.
    pub applied: Option<LogId>,
    /// The membership as of `applied`.
    pub membership: Arc<StoredMembership>,
}

/// What changed since the last checkpoint.
#[derive(Default)]
pub(crate) struct Changes {
    /// The current record of each changed key; none if it was deleted.
    pub rows: HashMap<(Space, Key), Option<Record>>,
    /// The last entry that these changes include.
    pub applied: Option<LogId>,
    /// The Raft membership as of the log entry `applied`.
    pub membership: StoredMembership,
    /// The recent operations in the Raft log that changed no key, such as those of failed transactions. After a
    /// restart, the change history for watchers is rebuilt from the log, and must skip them.
    pub void: VoidOps,
}

impl Default for State {
    fn default() -> Self {
        Self {
            // Compress values only in the space for DNS steering. It has several documents for each record set, and
            // they are parsed on every read anyway.
            spaces: Space::ALL.map(|space| Table::new(space == Space::Steering)),
            live: LiveBytes::default(),
            applied: None,
            membership: Arc::default(),
        }
    }
}

impl State {
    /// The revision of this state: the index of its last applied entry.
    pub fn revision(&self) -> Revision {
        Revision(self.applied.map_or(0, |id| id.index))
    }

    /// The size of the live data in bytes: keys, values and their overhead.
    pub fn live_bytes(&self) -> u64 {
        self.live.total()
    }

    /// The size of the live data in bytes, by owner.
    pub(crate) fn live(&self) -> LiveBytes {
        self.live
    }

    /// Whose data a transaction would make larger: the users' or the daemon's own. `None` if neither grows.
    pub(crate) fn grown_by(&self, txn: &Txn) -> Option<Owner> {
        // Only the last change of each key counts.
        let mut rows = HashMap::new();
        for op in &txn.ops {
            match op {
                Op::Put { space, key, value } => {
                    rows.insert((*space, key), row_bytes(key, value.len()))
                }
                Op::Delete { space, key } => rows.insert((*space, key), 0),
            };
        }
        let (mut before, mut after) = (LiveBytes::default(), LiveBytes::default());
        for ((space, key), bytes) in rows {
            let row = self.spaces[space as usize].get(key);
            *before.of(space, key) += row.map_or(0, |row| row_bytes(key, row.value_len()));
            *after.of(space, key) += bytes;
        }
        if after.users > before.users {
            Some(Owner::Users)
        } else {
            (after.daemon > before.daemon).then_some(Owner::Daemon)
        }
    }

    /// The number of keys in a space.
    pub fn keys(&self, space: Space) -> usize {
        self.spaces[space as usize].len()
    }

    /// The number of keys in all spaces.
    pub fn rows(&self) -> u64 {
        self.spaces.iter().map(|map| map.len() as u64).sum()
    }

    /// Reads one key.
    pub fn get(&self, space: Space, key: &str) -> Option<Record> {
        self.spaces[space as usize].get(key).as_ref().map(record)
    }

    /// The revision at which a key was last written; zero if the key does not exist.
    pub fn modified(&self, space: Space, key: &str) -> Revision {
        let row = self.spaces[space as usize].get(key);
        Revision(row.map_or(0, |row| row.revisions().modified))
    }

    /// The keys that begin with `prefix`, in order, from `start` on.
    pub fn range<'a>(
        &'a self,
        space: Space,
        prefix: &'a str,
        start: &'a str,
    ) -> impl Iterator<Item = (Key, Record)> {
        let rows = self.rows_in(space, prefix, start);
        rows.map(|(key, row)| (key, record(&row)))
    }

    /// The keys that begin with `prefix`, in order, without decoding their values.
    pub fn list<'a>(&'a self, space: Space, prefix: &'a str) -> impl Iterator<Item = KeyInfo> {
        self.rows_in(space, prefix, "").map(|(key, row)| KeyInfo {
            key,
            modified: Revision(row.revisions().modified),
            value_bytes: row.value_len(),
        })
    }

    fn rows_in<'a>(
        &'a self,
        space: Space,
        prefix: &'a str,
        start: &'a str,
    ) -> impl Iterator<Item = (Key, Row<'a>)> {
        let rest = self.spaces[space as usize].rows_from(start.max(prefix));
        rest.map(|row| (Key::from(row.key()), row))
            .take_while(move |(key, _)| key.starts_with(prefix))
    }

    /// Reads keys in order.
    pub fn scan(&self, space: Space, scan: &Scan) -> Page {
        let after = scan.after.as_ref();
        let rows = self.range(space, &scan.prefix, after.map_or("", |key| key));
        let mut rows = rows.skip_while(|(key, _)| Some(key) == after);
        let items = rows.by_ref().take(scan.limit.unwrap_or(usize::MAX));
        Page { items: items.collect(), more: rows.next().is_some(), revision: self.revision() }
    }

    /// All rows, space by space in key order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Space, Key, Record)> {
        self.iter_after(None)
    }

    /// Rows after `after`, for a snapshot that is read piece by piece.
    pub fn iter_after<'a>(
        &'a self,
        after: Option<&'a (Space, Key)>,
    ) -> impl Iterator<Item = (Space, Key, Record)> {
        let first = after.map_or(Space::ALL[0], |(space, _)| *space);
        Space::ALL.into_iter().filter(move |space| *space >= first).flat_map(move |space| {
            let after = after.filter(|_| space == first).map(|(_, key)| key);
            self.range(space, "", after.map_or("", |key| key))
                .skip_while(move |(key, _)| Some(key) == after)
                .map(move |(key, record)| (space, key, record))
        })
    }

    /// Sets or removes a row, keeping the revisions that `record` already has. Used when loading the store or
    /// installing a snapshot.
    pub fn set(&mut self, space: Space, key: Key, record: Option<Record>) {
        match record {
            Some(it) => _ = self.put(space, &key, it.value, Some(it.created), it.modified),
            None => _ = self.remove(space, &key),
        }
    }

    /// Like [`State::set`] for many rows. It sorts them by key first, which is several times as fast.
    pub(crate) fn set_all(&mut self, space: Space, mut rows: Vec<(Key, Option<Record>)>) {
        // Reverse before the stable sort, so that the last row of each key comes first and survives `dedup_by`.
        rows.reverse();
        sort_rows(&mut rows);
        rows.dedup_by(|one, other| one.0 == other.0);
        let mut new = Vec::with_capacity(rows.len());
        for (key, record) in rows {
            let Some(Record { value, created, modified }) = record else {
                self.remove(space, &key);
                continue;
            };
            *self.live.of(space, &key) += row_bytes(&key, value.len());
            let revisions = Revisions { created: created.0, modified: modified.0 };
            new.push(NewRow { key, revisions, value });
        }
        self.spaces[space as usize].put_ascending(new, &mut |key, length| {
            *self.live.of(space, key) -= row_bytes(key, length);
        });
    }

    /// Writes a row, and returns the key's creation revision. If `created` is given, it becomes the creation revision;
    /// otherwise an existing key keeps the one that it has.
    fn put(
        &mut self,
        space: Space,
        key: &str,
        value: Bytes,
        mut created: Option<Revision>,
        modified: Revision,
    ) -> Revision {
        let live = self.live.of(space, key);
        *live += row_bytes(key, value.len());
        self.spaces[space as usize].put(key, value, &mut |old| {
            if let Some(old) = old {
                *live -= row_bytes(key, old.value_len());
                created.get_or_insert(Revision(old.revisions().created));
            }
            Revisions { created: created.unwrap_or(modified).0, modified: modified.0 }
        });
        created.unwrap_or(modified)
    }

    /// Removes a row, and returns whether the key existed.
    fn remove(&mut self, space: Space, key: &str) -> bool {
        let length = self.spaces[space as usize].remove(key);
        *self.live.of(space, key) -= length.map_or(0, |length| row_bytes(key, length));
        length.is_some()
    }

    /// Applies a log entry, and passes each change to `changed`.
    pub fn apply_entry(&mut self, entry: &Entry, changed: impl FnMut(Event)) -> Outcome {
        self.applied = Some(entry.log_id);
        match &entry.payload {
            Payload::Blank => Outcome::Applied,
            Payload::Membership(membership) => {
                self.membership = StoredMembership::new(self.applied, membership.clone()).into();
                Outcome::Applied
            }
            Payload::Normal(command) => self.apply(self.revision(), &command.0, changed),
        }
    }

    /// Applies a transaction at `revision`, and passes each change to `changed`.
    pub(crate) fn apply(
        &mut self,
        revision: Revision,
        txn: &Txn,
        mut changed: impl FnMut(Event),
    ) -> Outcome {
        for guard in &txn.guards {
            let actual = self.modified(guard.space, &guard.key);
            if actual != guard.expected {
                return Outcome::GuardFailed {
                    space: guard.space,
                    key: guard.key.clone(),
                    expected: guard.expected,
                    actual,
                };
            }
        }
        for op in &txn.ops {
            let (space, key, record) = match op {
                Op::Put { space, key, value } => {
                    let record = Record {
                        value: value.clone(),
                        created: self.put(*space, key, value.clone(), None, revision),
                        modified: revision,
                    };
                    (space, key, Some(record))
                }
                Op::Delete { space, key } if self.remove(*space, key) => (space, key, None),
                Op::Delete { .. } => continue,
            };
            changed(Event { revision, space: *space, key: key.clone(), record });
        }
        Outcome::Applied
    }
}

fn record(row: &Row<'_>) -> Record {
    let Revisions { created, modified } = row.revisions();
    Record { value: row.value(), created: Revision(created), modified: Revision(modified) }
}

fn row_bytes(key: &str, value_bytes: usize) -> u64 {
    (key.len() + value_bytes) as u64 + ROW_OVERHEAD
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(state: &mut State, revision: u64, key: &str, value: &str) -> Outcome {
        let txn = Txn::new().put(Space::User, key, value.to_owned());
        state.apply(Revision(revision), &txn, |_| ())
    }

    #[test]
    fn a_put_keeps_the_revision_of_creation_until_the_key_is_deleted() {
        let mut state = State::default();
        put(&mut state, 3, "k", "a");
        put(&mut state, 5, "k", "b");
        let record = state.get(Space::User, "k").unwrap();
        assert_eq!((record.created, record.modified), (Revision(3), Revision(5)));

        state.apply(Revision(6), &Txn::new().delete(Space::User, "k"), |_| ());
        put(&mut state, 7, "k", "c");
        assert_eq!(state.get(Space::User, "k").unwrap().created, Revision(7));
    }

    #[test]
    fn a_guard_that_fails_changes_nothing_and_says_what_it_found() {
        let mut state = State::default();
        put(&mut state, 3, "k", "a");
        let txn = Txn::new().guard(Space::User, "k", Revision(2)).put(Space::User, "k", "b").put(
            Space::User,
            "other",
            "b",
        );
        let mut changes = 0;
        let outcome = state.apply(Revision(4), &txn, |_| changes += 1);
        let expected = Outcome::GuardFailed {
            space: Space::User,
            key: "k".into(),
            expected: Revision(2),
            actual: Revision(3),
        };
        assert_eq!(outcome, expected);
        assert_eq!(changes, 0);
        assert_eq!(state.get(Space::User, "other"), None);
    }

    #[test]
    fn live_bytes_return_to_zero_when_everything_is_deleted() {
        let mut state = State::default();
        put(&mut state, 1, "k", "a");
        put(&mut state, 2, "k", "longer");
        put(&mut state, 3, "l", "b");
        assert_eq!(state.live_bytes(), 2 * ROW_OVERHEAD + 1 + 6 + 1 + 1);
        let txn = Txn::new().delete(Space::User, "k").delete(Space::User, "l");
        state.apply(Revision(4), &txn, |_| ());
        assert_eq!(state.live_bytes(), 0);
    }

    #[test]
    fn growth_is_counted_by_owner_and_once_for_each_key() {
        let mut state = State::default();
        put(&mut state, 1, "k", "abc");
        let grown = |txn: Txn| state.grown_by(&txn);
        let user = |key: &str, value: &'static str| Txn::new().put(Space::User, key, value);
        assert_eq!(grown(user("k", "xyz")), None);
        assert_eq!(grown(user("k", "longer")), Some(Owner::Users));
        assert_eq!(grown(user("l", "abc").delete(Space::User, "k")), None);
        let twice = user("l", "longer").delete(Space::User, "k");
        assert_eq!(grown(twice.delete(Space::User, "k")), Some(Owner::Users));
        let system = |key: &str| Txn::new().put(Space::System, key, "");
        assert_eq!(grown(system("leases/granted/1")), Some(Owner::Users));
        assert_eq!(grown(system("audit/1")), Some(Owner::Daemon));
    }

    #[test]
    fn a_scan_pages_through_a_prefix_and_stays_within_it() {
        let mut state = State::default();
        for key in ["a", "p/1", "p/2", "p/3", "q"] {
            put(&mut state, 1, key, "v");
        }
        let keys =
            |page: &Page| page.items.iter().map(|(key, _)| key.to_string()).collect::<Vec<_>>();
        let first = state.scan(Space::User, &Scan { limit: Some(2), ..Scan::prefix("p/") });
        assert_eq!((keys(&first), first.more), (vec!["p/1".to_owned(), "p/2".to_owned()], true));
        let after = Some(first.items[1].0.clone());
        let second = state.scan(Space::User, &Scan { after, ..Scan::prefix("p/") });
        assert_eq!((keys(&second), second.more), (vec!["p/3".to_owned()], false));
    }

    #[test]
    fn equal_keys_in_different_spaces_are_independent() {
        let mut state = State::default();
        put(&mut state, 1, "k", "v");
        assert_eq!(state.get(Space::System, "k"), None);
        assert_eq!(state.scan(Space::Steering, &Scan::default()).items.len(), 0);
    }

    #[test]
    fn reading_in_pieces_yields_every_row_once() {
        let mut state = State::default();
        for (index, space) in Space::ALL.into_iter().enumerate() {
            for key in 0..=index {
                let txn = Txn::new().put(space, format!("k{key}"), "v");
                state.apply(Revision(1), &txn, |_| ());
            }
        }
        let mut rows = Vec::new();
        let mut after = None;
        loop {
            let chunk: Vec<_> = state
                .iter_after(after.as_ref())
                .take(2)
                .map(|(space, key, _)| (space, key.clone()))
                .collect();
            let Some(last) = chunk.last() else { break };
            after = Some(last.clone());
            rows.extend(chunk);
        }
        let all: Vec<_> = state.iter().map(|(space, key, _)| (space, key.clone())).collect();
        assert_eq!(rows, all);
    }
}
