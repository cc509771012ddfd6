//! The changes of some revisions. Watchers of the same keys share their selection from it, and its encoding.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parking_lot::Mutex;
use portolan_consensus::{Event, Key, Revision};
use tokio::sync::OnceCell;

use crate::gzip::Deflated;
use crate::position::Position;

/// About how many bytes a watcher gets at a time.
const PIECE_BYTES: usize = 256 << 10;
/// About what a change costs besides its key and value, in bytes.
const OVERHEAD: usize = 128;

/// A change of one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The place right after it.
    pub position: Position,
    /// The key.
    pub key: Key,
    /// The new value; none if the key was deleted.
    pub value: Option<Bytes>,
}

impl Change {
    fn bytes(&self) -> usize {
        OVERHEAD + self.key.len() + self.value.as_ref().map_or(0, Bytes::len)
    }
}

/// Changes that several watchers may get.
#[derive(Debug, Default)]
pub struct Changes {
    pub(crate) all: Vec<Change>,
    encoded: OnceLock<Bytes>,
    deflated: OnceCell<Deflated>,
}

impl Changes {
    /// What `encode` makes of them, in order. It runs for the first watcher only.
    pub fn encoded(&self, encode: impl FnOnce(&[Change]) -> Bytes) -> Bytes {
        self.encoded.get_or_init(|| encode(&self.all)).clone()
    }

    /// The same compressed, also for the first watcher only.
    pub async fn deflated(&self, encode: impl FnOnce(&[Change]) -> Bytes) -> &Deflated {
        self.deflated
            .get_or_init(|| Deflated::of(self.encoded(encode)))
            .await
    }
}

/// All changes after those of the batch before, up to a revision.
pub(crate) struct Batch {
    pub(crate) up_to: Revision,
    pub(crate) bytes: usize,
    /// In the order of their keys.
    changes: Vec<Change>,
    first: Option<Position>,
    selections: Mutex<HashMap<Range<usize>, Vec<Arc<Changes>>>>,
}

impl Batch {
    /// `events` are whole revisions, in order.
    pub(crate) fn new(events: &[Event], up_to: Revision) -> Self {
        let mut changes = Vec::with_capacity(events.len());
        for together in events.chunk_by(|a, b| a.revision == b.revision) {
            for (count, event) in (1..).zip(together) {
                let mut position = Position::after(event.revision);
                if (count as usize) < together.len() {
                    position.changes = count;
                }
                changes.push(Change {
                    position,
                    key: event.key.clone(),
                    value: event.record.as_ref().map(|record| record.value.clone()),
                });
            }
        }
        let first = changes.first().map(|change| change.position);
        changes.sort_unstable_by(|a, b| a.key.cmp(&b.key));
        Self {
            up_to,
            bytes: OVERHEAD + changes.iter().map(Change::bytes).sum::<usize>(),
            changes,
            first,
            selections: Mutex::default(),
        }
    }

    /// The changes of keys that begin with `prefix`, after a position.
    pub(crate) fn select(&self, prefix: &str, after: Position) -> Vec<Arc<Changes>> {
        let start = self.changes.partition_point(|it| &*it.key < prefix);
        let count = self.changes[start..].partition_point(|it| it.key.starts_with(prefix));
        let range = start..start + count;
        let selected = &self.changes[range.clone()];
        if count == 0 || self.first <= Some(after) {
            return pieces(selected, after);
        }
        let mut selections = self.selections.lock();
        let shared = selections.entry(range);
        shared.or_insert_with(|| pieces(selected, after)).clone()
    }
}

/// The changes after a position, in the order in which they happened.
fn pieces(changes: &[Change], after: Position) -> Vec<Arc<Changes>> {
    let mut changes: Vec<&Change> = changes.iter().filter(|it| it.position > after).collect();
    changes.sort_unstable_by_key(|change| change.position);
    let (mut pieces, mut piece, mut bytes) = (Vec::new(), Changes::default(), 0);
    for change in changes {
        piece.all.push(change.clone());
        bytes += change.bytes();
        if bytes >= PIECE_BYTES {
            pieces.push(Arc::new(std::mem::take(&mut piece)));
            bytes = 0;
        }
    }
    pieces.extend((bytes > 0).then(|| Arc::new(piece)));
    pieces
}
