//! A server's keys, and the stream of changes that its replicas get.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;

use super::cluster::SlotChange;
use super::resp::encoded_length;
use crate::keyslot::hash_slot;

/// A run id, a replication id, or the id of a node. Servers show it as 40 hexadecimal digits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct HexId(pub(super) u64);

impl HexId {
    pub(super) fn parse(text: &str) -> Option<Self> {
        u64::from_str_radix(text.get(..16)?, 16).ok().map(Self)
    }
}

impl fmt::Display for HexId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{0:016x}{0:016x}{1:08x}", self.0, self.0 >> 32)
    }
}

/// A key with its slot, by which keys are sorted.
pub(super) type SlotKey = (u16, Arc<str>);
pub(super) type Keys = BTreeMap<SlotKey, Arc<str>>;

pub(super) fn slot_key(key: &str) -> SlotKey {
    (hash_slot(key), key.into())
}

/// The one function library that a server can have is kept among its keys, beyond the last slot. So it is saved, loaded
/// and replicated with them, as on real servers.
pub(super) fn library_key() -> SlotKey {
    (u16::MAX, "library".into())
}

/// The keys that clients see.
pub(super) fn user_keys(keys: &Keys) -> impl Iterator<Item = (&SlotKey, &Arc<str>)> {
    keys.range(..library_key())
}

pub(super) fn key_count(keys: &Keys) -> usize {
    keys.len() - usize::from(keys.contains_key(&library_key()))
}

pub(super) fn keys_in(keys: &Keys, slot: u16) -> impl Iterator<Item = &SlotKey> {
    keys.range((slot, Arc::from(""))..).map(|(key, _)| key).take_while(move |key| key.0 == slot)
}

/// A command in the replication stream or in the append-only file.
#[derive(Debug, Clone)]
pub(super) enum Entry {
    Set(SlotKey, Arc<str>),
    Delete(SlotKey),
    /// `FLUSHDB`.
    Flush,
    /// `SELECT 0`, which real servers send before the first write of a stream.
    Select,
    Ping,
    /// A Pub/Sub message: the channel and the text.
    Publish(Arc<str>, Arc<str>),
    /// `CLUSTER SETSLOT`, which only Valkey replicates.
    SetSlot(u16, SlotChange),
}

impl Entry {
    pub(super) fn bytes(&self) -> u64 {
        match self {
            Self::Set((_, key), value) => encoded_length(&[3, key.len(), value.len()]),
            Self::Delete((_, key)) => encoded_length(&[3, key.len()]),
            Self::Flush => encoded_length(&[7]),
            Self::Select => encoded_length(&[6, 1]),
            Self::Ping => encoded_length(&[4]),
            Self::Publish(channel, text) => encoded_length(&[7, channel.len(), text.len()]),
            Self::SetSlot(..) => encoded_length(&[7, 7, 4, 9, 40]),
        }
    }

    pub(super) fn is_write(&self) -> bool {
        matches!(self, Self::Set(..) | Self::Delete(_) | Self::Flush)
    }

    pub(super) fn apply_to(&self, keys: &mut Keys) {
        match self {
            Self::Set(key, value) => drop(keys.insert(key.clone(), value.clone())),
            Self::Delete(key) => drop(keys.remove(key)),
            Self::Flush => keys.retain(|key, _| *key == library_key()),
            _ => {}
        }
    }
}

/// A replication id, and an offset in its stream.
pub(super) type Position = (HexId, u64);

/// The replication history of a process.
#[derive(Debug, Default)]
pub(super) struct ReplicationHistory {
    pub(super) id: HexId,
    pub(super) offset: u64,
    /// The id and the last offset of the history that this one continues.
    pub(super) parent: Option<Position>,
    /// Whether the process has a replication backlog. As on real servers, a master has none before its first replica
    /// connects, and its offset does not advance until then.
    pub(super) has_backlog: bool,
    backlog: VecDeque<Entry>,
    backlog_bytes: u64,
}

impl ReplicationHistory {
    /// A history without a backlog.
    pub(super) fn new(id: HexId) -> Self {
        Self { id, ..Self::default() }
    }

    /// A history with an empty backlog, as after a full copy.
    pub(super) fn at((id, offset): Position) -> Self {
        Self { id, offset, has_backlog: true, ..Self::default() }
    }

    pub(super) fn position(&self) -> Position {
        (self.id, self.offset)
    }

    /// Continues the replication history under a new replication id, and remembers the current id and offset as the
    /// point where it branched off.
    pub(super) fn fork(&mut self, id: HexId) {
        self.parent = Some(self.position());
        self.id = id;
    }

    pub(super) fn append(&mut self, entry: Entry, most_bytes: u64) {
        let bytes = entry.bytes();
        self.offset += bytes;
        self.backlog_bytes += bytes;
        self.backlog.push_back(entry);
        while self.backlog_bytes > most_bytes
            && let Some(oldest) = self.backlog.pop_front()
        {
            self.backlog_bytes -= oldest.bytes();
        }
    }

    /// The stream entries that a replica at this position lacks; `None` if it needs a full copy.
    pub(super) fn since(&self, (id, offset): Position) -> Option<Vec<Entry>> {
        let is_ours = id == self.id || self.parent.is_some_and(|it| it.0 == id && offset <= it.1);
        let mut missing =
            self.offset.checked_sub(offset).filter(|_| is_ours && self.has_backlog)?;
        let mut first = self.backlog.len();
        while missing > 0 {
            first = first.checked_sub(1)?;
            missing = missing.checked_sub(self.backlog[first].bytes())?;
        }
        Some(self.backlog.range(first..).cloned().collect())
    }
}
