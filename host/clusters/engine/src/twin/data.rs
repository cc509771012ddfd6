//! The data of a node: its keys, and the log of changes that led to them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::forks::LogComparison;
use crate::keyslot::hash_slot;
use crate::slots::{SlotRange, SlotSet};

/// A key, preceded by its slot so that keys sort by slot.
type SlotKey = (u16, Arc<str>);

/// One change to a simulated node's data. Changes are compared by object identity, not by content, so two nodes' logs
/// contain the same change only if it was replicated.
#[derive(Debug)]
enum Mutation {
    Put(SlotKey, Arc<str>),
    /// A log entry that deletes all of the fake node's keys in these slots.
    Clear(SlotSet),
    /// The marker that a node with `use-rsid-psync` logs when it starts.
    Start,
    /// Writes that only advance the node's sequence number, and change no key.
    Padding,
}

#[derive(Debug, Clone)]
struct LogRecord {
    /// The node's sequence number after this change.
    sequence: u64,
    at: Instant,
    change: Arc<Mutation>,
}

/// The keys of a node, and the log of changes to them.
#[derive(Debug, Clone, Default)]
pub(super) struct Dataset {
    keys: BTreeMap<SlotKey, Arc<str>>,
    log: Vec<LogRecord>,
}

impl Dataset {
    /// The sequence number of the data: how many writes the log has.
    pub(super) fn sequence(&self) -> u64 {
        self.log.last().map_or(0, |entry| entry.sequence)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    pub(super) fn get(&self, key: &str) -> Option<String> {
        let value = self.keys.get(&(hash_slot(key), key.into()))?;
        Some(value.to_string())
    }

    pub(super) fn keys(&self) -> Vec<Arc<str>> {
        self.keys.keys().map(|(_, key)| key.clone()).collect()
    }

    /// The number of keys in some slots.
    pub(super) fn count(&self, slots: &SlotSet) -> usize {
        let ranges = slots.ranges().iter();
        ranges.map(|range| self.of(*range).count()).sum()
    }

    /// The number of keys in each of these slots that has any.
    pub(super) fn count_by_slot(&self, slots: SlotRange) -> BTreeMap<u16, u64> {
        let mut counts = BTreeMap::new();
        for ((slot, _), _) in self.of(slots) {
            *counts.entry(*slot).or_default() += 1;
        }
        counts
    }

    pub(super) fn put(&mut self, key: &str, value: &str) {
        self.record(Mutation::Put((hash_slot(key), key.into()), value.into()), 1);
    }

    pub(super) fn clear(&mut self, slots: SlotSet) {
        if self.count(&slots) > 0 {
            self.record(Mutation::Clear(slots), 1);
        }
    }

    pub(super) fn mark_start(&mut self) {
        self.record(Mutation::Start, 1);
    }

    /// Logs writes that change nothing, up to a sequence number.
    pub(super) fn pad(&mut self, sequence: u64) {
        self.record(Mutation::Padding, sequence.saturating_sub(self.sequence()));
    }

    pub(super) fn is_padded_at(&self, sequence: u64) -> bool {
        let entry = self.log.get(self.place_of(sequence));
        entry.is_some_and(|entry| matches!(*entry.change, Mutation::Padding))
    }

    /// Copies the keys in `slots` that `source` has and this dataset lacks, or has with another value.
    pub(super) fn import(&mut self, source: &Self, slots: SlotRange) {
        for (key, value) in source.of(slots) {
            if self.keys.get(key) != Some(value) {
                self.record(Mutation::Put(key.clone(), value.clone()), 1);
            }
        }
    }

    /// Drops the last entries of the log, and rebuilds the keys from the rest.
    pub(super) fn cut(&mut self, entries: usize) {
        self.log.truncate(self.log.len().saturating_sub(entries));
        self.keys.clear();
        for entry in &self.log {
            apply(&mut self.keys, &entry.change);
        }
    }

    /// Whether this simulated node can go on replicating from `master`. It can if its own log is empty, or if the
    /// master's log contains its last entry.
    pub(super) fn is_continued_by(&self, master: &Self) -> bool {
        self.log.last().is_none_or(|last| master.has(last))
    }

    /// Copies the master's changes beyond this dataset's sequence number, as far as they are at least `lag` old.
    pub(super) fn follow(&mut self, master: &Self, lag: Duration) {
        if master.sequence() <= self.sequence() {
            return;
        }
        let rest = &master.log[master.place_of(self.sequence() + 1)..];
        for entry in rest.iter().take_while(|entry| entry.at.elapsed() >= lag) {
            self.log.push(entry.clone());
            apply(&mut self.keys, &entry.change);
        }
    }

    /// Compares this simulated node's write log with a master's. The comparison starts at the last entry that both logs
    /// share, at or before the sequence number `from`.
    pub(super) fn compare(&self, master: &Self, from: u64) -> Option<LogComparison> {
        let before = &self.log[..self.place_of(from + 1)];
        let start = before.iter().rposition(|entry| master.has(entry));
        let (mut shared, mut missing) = (None, 0);
        for entry in &self.log[start.unwrap_or(0)..] {
            if !master.has(entry) {
                missing += u64::from(!matches!(*entry.change, Mutation::Start));
            } else if missing == 0 {
                shared = Some(entry.sequence);
            }
        }
        match missing {
            0 => shared.map(|_| LogComparison::Contained),
            missing => Some(LogComparison::Diverged { shared, missing }),
        }
    }

    pub(super) fn digest_at(&self, sequence: u64) -> Option<String> {
        Some(format!("{:?}", self.log.get(self.place_of(sequence))?.change))
    }

    fn has(&self, entry: &LogRecord) -> bool {
        let ours = self.log.get(self.place_of(entry.sequence));
        ours.is_some_and(|ours| Arc::ptr_eq(&ours.change, &entry.change))
    }

    /// Finds the write with this sequence number in the simulated node's replication log, and returns its index.
    fn place_of(&self, sequence: u64) -> usize {
        self.log.partition_point(|entry| entry.sequence < sequence)
    }

    fn of(&self, slots: SlotRange) -> impl Iterator<Item = (&SlotKey, &Arc<str>)> {
        let (first, end) = ((slots.first(), "".into()), (slots.last() + 1, "".into()));
        self.keys.range(first..end)
    }

    fn record(&mut self, change: Mutation, writes: u64) {
        apply(&mut self.keys, &change);
        self.log.push(LogRecord {
            sequence: self.sequence() + writes,
            at: Instant::now(),
            change: Arc::new(change),
        });
    }
}

fn apply(keys: &mut BTreeMap<SlotKey, Arc<str>>, change: &Mutation) {
    match change {
        Mutation::Put(key, value) => {
            keys.insert(key.clone(), value.clone());
        }
        Mutation::Clear(slots) => keys
            .retain(|(slot, _), _| !SlotRange::single(*slot).is_some_and(|it| slots.contains(it))),
        Mutation::Start | Mutation::Padding => {}
    }
}
