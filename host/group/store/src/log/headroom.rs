//! Allocates the blocks of the log ahead of its appends. A failed append ends the member, and a failed allocation does not.

use std::fs::File;
use std::io;
use std::path::PathBuf;

use parking_lot::Mutex;
use rustix::fs::{FallocateFlags, fallocate};
use tokio::sync::Notify;

use super::inventory;
use crate::reserve;

/// How far the newest file is allocated beyond its end. It is extended when half of that is used.
const AHEAD: u64 = 1 << 20;
/// The most that the log writes for an entry beside its payload.
const FRAMING: u64 = 160;
/// From this distance to the end of a file on, each append makes sure that the next file can begin.
const NEAR_END: u64 = 8 << 10;

pub(super) struct Headroom {
    dir: PathBuf,
    file_bytes: u64,
    /// How many bytes may be appended without a look at the disk.
    allowance: Mutex<u64>,
    pub(super) disk_is_full: Notify,
}

impl Headroom {
    pub(super) fn new(dir: PathBuf, file_bytes: u64) -> Self {
        Self { dir, file_bytes, allowance: Mutex::new(0), disk_is_full: Notify::new() }
    }

    /// Prepares the append of a record with a payload of this size.
    pub(super) fn prepare(&self, payload: u64) {
        let (mut allowance, bytes) = (self.allowance.lock(), payload + FRAMING);
        // If the file system cannot allocate ahead, the append itself finds out whether there is room.
        *allowance = allowance
            .checked_sub(bytes)
            .unwrap_or_else(|| self.allocate(bytes).unwrap_or(AHEAD / 2));
    }

    /// Returns the allowance after a record of this size.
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
