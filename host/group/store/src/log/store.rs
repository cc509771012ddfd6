//! Implements openraft's log storage traits.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use openraft::OptionalSend;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use raft_log::api::raft_log_writer::RaftLogWriter;
use tokio::sync::oneshot;

use super::LogError;
use super::codec::{StoredLogId, StoredPayload, StoredVote};
use super::flush::{FsyncWaiter, Fsyncs, SharedLog};
use super::headroom::Headroom;
use super::inventory::{self, InventoryWriter};
use super::open::{self, Location};
use crate::raft::{Entry, LogId, TypeConfig, Vote};

/// The most bytes of entries in one replication message, unless a single entry is larger.
const MAX_BATCH_BYTES: u64 = 4 << 20;

/// The durable log. Clones share it.
#[derive(Clone)]
pub struct LogStore {
    log: Arc<SharedLog>,
    was_torn: bool,
    headroom: Arc<Headroom>,
}

impl LogStore {
    /// Opens the log and recovers it. A torn last record is cut off.
    pub fn open(at: &Location, file_bytes: u64, fsyncs: Fsyncs) -> Result<Self, LogError> {
        let end = || {
            let last = inventory::list(&at.dir).ok()?.pop()?;
            Some(last.start + last.bytes)
        };
        let found = end();
        let (log, writer) = open::open(at, file_bytes)?;
        let headroom = Arc::new(Headroom::new(at.dir.clone(), file_bytes));
        Ok(Self {
            headroom,
            log: Arc::new(SharedLog::new(log, writer, fsyncs)),
            was_torn: end() < found,
        })
    }

    /// Returns when an append has found the disk full, and has used the emergency space of the
    /// [reserve](crate::reserve) file.
    pub fn disk_is_full(&self) -> impl Future<Output = ()> + use<> {
        let headroom = Arc::clone(&self.headroom);
        async move { headroom.disk_is_full.notified().await }
    }

    /// Whether an incomplete record was cut off when the log was opened.
    pub fn was_torn(&self) -> bool {
        self.was_torn
    }

    /// The entry at an index; none if the log does not have it, or cannot read it.
    pub fn entry(&self, index: u64) -> Option<Entry> {
        self.read(index, index.checked_add(1)?, u64::MAX).ok()?.pop()
    }

    /// This member's stored Raft vote.
    pub fn vote(&self) -> Option<Vote> {
        self.log.with(|log| log.log_state().vote().map(|vote| vote.0))
    }

    /// The writer of `log.json`, which says what the log must contain.
    pub fn inventory(&self) -> Arc<InventoryWriter> {
        self.log.inventory()
    }

    /// The last entry that was purged.
    pub fn purged(&self) -> Option<LogId> {
        self.log.with(|log| log.log_state().purged().map(|id| id.0))
    }

    /// The id of the last entry in the log.
    pub fn last(&self) -> Option<LogId> {
        self.log.with(|log| log.log_state().last().map(|id| id.0))
    }

    /// The log's size on disk, in bytes.
    pub fn disk_bytes(&self) -> u64 {
        self.log.with(|log| log.on_disk_size())
    }

    /// The log index up to which entries must be purged to shrink the log files to at most `kept` bytes. The file that
    /// is being written is never purged. If it alone is too large, returns the last index before it.
    pub fn last_before(&self, kept: u64) -> Option<u64> {
        let stat = self.log.with(|log| log.stat());
        let (end, files) = (stat.open_chunk.global_end, &stat.closed_chunks);
        let file = files.iter().find(|file| end - file.global_end <= kept);
        Some(file.or(files.last())?.log_state.last()?.0.index)
    }

    /// Returns when everything appended so far is on disk.
    pub(super) async fn flush(&self) -> io::Result<()> {
        let (done, wait) = oneshot::channel();
        self.log.flush(FsyncWaiter::Task(done));
        wait.await.map_err(|_| io::Error::other("the log's thread has ended"))?
    }

    fn read(&self, from: u64, to: u64, max_bytes: u64) -> io::Result<Vec<Entry>> {
        self.log.with(|log| {
            let mut entries = Vec::new();
            let mut bytes = 0;
            for item in log.read(from, to) {
                let (StoredLogId(log_id), payload) = item?;
                bytes += payload.size();
                if bytes > max_bytes && !entries.is_empty() {
                    break;
                }
                entries.push(Entry { log_id, payload: payload.0 });
            }
            Ok(entries)
        })
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, io::Error> {
        let from = match range.start_bound() {
            Bound::Included(index) => *index,
            Bound::Excluded(index) => index + 1,
            Bound::Unbounded => 0,
        };
        let to = match range.end_bound() {
            Bound::Included(index) => index + 1,
            Bound::Excluded(index) => *index,
            Bound::Unbounded => u64::MAX,
        };
        self.read(from, to, u64::MAX)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, io::Error> {
        self.read(start, end, MAX_BATCH_BYTES)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.vote())
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        self.log.with(|log| {
            let state = log.log_state();
            Ok(LogState {
                last_purged_log_id: state.purged().map(|id| id.0),
                last_log_id: state.last().map(|id| id.0),
            })
        })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        self.headroom.prepare(0);
        self.log.with(|log| log.save_vote(StoredVote(*vote)))?;
        self.flush().await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        // The committed index needs no fsync of its own: it goes to disk with the next append. It saves replay after a
        // restart, and safety does not depend on it.
        if let Some(committed) = committed {
            self.log.with(|log| {
                let last = log.log_state().last().map(|id| id.0);
                if Some(committed) <= last {
                    log.commit(StoredLogId(committed))?;
                }
                // Write the commit index to the file now, because no append may follow. If the member is killed, it
                // must still know which entries were committed, so that it can detect a group that has lost them.
                if Some(committed) == last {
                    log.flush(false, None)?;
                }
                Ok::<_, io::Error>(())
            })?;
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.log.with(|log| log.log_state().committed().map(|id| id.0)))
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let records = entries
            .into_iter()
            .map(|entry| (StoredLogId(entry.log_id), StoredPayload(entry.payload)))
            .inspect(|(_, payload)| self.headroom.prepare(payload.size()));
        // The entries are readable as soon as this returns, and durable when the callback is called.
        self.log.with(|log| log.append(records))?;
        self.log.flush(FsyncWaiter::Raft(callback));
        Ok(())
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        let first_gone = last_log_id.map_or(0, |id| id.index + 1);
        self.log.with(|log| log.truncate(first_gone))?;
        self.flush().await
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        self.headroom.prepare(0);
        self.log.with(|log| log.purge(StoredLogId(log_id)))?;
        // Flush now, because the log deletes purged files only after its record of the purge has been fsynced.
        self.flush().await
    }
}
