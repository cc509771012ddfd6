//! The format of a backup.
//!
//! A backup begins with the eight bytes `PTLBACK\x01`, of which the last is the format's version. *Parts* follow, each
//! with a head of nine bytes (numbers are big endian):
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
//! The rows of a backup are sorted by space and key. Their values are copied from the store unchanged, so secrets are
//! still sealed with the cluster key.
//!
//! Attached files follow as further rows of the space `plugins`. Each such row holds the next
//! piece of a file, under the key `attachment/NAME`.

use std::collections::BTreeMap;

use portolan_consensus::{KeyId, Revision, Space};
use serde::{Deserialize, Serialize};

/// The magic bytes at the start of every backup. The format version follows them.
pub(crate) const NAME: &[u8; 7] = b"PTLBACK";
/// The version of the backup file format.
pub(crate) const FORMAT: u8 = 1;

/// The length in bytes of the header (kind, length and checksum) that precedes each part of a backup file.
pub(crate) const HEAD: usize = 9;
/// The size limit in bytes for the body of one part of a backup file. It leaves room for the largest transaction (8
/// MiB) and the rows before it.
pub(crate) const LONGEST: usize = 16 << 20;

pub(crate) const HEADER: u8 = b'h';
pub(crate) const ROWS: u8 = b'r';
pub(crate) const END: u8 = b'e';

pub(crate) const ATTACHMENTS: &str = "attachment/";

/// If a row is a piece of an attached file, returns the file's name. `None` for a row of the store.
pub fn attachment(space: Space, key: &str) -> Option<&str> {
    key.strip_prefix(ATTACHMENTS).filter(|_| space == Space::Plugins)
}

/// The metadata at the start of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// The id of the group.
    pub group: String,
    /// The store revision at which the backup was taken.
    pub revision: Revision,
    /// When the backup was made. Milliseconds since 1970.
    pub at_ms: u64,
    /// The version of the daemon that made the backup.
    pub written_by: String,
    /// The number of key-value pairs that the backup has in each of the store's key spaces.
    pub rows: BTreeMap<Space, usize>,
    /// The ids of the cluster keys that sealed the backup's secrets; usually one.
    pub keys: Vec<KeyId>,
}

/// The last part of a backup, with the totals that prove it complete.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Trailer {
    /// The number of rows.
    pub(crate) rows: u64,
    /// The SHA-256 of all bytes of the backup file before this trailer, in hexadecimal digits.
    pub(crate) sha256: String,
}

/// Starts a part of a backup, with space reserved for its head.
pub(crate) fn begin() -> Vec<u8> {
    vec![0; HEAD]
}

/// Fills in the header of one part of a backup file: kind, length and checksum. `None` if the part's body is too long.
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

/// The CRC-32 of one part of a backup file: of its kind and length, and of its body.
pub(crate) fn checksum(start: &[u8], body: &[u8]) -> u32 {
    let mut crc = crc32fast::Hasher::new();
    crc.update(start);
    crc.update(body);
    crc.finalize()
}
