//! The checkpoint's catalogue: one entry in sled that says which rows are valid, replaced in one durable step.
//!
//! sled's own `flush` does not wait for the disk on Linux (it issues `sync_file_range`), so every
//! change ends with an `fsync` of its files and their directory.

use std::fs::{self, File};
use std::io;
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::error::CheckpointError;
use super::rows::Extent;
use crate::machine;
use crate::raft::{LogId, StoredMembership};
use crate::replay::VoidOps;

const KEY: &[u8] = b"checkpoint";
/// The sled key of a list of recent writes that had no effect, for example because their precondition failed. Older
/// daemons do not update the list. So it records the log entry up to which it is valid.
const VOID_KEY: &[u8] = b"void-ops";
const VERSION: u8 = 1;
/// The size of sled's page cache. It is small, because sled holds only the one entry that says which of the
/// checkpoint's rows are valid.
const CACHE_BYTES: u64 = 1 << 20;

/// The checkpoint's metadata, as kept in sled: which rows are valid, and which log entry they reflect.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CatalogueEntry {
    /// The number in the name of the file that holds the checkpoint's rows.
    pub file: u64,
    /// The valid part of the file that holds the checkpoint's rows.
    pub extent: Extent,
    /// The last log entry that the checkpoint reflects.
    pub applied: Option<LogId>,
    /// The membership as of the checkpoint's last log entry.
    pub membership: StoredMembership,
}

#[derive(Serialize, Deserialize)]
struct CatalogueRecord {
    version: u8,
    entry: CatalogueEntry,
}

pub(super) struct Catalogue {
    db: sled::Db,
    dir: PathBuf,
}

impl Catalogue {
    pub(super) fn open(dir: &Path) -> Result<Self, CheckpointError> {
        remove_unfinished(dir)?;
        let config = sled::Config::new()
            .path(dir)
            .cache_capacity(CACHE_BYTES)
            .mode(sled::Mode::LowSpace)
            // Disable sled's background flushes: only `write` flushes.
            .flush_every_ms(None);
        // Catch panics: sled panics, instead of returning an error, on some kinds of damage and some system errors.
        let db = match std::panic::catch_unwind(AssertUnwindSafe(|| config.open())) {
            Ok(opened) => opened?,
            Err(_) => {
                machine::probe(dir, machine::MIN_FREE_BYTES)?;
                return Err(CheckpointError::Catalogue("it cannot be opened".into()));
            }
        };
        Ok(Self { db, dir: dir.to_path_buf() })
    }

    /// Reads the entry that says which of the checkpoint's rows are valid; `None` if none was written yet.
    pub(super) fn read(&self) -> Result<Option<CatalogueEntry>, CheckpointError> {
        let Some(bytes) = self.db.get(KEY)? else {
            return Ok(None);
        };
        let stored: CatalogueRecord = postcard::from_bytes(&bytes)
            .map_err(|error| CheckpointError::Catalogue(error.to_string()))?;
        if stored.version != VERSION {
            return Err(CheckpointError::Catalogue(format!(
                "version {}, this daemon reads version {VERSION}",
                stored.version
            )));
        }
        Ok(Some(stored.entry))
    }

    /// Reads the stored list of recent writes that changed nothing, such as failed transactions. Returns `None` if the
    /// list is missing, or was saved before the log entry `applied` and so may be incomplete.
    pub(super) fn void_ops(&self, applied: Option<LogId>) -> Option<VoidOps> {
        let bytes = self.db.get(VOID_KEY).ok()??;
        let (noted_at, void): (Option<LogId>, _) = postcard::from_bytes(&bytes).ok()?;
        (noted_at >= applied).then_some(void)
    }

    /// Saves the list of recent writes that changed nothing. The change history for watchers is rebuilt from the Raft
    /// log, and must skip these writes. The list reaches the disk with the next write of the checkpoint's metadata.
    pub(super) fn note_void_ops(
        &self,
        applied: Option<LogId>,
        void: &VoidOps,
    ) -> Result<(), CheckpointError> {
        let bytes = postcard::to_vec(&(applied, void))
            .map_err(|error| CheckpointError::Catalogue(error.to_string()))?;
        self.db.insert(VOID_KEY, bytes)?;
        Ok(())
    }

    /// Replaces the entry that says which of the checkpoint's rows are valid, and returns when it is on disk.
    pub(super) fn write(&self, entry: &CatalogueEntry) -> Result<(), CheckpointError> {
        let stored = CatalogueRecord { version: VERSION, entry: entry.clone() };
        let bytes = postcard::to_vec(&stored)
            .map_err(|error| CheckpointError::Catalogue(error.to_string()))?;
        self.db.insert(KEY, bytes)?;
        self.db.flush()?;
        sync_tree(&self.dir)?;
        Ok(())
    }
}

impl From<sled::Error> for CheckpointError {
    fn from(error: sled::Error) -> Self {
        match error {
            // sled reports an I/O error of kind `Other` when another process has locked the file, so that kind is no
            // sign of damage.
            sled::Error::Io(error)
                if error.kind() == io::ErrorKind::Other || !machine::is_damage(&error) =>
            {
                CheckpointError::Io(error)
            }
            error => CheckpointError::Catalogue(error.to_string()),
        }
    }
}

/// Removes files that sled was writing when a crash or a full disk interrupted it. sled takes such a file
/// for its newest one, finds it damaged, and refuses to open.
fn remove_unfinished(dir: &Path) -> io::Result<()> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        let path = entry?.path();
        if path.extension().is_some_and(|end| end == "generating") {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

/// Fsyncs a directory tree: the files and subdirectories first, then the directory itself.
fn sync_tree(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        if kind.is_dir() {
            sync_tree(&entry.path())?;
        } else if kind.is_file() {
            match File::open(entry.path()) {
                Ok(file) => file.sync_all()?,
                // A file may be gone already, because sled deletes files in the background.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
    }
    File::open(dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{Command, Payload, Vote};
    use crate::{Revision, Space, Txn};

    /// A fixture: an encoded `VoidOps` (the list of writes that changed nothing) in the format of feature level 2. It
    /// was saved at log entry 9 (leader 1, term 2), covers the entries after 7, and lists only operation 1 of entry 8.
    const VOID_OPS: &[u8] = &[1, 2, 1, 9, 7, 1, 8, 1];

    #[test]
    fn void_operations_of_level_2_are_read_unless_the_checkpoint_is_newer() {
        let home = tempfile::tempdir().unwrap();
        let catalogue = Catalogue::open(home.path()).unwrap();
        catalogue.db.insert("void-ops", VOID_OPS).unwrap();
        let id = |index| LogId::new(Vote::new(2, 1).leader_id, index);
        assert_eq!(catalogue.void_ops(Some(id(10))), None);

        let txn = Txn::new().delete(Space::User, "a").delete(Space::User, "b");
        let entry = |index| {
            let payload = Payload::Normal(Command(txn.clone().into()));
            Some(crate::raft::Entry { log_id: id(index), payload })
        };
        let void = catalogue.void_ops(Some(id(9))).unwrap();
        let (events, _) = void.replay(Revision(9), &entry);
        let events = Vec::from_iter(events.iter().map(|it| (it.revision.0, &*it.key)));
        assert_eq!(events, [(8, "a"), (9, "a"), (9, "b")]);
    }
}
