//! Snapshots: the state at one entry, sent to a member in chunks with a checksum.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use crate::raft::{SnapshotMeta, TypeConfig};
use crate::state::State;
use crate::types::{Key, Record, Space};

/// About how many bytes of rows go into one chunk.
const CHUNK_BYTES: usize = 1 << 20;

/// The whole state at one entry: the content of a Raft snapshot. It is a clone that shares its structure
/// with the live state, so making one costs nothing.
#[derive(Clone)]
pub struct Image(pub Arc<State>);

impl Image {
    /// The last log entry and the membership that the image reflects.
    pub fn meta(&self) -> SnapshotMeta {
        SnapshotMeta { last_log_id: self.0.applied, last_membership: (*self.0.membership).clone() }
    }
}

/// A snapshot of the store in openraft's wrapper type.
pub type Snapshot = openraft::alias::SnapshotOf<TypeConfig, Image>;

/// One chunk of a snapshot, with rows in key order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chunk {
    rows: Vec<(Space, Key, Record)>,
    /// The row count and checksum of the whole snapshot; set only in the last chunk.
    end: Option<Sums>,
}

/// The row count and checksum that a complete snapshot must match.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Sums {
    rows: u64,
    hash: u64,
}

impl Sums {
    fn add(&mut self, space: Space, key: &Key, record: &Record) {
        self.rows += 1;
        self.hash = self.hash.wrapping_add(row_hash(space, key, record));
    }
}

/// The hash of one row. The checksum of a snapshot is the wrapping sum of its rows' hashes.
fn row_hash(space: Space, key: &Key, record: &Record) -> u64 {
    let mut hasher = Xxh3::new();
    hasher.update(&[space as u8]);
    hasher.update(&(key.len() as u64).to_le_bytes());
    hasher.update(key.as_bytes());
    hasher.update(&record.created.0.to_le_bytes());
    hasher.update(&record.modified.0.to_le_bytes());
    hasher.update(&record.value);
    hasher.digest()
}

/// Splits a snapshot into chunks.
pub struct Chunker {
    image: Image,
    after: Option<(Space, Key)>,
    sums: Sums,
    ended: bool,
}

impl Chunker {
    /// The chunks of `image`, from the first one on.
    pub fn new(image: Image) -> Self {
        Self { image, after: None, sums: Sums::default(), ended: false }
    }
}

impl Iterator for Chunker {
    type Item = Chunk;

    fn next(&mut self) -> Option<Chunk> {
        if self.ended {
            return None;
        }
        let mut chunk = Chunk::default();
        let mut bytes = 0;
        let mut rows = self.image.0.iter_after(self.after.as_ref());
        for (space, key, record) in rows.by_ref() {
            self.sums.add(space, &key, &record);
            bytes += key.len() + record.value.len() + 32;
            chunk.rows.push((space, key, record));
            if bytes >= CHUNK_BYTES {
                break;
            }
        }
        let full = bytes >= CHUNK_BYTES;
        drop(rows);
        if full {
            self.after = chunk.rows.last().map(|(space, key, _)| (*space, key.clone()));
        } else {
            chunk.end = Some(self.sums);
            self.ended = true;
        }
        Some(chunk)
    }
}

/// Why the chunks of a snapshot cannot be assembled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// The checksum does not match. Holds the number of rows that arrived, and the number that was sent.
    #[error("its checksum is wrong: {0} rows came, {1} were sent")]
    Checksum(u64, u64),
    /// The last chunk has not arrived.
    #[error("its last piece is missing")]
    Incomplete,
}

/// Rebuilds a snapshot from its chunks.
#[derive(Default)]
pub struct Assembler {
    state: State,
    sums: Sums,
    /// The last row that has arrived.
    last: Option<(Space, Key)>,
    complete: bool,
}

impl Assembler {
    /// Starts assembling a snapshot on top of the store's current state, which the snapshot will replace. Rows that are
    /// the same in both are then in memory only once.
    pub fn over(state: State) -> Self {
        Self { state, ..Self::default() }
    }

    /// Adds a chunk.
    ///
    /// # Errors
    /// When the rows do not match what the sender counted.
    pub fn push(&mut self, chunk: Chunk) -> Result<(), SnapshotError> {
        let (before, last) = (self.state.clone(), self.last.clone());
        let mut old = before.iter_after(last.as_ref()).peekable();
        for row in chunk.rows {
            let mut is_known = false;
            while let Some(old) = old.next_if(|old| (old.0, &old.1) <= (row.0, &row.1)) {
                is_known = old == row;
                if (old.0, &old.1) != (row.0, &row.1) {
                    self.state.set(old.0, old.1, None);
                }
            }
            let (space, key, record) = row;
            self.sums.add(space, &key, &record);
            self.last = Some((space, key.clone()));
            if !is_known {
                self.state.set(space, key, Some(record));
            }
        }
        let Some(sums) = chunk.end else { return Ok(()) };
        for (space, key, _) in old {
            self.state.set(space, key, None);
        }
        self.complete = sums == self.sums && sums.rows == self.state.rows();
        match self.complete {
            true => Ok(()),
            false => Err(SnapshotError::Checksum(self.sums.rows, sums.rows)),
        }
    }

    /// The assembled snapshot, once all of it has arrived.
    ///
    /// # Errors
    /// When the last chunk has not arrived.
    pub fn finish(mut self, meta: &SnapshotMeta) -> Result<Image, SnapshotError> {
        if !self.complete {
            return Err(SnapshotError::Incomplete);
        }
        self.state.applied = meta.last_log_id;
        self.state.membership = meta.last_membership.clone().into();
        Ok(Image(Arc::new(self.state)))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::types::{Revision, Txn};

    fn image(keys: usize, value: usize) -> Image {
        let mut state = State::default();
        for key in 0..keys {
            let txn = Txn::new().put(Space::ALL[key % 5], format!("k{key}"), vec![7; value]);
            state.apply(Revision(key as u64), &txn, |_| ());
        }
        Image(Arc::new(state))
    }

    #[test]
    fn an_image_arrives_as_it_left_however_large_its_rows() {
        for (keys, value) in [(0, 0), (1, 10), (5_000, 1_000), (3, CHUNK_BYTES)] {
            let image = image(keys, value);
            let mut assembler = Assembler::default();
            for chunk in Chunker::new(image.clone()) {
                assert!(!assembler.complete, "nothing may follow the last piece");
                assembler.push(chunk).unwrap();
            }
            let arrived = assembler.finish(&image.meta()).unwrap();
            let rows = |image: &Image| image.0.iter().collect::<Vec<_>>();
            assert_eq!(rows(&arrived), rows(&image), "{keys} keys of {value} bytes");
            assert_eq!(arrived.0.live_bytes(), image.0.live_bytes());
        }
    }

    #[test]
    fn a_lost_or_changed_chunk_is_noticed() {
        let chunks: Vec<_> = Chunker::new(image(5_000, 1_000)).collect();
        assert!(chunks.len() > 2);

        let mut lost = Assembler::default();
        assert!(chunks[1..].iter().cloned().try_for_each(|chunk| lost.push(chunk)).is_err());

        let mut short = Assembler::default();
        chunks[..2].iter().cloned().try_for_each(|chunk| short.push(chunk)).unwrap();
        assert!(short.finish(&SnapshotMeta::default()).is_err());

        let mut changed = Assembler::default();
        let mut chunks = chunks;
        chunks[0].rows[0].2.value = Bytes::from_static(b"flipped");
        assert!(chunks.into_iter().try_for_each(|chunk| changed.push(chunk)).is_err());
    }

    #[test]
    fn an_image_replaces_all_of_an_older_state_and_shares_what_has_not_changed() {
        let state = |numbers: std::ops::Range<u64>, skipped: u64| {
            let mut state = State::default();
            for number in numbers.filter(|it| it % skipped != 0) {
                let filling = if number % 3 == 0 { skipped as u8 } else { 0 };
                let record = Record {
                    value: vec![filling; 4_000].into(),
                    created: crate::Revision(1),
                    modified: crate::Revision(2),
                };
                let space = [Space::User, Space::System][number as usize % 2];
                state.set(space, format!("{number:04}").into(), Some(record));
            }
            state
        };
        let (old, new) = (state(0..1_000, 5), Image(state(100..900, 7).into()));
        let mut assembler = Assembler::over(old.clone());
        for chunk in Chunker::new(new.clone()) {
            assembler.push(chunk).unwrap();
        }
        let Image(assembled) = assembler.finish(&new.meta()).unwrap();
        assert!(assembled.iter().eq(new.0.iter()));
        assert_eq!(assembled.live(), new.0.live());
        let place = |state: &State| state.get(Space::User, "0502").unwrap().value.as_ptr();
        assert_eq!(place(&assembled), place(&old));
    }
}
