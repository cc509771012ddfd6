//! A file in the data directory whose space the member uses when another program has filled the disk.
//!
//! The member frees only as much of its reserve file as it is about to write, because the program that filled the disk
//! would take the rest.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;

use rustix::fs::{FallocateFlags, fallocate};

use crate::machine::size_and_free;

const NAME: &str = "portolan.reserve";
/// The full size in bytes of the file that reserves emergency disk space.
pub const BYTES: u64 = 8 << 20;
/// The space that a file system may need for its own metadata with each write.
const OVERHEAD: u64 = 64 << 10;

/// Whether an error says that the disk or the quota is full.
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

/// How many bytes are left in a data directory's file that reserves emergency disk space.
pub fn left(data: &Path) -> u64 {
    fs::metadata(data.join(NAME)).map_or(0, |it| it.len())
}

/// Grows the file that reserves emergency disk space back to its full size, but only if at least `BYTES` stay free
/// afterwards. On a file system without `fallocate`, no space is reserved.
pub fn refill(data: &Path) -> io::Result<()> {
    let missing = BYTES.saturating_sub(left(data));
    if missing > 0 && size_and_free(data)?.1 >= missing + BYTES {
        let file =
            File::options().write(true).create(true).truncate(false).open(data.join(NAME))?;
        fallocate(file, FallocateFlags::empty(), 0, BYTES)?;
    }
    Ok(())
}

/// Shrinks the file that reserves emergency disk space, to free `bytes` for `dir`, which is a data directory or
/// directly in one. Returns whether any reserved space was left.
pub fn draw(dir: &Path, bytes: u64) -> bool {
    let Some(data) = dir.ancestors().take(2).find(|it| left(it) > 0) else { return false };
    let rest = left(data).saturating_sub(bytes + OVERHEAD);
    // Sync the file, because the freed blocks can be reused only once the truncation is on disk.
    let drawn = File::options()
        .write(true)
        .open(data.join(NAME))
        .and_then(|file| file.set_len(rest).and(file.sync_all()));
    tracing::warn!(left = rest, "the disk is full; this member uses its reserve");
    drawn.is_ok()
}

/// By how many bytes the free space in `dir` falls short of what a write needs.
pub fn shortfall(dir: &Path, bytes: u64) -> u64 {
    size_and_free(dir).map_or(0, |(_, free)| (bytes + OVERHEAD).saturating_sub(free))
}

/// Prepares for a write of `bytes` that must not fail. If the disk lacks room for it, frees some of the reserved
/// emergency space.
pub fn provide(dir: &Path, bytes: u64) {
    if let missing @ 1.. = shortfall(dir, bytes) {
        draw(dir, missing);
    }
}
