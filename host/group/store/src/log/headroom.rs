//! Allocates the log's disk blocks ahead of its appends. A failed append stops the member, while a failed allocation
//! does not.

use std::fs::File;
use std::io;
use std::path::PathBuf;

use parking_lot::Mutex;
use rustix::fs::{FallocateFlags, fallocate};
use tokio::sync::Notify;

use super::inventory;
use crate::reserve;

/// How many bytes are allocated beyond the end of the newest log file. The allocation is extended when half of that is
/// used.
const AHEAD: u64 = 1 << 20;
/// The most bytes that the log writes for an entry in addition to its payload.
const FRAMING: u64 = 160;
/// Within this many bytes of a log file's size limit, each append makes sure that the disk has room for the next file.
const NEAR_END: u64 = 8 << 10;

pub(super) struct Headroom {
    dir: PathBuf,
    file_bytes: u64,
    /// How many more bytes may be appended before the disk space is checked again.
    allowance: Mutex<u64>,
    pub(super) disk_is_full: Notify,
}

impl Headroom {
    pub(super) fn new(dir: PathBuf, file_bytes: u64) -> Self {
        Self { dir, file_bytes, allowance: Mutex::new(0), disk_is_full: Notify::new() }
    }

    /// Makes sure that disk space is allocated for a record with a payload of this size.
    pub(super) fn prepare(&self, payload: u64) {
        let (mut allowance, bytes) = (self.allowance.lock(), payload + FRAMING);
        // If the file system cannot allocate ahead, the append itself finds out whether there is room.
        *allowance = allowance
            .checked_sub(bytes)
            .unwrap_or_else(|| self.allocate(bytes).unwrap_or(AHEAD / 2));
    }

    /// Allocates disk space for a record of this size and beyond. Returns how many more bytes may be appended after the
    /// record.
    fn allocate(&self, bytes: u64) -> io::Result<u64> {
        let newest = inventory::list(&self.dir)?.pop().ok_or(io::ErrorKind::NotFound)?;
        let file = File::options().write(true).open(inventory::path_of(&self.dir, newest.start))?;
        let rest = self.file_bytes.saturating_sub(newest.bytes + bytes);
        while let Err(error) =
            fallocate(&file, FallocateFlags::KEEP_SIZE, newest.bytes, bytes + rest.min(AHEAD))
        {
            if !reserve::is_full(&error.into()) || !reserve::draw(&self.dir, AHEAD / 4) {
                return Err(error.into());
            }
            self.disk_is_full.notify_one();
        }
        if rest <= NEAR_END {
            reserve::provide(&self.dir, bytes);
        }
        Ok(rest.saturating_sub(NEAR_END).min(AHEAD / 2))
    }
}
