//! One disk budget for all files that a member writes. The store comes first, and backups and plugins get the space
//! that it leaves.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use portolan_store::machine::{MIN_FREE_BYTES, size_and_free};
use portolan_store::reserve;
use portolan_types::{Message, ToMessage as _, message};

use super::room::{DiskRoom, PLENTY, space_for};

/// A function that lists files which may be removed to free space, least important first.
type Expendables = Box<dyn Fn() -> Vec<PathBuf> + Send + Sync>;

/// The budget for the space on a member's disk. All methods do blocking I/O.
pub struct DiskBudget {
    data: PathBuf,
    /// The directories of the log and the checkpoint.
    store: [PathBuf; 2],
    /// The bytes of live data, as of about a second ago.
    live: AtomicU64,
    expendables: Mutex<Vec<Expendables>>,
    /// The path of a file that is still being written to replace an older file, and the size of that older file.
    replacement: Mutex<Option<(PathBuf, u64)>>,
}

fn size_of(file: &Path) -> u64 {
    fs::metadata(file).map_or(0, |it| it.len())
}

fn device_of(path: &Path) -> Option<u64> {
    Some(fs::metadata(path).ok()?.dev())
}

impl DiskBudget {
    pub(crate) fn new(data: PathBuf, store: [PathBuf; 2]) -> Self {
        Self {
            data,
            store,
            live: 0.into(),
            expendables: Mutex::default(),
            replacement: Mutex::default(),
        }
    }

    /// Registers a list of files that may be removed when their space is needed. Files of earlier lists are removed
    /// first.
    pub fn may_remove(&self, list: impl Fn() -> Vec<PathBuf> + Send + Sync + 'static) {
        self.expendables.lock().push(Box::new(list));
    }

    /// Notes that the file `unfinished`, which is still being written, will replace an old file of `bytes`. Up to that
    /// much of its size counts as free space, because deleting the old file will give the space back.
    pub fn expect_replacement(&self, unfinished: PathBuf, bytes: u64) {
        let is_here = unfinished.parent().and_then(device_of) == device_of(&self.data);
        *self.replacement.lock() = is_here.then_some((unfinished, bytes));
    }

    fn expendables_beside(&self, dir: &Path) -> Vec<(PathBuf, u64)> {
        let (files, device) = (
            Vec::from_iter(self.expendables.lock().iter().flat_map(|list| list())),
            device_of(dir),
        );
        files
            .into_iter()
            .filter(|it| device_of(it) == device)
            .map(|it| {
                let bytes = size_of(&it);
                (it, bytes)
            })
            .collect()
    }

    fn measure(&self) -> io::Result<DiskRoom> {
        let files = self.store.iter().flat_map(fs::read_dir).flatten().flatten();
        let used = files.flat_map(|it| it.metadata()).map(|it| it.len()).sum::<u64>()
            + reserve::left(&self.data);
        let (total, free) = size_and_free(&self.data)?;
        let replaced =
            self.replacement.lock().as_ref().map_or(0, |(file, bytes)| size_of(file).min(*bytes));
        Ok(DiskRoom { total, free, used, expendable: replaced })
    }

    /// Removes expendable files if the store needs their space, refills the file that reserves emergency disk space,
    /// and returns the disk usage.
    pub(crate) fn settle(&self, live: u64) -> io::Result<DiskRoom> {
        self.live.store(live, Ordering::Relaxed);
        // Ignore a failure to refill the file that reserves emergency disk space, because a member also works without
        // that file.
        let _ = reserve::refill(&self.data);
        let (room, needed) = (self.measure()?, space_for(live));
        if room.free > PLENTY + 2 * needed {
            return Ok(room);
        }
        let missing = needed
            .saturating_sub(room.free + room.used + room.expendable)
            .max((2 * reserve::BYTES).saturating_sub(room.free));
        let kept = remove(self.expendables_beside(&self.data), missing);
        let room = self.measure()?;
        Ok(DiskRoom { expendable: room.expendable + kept, ..room })
    }

    /// How many more bytes of disk space `dir` would need for a new file of `bytes` bytes that replaces a file of
    /// `replaced` bytes.
    fn shortfall(&self, dir: &Path, bytes: u64, replaced: u64) -> io::Result<u64> {
        if device_of(dir) != device_of(&self.data) {
            return Ok((bytes + MIN_FREE_BYTES as u64).saturating_sub(size_and_free(dir)?.1));
        }
        let (room, live) = (self.measure()?, self.live.load(Ordering::Relaxed));
        let afterwards = (space_for(live) + bytes).saturating_sub(room.free + room.used + replaced);
        // While the new file of `bytes` bytes is being written, the disk must also have room to rewrite the checkpoint
        // (the store's on-disk copy of its state).
        let meanwhile = (bytes + live + 2 * reserve::BYTES).saturating_sub(room.free);
        Ok(afterwards.max(meanwhile))
    }

    /// Whether a file fits into `dir` without removing other files.
    pub fn has_room(&self, dir: &Path, bytes: u64) -> bool {
        self.shortfall(dir, bytes, 0).is_ok_and(|it| it == 0)
    }

    /// Removes expendable files until a new file of `bytes` fits into `dir`. The new file replaces one of `replaced`
    /// bytes.
    ///
    /// # Errors
    /// If removing all expendable files would not free enough space. Nothing is removed then.
    pub fn make_room(&self, dir: &Path, bytes: u64, replaced: u64) -> Result<(), Message> {
        let missing = self.shortfall(dir, bytes, replaced).map_err(|error| error.to_message())?;
        let files = self.expendables_beside(dir);
        if let missing @ 1.. = missing.saturating_sub(files.iter().map(|it| it.1).sum()) {
            return Err(message!(
                "group-disk-lacks-room",
                "the disk of {dir} is {mebibytes} MiB too small for that, beside the room that the member needs for its work",
                dir = dir.display(),
                mebibytes = missing.div_ceil(1 << 20)
            ));
        }
        remove(files, missing);
        Ok(())
    }
}

/// Removes files from the start of the list until `missing` bytes are freed. Returns the total size of the remaining
/// files.
fn remove(files: Vec<(PathBuf, u64)>, mut missing: u64) -> u64 {
    let mut kept = 0;
    for (file, bytes) in files {
        if missing == 0 {
            kept += bytes;
        } else if fs::remove_file(&file).is_ok() {
            tracing::warn!(file = %file.display(), "removed to make room on the disk");
            missing = missing.saturating_sub(bytes);
            let _ = crate::files::sync_parent(&file);
        }
    }
    kept
}
