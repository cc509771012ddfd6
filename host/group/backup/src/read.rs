//! Checking a backup, and reading its rows.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use portolan_consensus::{Key, Record, Space};
use portolan_types::ToMessage;
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};

use crate::format::{END, FORMAT, HEAD, HEADER, Header, LONGEST, NAME, ROWS, Trailer, checksum};

/// How much of a file is read at a time.
const CHUNK_BYTES: usize = 256 << 10;

/// Why a backup cannot be used.
#[derive(Debug, thiserror::Error, ToMessage)]
pub enum BackupError {
    /// An I/O error, which says nothing about the backup itself.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The file is not a Portolan backup.
    #[error("it is not a backup of Portolan")]
    Stranger,
    /// The backup has a newer format than this version can read.
    #[error(
        "it has format {found}, and this version reads formats up to {}: use a newer portolan",
        FORMAT
    )]
    Newer {
        /// The backup's format version.
        found: u8,
    },
    /// The backup's bytes are corrupt.
    #[error("it is damaged in the part at byte {offset}{}: {reason}", behind(after.as_ref()))]
    Damaged {
        /// The byte offset at which the damaged part begins.
        offset: u64,
        /// The space and key of the last row before the damage.
        after: Option<String>,
        reason: String,
    },
    /// A file that ends too early.
    #[error(
        "it is cut short: it ends at byte {bytes}{}, and the rest is missing",
        behind(after.as_ref())
    )]
    CutShort {
        /// The length of the truncated backup, in bytes.
        bytes: u64,
        /// The space and key of the last complete row.
        after: Option<String>,
    },
}

fn behind(row: Option<&String>) -> String {
    row.map(|row| format!(", after the row {row}")).unwrap_or_default()
}

/// A summary of a complete backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Summary {
    /// The backup's metadata.
    pub header: Header,
    /// The number of rows in the backup.
    pub rows: u64,
    /// The backup's length in bytes.
    pub bytes: u64,
}

/// Checks a backup while its bytes arrive, in pieces of any length.
#[derive(Default)]
pub struct Reader {
    /// The bytes of the backup file's next part that have arrived so far.
    pending: Vec<u8>,
    /// The byte offset in the backup file at which its next part begins.
    offset: u64,
    hash: Sha256,
    header: Option<Header>,
    rows: u64,
    last: Option<(Space, Key)>,
    has_ended: bool,
}

impl Reader {
    /// Takes the next bytes of a backup, and passes the rows in them to `row`. Damage may be found after rows were
    /// passed, so use them only once [`Reader::finish`] has succeeded.
    ///
    /// # Errors
    /// [`BackupError`] if the backup is damaged, with the position of the damage.
    pub fn push(
        &mut self,
        bytes: &[u8],
        mut row: impl FnMut(Space, Key, Record),
    ) -> Result<(), BackupError> {
        let mut pending = std::mem::take(&mut self.pending);
        pending.extend_from_slice(bytes);
        let mut rest = pending.as_slice();
        while let Some(length) = self.take_part(rest, &mut row)? {
            self.offset += length as u64;
            rest = &rest[length..];
        }
        let used = pending.len() - rest.len();
        pending.drain(..used);
        self.pending = pending;
        Ok(())
    }

    /// Checks that the backup is complete after its last byte, and returns its summary.
    ///
    /// # Errors
    /// [`BackupError::CutShort`] when a part of it is missing.
    pub fn finish(self) -> Result<Summary, BackupError> {
        let bytes = self.offset + self.pending.len() as u64;
        let after = self.last_row();
        match self.header {
            Some(header) if self.has_ended => Ok(Summary { header, rows: self.rows, bytes }),
            _ => Err(BackupError::CutShort { bytes, after }),
        }
    }

    /// Parses the next part of a backup from the start of `bytes`, and returns the part's length. `None` if the part
    /// has not fully arrived yet.
    fn take_part(
        &mut self,
        bytes: &[u8],
        row: &mut impl FnMut(Space, Key, Record),
    ) -> Result<Option<usize>, BackupError> {
        if self.offset == 0 {
            return self.take_start(bytes);
        }
        if self.has_ended && !bytes.is_empty() {
            return Err(self.damaged("something follows the end"));
        }
        let Some((head, rest)) = bytes.split_first_chunk::<HEAD>() else {
            return Ok(None);
        };
        let [kind, a, b, c, d, crc @ ..] = *head;
        let length = u32::from_be_bytes([a, b, c, d]) as usize;
        if length > LONGEST {
            return Err(self.damaged("its length is wrong"));
        }
        let Some(body) = rest.get(..length) else {
            return Ok(None);
        };
        if checksum(&head[..5], body) != u32::from_be_bytes(crc) {
            return Err(self.damaged("its checksum is wrong"));
        }
        match (kind, self.header.is_some()) {
            (HEADER, false) => self.header = Some(self.json(body)?),
            (ROWS, true) => self.take_rows(body, row)?,
            (END, true) => self.take_end(body)?,
            _ => return Err(self.damaged("it does not belong here")),
        }
        let length = HEAD + length;
        self.hash.update(&bytes[..length]);
        Ok(Some(length))
    }

    fn take_start(&mut self, bytes: &[u8]) -> Result<Option<usize>, BackupError> {
        let known = NAME.len().min(bytes.len());
        if bytes[..known] != NAME[..known] {
            return Err(BackupError::Stranger);
        }
        match bytes.get(NAME.len()) {
            None => Ok(None),
            Some(&FORMAT) => {
                let length = NAME.len() + 1;
                self.hash.update(&bytes[..length]);
                Ok(Some(length))
            }
            Some(&found) => Err(BackupError::Newer { found }),
        }
    }

    fn take_rows(
        &mut self,
        mut body: &[u8],
        row: &mut impl FnMut(Space, Key, Record),
    ) -> Result<(), BackupError> {
        while !body.is_empty() {
            let read = postcard::take_from_bytes::<(Space, Key, Record)>(body);
            let ((space, key, record), rest) = read.map_err(|error| self.damaged(error))?;
            self.rows += 1;
            self.last = Some((space, key.clone()));
            row(space, key, record);
            body = rest;
        }
        Ok(())
    }

    fn take_end(&mut self, body: &[u8]) -> Result<(), BackupError> {
        let found = Trailer { rows: self.rows, sha256: hex::encode(self.hash.finalize_reset()) };
        let written: Trailer = self.json(body)?;
        if found != written {
            return Err(self.damaged("the backup is not the one that was written"));
        }
        self.has_ended = true;
        Ok(())
    }

    fn json<T: DeserializeOwned>(&self, body: &[u8]) -> Result<T, BackupError> {
        serde_json::from_slice(body).map_err(|error| self.damaged(error))
    }

    fn last_row(&self) -> Option<String> {
        let (space, key) = self.last.as_ref()?;
        Some(format!("{space}/{}", key.escape_debug()))
    }

    fn damaged(&self, reason: impl ToString) -> BackupError {
        BackupError::Damaged {
            offset: self.offset,
            after: self.last_row(),
            reason: reason.to_string(),
        }
    }
}

/// Reads a backup from a file, and passes its rows to `row`: see [`Reader::push`].
///
/// # Errors
/// [`BackupError`], without the file's name.
pub fn read_file(
    path: &Path,
    mut row: impl FnMut(Space, Key, Record),
) -> Result<Summary, BackupError> {
    let mut file = File::open(path)?;
    let mut reader = Reader::default();
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        match file.read(&mut chunk) {
            Ok(0) => return reader.finish(),
            Ok(length) => reader.push(&chunk[..length], &mut row)?,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error.into()),
        }
    }
}
