//! Group commit: concurrent writes share one round of replication.
//!
//! A round of replication costs an fsync on every member and a message to each, however many entries it has. So writes
//! that arrive during a round wait for the next one, and go to the Raft core together. That round may
//! [linger](super::linger) for more writes. A lone writer does not wait.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::TryStreamExt as _;
use openraft::errors::{Fatal, RaftError};
use openraft::raft::{WriteOption, WriteResponse};
use portolan_store::Raft;
use portolan_store::raft::{ClientWriteError, Command, TypeConfig};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::linger::Linger;

/// The maximum number of log entries in one batch of replication, and in one message.
pub(crate) const ROUND: usize = 1_024;
/// A round of replication takes no more writes once it has this many bytes, because the Raft core encodes it without
/// yielding.
const ROUND_BYTES: u64 = 1 << 20;
/// The maximum time that a batch of writes waits for the previous batch to commit. The wait is capped because that
/// batch may be slow, if members are far away or no majority answers.
const HOLDS_FOR: Duration = Duration::from_millis(5);

type Written = Result<WriteResponse<TypeConfig>, RaftError<TypeConfig, ClientWriteError>>;
type PendingWrite = (Command, (oneshot::Sender<Written>, PendingBytes));

/// The queue of waiting writes.
pub(crate) struct WriteGate {
    waiters: mpsc::Sender<PendingWrite>,
    waiting_bytes: Arc<AtomicU64>,
}

/// Counts the bytes of a write as pending until the write has ended, whether or not its writer still waits.
struct PendingBytes(Arc<AtomicU64>, u64);

impl Drop for PendingBytes {
    fn drop(&mut self) {
        self.0.fetch_sub(self.1, Ordering::Relaxed);
    }
}

impl WriteGate {
    /// Starts the task that passes queued writes to the Raft core. It runs until the gate is dropped.
    pub(crate) fn start(raft: Raft) -> Self {
        let (waiters, mut inbox) = mpsc::channel(ROUND);
        tokio::spawn(async move {
            let mut linger = Linger::default();
            while let Some(waiting) = next_round(&mut inbox, &mut linger).await {
                let (began, writers) = (Instant::now(), waiting.len());
                let mut round = Box::pin(round(raft.clone(), waiting));
                match tokio::time::timeout(HOLDS_FOR, &mut round).await {
                    Ok(()) => linger.round_ended(began, writers, inbox.len()),
                    Err(_) => drop(tokio::spawn(round)),
                }
            }
        });
        Self { waiters, waiting_bytes: Arc::default() }
    }

    /// The size of the writes that are not committed yet.
    pub(crate) fn waiting_bytes(&self) -> u64 {
        self.waiting_bytes.load(Ordering::Relaxed)
    }

    /// Returns when the command is committed and applied.
    pub(crate) async fn write(&self, command: Command) -> Written {
        let (reply, answer) = oneshot::channel();
        let bytes = command.0.bytes();
        self.waiting_bytes.fetch_add(bytes, Ordering::Relaxed);
        let counted = PendingBytes(self.waiting_bytes.clone(), bytes);
        let sent = self.waiters.send((command, (reply, counted))).await;
        sent.map_err(|_| Fatal::Stopped)?;
        answer.await.map_err(|_| Fatal::Stopped)?
    }
}

/// Collects the next batch of writes to replicate: waits for one write, and takes as many of the following ones as fit.
async fn next_round(
    inbox: &mut mpsc::Receiver<PendingWrite>,
    linger: &mut Linger,
) -> Option<Vec<PendingWrite>> {
    let mut next = Some(inbox.recv().await?);
    let (mut round, mut bytes) = (Vec::with_capacity(inbox.len() + 1), 0);
    while let Some(write) = next {
        let (_, (_, PendingBytes(_, size))) = &write;
        bytes += size;
        round.push(write);
        let has_room = bytes < ROUND_BYTES && round.len() < ROUND;
        next = if has_room { linger.next(inbox, round.len()).await } else { None };
    }
    Some(round)
}

/// Proposes a batch of writes to Raft, and answers each writer that is still waiting.
async fn round(raft: Raft, waiters: Vec<PendingWrite>) {
    let (commands, replies): (Vec<_>, Vec<_>) = waiters.into_iter().unzip();
    let mut replies = replies.into_iter();
    let answered: Result<(), Fatal<TypeConfig>> = async {
        let mut results = raft.client_write_many(commands, WriteOption::default()).await?;
        while let Some(result) = results.try_next().await?
            && let Some((reply, _)) = replies.next()
        {
            let _ = reply.send(result.map_err(RaftError::APIError));
        }
        Ok(())
    }
    .await;
    // A write without a result means that the Raft core has ended.
    let fatal = answered.err().unwrap_or(Fatal::Stopped);
    for (reply, _) in replies {
        let _ = reply.send(Err(fatal.clone().into()));
    }
}
