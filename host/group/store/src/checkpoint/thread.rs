//! The thread that keeps the checkpoint up to date with the state.

#![expect(clippy::disallowed_methods, reason = "this thread runs in real time")]

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use portolan_types::ClockHold;
use prometheus::{Histogram, IntCounter};
use tokio::sync::{oneshot, watch};

use super::{Checkpoint, CheckpointError};
use crate::machine::MIN_FREE_BYTES;
use crate::reserve;
use crate::snapshot::Image;
use crate::state::Changes;
use crate::store::Store;

/// The most bytes that a row takes in the rows file in addition to its key and value.
const ROW_FRAMING: u64 = 32;

/// The Prometheus metrics of the checkpoint thread.
#[derive(Clone)]
pub struct CheckpointMetrics {
    /// The time to write one checkpoint, in seconds.
    pub seconds: Histogram,
    /// The rows that checkpoints have written.
    pub rows: IntCounter,
}

struct Reply<T> {
    sender: oneshot::Sender<Result<T, CheckpointError>>,
    _hold: ClockHold,
}

impl<T> Reply<T> {
    fn send(self, result: Result<T, CheckpointError>) {
        // The caller may be gone; then nobody needs the answer.
        let _ = self.sender.send(result);
    }
}

enum Job {
    /// Writes the pending changes, and replies with a snapshot of the state that the checkpoint covers.
    Commit(Reply<Image>),
    /// Replaces the whole state with this snapshot, in memory and on disk.
    Install(Image, Reply<()>),
    Stop(Reply<Image>),
}

/// Sends work to the checkpoint thread.
#[derive(Clone)]
pub struct Checkpointer {
    jobs: Sender<Job>,
    /// A channel that is closed when the checkpoint thread ends, for whatever reason.
    alive: watch::Receiver<()>,
    thread: Arc<Mutex<Option<JoinHandle<()>>>>,
}

impl Checkpointer {
    /// Starts the thread that writes the changes of `store` to disk once per `interval`.
    ///
    /// # Errors
    /// When the system cannot start a thread.
    pub fn start(
        checkpoint: Checkpoint,
        store: Arc<Store>,
        interval: Duration,
        metrics: CheckpointMetrics,
    ) -> std::io::Result<Self> {
        let (jobs, inbox) = channel();
        let worker = CheckpointThread { checkpoint, store, interval, metrics };
        let (living, alive) = watch::channel(());
        let thread = std::thread::Builder::new().name("checkpoint".into()).spawn(move || {
            let _living = living;
            worker.run(&inbox);
        })?;
        Ok(Self { jobs, alive, thread: Arc::new(Mutex::new(Some(thread))) })
    }

    /// Brings the checkpoint up to date with the current state.
    pub(crate) async fn commit(&self) -> Result<Image, CheckpointError> {
        self.request(Job::Commit).await
    }

    /// Replaces the state, in memory and on disk.
    pub(crate) async fn install(&self, image: Image) -> Result<(), CheckpointError> {
        self.request(|reply| Job::Install(image, reply)).await
    }

    /// Writes a last checkpoint and ends the thread.
    ///
    /// # Errors
    /// When the checkpoint cannot be written. The log still has the missing changes.
    pub async fn stop(&self) -> Result<(), CheckpointError> {
        let result = self.request(Job::Stop).await.map(drop);
        let thread = self.thread.lock().take();
        if let Some(thread) = thread {
            // The join's result does not matter: the thread has replied, so its last write is done.
            let _ = thread.join();
        }
        result
    }

    /// Returns when the thread has ended.
    pub async fn ended(&self) {
        let mut alive = self.alive.clone();
        while alive.changed().await.is_ok() {}
    }

    async fn request<T>(&self, job: impl FnOnce(Reply<T>) -> Job) -> Result<T, CheckpointError> {
        let (sender, answer) = oneshot::channel();
        let reply = Reply { sender, _hold: ClockHold::take() };
        self.jobs.send(job(reply)).map_err(|_| CheckpointError::Ended)?;
        answer.await.map_err(|_| CheckpointError::Ended)?
    }
}

struct CheckpointThread {
    checkpoint: Checkpoint,
    store: Arc<Store>,
    interval: Duration,
    metrics: CheckpointMetrics,
}

impl CheckpointThread {
    fn run(mut self, inbox: &Receiver<Job>) {
        let mut due = Instant::now() + self.interval;
        loop {
            match inbox.recv_timeout(due.saturating_duration_since(Instant::now())) {
                Ok(Job::Commit(reply)) => reply.send(self.commit()),
                Ok(Job::Install(image, reply)) => reply.send(self.install(&image)),
                Ok(Job::Stop(reply)) => {
                    let result = self.commit();
                    // Close the checkpoint before replying to the request to stop, so that its files are closed when
                    // the caller continues.
                    drop(self);
                    reply.send(result);
                    return;
                }
                // Skip the checkpoint while the disk is full: sled does not recover from a failed write, and the log
                // has all changes.
                Err(RecvTimeoutError::Timeout)
                    if reserve::shortfall(&self.checkpoint.root, MIN_FREE_BYTES as u64) > 0 => {}
                Err(RecvTimeoutError::Timeout) => {
                    let (image, changes) = self.store.take_changes();
                    if let Err(error) = self.write(image, changes) {
                        tracing::error!(%error, "cannot write the checkpoint; the log keeps growing until it can");
                    }
                }
                Err(RecvTimeoutError::Disconnected) => return,
            }
            due = Instant::now() + self.interval;
        }
    }

    fn commit(&mut self) -> Result<Image, CheckpointError> {
        let (image, changes) = self.store.take_changes();
        self.write(image.clone(), changes)?;
        Ok(image)
    }

    /// Writes these changes to the checkpoint. If its file of rows holds too much outdated data, rewrites the whole
    /// state instead.
    fn write(&mut self, image: Image, changes: Changes) -> Result<(), CheckpointError> {
        if changes.rows.is_empty() && changes.applied == self.checkpoint.applied() {
            return Ok(());
        }
        let started = Instant::now();
        let (root, live) = (&self.checkpoint.root, image.0.live_bytes());
        let changed = changes.rows.values().flatten().map(|it| it.value.len() as u64).sum();
        let rewrites = self.checkpoint.is_stale(live, changed)
            && reserve::shortfall(root, live + MIN_FREE_BYTES as u64) == 0;
        let keys: u64 = changes.rows.keys().map(|(_, key)| key.len() as u64 + ROW_FRAMING).sum();
        reserve::provide(root, changed + keys);
        let noted = self.checkpoint.catalogue.note_void_ops(changes.applied, &changes.void);
        let written = noted.and_then(|()| {
            if rewrites {
                return self.checkpoint.rewrite(&image.0);
            }
            // Drop the clone of the state early: while it exists, every write has to copy the block of rows that it
            // changes.
            drop(image);
            self.checkpoint.commit(&changes)
        });
        match written {
            Ok(()) => {
                let took = started.elapsed().as_secs_f64();
                self.metrics.seconds.observe(took);
                self.metrics.rows.inc_by(changes.rows.len() as u64);
            }
            Err(_) => self.store.give_back(changes),
        }
        written
    }

    fn install(&mut self, image: &Image) -> Result<(), CheckpointError> {
        reserve::provide(&self.checkpoint.root, image.0.live_bytes());
        self.checkpoint.rewrite(&image.0)?;
        // From here on, reads see the installed snapshot, and later changes are relative to it.
        self.store.install(image);
        Ok(())
    }
}
