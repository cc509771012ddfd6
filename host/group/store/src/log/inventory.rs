//! The log's inventory, `log.json` beside the log's directory, which says what the log must contain.
//!
//! The log itself repairs what a crash leaves behind: a truncated last record, or a new file that was never used. But a
//! removed or emptied file looks just like such harmless damage. The inventory tells the two apart. It lists each file
//! before anything in that file is acknowledged, which costs one fsync per file. Its other fields are updated about
//! once a second, and describe what is already on disk.

use std::io;
use std::path::{Path, PathBuf};

use openraft::vote::{RaftLeaderId, RaftVote};
use parking_lot::Mutex;
use raft_log::api::raft_log_writer::RaftLogWriter;
use raft_log::chunked_wal::Config;
use raft_log::codeq::OffsetSize;
use raft_log::{ChunkId, RaftLog};
use serde::{Deserialize, Serialize};

use super::flush::LogTypes;
use crate::files::write_atomically;
use crate::raft::{TypeConfig, Vote};

/// The format version of `log.json`. Adding a field needs no new version, provided that it is harmless for an older
/// daemon to ignore the field and to drop it when rewriting the file.
const FORMAT: u32 = 1;

/// The content of `log.json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Inventory {
    format: u32,
    /// The offset in the log at which each file begins, which is also its name. Files at the front may be missing if
    /// they were purged since the inventory was written.
    pub files: Vec<u64>,
    /// The last entry that was known to be committed: no leader can remove it.
    pub committed: Option<u64>,
    /// This member's vote.
    pub vote: Option<PlainVote>,
}

/// A vote, independent of openraft's own encoding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PlainVote {
    term: u64,
    candidate: u64,
    elected: bool,
}

impl PlainVote {
    fn of(vote: &Vote) -> Self {
        Self {
            term: vote.leader_id().term,
            candidate: vote.leader_id().node_id,
            elected: vote.is_committed(),
        }
    }

    pub(super) fn vote(self) -> Vote {
        let leader = openraft::alias::LeaderIdOf::<TypeConfig>::new(self.term, self.candidate);
        Vote::from_leader_id(leader, self.elected)
    }
}

/// Reads `log.json`, which says what the Raft log must contain; `None` if the file does not exist.
///
/// # Errors
/// Any I/O error, or `InvalidData` for a file that is not an inventory.
pub(super) fn read(path: &Path) -> io::Result<Option<Inventory>> {
    let text = match std::fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        text => text?,
    };
    let damaged = |reason: String| io::Error::new(io::ErrorKind::InvalidData, reason);
    let inventory: Inventory =
        serde_json::from_str(&text).map_err(|error| damaged(error.to_string()))?;
    if inventory.format > FORMAT {
        return Err(damaged(format!(
            "it has format {}, this daemon knows up to {FORMAT}: use a newer daemon",
            inventory.format
        )));
    }
    Ok(Some(inventory))
}

/// A file of the log, as found in the directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LogFile {
    pub start: u64,
    pub bytes: u64,
}

/// The log's files, in order.
pub(super) fn list(dir: &Path) -> io::Result<Vec<LogFile>> {
    let mut found = Vec::new();
    let entries = match std::fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(found),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        if let Ok(start) = Config::parse_chunk_file_name(&entry.file_name().to_string_lossy()) {
            let bytes = entry.metadata()?.len();
            found.push(LogFile { start, bytes });
        }
    }
    found.sort_by_key(|file| file.start);
    Ok(found)
}

/// The path of the log file that begins at `start`.
pub(super) fn path_of(dir: &Path, start: u64) -> PathBuf {
    dir.join(Config::chunk_file_name(ChunkId(start)))
}

/// A file of the log that is missing or damaged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Loss {
    pub file: u64,
    pub reason: String,
}

impl Inventory {
    /// The first missing or truncated file, judged by names and lengths alone.
    ///
    /// Files that are missing at the front may have been purged. Whether the log still needs them is checked once it is
    /// open, see [`Inventory::missing_entries`].
    pub(super) fn missing_files(&self, present: &[LogFile]) -> Option<Loss> {
        let is_present = |start: u64| present.iter().any(|file| file.start == start);
        let first = present.first().map_or(u64::MAX, |file| file.start);
        let gone = |start: &&u64| !is_present(**start) && (**start > first || present.is_empty());
        if let Some(start) = self.files.iter().find(gone) {
            return Some(Loss { file: *start, reason: "it is missing".into() });
        }
        for (file, next) in present.iter().zip(&present[1.min(present.len())..]) {
            let end = file.start + file.bytes;
            if end != next.start {
                let whole = next.start - file.start;
                return Some(Loss {
                    file: file.start,
                    reason: format!("it has {} bytes and had {whole}", file.bytes),
                });
            }
        }
        None
    }

    /// Finds entries that are missing from an opened log, which holds the entries from `first` to `last` and was purged
    /// up to `purged`.
    pub(super) fn missing_entries(
        &self,
        present: &[LogFile],
        purged: Option<u64>,
        first: Option<u64>,
        last: Option<u64>,
    ) -> Option<Loss> {
        let oldest = present.first().map_or(0, |file| file.start);
        let newest = present.last().map_or(0, |file| file.start);
        let expected = purged.map_or(0, |purged| purged + 1);
        let is_whole = match first {
            Some(first) => first == expected,
            None => last == purged,
        };
        if !is_whole {
            let before = self.files.iter().rfind(|start| **start < oldest);
            let until = first.or(last).unwrap_or(expected);
            return Some(Loss {
                file: before.copied().unwrap_or(oldest),
                reason: format!("the entries from {expected} to before {until} are missing"),
            });
        }
        (last < self.committed).then(|| Loss {
            file: newest,
            reason: format!(
                "it ends with entry {}, and had entry {} on disk",
                last.unwrap_or(0),
                self.committed.unwrap_or(0)
            ),
        })
    }
}

/// Maintains `log.json`, which says what an open Raft log must contain.
pub struct InventoryWriter {
    path: PathBuf,
    /// The length at which a file is closed and the next one begins.
    file_bytes: u64,
    /// The offset at which the newest log file began when it was last checked.
    newest: Mutex<u64>,
    /// The record of what the Raft log is known to hold on disk. It may be newer than the copy in `log.json`.
    synced: Mutex<Inventory>,
    /// The current content of `log.json`; locked while the file is written.
    written: Mutex<Inventory>,
}

/// The files, the committed index and the vote of the log at one moment.
#[derive(Default)]
pub(super) struct LogStatus {
    /// The offsets of all log files; `None` if no file was begun since the last check.
    files: Option<Vec<u64>>,
    committed: Option<u64>,
    vote: Option<PlainVote>,
}

impl LogStatus {
    fn of(log: &RaftLog<LogTypes>, files: Option<Vec<u64>>) -> Self {
        let state = log.log_state();
        Self {
            files,
            committed: state.committed().map(|id| id.0.index),
            vote: state.vote().map(|vote| PlainVote::of(&vote.0)),
        }
    }
}

impl InventoryWriter {
    /// Creates the writer for a log that was just opened, and records the log's contents in `log.json`.
    pub(super) fn start(
        path: PathBuf,
        file_bytes: u64,
        log: &RaftLog<LogTypes>,
    ) -> io::Result<Self> {
        let files = files(log);
        let writer = Self {
            path,
            file_bytes,
            newest: Mutex::new(files.last().copied().unwrap_or(0)),
            synced: Mutex::default(),
            written: Mutex::default(),
        };
        writer.on_disk(LogStatus::of(log, Some(files)))?;
        Ok(writer)
    }

    /// Reads what the log holds now.
    pub(super) fn status(&self, log: &mut RaftLog<LogTypes>) -> LogStatus {
        // An empty append writes nothing, but its result tells where the log ends.
        let end = log.append(std::iter::empty()).map_or(0, |last| last.end().0);
        let mut newest = self.newest.lock();
        let has_new_file = end.saturating_sub(*newest) >= self.file_bytes;
        let files = has_new_file.then(|| files(log));
        if let Some(start) = files.as_ref().and_then(|files| files.last()) {
            *newest = *start;
        }
        LogStatus::of(log, files)
    }

    /// Records that the Raft log has been synced to disk up to the state `status`. If the log has a new file, that file
    /// is listed in `log.json` before this returns.
    pub(super) fn on_disk(&self, status: LogStatus) -> io::Result<()> {
        let has_new_file = status.files.is_some();
        {
            let mut synced = self.synced.lock();
            synced.format = FORMAT;
            synced.committed = status.committed;
            synced.vote = status.vote;
            if let Some(files) = status.files {
                synced.files = files;
            }
        }
        if has_new_file { self.write() } else { Ok(()) }
    }

    /// Writes `log.json`, the record of what the log must contain, if it has changed; returns when it is on disk.
    pub fn write(&self) -> io::Result<()> {
        let mut written = self.written.lock();
        let synced = self.synced.lock().clone();
        if *written == synced {
            return Ok(());
        }
        let mut json = serde_json::to_vec(&synced)?;
        json.push(b'\n');
        write_atomically(&self.path, &json, 0o600)?;
        *written = synced;
        Ok(())
    }
}

fn files(log: &RaftLog<LogTypes>) -> Vec<u64> {
    let stat = log.stat();
    let closed = stat.closed_chunks.iter().map(|chunk| chunk.chunk_id);
    closed.chain([stat.open_chunk.chunk_id]).map(|id| *id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Makes a list of log files of 100 bytes each, at these offsets.
    fn present(starts: &[u64]) -> Vec<LogFile> {
        let file = |start: &u64| LogFile { start: *start, bytes: 100 };
        starts.iter().map(file).collect()
    }

    fn of(files: &[u64], committed: Option<u64>) -> Inventory {
        Inventory { format: FORMAT, files: files.to_vec(), committed, vote: None }
    }

    fn missing(present: &[LogFile], files: &[u64]) -> Option<u64> {
        of(files, None).missing_files(present).map(|loss| loss.file)
    }

    #[test]
    fn a_file_that_is_missing_or_cut_short_is_named() {
        let listed = [0, 100, 200];
        assert_eq!(missing(&present(&listed), &listed), None);
        assert_eq!(missing(&present(&[0, 200]), &listed), Some(100), "middle");
        assert_eq!(missing(&present(&[0, 100]), &listed), Some(200), "last");
        assert_eq!(missing(&[], &listed), Some(0), "all");
        for cut in 0..2 {
            for bytes in [0, 50] {
                let mut files = present(&listed);
                files[cut].bytes = bytes;
                assert_eq!(missing(&files, &listed), Some(cut as u64 * 100));
                assert_eq!(missing(&files, &[]), Some(cut as u64 * 100), "unlisted");
            }
        }
    }

    #[test]
    fn purged_files_and_a_torn_tail_are_not_a_loss() {
        // Log files were purged, but `log.json` still lists them.
        assert_eq!(missing(&present(&[200]), &[0, 100, 200]), None);
        // The last record is torn.
        let mut torn = present(&[0, 100]);
        torn[1].bytes = 37;
        assert_eq!(missing(&torn, &[0, 100]), None);
        assert_eq!(missing(&[], &[]), None, "a new log");
    }

    #[test]
    fn entries_that_are_missing_at_either_end_are_noticed() {
        let inventory = of(&[0, 100, 200], Some(30));
        let files = present(&[100, 200]);
        let check = |purged, first, last| {
            let loss = inventory.missing_entries(&files, purged, first, last);
            loss.map(|loss| loss.file)
        };
        assert_eq!(check(Some(9), Some(10), Some(30)), None);
        assert_eq!(check(Some(40), None, Some(40)), None, "all is purged");
        assert_eq!(check(None, Some(10), Some(30)), Some(0), "the front");
        assert_eq!(check(Some(4), Some(10), Some(30)), Some(0), "some of the front");
        assert_eq!(check(None, None, Some(30)), Some(0), "all but the state");
        assert_eq!(check(Some(9), Some(10), Some(29)), Some(200), "the end");
        assert_eq!(check(None, None, None), Some(200), "everything");
    }
}
