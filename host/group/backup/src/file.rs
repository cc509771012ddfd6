//! Writing a backup to a file.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use portolan_consensus::files::{create_unfinished, sync_parent};

use crate::read::{BackupError, Summary, read_file};

/// Written data is fsynced after this many bytes: a single large fsync would delay that of the Raft log.
const SYNC_BYTES: u64 = 8 << 20;

/// A backup file that is being written. It gets its name once it is whole and on the disk; a file of that name
/// stays as it is until then. An unfinished one is removed.
#[derive(Debug)]
pub struct BackupFile {
    file: File,
    /// Its name while it is written.
    temporary: PathBuf,
    path: PathBuf,
    unsynced: u64,
}

impl BackupFile {
    /// Begins a file that only its owner can read.
    pub fn create(path: &Path) -> io::Result<Self> {
        let (file, temporary) = create_unfinished(path, 0o600)?;
        Ok(Self { file, temporary, path: path.to_owned(), unsynced: 0 })
    }

    /// Writes the next bytes.
    pub fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all(bytes)?;
        self.unsynced += bytes.len() as u64;
        if self.unsynced > SYNC_BYTES {
            self.file.sync_data()?;
            self.unsynced = 0;
        }
        Ok(())
    }

    /// Reads the whole file back, and gives it its name if it is a whole backup.
    ///
    /// # Errors
    /// The system's, or what is wrong with the backup.
    pub fn finish(self) -> Result<Summary, BackupError> {
        self.file.sync_all()?;
        let summary = read_file(&self.temporary, |_, _, _| ())?;
        fs::rename(&self.temporary, &self.path)?;
        sync_parent(&self.path)?;
        Ok(summary)
    }
}

impl Drop for BackupFile {
    fn drop(&mut self) {
        // A finished file does not have this name any more.
        let _ = fs::remove_file(&self.temporary);
    }
}
