//! Group commit: at most one fsync runs at a time, and requests that arrive meanwhile share the next one.
//!
//! `raft-log` runs each fsync on its own thread, and calls back from there. That thread must never wait for the log's
//! lock, because the lock's holder may be waiting for that thread. So a caller starts an fsync only if it gets the lock
//! without waiting. Every holder checks for new requests after it unlocks ([`SharedLog::with`]).

#![expect(clippy::disallowed_methods, reason = "the log's thread measures the disk in real time")]

use std::io;
use std::sync::{Arc, Weak};
use std::time::Instant;

use openraft::storage::IOFlushed;
use parking_lot::{Condvar, Mutex};
use portolan_types::ClockHold;
use raft_log::RaftLog;
use raft_log::api::raft_log_writer::RaftLogWriter;
use tokio::sync::oneshot;

use super::codec::{StoredLogId, StoredPayload, StoredVote};
use super::inventory::{InventoryWriter, LogStatus};
use crate::raft::TypeConfig;

/// The type configuration for the `raft-log` crate.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LogTypes;

impl raft_log::Types for LogTypes {
    type LogId = StoredLogId;
    type LogPayload = StoredPayload;
    type Vote = StoredVote;
    type Callback = PendingFsync;
    type UserData = u8;

    fn log_index(log_id: &StoredLogId) -> u64 {
        log_id.0.index
    }

    fn payload_size(payload: &StoredPayload) -> u64 {
        payload.size()
    }
}

/// A request that waits for an fsync.
pub(super) enum FsyncWaiter {
    /// openraft waits for appended entries.
    Raft(IOFlushed<TypeConfig>),
    /// A task of this crate waits for a Raft vote, a log truncation or a log purge to reach the disk.
    Task(oneshot::Sender<io::Result<()>>),
}

impl FsyncWaiter {
    fn complete(self, result: &io::Result<()>) {
        let result = result.as_ref().copied().map_err(|e| io::Error::new(e.kind(), e.to_string()));
        match self {
            FsyncWaiter::Raft(callback) => callback.io_completed(result),
            // Ignore a failed send: it only means that the task that was waiting for the fsync is gone.
            FsyncWaiter::Task(sender) => drop(sender.send(result)),
        }
    }
}

#[derive(Default)]
struct Queue {
    /// The requests that have arrived since the last fsync began.
    waiters: Vec<(FsyncWaiter, ClockHold)>,
    under_way: bool,
}

struct Flusher {
    queue: Mutex<Queue>,
    idle: Condvar,
    inventory: Arc<InventoryWriter>,
    fsyncs: Fsyncs,
}

/// How the log's fsyncs are measured, and whether they are skipped.
pub struct Fsyncs {
    /// The histogram of the duration of each fsync, in seconds.
    pub seconds: prometheus::Histogram,
    /// Whether fsyncs are skipped: a deliberate defect that the fault suite must find. It is never set in a daemon.
    pub are_skipped: bool,
}

/// The Raft log, together with the state for group commit, in which one fsync serves several waiting writes.
pub(super) struct SharedLog {
    log: Arc<Mutex<RaftLog<LogTypes>>>,
    flusher: Arc<Flusher>,
}

impl SharedLog {
    pub(super) fn new(log: RaftLog<LogTypes>, inventory: InventoryWriter, fsyncs: Fsyncs) -> Self {
        let flusher = Flusher {
            queue: Mutex::default(),
            idle: Condvar::new(),
            inventory: Arc::new(inventory),
            fsyncs,
        };
        Self { log: Arc::new(Mutex::new(log)), flusher: Arc::new(flusher) }
    }

    /// Runs `work` on the log.
    pub(super) fn with<T>(&self, work: impl FnOnce(&mut RaftLog<LogTypes>) -> T) -> T {
        let result = work(&mut self.log.lock());
        begin(&self.flusher, &self.log);
        result
    }

    /// Notifies `waiter` when everything appended so far is on disk.
    pub(super) fn flush(&self, waiter: FsyncWaiter) {
        let waiter = (waiter, ClockHold::take());
        self.flusher.queue.lock().waiters.push(waiter);
        begin(&self.flusher, &self.log);
    }

    pub(super) fn inventory(&self) -> Arc<InventoryWriter> {
        self.flusher.inventory.clone()
    }
}

impl Drop for SharedLog {
    /// Waits until the log's thread no longer uses the log. That thread must not drop the log itself,
    /// because the log's drop waits for that thread.
    fn drop(&mut self) {
        let mut queue = self.flusher.queue.lock();
        while queue.under_way || !queue.waiters.is_empty() {
            self.flusher.idle.wait(&mut queue);
        }
    }
}

/// Begins an fsync if somebody waits for one and none is running. If the log is locked, the holder of the
/// lock begins it.
fn begin(flusher: &Arc<Flusher>, log: &Arc<Mutex<RaftLog<LogTypes>>>) {
    let is_wanted = |queue: &Queue| !queue.under_way && !queue.waiters.is_empty();
    while is_wanted(&flusher.queue.lock()) {
        let Some(mut locked) = log.try_lock() else {
            return;
        };
        let mut queue = flusher.queue.lock();
        if !is_wanted(&queue) {
            // Check again for waiting fsync requests after the unlock: another caller may have added one and found the
            // log locked.
            continue;
        }
        queue.under_way = true;
        let waiters = std::mem::take(&mut queue.waiters);
        drop(queue);
        let under_way = PendingFsync {
            flusher: flusher.clone(),
            log: Arc::downgrade(log),
            status: flusher.inventory.status(&mut locked),
            waiters,
            began: Instant::now(),
        };
        let sync = !under_way.flusher.fsyncs.are_skipped;
        if let Err(error) = locked.flush(sync, Some(under_way)) {
            // Ignore the error: the requests that waited for this fsync were notified when the `PendingFsync` was
            // dropped.
            tracing::error!(%error, "cannot write the raft log; this member stops");
        }
    }
}

/// An fsync that was requested from the thread of `raft-log` and has not completed yet.
pub(crate) struct PendingFsync {
    flusher: Arc<Flusher>,
    /// A weak reference, because the log's own thread must never be the one that drops the log (see the drop of
    /// `SharedLog`).
    log: Weak<Mutex<RaftLog<LogTypes>>>,
    /// What the log holds on disk after this fsync.
    status: LogStatus,
    waiters: Vec<(FsyncWaiter, ClockHold)>,
    began: Instant,
}

impl raft_log::Callback for PendingFsync {
    fn send(mut self, result: io::Result<()>) {
        let took = self.began.elapsed().as_secs_f64();
        self.flusher.fsyncs.seconds.observe(took);
        let status = std::mem::take(&mut self.status);
        let result = result.and_then(|()| self.flusher.inventory.on_disk(status));
        if let Err(error) = &result {
            tracing::error!(%error, "cannot write the raft log; this member stops");
        }
        for (waiter, _hold) in self.waiters.drain(..) {
            waiter.complete(&result);
        }
    }
}

impl Drop for PendingFsync {
    fn drop(&mut self) {
        // If requests still wait for this fsync, the log's thread has ended without completing it. The requests that
        // are queued for the next fsync must then fail too.
        let mut lost = std::mem::take(&mut self.waiters);
        let more = {
            let mut queue = self.flusher.queue.lock();
            queue.under_way = false;
            if !lost.is_empty() {
                lost.append(&mut queue.waiters);
            }
            self.flusher.idle.notify_all();
            !queue.waiters.is_empty()
        };
        let ended = Err(io::Error::other("the log's thread has ended"));
        for (waiter, _hold) in lost {
            waiter.complete(&ended);
        }
        if more && let Some(log) = self.log.upgrade() {
            begin(&self.flusher, &log);
        }
    }
}
