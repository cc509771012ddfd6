//! The checkpoint: a copy of the state on disk, a little behind the log.
//!
//! Reads never use it. A background thread ([`thread`]) writes the changes about once a second. Entries
//! that a durable checkpoint covers may be purged from the log; a restart replays the log from there.
//!
//! The checkpoint has two parts. Changed rows are appended to a *rows file* ([`rows`]), which is rewritten from the
//! state when more of it is stale than live. The *catalogue* ([`catalogue`], in sled) says in one durable step which
//! rows file is valid, up to which byte, and which log entry it reflects. Anything else in the directory is left over
//! from a crash and is ignored.

mod catalogue;
mod error;
mod load;
mod rows;
mod thread;

use std::fs::File;
use std::path::{Path, PathBuf};

use self::catalogue::{Catalogue, CatalogueEntry};
pub use self::error::CheckpointError;
use self::rows::{Extent, RowsFile};
pub use self::thread::{CheckpointMetrics, Checkpointer};
use crate::files::copy_directory;
use crate::raft::LogId;
use crate::replay::VoidOps;
use crate::state::{Changes, State};
use crate::types::{Record, Space};

/// A rows file may grow by this much beyond twice the live data before it is rewritten.
const SLACK: u64 = 1 << 20;

const CATALOGUE: &str = "catalogue";
const ROWS: &str = "rows-";
const DAMAGED: &str = "damaged-";

/// An open checkpoint: the on-disk copy of the store's state.
pub struct Checkpoint {
    root: PathBuf,
    catalogue: Catalogue,
    rows: RowsFile,
    entry: CatalogueEntry,
    /// Whether a failed write of the checkpoint's metadata may have reached the disk anyway, so that the metadata there
    /// is newer than `entry`.
    is_in_doubt: bool,
}

impl Checkpoint {
    /// Opens the checkpoint in `root` (created if it does not exist) and reads the state that it holds.
    ///
    /// # Errors
    /// [`CheckpointError::Io`] says nothing about the data; any other error means that the checkpoint is damaged.
    pub fn open(root: &Path) -> Result<(Self, State), CheckpointError> {
        std::fs::create_dir_all(root)?;
        let catalogue = Catalogue::open(&root.join(CATALOGUE))?;
        let ((rows, mut state), entry) = match catalogue.read()? {
            Some(entry) => (load::load(&rows_path(root, entry.file), entry.extent)?, entry),
            None => {
                // Make sure that the checkpoint is really new: sled also opens an empty store if its files are missing
                // or unreadable.
                for path in entries(root, ROWS)? {
                    if RowsFile::has_rows(&path)? {
                        let reason = format!("it is empty, though {} has rows", path.display());
                        return Err(CheckpointError::Catalogue(reason));
                    }
                }
                let rows = RowsFile::create(&rows_path(root, 1))?;
                File::open(root)?.sync_all()?;
                let entry = CatalogueEntry { file: 1, ..CatalogueEntry::default() };
                catalogue.write(&entry)?;
                ((rows, State::default()), entry)
            }
        };
        state.applied = entry.applied;
        state.membership = entry.membership.clone().into();
        let checkpoint =
            Self { root: root.to_path_buf(), catalogue, rows, entry, is_in_doubt: false };
        checkpoint.remove_others()?;
        Ok((checkpoint, state))
    }

    /// The last log entry that the checkpoint in `root` reflects, if the checkpoint is intact. Nothing is written to
    /// the checkpoint's disk: sled opens a copy of the catalogue elsewhere.
    pub fn peek(root: &Path) -> Option<LogId> {
        read_rows(root, |_, _, _| ()).ok()?
    }

    /// The state in the checkpoint in `root`, which a running daemon may have open. The users' keys have no values, so
    /// that this needs little memory beside that daemon.
    pub fn read_documents(root: &Path) -> Result<State, CheckpointError> {
        let mut state = State::default();
        state.applied = read_rows(root, |space, key, mut record| {
            if let (Space::User, Some(record)) = (space, &mut record) {
                record.value.clear();
            }
            state.set(space, key.into(), record);
        })?;
        Ok(state)
    }

    /// Moves a damaged checkpoint into a new directory in `root`, and returns that directory.
    pub fn set_aside(root: &Path) -> std::io::Result<PathBuf> {
        let damaged = (1u32..)
            .map(|n| root.join(format!("{DAMAGED}{n}")))
            .find(|path| !path.exists())
            .unwrap_or_else(|| root.join(DAMAGED));
        std::fs::create_dir_all(&damaged)?;
        for prefix in [CATALOGUE, ROWS] {
            for path in entries(root, prefix)? {
                if let Some(name) = path.file_name() {
                    std::fs::rename(&path, damaged.join(name))?;
                }
            }
        }
        File::open(root)?.sync_all()?;
        Ok(damaged)
    }

    /// The last log entry that the checkpoint reflects.
    pub(crate) fn applied(&self) -> Option<LogId> {
        self.entry.applied
    }

    /// The recent write operations that changed no key, up to the checkpoint's last log entry. Examples are a
    /// transaction whose condition failed, and a delete that found no key. They are stored because the Raft log alone
    /// does not show these outcomes. `None` if an older daemon wrote the checkpoint.
    pub(crate) fn void_ops(&self) -> Option<VoidOps> {
        self.catalogue.void_ops(self.entry.applied)
    }

    /// Whether the checkpoint's append-only data file needs a [`rewrite`](Self::rewrite): appending `changed_bytes`
    /// would make it larger than twice the live data plus `SLACK`.
    pub(crate) fn is_stale(&self, live_bytes: u64, changed_bytes: u64) -> bool {
        self.entry.extent.bytes + changed_bytes > 2 * live_bytes + SLACK
    }

    /// Appends what changed since the last commit or rewrite; returns when it is on disk. After an error
    /// the changes have to be committed again.
    pub(crate) fn commit(&mut self, changes: &Changes) -> Result<(), CheckpointError> {
        self.withdraw_doubtful_entry()?;
        let rows =
            changes.rows.iter().map(|((space, key), record)| (*space, key.clone(), record.clone()));
        let extent = self.rows.append(self.entry.extent, rows)?;
        self.enter(CatalogueEntry {
            file: self.entry.file,
            extent,
            applied: changes.applied,
            membership: changes.membership.clone(),
        })
    }

    /// Writes all of `state` into a new rows file, which replaces the old one.
    ///
    /// # Errors
    /// When the rows file or the catalogue cannot be written.
    pub fn rewrite(&mut self, state: &State) -> Result<(), CheckpointError> {
        self.withdraw_doubtful_entry()?;
        let number = self.entry.file + 1;
        let mut rows = RowsFile::create(&rows_path(&self.root, number))?;
        let all = state.iter().map(|(space, key, record)| (space, key, Some(record)));
        let extent = rows.append(Extent::default(), all)?;
        File::open(&self.root)?.sync_all()?;
        self.enter(CatalogueEntry {
            file: number,
            extent,
            applied: state.applied,
            membership: (*state.membership).clone(),
        })?;
        self.rows = rows;
        self.remove_others()
    }

    /// Writes `entry` as the checkpoint's metadata. This is the commit point: the metadata says which data file is
    /// current, and how much of it is valid.
    fn enter(&mut self, entry: CatalogueEntry) -> Result<(), CheckpointError> {
        self.is_in_doubt = true;
        self.catalogue.write(&entry)?;
        (self.entry, self.is_in_doubt) = (entry, false);
        Ok(())
    }

    /// Writes the checkpoint's previous metadata again if the last metadata write failed. That failed write may still
    /// have reached the disk. It points to data that the next commit overwrites. Without this step, a crash could leave
    /// a corrupt checkpoint.
    fn withdraw_doubtful_entry(&mut self) -> Result<(), CheckpointError> {
        if self.is_in_doubt {
            self.enter(self.entry.clone())?;
        }
        Ok(())
    }

    /// Removes all rows files but the valid one.
    fn remove_others(&self) -> Result<(), CheckpointError> {
        let current = rows_path(&self.root, self.entry.file);
        for path in entries(&self.root, ROWS)? {
            if path != current {
                std::fs::remove_file(path)?;
            }
        }
        Ok(())
    }
}

/// Passes each row of the checkpoint in `root` to `row`, and returns the last log entry that they reflect. It opens a
/// copy of the catalogue, since sled locks and changes what it opens.
fn read_rows(
    root: &Path,
    row: impl FnMut(Space, &str, Option<Record>),
) -> Result<Option<LogId>, CheckpointError> {
    let read_copy = |place: &Path| {
        let copy = tempfile::tempdir_in(place)?;
        copy_directory(&root.join(CATALOGUE), copy.path())?;
        Catalogue::open(copy.path())?.read()
    };
    let entry = read_copy(&std::env::temp_dir()).or_else(|_| read_copy(Path::new("/dev/shm")))?;
    let entry = entry.ok_or_else(|| CheckpointError::Catalogue("it is empty".into()))?;
    RowsFile::open(&rows_path(root, entry.file), entry.extent, row)?;
    Ok(entry.applied)
}

fn rows_path(root: &Path, number: u64) -> PathBuf {
    root.join(format!("{ROWS}{number:06}"))
}

/// The paths in `root` whose names begin with `prefix`.
fn entries(root: &Path, prefix: &str) -> std::io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(root)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with(prefix) {
            found.push(entry.path());
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests;
