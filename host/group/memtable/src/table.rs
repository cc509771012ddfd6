//! The table: rows ordered by their keys.

use std::mem::take;
use std::sync::Arc;

use bytes::Bytes;

use crate::cell::Revisions;
use crate::leaf::{Leaf, MAX_ROWS, Row};
use crate::leaves::{Leaves, Place};

/// A leaf with fewer rows than this is merged into its neighbours.
const MIN_ROWS: usize = 8;

/// An in-memory table of rows, in the byte order of their keys.
#[derive(Clone)]
pub struct Table {
    leaves: Leaves,
    len: usize,
    compresses: bool,
}

/// A row that is not in a table yet.
pub struct NewRow {
    pub key: Arc<str>,
    pub revisions: Revisions,
    /// The row's value. As for [`Table::put`], it should not be a slice of a larger buffer.
    pub value: Bytes,
}

impl Default for Table {
    fn default() -> Self {
        Self::new(false)
    }
}

impl Table {
    /// Creates an empty table. With `compresses`, values are compressed, and each read of a value makes a copy.
    pub fn new(compresses: bool) -> Self {
        Self { leaves: Leaves::new(Leaf::of(&mut [], compresses)), len: 0, compresses }
    }

    /// The number of rows.
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The row with this key.
    pub fn get(&self, key: &str) -> Option<Row<'_>> {
        let leaf = self.leaves.get(self.leaves.place(key));
        Some(leaf.row(leaf.find(key)?))
    }

    /// The rows from this key on.
    pub fn rows_from(&self, key: &str) -> Rows<'_> {
        let place = self.leaves.place(key);
        Rows { leaves: &self.leaves, place, at: self.leaves.get(place).rank(key) }
    }

    /// Writes a row. The table may keep `value`, so it should not be a slice of a larger buffer. `revisions` is called
    /// with the row being replaced, and returns the new row's revisions.
    pub fn put(
        &mut self,
        key: &str,
        value: Bytes,
        revisions: &mut dyn FnMut(Option<Row<'_>>) -> Revisions,
    ) {
        let place = self.leaves.place(key);
        let leaf = self.leaves.get(place);
        match leaf.find(key).ok_or_else(|| leaf.rank(key)) {
            Ok(at) => {
                let revisions = revisions(Some(leaf.row(at)));
                self.leaves.get_mut(place).replace(at, key, revisions, value);
            }
            // Start a new leaf instead of splitting, so that keys that come in order, as a snapshot's do, leave full
            // leaves behind.
            Err(at) if at == MAX_ROWS || leaf.len() == 0 => {
                let row = NewRow { key: key.into(), revisions: revisions(None), value };
                self.add_leaf(place, &mut [row]);
            }
            Err(at) => {
                let leaf = self.leaves.get_mut(place);
                leaf.insert(at, key, revisions(None), value);
                self.len += 1;
                if leaf.len() > MAX_ROWS {
                    let second = leaf.split();
                    self.leaves.insert_after(place, &second.row(0).key(), second);
                }
            }
        }
    }

    /// Writes rows whose keys are in ascending order. Consecutive rows that fill a whole leaf of the tree are packed
    /// into it in one step. `replaced` is called with each key that already had a row, and the length of its old value.
    pub fn put_ascending(&mut self, mut rows: Vec<NewRow>, replaced: &mut dyn FnMut(&str, usize)) {
        let mut rest = &mut rows[..];
        while !rest.is_empty() {
            if let Some(run) = rest.get_mut(..MAX_ROWS)
                && let Some(place) = self.gap(&run[0].key, &run[MAX_ROWS - 1].key)
            {
                self.add_leaf(place, run);
                rest = &mut rest[MAX_ROWS..];
                continue;
            }
            let NewRow { key, revisions, value } = &mut rest[0];
            self.put(key, take(value), &mut |old| {
                old.inspect(|old| replaced(key, old.value_len()));
                *revisions
            });
            rest = &mut rest[1..];
        }
    }

    /// Checks whether the keys from `first` to `last` all fit into the gap between two neighbouring leaves of the
    /// table. If so, returns the position of the leaf before the gap.
    fn gap(&self, first: &str, last: &str) -> Option<Place> {
        let place = self.leaves.place(first);
        let leaf = self.leaves.get(place);
        (self.leaves.place(last) == place && leaf.rank(first) == leaf.len()).then_some(place)
    }

    /// Adds a leaf with `rows`, which must come after all rows of the leaf at `place`.
    fn add_leaf(&mut self, place: Place, rows: &mut [NewRow]) {
        let (before, leaf) = (self.leaves.get(place), Leaf::of(rows, self.compresses));
        self.len += rows.len();
        match before.len().checked_sub(1).map(|last| before.row(last).key()) {
            Some(last) => self.leaves.insert_after(place, &(last + "\0"), leaf),
            None => *self.leaves.get_mut(place) = leaf,
        }
    }

    /// Removes a row, and returns the length of its value.
    pub fn remove(&mut self, key: &str) -> Option<usize> {
        let place = self.leaves.place(key);
        let at = self.leaves.get(place).find(key)?;
        let leaf = self.leaves.get_mut(place);
        let length = leaf.row(at).value_len();
        leaf.remove(at);
        self.len -= 1;
        if leaf.len() < MIN_ROWS
            && let Some(leaf) = self.leaves.remove(place)
        {
            self.len -= leaf.len();
            for row in (0..leaf.len()).map(|at| leaf.row(at)) {
                self.put(&row.key(), row.value(), &mut |_| row.revisions());
            }
        }
        Some(length)
    }

    #[cfg(test)]
    pub(crate) fn heap_bytes(&self) -> usize {
        self.leaves.heap_bytes()
    }
}

/// The rows of a table, in order.
pub struct Rows<'a> {
    leaves: &'a Leaves,
    place: Place,
    at: usize,
}

impl<'a> Iterator for Rows<'a> {
    type Item = Row<'a>;

    fn next(&mut self) -> Option<Row<'a>> {
        while self.at == self.leaves.get(self.place).len() {
            (self.place, self.at) = (self.leaves.after(self.place)?, 0);
        }
        self.at += 1;
        Some(self.leaves.get(self.place).row(self.at - 1))
    }
}
