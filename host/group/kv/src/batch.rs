//! Batches of key changes for watchers. Changes are filtered and encoded only once for all watchers of the same keys.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use portolan_consensus::{Event, Key, Revision};
use tokio::sync::OnceCell;

use crate::gzip::Deflated;
use crate::position::Position;

/// About how many bytes a watcher gets at a time.
const PIECE_BYTES: usize = 256 << 10;
/// The size limit of a batch's cache, as a multiple of the batch's own size. A batch of key changes caches the matching
/// changes for each watched prefix. The cache can outgrow the batch, because nested prefixes repeat changes.
const SHARED: usize = 4;
/// About what a change costs besides its key and value, in bytes.
const OVERHEAD: usize = 128;

/// A change of one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyChange {
    /// The position in the store's history of changes right after this change, from which a watch can resume.
    pub position: Position,
    pub key: Key,
    /// The new value; none if the key was deleted.
    pub value: Option<Bytes>,
}

impl KeyChange {
    /// Creates a change from a store event. `place` is the event's number within its revision. Pass `None` for the
    /// revision's last event, so that a watch resumes after the whole revision.
    pub(crate) fn new(event: &Event, place: Option<usize>) -> Self {
        let mut position = Position::after(event.revision);
        if let Some(place) = place.and_then(|it| it.try_into().ok()) {
            position.changes = place;
        }
        Self {
            position,
            key: event.key.clone(),
            value: event.record.as_ref().map(|record| record.value.clone()),
        }
    }

    fn bytes(&self) -> usize {
        OVERHEAD + self.key.len() + self.value.as_ref().map_or(0, Bytes::len)
    }
}

/// A size-limited part of a batch of key changes, with its cached encodings. Several watchers may share it.
#[derive(Debug, Default)]
pub struct Changes {
    pub(crate) all: Vec<KeyChange>,
    bytes: usize,
    encoded: OnceLock<Bytes>,
    deflated: OnceCell<Deflated>,
}

impl Changes {
    /// Adds a key change, and returns whether this piece of the batch has reached its size limit.
    pub(crate) fn push(&mut self, change: KeyChange) -> bool {
        self.bytes += change.bytes();
        self.all.push(change);
        self.bytes >= PIECE_BYTES
    }

    /// About how many bytes [`Changes::encoded`] would have to encode; 0 once the encoding is cached.
    pub fn bytes_to_encode(&self) -> usize {
        self.encoded.get().map_or(self.bytes, |_| 0)
    }

    /// Returns these key changes as encoded by `encode`. The result is cached, so `encode` runs only for the first
    /// watcher that is sent these changes.
    pub fn encoded(&self, encode: impl FnOnce(&[KeyChange]) -> Bytes) -> Bytes {
        self.encoded.get_or_init(|| encode(&self.all)).clone()
    }

    /// The encoded changes, compressed. The result is cached, so only the first watcher pays for it.
    pub async fn deflated(&self, encode: impl FnOnce(&[KeyChange]) -> Bytes) -> &Deflated {
        self.deflated.get_or_init(|| Deflated::of(self.encoded(encode))).await
    }
}

/// Key changes that are queued for a watcher. Changes shared with other watchers are held by weak reference, and are
/// freed with their batch. So a stalled watcher does not keep them in memory.
pub(crate) enum Piece {
    Shared(Weak<Changes>),
    Own(Arc<Changes>),
}

impl Piece {
    pub(crate) fn take(self) -> Option<Arc<Changes>> {
        match self {
            Self::Shared(changes) => changes.upgrade(),
            Self::Own(changes) => Some(changes),
        }
    }
}

#[derive(Default)]
struct Selections {
    pieces: HashMap<Range<usize>, Vec<Arc<Changes>>>,
    bytes: usize,
}

/// All changes since the previous batch, up to a revision.
pub(crate) struct Batch {
    pub(crate) up_to: Revision,
    pub(crate) bytes: usize,
    /// The batch's changes, sorted by key.
    changes: Vec<KeyChange>,
    first: Option<Position>,
    selections: Mutex<Selections>,
}

impl Batch {
    /// Builds a batch from `events`, which must be whole revisions in order.
    pub(crate) fn new(events: &[Event], up_to: Revision) -> Self {
        let mut changes = Vec::with_capacity(events.len());
        for together in events.chunk_by(|a, b| a.revision == b.revision) {
            for (place, event) in (1..).zip(together) {
                changes.push(KeyChange::new(event, (place < together.len()).then_some(place)));
            }
        }
        let first = changes.first().map(|change| change.position);
        changes.sort_unstable_by(|a, b| a.key.cmp(&b.key));
        Self {
            up_to,
            bytes: OVERHEAD + changes.iter().map(KeyChange::bytes).sum::<usize>(),
            changes,
            first,
            selections: Mutex::default(),
        }
    }

    /// Selects the batch's changes that come after the position `after` and whose keys begin with `prefix`.
    pub(crate) fn select(&self, prefix: &str, after: Position) -> Vec<Piece> {
        let start = self.changes.partition_point(|it| &*it.key < prefix);
        let count = self.changes[start..].partition_point(|it| it.key.starts_with(prefix));
        let range = start..start + count;
        let selected = &self.changes[range.clone()];
        let own = |pieces: Vec<_>| pieces.into_iter().map(Piece::Own).collect();
        if count == 0 || self.first <= Some(after) {
            return own(pieces(selected, after));
        }
        let mut selections = self.selections.lock();
        if !selections.pieces.contains_key(&range) {
            let pieces = pieces(selected, after);
            if selections.bytes >= SHARED * self.bytes {
                return own(pieces);
            }
            selections.bytes += pieces.iter().map(|it| it.bytes).sum::<usize>();
            selections.pieces.insert(range.clone(), pieces);
        }
        let shared = selections.pieces[&range].iter().map(Arc::downgrade);
        shared.map(Piece::Shared).collect()
    }
}

/// Sorts the changes after the position `after` chronologically, and splits them into chunks of about `PIECE_BYTES` for
/// delivery to a watcher.
fn pieces(changes: &[KeyChange], after: Position) -> Vec<Arc<Changes>> {
    let mut changes: Vec<&KeyChange> = changes.iter().filter(|it| it.position > after).collect();
    changes.sort_unstable_by_key(|change| change.position);
    let (mut pieces, mut piece) = (Vec::new(), Changes::default());
    for change in changes {
        if piece.push(change.clone()) {
            pieces.push(Arc::new(std::mem::take(&mut piece)));
        }
    }
    pieces.extend((piece.bytes > 0).then(|| Arc::new(piece)));
    pieces
}
