//! Writing a backup to a file.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use portolan_consensus::files::{create_unfinished, sync_parent};

use crate::read::{BackupError, Summary, read_file};

/// Written data is fsynced after this many bytes, because a single large fsync would delay the fsync of the Raft log.
const SYNC_BYTES: u64 = 8 << 20;

/// A backup file that is being written under a temporary name. It replaces the file at its final path only once it is
/// complete and on disk. An unfinished file is removed on drop.
#[derive(Debug)]
pub struct BackupFile {
    file: File,
    /// The file's temporary path while it is being written.
    temporary: PathBuf,
    path: PathBuf,
    unsynced: u64,
}

impl BackupFile {
    /// Creates the temporary file, which only its owner can read.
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

    /// Reads the whole file back, and renames it to its final path if it is a complete backup.
    ///
    /// # Errors
    /// Any I/O error, or an error that says why the backup is invalid.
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
        // Removing the temporary file fails harmlessly for a finished backup, whose file has been renamed.
        let _ = fs::remove_file(&self.temporary);
    }
}
