//! Backups: everything in the store as of one revision, in a file with checksums that reveal any damage.
//!
//! * `format`: what a backup consists of.
//! * `write`: [`Backup`] makes a backup, part by part, while writes go on. `file` writes it to disk.
//! * `read`: [`Reader`] checks a backup and returns its rows.
//! * `automatic`: [`Backups`] writes backups at regular intervals, and `directory` keeps the newest.
//!
//! A new group is founded on the rows of a backup by [`portolan_consensus::Restoration`].

#![forbid(unsafe_code)]

mod automatic;
mod directory;
mod file;
mod format;
mod read;
mod write;

pub use automatic::{BackupFailure, BackupOptions, Backups};
pub use file::BackupFile;
pub use format::{Header, attachment};
pub use read::{BackupError, Reader, Summary, read_file};
pub use write::Backup;

#[cfg(test)]
mod tests;
