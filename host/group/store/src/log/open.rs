//! Opens the log. What a crash leaves behind is repaired, lost or damaged data is an error, and a system error such as
//! a full disk changes nothing.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use raft_log::RaftLog;
use raft_log::api::raft_log_writer::RaftLogWriter;

use super::codec::{StoredLogId, StoredVote};
use super::flush::LogTypes;
use super::inventory::{self, Inventory, InventoryWriter, LogFile, Loss};
use super::{LogError, reclaim, tail};
use crate::machine::{self, IoError};

/// How many log entries are cached in memory, so that replication and apply rarely read the disk.
const CACHE_ENTRIES: usize = 4_096;
/// The most bytes of log entries that are cached in memory.
const CACHE_BYTES: usize = 16 << 20;

/// Where the log is stored.
pub struct Location {
    /// The directory with the log's files.
    pub dir: PathBuf,
    /// The file that says what the log must contain.
    pub inventory: PathBuf,
    /// The member's data directory, for error messages.
    pub data: PathBuf,
    /// Whether this member has had a Raft log before, so that a missing log is an error.
    pub must_exist: bool,
}

/// Opens the log and recovers it. A torn last record is cut off. Any other damage, and anything that is
/// missing, is an error that names the file.
pub(super) fn open(
    at: &Location,
    file_bytes: u64,
) -> Result<(RaftLog<LogTypes>, InventoryWriter), LogError> {
    let known = inventory::read(&at.inventory).map_err(|error| {
        if machine::is_damage(&error) {
            at.damaged(at.inventory.clone(), error.to_string())
        } else {
            LogError::Io(IoError::context("read", &at.inventory)(error))
        }
    })?;
    let read = |error| LogError::Io(IoError::context("read the log in", &at.dir)(error));
    let present = inventory::list(&at.dir).map_err(read)?;
    if known.is_none() && present.is_empty() && at.must_exist {
        return Err(at.damaged(at.dir.clone(), "its files are missing".into()));
    }
    let known = known.unwrap_or_default();
    let present = match in_use(&at.dir, &known, present).map_err(read)? {
        Ok(present) => present,
        Err(loss) => return Err(at.lost(loss)),
    };
    if let Some(loss) = known.missing_files(&present) {
        return Err(at.lost(loss));
    }

    std::fs::create_dir_all(&at.dir).map_err(IoError::context("create", &at.dir))?;
    let mut log = match open_files(&at.dir, file_bytes) {
        Err(error)
            if machine::is_damage(&error) && cut_tail(&at.dir, &present).map_err(read)? =>
        {
            open_files(&at.dir, file_bytes)
        }
        opened => opened,
    }
    .map_err(|error| at.refused(&error))?;

    let write = |error| LogError::Io(IoError::context("write the log in", &at.dir)(error));
    reclaim::finish(&at.dir, &mut log).map_err(write)?;
    if let Some(loss) = missing_entries(&log, &known, &present).map_err(read)? {
        return Err(at.lost(loss));
    }
    restore_vote(&mut log, &known).map_err(write)?;
    let writer = InventoryWriter::start(at.inventory.clone(), file_bytes, &log)
        .map_err(IoError::context("write", &at.inventory))?;
    Ok((log, writer))
}

fn open_files(dir: &Path, file_bytes: u64) -> io::Result<RaftLog<LogTypes>> {
    let mut config = raft_log::Config::new(dir.display());
    config.log_cache_max_items = Some(CACHE_ENTRIES);
    config.log_cache_capacity = Some(CACHE_BYTES);
    config.wal.chunk_max_size = Some(usize::try_from(file_bytes).unwrap_or(usize::MAX));
    // Start a new log file only because of its size, never because of its number of records. The code that lists the
    // log's files in `log.json` detects a new file from the log's length in bytes alone.
    config.wal.chunk_max_records = Some(usize::MAX);
    config.wal.read_buffer_size = Some(1 << 20);
    // Do not delay an fsync to collect more appends. Appends that arrive during one fsync already share the next one,
    // so waiting would only add latency.
    config.wal.flush_batch_wait = Some(Duration::ZERO);
    RaftLog::open(Arc::new(config))
}

/// Returns the log files in `present`, without any trailing files that have no first record. A crash left those unused,
/// and opening the log deletes them. But if the inventory `known` lists such a file, it was in use and is reported as
/// lost.
fn in_use(
    dir: &Path,
    known: &Inventory,
    mut present: Vec<LogFile>,
) -> io::Result<Result<Vec<LogFile>, Loss>> {
    while let Some(last) = present.last()
        && !tail::has_beginning(&inventory::path_of(dir, last.start))?
    {
        if known.files.contains(&last.start) {
            return Ok(Err(Loss {
                file: last.start,
                reason: match last.bytes {
                    0 => "it is empty".into(),
                    _ => "its beginning is damaged".into(),
                },
            }));
        }
        present.pop();
    }
    Ok(Ok(present))
}

fn cut_tail(dir: &Path, present: &[LogFile]) -> io::Result<bool> {
    match present.last() {
        Some(last) => tail::cut_unwritten(&inventory::path_of(dir, last.start)),
        None => Ok(false),
    }
}

fn missing_entries(
    log: &RaftLog<LogTypes>,
    known: &Inventory,
    present: &[LogFile],
) -> io::Result<Option<Loss>> {
    let state = log.log_state();
    let first = log.read(0, u64::MAX).next().transpose()?;
    let index = |id: &StoredLogId| id.0.index;
    Ok(known.missing_entries(
        present,
        state.purged().map(index),
        first.map(|(id, _)| index(&id)),
        state.last().map(index),
    ))
}

/// Restores the Raft vote from `log.json` if the log has lost it with a torn tail, because the vote is still binding.
fn restore_vote(log: &mut RaftLog<LogTypes>, known: &Inventory) -> io::Result<()> {
    let Some(vote) = known.vote.map(|vote| StoredVote(vote.vote())) else {
        return Ok(());
    };
    if Some(&vote) > log.log_state().vote() {
        log.save_vote(vote)?;
    }
    Ok(())
}

impl Location {
    fn damaged(&self, file: PathBuf, reason: String) -> LogError {
        LogError::Damaged { file, data: self.data.clone(), reason }
    }

    fn lost(&self, loss: Loss) -> LogError {
        self.damaged(inventory::path_of(&self.dir, loss.file), loss.reason)
    }

    /// Converts an error of `raft-log` at opening into a `LogError` that names the damaged file.
    fn refused(&self, error: &io::Error) -> LogError {
        if !machine::is_damage(error) {
            let error = io::Error::new(error.kind(), error.to_string());
            return LogError::Io(IoError::context("open the log in", &self.dir)(error));
        }
        let reason = error.to_string();
        let chunk = reason.split_once("ChunkId(").and_then(|(_, rest)| rest.split_once(')'));
        let file = match chunk {
            Some((id, _)) => self.dir.join(format!("r-{id}.wal")),
            None => self.dir.clone(),
        };
        self.damaged(file, reason)
    }
}
