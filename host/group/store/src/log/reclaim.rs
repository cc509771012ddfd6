//! Frees space in a log whose disk is too full to open it.
//!
//! A normal purge begins by writing a purge record, but a full disk has no room for it. So the oldest log file is
//! renamed to a marker, whose name says how far to purge. Then the purged files are removed. The record is written when
//! the log is next opened, even after a crash in between.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use raft_log::api::raft_log_writer::RaftLogWriter as _;
use raft_log::codeq::Decode as _;
use raft_log::{RaftLog, RaftLogRecord, WALRecord};

use super::codec::StoredLogId;
use super::flush::LogTypes;
use super::inventory;
use crate::files::sync_parent;
use crate::raft::LogId;

/// The name prefix of a marker file, which records that old Raft log entries are still to be purged. The rest of the
/// name is the id of the last entry to purge. The file lies beside the log's directory.
const MARKER: &str = "purge-";

/// Removes the log files in `dir` that have only entries up to `covered`, which a durable checkpoint has. Returns the
/// number of bytes freed.
///
/// # Errors
/// Any I/O error.
pub fn reclaim(dir: &Path, covered: LogId) -> io::Result<u64> {
    let name = hex::encode(postcard::to_vec(&covered).map_err(io::Error::other)?);
    let marker = dir.with_file_name(format!("{MARKER}{name}"));
    let (files, mut freed) = (inventory::list(dir)?, 0);
    for (file, next) in files.iter().zip(files.iter().skip(1)) {
        let last = last_before(&inventory::path_of(dir, next.start));
        if last.is_none_or(|last| last > covered.index) {
            break;
        }
        fs::rename(inventory::path_of(dir, file.start), &marker)?;
        sync_parent(&marker)?;
        File::options().write(true).open(&marker)?.set_len(0)?;
        freed += file.bytes;
    }
    File::open(dir)?.sync_all()?;
    Ok(freed)
}

/// The index of the last Raft log entry that was written before this log file was started.
fn last_before(file: &Path) -> Option<u64> {
    let reader = io::BufReader::new(File::open(file).ok()?);
    match RaftLogRecord::<LogTypes>::decode(reader).ok()? {
        WALRecord::Checkpoint(state) => Some(state.last().map_or(0, |id| id.0.index)),
        WALRecord::Action(_) => None,
    }
}

/// Completes a purge that [`reclaim`] began on a full disk. That function deleted old Raft log files, but had no room
/// to write the purge record. This writes the record, and removes the marker file from `dir`.
pub(super) fn finish(dir: &Path, log: &mut RaftLog<LogTypes>) -> io::Result<()> {
    for (marker, covered) in markers(dir)? {
        log.purge(StoredLogId(covered))?;
        log.flush(true, None)?;
        log.wait_worker_idle()?;
        fs::remove_file(marker)?;
    }
    Ok(())
}

fn markers(dir: &Path) -> io::Result<Vec<(PathBuf, LogId)>> {
    let read = |path: PathBuf| {
        let name = path.file_name()?.to_str()?.strip_prefix(MARKER)?;
        let covered = postcard::from_bytes(&hex::decode(name).ok()?).ok()?;
        Some((path, covered))
    };
    let entries = fs::read_dir(dir.join(".."))?.flatten();
    Ok(entries.filter_map(|entry| read(entry.path())).collect())
}
