//! Rebuilds the recent changes of the users' keys from the log after a restart, so that watches can resume.
//!
//! The log has the transactions, but not their effects: a guard may have failed, and a delete may have found no key.
//! The checkpoint records these *void* operations for the most recent entries.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::raft::{Entry, Payload};
use crate::types::{Event, Op, Record, Revision, Space};
use crate::watch::{MAX_BYTES, MAX_EVENTS};

/// The maximum length of the list of operations that changed no key. After a restart, the change history for watches is
/// rebuilt from the Raft log, and this list says which logged operations to skip. So dropping old items from the list
/// shortens the history that can be rebuilt.
const MAX_VOID: usize = 2_048;
/// The most bytes of the log that are read at a start to rebuild the watch history.
const MAX_READ: u64 = 2 * MAX_BYTES as u64;

/// The operations in the Raft log that were aimed at user keys but changed nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VoidOps {
    /// The Raft log index after which `ops` is complete. For all later entries, `ops` lists every operation on users'
    /// keys that changed nothing.
    after: u64,
    /// The write operations that changed no key, in order. Each is given as the index of its Raft log entry and its
    /// position in that entry's transaction.
    ops: VecDeque<(u64, usize)>,
}

impl VoidOps {
    pub(crate) fn starting_after(revision: Revision) -> Self {
        Self { after: revision.0, ops: VecDeque::new() }
    }

    /// Cuts this list of operations that changed no key back to the Raft log index `applied`. Later log entries will be
    /// applied again, and their operations are then added again.
    pub(crate) fn up_to(mut self, applied: Revision) -> Self {
        self.ops.retain(|(index, _)| *index <= applied.0);
        self.after = self.after.min(applied.0);
        self
    }

    /// Records which operations of a log entry changed no key.
    pub(crate) fn note(&mut self, entry: &Entry, events: &[Event]) {
        let index = entry.log_id.index;
        let mut events = events.iter().filter(|it| it.space == Space::User).peekable();
        for (place, op) in users_ops(entry) {
            let is_its = |event: &&Event| {
                op.key_in(Space::User) == Some(&event.key)
                    && matches!(op, Op::Put { .. }) == event.record.is_some()
            };
            if events.next_if(is_its).is_none() {
                self.ops.push_back((index, place));
            }
        }
        while let Some(&(oldest, _)) = self.ops.front()
            && (self.ops.len() > MAX_VOID || oldest + (MAX_EVENTS as u64) < index)
        {
            self.after = oldest;
            self.ops.pop_front();
        }
    }

    /// Rebuilds recent key changes from the Raft log, oldest first, up to the revision `applied`. Also returns the
    /// earliest revision from which these changes let a watch resume. Each rebuilt record has `created` set to zero,
    /// because the log does not say when a key was created.
    pub(crate) fn replay(
        &self,
        applied: Revision,
        entry_at: &dyn Fn(u64) -> Option<Entry>,
    ) -> (Vec<Event>, Revision) {
        let (mut events, mut index, mut bytes) = (Vec::new(), applied.0, 0);
        let oldest = self.after.max(index.saturating_sub(MAX_EVENTS as u64));
        while index > oldest
            && bytes < MAX_READ
            && let Some(entry) = entry_at(index)
        {
            bytes += crate::log::payload_bytes(&entry.payload);
            let ops = users_ops(&entry).rev();
            let made = ops.filter(|(place, _)| self.ops.binary_search(&(index, *place)).is_err());
            events.extend(made.map(|(_, op)| event(op, Revision(index))));
            index -= 1;
        }
        events.reverse();
        (events, Revision(index))
    }
}

fn users_ops(entry: &Entry) -> impl DoubleEndedIterator<Item = (usize, &Op)> {
    let ops = match &entry.payload {
        Payload::Normal(command) => &command.0.ops[..],
        Payload::Blank | Payload::Membership(_) => &[],
    };
    let ops = ops.iter().enumerate();
    ops.filter(|(_, op)| op.key_in(Space::User).is_some())
}

fn event(op: &Op, revision: Revision) -> Event {
    let (key, value) = match op.clone() {
        Op::Put { key, value, .. } => (key, Some(value)),
        Op::Delete { key, .. } => (key, None),
    };
    let record = value.map(|value| Record { value, created: Revision::ZERO, modified: revision });
    Event { revision, space: Space::User, key, record }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};

    use super::*;
    use crate::raft::{Command, LogId, Vote};
    use crate::{State, Txn};

    /// Generates a log of random puts and deletes on a few keys, some under a guard that mostly fails.
    fn log(entries: u64) -> Vec<Entry> {
        let mut rng = StdRng::seed_from_u64(1);
        let entry = |index: u64| {
            let mut txn = Txn::new();
            for _ in 0..rng.random_range(0..5) {
                let key = rng.random_range(0..3).to_string();
                txn = match rng.random_range(0..6) {
                    0 => txn.guard(Space::User, key, Revision::ZERO),
                    1 => txn.put(Space::System, key, "own"),
                    2 | 3 => txn.delete(Space::User, key),
                    _ => txn.put(Space::User, key, rng.random::<u8>().to_string()),
                };
            }
            Entry {
                log_id: LogId::new(Vote::new(1, 1).leader_id, index),
                payload: Payload::Normal(Command(txn.into())),
            }
        };
        (0..=entries).map(entry).collect()
    }

    #[test]
    fn replay_yields_the_real_changes_after_the_revision_it_reports() {
        for (entries, purged, reaches) in [(500, 0, 0..1), (500, 99, 99..100), (9_000, 0, 1..8_000)]
        {
            let (log, mut state) = (log(entries), State::default());
            let (mut void, mut happened) = (VoidOps::default(), Vec::new());
            for entry in &log {
                let before = happened.len();
                state.apply_entry(entry, |event| happened.push(event));
                void.note(entry, &happened[before..]);
            }
            let entry_at = |index| (index > purged).then(|| log[index as usize].clone());
            let (replayed, after) = void.replay(state.revision(), &entry_at);
            assert!(reaches.contains(&after.0), "{after}");
            happened.retain(|event| event.space == Space::User && event.revision > after);
            for record in happened.iter_mut().flat_map(|event| &mut event.record) {
                record.created = Revision::ZERO;
            }
            assert_eq!(replayed, happened);
        }
    }
}
