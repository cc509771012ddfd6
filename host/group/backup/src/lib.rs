//! Backups: everything in the store as of one revision, in a file that notices its own damage.
//!
//! * `format`: what a backup consists of.
//! * `write`: [`Backup`] makes one, part by part, while writes go on. `file` puts it on a disk.
//! * `read`: [`Reader`] checks one and returns its rows.
//! * `automatic`: [`Backups`] writes one again and again, and `directory` keeps the newest.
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
