//! A leaf of the table: some neighbouring rows, packed into one allocation.

use std::cmp::Ordering;
use std::iter::zip;
use std::ops::Range;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use crate::cell::{Cell, Encoded, Revisions, Sample};
use crate::table::NewRow;

/// A leaf with more rows is split.
pub(crate) const MAX_ROWS: usize = 64;

/// A row of a table. Each part is decoded when it is asked for.
pub struct Row<'a>(Cell<'a>);

impl Row<'_> {
    /// The row's key.
    pub fn key(&self) -> String {
        self.0.text_of_key()
    }

    /// The revisions at which the row was created and last written.
    pub fn revisions(&self) -> Revisions {
        self.0.revisions()
    }

    /// The length of the row's value, in bytes.
    pub fn value_len(&self) -> usize {
        self.0.value_len()
    }

    /// The row's value. A long value that is not compressed is shared with the table and not copied.
    pub fn value(&self) -> Bytes {
        self.0.value()
    }
}

/// A leaf of the table's tree, with rows packed in key order. None of its buffers has spare capacity.
#[derive(Clone)]
pub(crate) struct Leaf {
    /// One byte of each key's hash, which a lookup scans. A binary search would take a cache miss at each step.
    fingerprints: [u8; MAX_ROWS + 1],
    sample: Sample,
    cells: Box<[u8]>,
    /// The offset in `cells` at which each encoded row ends.
    ends: Box<[u32]>,
    /// For each row, its value unless that is stored inline. Empty if all values are inline.
    apart: Box<[Option<Bytes>]>,
    /// How many rows were replaced since this leaf chose the sample row that serves as its compression dictionary.
    replaced: usize,
}

impl Leaf {
    /// Builds a leaf (a block of rows) from at most [`MAX_ROWS`] rows with ascending keys. The values are moved out of
    /// `rows`.
    pub(crate) fn of(rows: &mut [NewRow], compresses: bool) -> Self {
        let sample = rows.get(rows.len() / 2).map_or_else(Sample::default, |row| {
            Sample::new(row.key.as_bytes(), compresses.then_some(&row.value))
        });
        let mut fingerprints = [0; _];
        for (row, place) in zip(&*rows, &mut fingerprints) {
            *place = fingerprint(&row.key);
        }
        let encode = |row: &mut NewRow| {
            sample.encode(row.key.as_bytes(), row.revisions, std::mem::take(&mut row.value))
        };
        let encoded = rows.iter_mut().map(encode).collect();
        Self::packed(sample, fingerprints, encoded)
    }

    fn packed(sample: Sample, fingerprints: [u8; MAX_ROWS + 1], rows: Vec<Encoded>) -> Self {
        let mut cells = Vec::with_capacity(rows.iter().map(|it| it.cell.len()).sum());
        let append = |row: &Encoded| {
            cells.extend(&row.cell);
            cells.len() as u32
        };
        let ends = rows.iter().map(append).collect();
        let mut apart = Vec::new();
        if rows.iter().any(|it| it.apart.is_some()) {
            // Do not use `collect`, which would reuse the larger allocation of `rows`.
            apart.reserve_exact(rows.len());
            apart.extend(rows.into_iter().map(|it| it.apart));
        }
        Self { fingerprints, sample, cells: cells.into(), ends, apart: apart.into(), replaced: 0 }
    }

    pub(crate) fn len(&self) -> usize {
        self.ends.len()
    }

    pub(crate) fn row(&self, at: usize) -> Row<'_> {
        let apart = self.apart.get(at).and_then(Option::as_ref);
        Row(self.sample.read(self.cell(at), apart))
    }

    /// The index of a key in this leaf.
    pub(crate) fn find(&self, key: &str) -> Option<usize> {
        let wanted = fingerprint(key);
        let mut alike = (0..self.len()).filter(|at| self.fingerprints[*at] == wanted);
        alike.find(|at| self.row(*at).0.compare(key.as_bytes()).is_eq())
    }

    /// How many keys of this leaf are less than `key`.
    pub(crate) fn rank(&self, key: &str) -> usize {
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = low.midpoint(high);
            let cell = self.sample.read(self.cell(middle), None);
            match cell.compare(key.as_bytes()) {
                Ordering::Less => low = middle + 1,
                Ordering::Equal => return middle,
                Ordering::Greater => high = middle,
            }
        }
        low
    }

    pub(crate) fn insert(&mut self, at: usize, key: &str, revisions: Revisions, value: Bytes) {
        let new = self.sample.encode(key.as_bytes(), revisions, value);
        self.fingerprints.copy_within(at..MAX_ROWS, at + 1);
        self.fingerprints[at] = fingerprint(key);
        self.splice(at..at, Some(new));
    }

    pub(crate) fn replace(&mut self, at: usize, key: &str, revisions: Revisions, value: Bytes) {
        let new = self.sample.encode(key.as_bytes(), revisions, value);
        self.splice(at..at + 1, Some(new));
        self.replaced += 1;
        // Rows in a leaf are compressed against one reference row. Choose a new one once half of the rows were
        // replaced: neighbouring documents tend to change their structure together, and the old reference row would
        // compress them badly.
        if self.sample.compresses() && self.replaced > self.len() / 2 {
            *self = self.part(0..self.len(), at);
        }
    }

    pub(crate) fn remove(&mut self, at: usize) {
        self.fingerprints.copy_within(at + 1.., at);
        self.splice(at..at + 1, None);
    }

    /// Splits the leaf: keeps the first half of its rows, and returns the second.
    pub(crate) fn split(&mut self) -> Self {
        let half = self.len() / 2;
        let second = self.part(half..self.len(), half + half / 2);
        *self = self.part(0..half, half / 2);
        second
    }

    /// Copies the range `rows` of this leaf into a new leaf, which uses the row at the index `sampled` as its
    /// compression dictionary.
    fn part(&self, rows: Range<usize>, sampled: usize) -> Self {
        let Row(sampled) = self.row(sampled);
        let value = self.sample.compresses().then(|| sampled.value());
        let sample = Sample::new(&sampled.key(), value.as_deref());
        let mut fingerprints = self.fingerprints;
        fingerprints.copy_within(rows.clone(), 0);
        let encoded = rows.map(|at| sample.recode(&self.row(at).0)).collect();
        Self::packed(sample, fingerprints, encoded)
    }

    /// Replaces a range of rows with one encoded row, or removes them.
    fn splice(&mut self, rows: Range<usize>, new: Option<Encoded>) {
        let (start, end) = (self.start(rows.start), self.start(rows.end));
        let (cell, apart) = new.map(|it| (it.cell, it.apart)).unzip();
        self.splice_apart(rows.clone(), apart);
        let cell = cell.unwrap_or_default();
        if cell.len() == end - start {
            return self.cells[start..end].copy_from_slice(&cell);
        }
        self.cells = [&self.cells[..start], &cell, &self.cells[end..]].concat().into();
        let new_end = (start + cell.len()) as u32;
        let later = self.ends[rows.end..].iter();
        let earlier = self.ends[..rows.start].iter().copied();
        self.ends = earlier
            .chain((!cell.is_empty()).then_some(new_end))
            .chain(later.map(|it| it - end as u32 + new_end))
            .collect();
    }

    fn splice_apart(&mut self, rows: Range<usize>, new: Option<Option<Bytes>>) {
        if self.apart.is_empty() {
            if !matches!(new, Some(Some(_))) {
                return;
            }
            self.apart = vec![None; self.len()].into();
        }
        if let ([old], Some(_)) = (&mut self.apart[rows.clone()], &new) {
            *old = new.flatten();
            return;
        }
        let mut apart = std::mem::take(&mut self.apart).into_vec();
        apart.reserve_exact(usize::from(rows.is_empty()));
        apart.splice(rows, new);
        self.apart = apart.into();
    }

    fn start(&self, at: usize) -> usize {
        at.checked_sub(1).map_or(0, |last| self.ends[last] as usize)
    }

    fn cell(&self, at: usize) -> &[u8] {
        &self.cells[self.start(at)..self.start(at + 1)]
    }

    #[cfg(test)]
    pub(crate) fn heap_bytes(&self) -> usize {
        let apart: usize = self.apart.iter().flatten().map(|it| it.len()).sum();
        let indexes = size_of_val(&*self.ends) + size_of_val(&*self.apart);
        size_of::<Self>() + self.sample.heap_bytes() + self.cells.len() + indexes + apart
    }
}

fn fingerprint(key: &str) -> u8 {
    xxh3_64(key.as_bytes()) as u8
}
