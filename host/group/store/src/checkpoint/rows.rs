//! The rows file: rows in the order in which they were written. A later row replaces an earlier one with
//! the same key.
//!
//! The first eight bytes of a rows file name the format. Frames follow: `length u32, crc32 u32` (big endian) and a body
//! of rows in postcard, each a space, a key and its record (none if the key was deleted). The catalogue says how much
//! of the file is valid; the next commit overwrites what follows.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::error::CheckpointError;
use crate::types::{Key, Record, Space};

/// The first bytes of a rows file, which name its format and version.
const MAGIC: &[u8; 8] = b"PTLROWS\x01";
const HEADER: usize = 8;
/// Rows are written in frames of about this many bytes.
const FRAME_BYTES: usize = 256 << 10;
/// Written data is fsynced after this many bytes: a single large fsync would delay the log's.
const SYNC_BYTES: u64 = 8 << 20;

/// The valid part of a rows file: the frames within its first `bytes` bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Extent {
    pub(super) bytes: u64,
    /// A hash chain over the checksums of all frames in the valid part of the checkpoint's rows file.
    chain: u64,
}

impl Extent {
    fn start(self) -> u64 {
        self.bytes.max(MAGIC.len() as u64)
    }

    /// Extends this valid part of the checkpoint's rows file by one appended frame of rows. Returns the new length and
    /// chained checksum.
    fn and(self, frame: usize, crc: u32) -> Self {
        Self {
            bytes: self.start() + frame as u64,
            chain: xxh3_64_with_seed(&crc.to_be_bytes(), self.chain),
        }
    }
}

pub(super) struct RowsFile {
    path: PathBuf,
    file: File,
}

impl RowsFile {
    /// Creates an empty rows file, replacing any that an interrupted rewrite left behind.
    pub(super) fn create(path: &Path) -> io::Result<Self> {
        let file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(path)?;
        file.write_all_at(MAGIC, 0)?;
        // Fsync the new file now, because the checkpoint's metadata may refer to this file before any row has been
        // written to it.
        file.sync_data()?;
        Ok(Self { path: path.to_path_buf(), file })
    }

    /// Whether a rows file has anything after its magic bytes.
    pub(super) fn has_rows(path: &Path) -> io::Result<bool> {
        Ok(std::fs::metadata(path)?.len() > MAGIC.len() as u64)
    }

    /// Opens a file and passes every row within `extent` to `row`, in order.
    pub(super) fn open(
        path: &Path,
        extent: Extent,
        row: impl FnMut(Space, &str, Option<Record>),
    ) -> Result<Self, CheckpointError> {
        let file = match File::options().read(true).write(true).open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(CheckpointError::Rows {
                    file: path.to_path_buf(),
                    reason: "it is missing".into(),
                });
            }
            opened => opened?,
        };
        let rows = Self { path: path.to_path_buf(), file };
        rows.read(extent, row)?;
        Ok(rows)
    }

    fn read(
        &self,
        extent: Extent,
        mut row: impl FnMut(Space, &str, Option<Record>),
    ) -> Result<(), CheckpointError> {
        let mut magic = [0; MAGIC.len()];
        let mut reader = io::BufReader::with_capacity(FRAME_BYTES, &self.file);
        reader.seek(SeekFrom::Start(0))?;
        let short = |error: io::Error| match error.kind() {
            io::ErrorKind::UnexpectedEof => self.damaged("it is cut short"),
            _ => error.into(),
        };
        reader.read_exact(&mut magic).map_err(short)?;
        if &magic != MAGIC {
            return Err(self.damaged("not a rows file of this version"));
        }
        let mut seen = Extent::default();
        let mut body = Vec::new();
        while seen.bytes < extent.bytes {
            let (mut length, mut crc) = ([0; 4], [0; 4]);
            reader.read_exact(&mut length).map_err(short)?;
            reader.read_exact(&mut crc).map_err(short)?;
            let (length, crc) = (u32::from_be_bytes(length) as usize, u32::from_be_bytes(crc));
            if seen.start() + (HEADER + length) as u64 > extent.bytes {
                return Err(self.damaged("a frame reaches beyond the end"));
            }
            body.resize(length, 0);
            reader.read_exact(&mut body).map_err(short)?;
            if crc32fast::hash(&body) != crc {
                return Err(self.damaged(&format!("a wrong checksum at byte {}", seen.start())));
            }
            seen = seen.and(HEADER + length, crc);
            let mut rest = body.as_slice();
            while !rest.is_empty() {
                let ((space, key, record), behind) = postcard::take_from_bytes(rest)
                    .map_err(|error| self.damaged(&error.to_string()))?;
                row(space, key, record);
                rest = behind;
            }
        }
        if seen != extent {
            return Err(self.damaged("its frames are not those that were written"));
        }
        Ok(())
    }

    /// Writes rows after `extent`, and returns the new extent once they are on disk.
    pub(super) fn append(
        &mut self,
        extent: Extent,
        rows: impl Iterator<Item = (Space, Key, Option<Record>)>,
    ) -> Result<Extent, CheckpointError> {
        let mut written = extent;
        let mut synced = extent.bytes;
        let mut frame = vec![0; HEADER];
        let mut rows = rows.peekable();
        while let Some(row) = rows.next() {
            postcard::to_extend(&row, &mut frame)
                .map_err(|error| self.damaged(&error.to_string()))?;
            if frame.len() < FRAME_BYTES && rows.peek().is_some() {
                continue;
            }
            let body = &frame[HEADER..];
            let length = u32::try_from(body.len())
                .map_err(|_| self.damaged("a row that is too long for a frame"))?;
            let crc = crc32fast::hash(body);
            frame[..4].copy_from_slice(&length.to_be_bytes());
            frame[4..HEADER].copy_from_slice(&crc.to_be_bytes());
            self.file.write_all_at(&frame, written.start())?;
            written = written.and(frame.len(), crc);
            frame.truncate(HEADER);
            if written.bytes - synced > SYNC_BYTES {
                self.file.sync_data()?;
                synced = written.bytes;
            }
        }
        self.file.sync_data()?;
        Ok(written)
    }

    fn damaged(&self, reason: &str) -> CheckpointError {
        CheckpointError::Rows { file: self.path.clone(), reason: reason.to_owned() }
    }
}
