//! The format of a backup.
//!
//! It begins with the eight bytes `PTLBACK\x01`, of which the last is the format's version. *Parts* follow,
//! each with a head of nine bytes (numbers are big endian):
//!
//! | bytes | |
//! |---|---|
//! | 1 | the kind: `h`, `r` or `e` |
//! | 4 | the length of the body |
//! | 4 | the CRC-32 of the kind, the length and the body |
//!
//! | kind | body |
//! |---|---|
//! | `h` | the [`Header`] in JSON; the first part |
//! | `r` | rows: space, key and record, one after another, in postcard |
//! | `e` | the [`Trailer`] in JSON; the last part |
//!
//! Rows are in the order of their spaces and keys. The values are as the store has them, so secrets are still
//! sealed with the cluster key.
//!
//! From feature level 4 on, attached files follow as further rows of the space `plugins`. Each has a piece of a file, in order,
//! under the key `attachment/NAME`.

use std::collections::BTreeMap;

use portolan_consensus::{KeyId, Revision, Space};
use serde::{Deserialize, Serialize};

/// What every backup begins with, up to the version.
pub(crate) const NAME: &[u8; 7] = b"PTLBACK";
/// The version of the format.
pub(crate) const FORMAT: u8 = 1;

/// The length of a part's head.
pub(crate) const HEAD: usize = 9;
/// The most bytes in a body: the largest transaction (8 MiB), and the rows before it.
pub(crate) const LONGEST: usize = 16 << 20;

pub(crate) const HEADER: u8 = b'h';
pub(crate) const ROWS: u8 = b'r';
pub(crate) const END: u8 = b'e';

pub(crate) const ATTACHMENTS: &str = "attachment/";

/// The name of the file of which a row is a piece, unless the row is one of the store.
pub fn attachment(space: Space, key: &str) -> Option<&str> {
    key.strip_prefix(ATTACHMENTS).filter(|_| space == Space::Plugins)
}

/// What a backup says about itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// The id of the group.
    pub group: String,
    /// The revision that it shows.
    pub revision: Revision,
    /// When it was made. Milliseconds since 1970.
    pub at_ms: u64,
    /// The version of the daemon that made it.
    pub written_by: String,
    /// The number of rows in each space.
    pub rows: BTreeMap<Space, usize>,
    /// The keys that had sealed its secrets; usually one.
    pub keys: Vec<KeyId>,
}

/// What must be true of a whole backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Trailer {
    /// The number of rows.
    pub(crate) rows: u64,
    /// The SHA-256 of all bytes before this part, in hexadecimal digits.
    pub(crate) sha256: String,
}

/// Begins a part: the room for its head.
pub(crate) fn begin() -> Vec<u8> {
    vec![0; HEAD]
}

/// Fills in the head of a part. None if its body is too long.
pub(crate) fn complete(kind: u8, mut part: Vec<u8>) -> Option<Vec<u8>> {
    let length = part.len().checked_sub(HEAD)?;
    if length > LONGEST {
        return None;
    }
    let length = u32::try_from(length).ok()?.to_be_bytes();
    part[0] = kind;
    part[1..5].copy_from_slice(&length);
    let crc = checksum(&part[..5], &part[HEAD..]);
    part[5..HEAD].copy_from_slice(&crc.to_be_bytes());
    Some(part)
}

/// The CRC-32 of a part: of its kind and length, and of its body.
pub(crate) fn checksum(start: &[u8], body: &[u8]) -> u32 {
    let mut crc = crc32fast::Hasher::new();
    crc.update(start);
    crc.update(body);
    crc.finalize()
}
