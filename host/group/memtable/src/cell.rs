//! Encodes one row as bytes (a *cell*). Only the row's difference from a reference row, which it shares with its
//! neighbours, is stored.

#![allow(clippy::expect_used, reason = "it reads only what it has written in this process")]

use std::cmp::Ordering;
use std::iter::zip;

use bytes::Bytes;
use lz4_flex::block::{compress, compress_with_dict, decompress_with_dict};
use serde::{Deserialize, Serialize};

/// The largest value that is stored inline with its row's other bytes. A larger value keeps its own allocation, so that
/// it is shared and not copied.
const MAX_INLINE: usize = 160;
/// The longest value that is compressed with a neighbouring row's value as the dictionary. A longer value has enough
/// repetition to compress well by itself.
const MAX_SAMPLED: usize = 1 << 10;
/// The longest value that is compressed. A longer one would take too long to compress and to read.
const MAX_COMPRESSED: usize = 128 << 10;

/// The revisions at which a row was created and last written.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revisions {
    /// The revision at which the row was first written.
    pub created: u64,
    /// The revision at which the row was last written.
    pub modified: u64,
}

/// A reference key and value for compression. Each leaf of the in-memory table's tree has one, and compresses its
/// entries against it. It is a copy of one entry, and stays valid after that entry is gone.
#[derive(Clone, Default)]
pub(crate) struct Sample {
    key: Box<[u8]>,
    /// The reference row's value, used as the compression dictionary; `None` if values are not compressed.
    value: Option<Box<[u8]>>,
}

/// The header of an encoded row of the in-memory table. A key is stored without the prefix and suffix that it shares
/// with a reference key. The header holds the lengths of the key's prefix, middle and suffix. After it come the key's
/// middle, [`Meta`], and the value if that is inline.
#[derive(Serialize, Deserialize)]
struct KeyLengths {
    /// The number of leading bytes that are left out of the stored key, because they equal those of the reference key
    /// used for compression.
    head: usize,
    middle: usize,
    /// The number of trailing bytes that are left out of the stored key, because they equal those of the reference key
    /// used for compression.
    tail: usize,
}

#[derive(Serialize, Deserialize)]
struct Meta {
    revisions: Revisions,
    codec: Codec,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
enum Codec {
    Plain,
    /// Compressed with LZ4; holds the uncompressed length.
    Lz4(usize),
    /// Compressed with LZ4, using the value of the leaf's reference row as the dictionary; holds the uncompressed
    /// length.
    Sampled(usize),
}

/// A newly encoded row, and its value if that is too large to be stored inline.
pub(crate) struct Encoded {
    pub(crate) cell: Vec<u8>,
    pub(crate) apart: Option<Bytes>,
}

impl Sample {
    pub(crate) fn new(key: &[u8], value: Option<&[u8]>) -> Self {
        let fitting = |value: &[u8]| value[..value.len().min(MAX_SAMPLED)].into();
        Self { key: key.into(), value: value.map(fitting) }
    }

    pub(crate) fn compresses(&self) -> bool {
        self.value.is_some()
    }

    pub(crate) fn encode(&self, key: &[u8], revisions: Revisions, value: Bytes) -> Encoded {
        let length = value.len();
        let compressed = self.value.as_ref().and_then(|sample| match length {
            ..=MAX_SAMPLED => Some((Codec::Sampled(length), compress_with_dict(&value, sample))),
            _ => (length <= MAX_COMPRESSED).then(|| (Codec::Lz4(length), compress(&value))),
        });
        let (codec, stored) = match &compressed {
            Some((codec, bytes)) if bytes.len() < length - length / 4 => (*codec, &bytes[..]),
            _ => (Codec::Plain, &value[..]),
        };
        let is_apart = stored.len() > MAX_INLINE;
        let cell = self.write(key, &Meta { revisions, codec }, if is_apart { &[] } else { stored });
        let apart = match codec {
            Codec::Plain => is_apart.then_some(value),
            _ => is_apart.then(|| Bytes::copy_from_slice(stored)),
        };
        Encoded { cell, apart }
    }

    /// Re-encodes a row of the in-memory table against this sample, the reference key and value that rows are
    /// compressed against. If the row's value does not use a sample, only its key is re-encoded.
    pub(crate) fn recode(&self, old: &Cell<'_>) -> Encoded {
        let (key, (meta, inline)) = (old.key(), old.meta());
        let is_sampled = match meta.codec {
            Codec::Plain => self.compresses() && old.stored(inline).len() <= MAX_SAMPLED,
            Codec::Lz4(_) => false,
            Codec::Sampled(_) => true,
        };
        match is_sampled {
            true => self.encode(&key, meta.revisions, old.value()),
            false => Encoded { cell: self.write(&key, &meta, inline), apart: old.apart.cloned() },
        }
    }

    fn write(&self, key: &[u8], meta: &Meta, inline: &[u8]) -> Vec<u8> {
        let is_same = |(own, other): &(&u8, &u8)| own == other;
        let head = zip(key, &self.key).take_while(is_same).count();
        let ends = zip(key[head..].iter().rev(), self.key.iter().rev());
        let tail = ends.take_while(is_same).count();
        let middle = key.len() - head - tail;
        let (mut first, mut second) = ([0; 32], [0; 32]);
        let lengths = postcard::to_slice(&KeyLengths { head, middle, tail }, &mut first);
        let meta = postcard::to_slice(meta, &mut second);
        let [lengths, meta] = [lengths, meta].map(|it| &*it.expect("room for three numbers"));
        [lengths, &key[head..][..middle], meta, inline].concat()
    }

    pub(crate) fn read<'a>(&'a self, cell: &'a [u8], apart: Option<&'a Bytes>) -> Cell<'a> {
        let (KeyLengths { head, middle, tail }, rest) =
            postcard::take_from_bytes(cell).expect("the lengths of a key");
        let (middle, rest) = rest.split_at(middle);
        let tail = &self.key[self.key.len() - tail..];
        Cell { sample: self, key: [&self.key[..head], middle, tail], rest, apart }
    }

    #[cfg(test)]
    pub(crate) fn heap_bytes(&self) -> usize {
        self.key.len() + self.value.as_ref().map_or(0, |it| it.len())
    }
}

/// An encoded row whose key has been located. The rest is decoded on demand.
pub(crate) struct Cell<'a> {
    sample: &'a Sample,
    key: [&'a [u8]; 3],
    rest: &'a [u8],
    apart: Option<&'a Bytes>,
}

impl Cell<'_> {
    pub(crate) fn key(&self) -> Vec<u8> {
        self.key.concat()
    }

    pub(crate) fn text_of_key(&self) -> String {
        String::from_utf8(self.key()).expect("keys are text")
    }

    /// Compares this encoded row's key with another key.
    pub(crate) fn compare(&self, mut other: &[u8]) -> Ordering {
        for part in self.key {
            let (facing, rest) = other.split_at(part.len().min(other.len()));
            match part.cmp(facing) {
                Ordering::Equal => other = rest,
                decided => return decided,
            }
        }
        0.cmp(&other.len())
    }

    pub(crate) fn revisions(&self) -> Revisions {
        self.meta().0.revisions
    }

    pub(crate) fn value_len(&self) -> usize {
        let (meta, inline) = self.meta();
        match meta.codec {
            Codec::Plain => self.stored(inline).len(),
            Codec::Lz4(length) | Codec::Sampled(length) => length,
        }
    }

    pub(crate) fn value(&self) -> Bytes {
        let (meta, inline) = self.meta();
        let (length, dictionary) = match (meta.codec, self.apart) {
            (Codec::Plain, Some(apart)) => return apart.clone(),
            (Codec::Plain, None) => return Bytes::copy_from_slice(inline),
            (Codec::Lz4(length), _) => (length, None),
            (Codec::Sampled(length), _) => (length, self.sample.value.as_deref()),
        };
        decompress_with_dict(self.stored(inline), length, dictionary.unwrap_or_default())
            .expect("a compressed value")
            .into()
    }

    fn meta(&self) -> (Meta, &[u8]) {
        postcard::take_from_bytes(self.rest).expect("the revisions of a row")
    }

    fn stored<'a>(&'a self, inline: &'a [u8]) -> &'a [u8] {
        self.apart.map_or(inline, |apart| apart)
    }
}
