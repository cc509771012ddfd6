//! The leaves in order.

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;
use smol_str::SmolStr;

use crate::cell::{Revisions, Sample};
use crate::leaf::{Leaf, MAX_ROWS, Row};

/// A leaf that shrinks below this gives its rows to the one before it.
const MIN_ROWS: usize = 8;

/// Rows in the order of their keys' bytes.
#[derive(Clone, Default)]
pub struct Table {
    /// By the least key that each may have. That of the first one is empty.
    leaves: OrdMap<SmolStr, Arc<Leaf>>,
    len: usize,
    compresses: bool,
}

impl Table {
    /// An empty table. If it `compresses` its values, each read of one makes a copy.
    pub fn new(compresses: bool) -> Self {
        Self { leaves: OrdMap::new(), len: 0, compresses }
    }

    /// The number of rows.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether it has no rows.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The row with this key.
    pub fn get(&self, key: &str) -> Option<Row<'_>> {
        let (_, leaf) = self.leaves.get_prev(key)?;
        Some(leaf.row(leaf.find(key)?))
    }

    /// The rows from this key on.
    pub fn rows_from(&self, key: &str) -> Rows<'_> {
        let leaf = self.leaves.get_prev(key);
        let at = leaf.map_or(0, |(_, leaf)| leaf.rank(key));
        Rows { table: self, leaf, at }
    }

    /// Writes a row. It may keep `value`, which should be no slice of a larger buffer. `revisions` gets the row that it replaces.
    pub fn put(
        &mut self,
        key: &str,
        value: &Bytes,
        revisions: &mut dyn FnMut(Option<Row<'_>>) -> Revisions,
    ) {
        let Some((_, leaf)) = self.leaves.get_prev_mut(key) else {
            return self.begin_leaf(String::new(), key, value, revisions(None));
        };
        match leaf.find(key).ok_or_else(|| leaf.rank(key)) {
            Ok(at) => {
                let revisions = revisions(Some(leaf.row(at)));
                Arc::make_mut(leaf).replace(at, key, revisions, value);
            }
            // Keys that come in order, as those of a snapshot do, leave full leaves behind.
            Err(MAX_ROWS) => {
                let least = leaf.row(MAX_ROWS - 1).key() + "\0";
                self.begin_leaf(least, key, value, revisions(None));
            }
            Err(at) => {
                let leaf = Arc::make_mut(leaf);
                leaf.insert(at, key, revisions(None), value);
                self.len += 1;
                if leaf.len() > MAX_ROWS {
                    let second = leaf.split();
                    let least = second.row(0).key();
                    self.leaves.insert(least.into(), Arc::new(second));
                }
            }
        }
    }

    fn begin_leaf(&mut self, least: String, key: &str, value: &Bytes, revisions: Revisions) {
        let mut leaf = Leaf::new(Sample::new(key.as_bytes(), self.compresses.then_some(value)));
        leaf.insert(0, key, revisions, value);
        self.leaves.insert(least.into(), Arc::new(leaf));
        self.len += 1;
    }

    /// Removes a row, and returns the length of its value.
    pub fn remove(&mut self, key: &str) -> Option<usize> {
        let (least, leaf) = self.leaves.get_prev_mut(key)?;
        let at = leaf.find(key)?;
        let length = leaf.row(at).value_len();
        Arc::make_mut(leaf).remove(at);
        self.len -= 1;
        if leaf.len() < MIN_ROWS && !least.is_empty() {
            let least = least.clone();
            let leaf = self.leaves.remove(&least)?;
            self.len -= leaf.len();
            for row in (0..leaf.len()).map(|at| leaf.row(at)) {
                self.put(&row.key(), &row.value(), &mut |_| row.revisions());
            }
        }
        Some(length)
    }

    #[cfg(test)]
    pub(crate) fn heap_bytes(&self) -> usize {
        let leaves = self.leaves.iter();
        leaves.map(|(key, leaf)| key.len() + leaf.heap_bytes()).sum()
    }
}

/// The rows of a table, in order.
pub struct Rows<'a> {
    table: &'a Table,
    leaf: Option<(&'a SmolStr, &'a Arc<Leaf>)>,
    at: usize,
}

impl<'a> Iterator for Rows<'a> {
    type Item = Row<'a>;

    fn next(&mut self) -> Option<Row<'a>> {
        loop {
            let (least, leaf) = self.leaf?;
            if self.at < leaf.len() {
                self.at += 1;
                return Some(leaf.row(self.at - 1));
            }
            let later = (Excluded(least.as_str()), Unbounded);
            (self.leaf, self.at) = (self.table.leaves.range::<_, str>(later).next(), 0);
        }
    }
}
