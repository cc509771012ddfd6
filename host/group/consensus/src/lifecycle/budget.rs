//! One budget for all that a member writes. The store comes first, and backups and plugins get the room that it leaves.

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

/// Lists files that the member can do without, those first that it misses least.
type Expendables = Box<dyn Fn() -> Vec<PathBuf> + Send + Sync>;

/// The room on a member's disk. All methods block as long as the disk does.
pub struct DiskBudget {
    data: PathBuf,
    /// The directories of the log and the checkpoint.
    store: [PathBuf; 2],
    /// The bytes of live data, as of about a second ago.
    live: AtomicU64,
    expendables: Mutex<Vec<Expendables>>,
    /// The file that is being written in place of another, and that one's size.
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

    /// Has the files that `list` returns removed when their room is needed, after those of earlier lists.
    pub fn may_remove(&self, list: impl Fn() -> Vec<PathBuf> + Send + Sync + 'static) {
        self.expendables.lock().push(Box::new(list));
    }

    /// Counts the first `bytes` of an unfinished file as free, because it makes a file of that size expendable.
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

    /// Removes the files whose room the store needs, keeps the reserve whole, and returns the room.
    pub(crate) fn settle(&self, live: u64) -> io::Result<DiskRoom> {
        self.live.store(live, Ordering::Relaxed);
        // A member also works without a reserve.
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

    /// By how many bytes the room in `dir` falls short for a new file, after which `replaced` bytes are expendable.
    fn shortfall(&self, dir: &Path, bytes: u64, replaced: u64) -> io::Result<u64> {
        if device_of(dir) != device_of(&self.data) {
            return Ok((bytes + MIN_FREE_BYTES as u64).saturating_sub(size_and_free(dir)?.1));
        }
        let (room, live) = (self.measure()?, self.live.load(Ordering::Relaxed));
        let afterwards = (space_for(live) + bytes).saturating_sub(room.free + room.used + replaced);
        // The checkpoint may be rewritten while the file is written.
        let meanwhile = (bytes + live + 2 * reserve::BYTES).saturating_sub(room.free);
        Ok(afterwards.max(meanwhile))
    }

    /// Whether a file fits into `dir` without the removal of others.
    pub fn has_room(&self, dir: &Path, bytes: u64) -> bool {
        self.shortfall(dir, bytes, 0).is_ok_and(|it| it == 0)
    }

    /// Removes expendable files until a new one fits into `dir`. It takes the place of one with `replaced` bytes.
    ///
    /// # Errors
    /// If that would not be enough. Nothing is removed then.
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

/// Removes the first files until `missing` bytes are free. Returns the size of the rest.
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
