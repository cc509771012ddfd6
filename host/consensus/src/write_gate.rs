//! Writes that share one round of replication.
//!
//! A round costs an fsync on every member and a message to each, however many entries it has. So writes that arrive
//! during a round wait for the next one, and go to the Raft core together. A write that comes alone does not wait.

use std::time::Duration;

use futures_util::StreamExt as _;
use openraft::errors::{Fatal, RaftError};
use openraft::raft::WriteResponse;
use portolan_store::Raft;
use portolan_store::raft::{ClientWriteError, Command, TypeConfig};
use tokio::sync::{mpsc, oneshot};

/// The most entries of one round, and of one message.
pub(crate) const ROUND: usize = 1_024;
/// How long a round holds the next one back. One that takes longer waits for distant members, or has no majority.
const HOLDS_FOR: Duration = Duration::from_millis(5);

type Written = Result<WriteResponse<TypeConfig>, RaftError<TypeConfig, ClientWriteError>>;
type Waiter = (Command, oneshot::Sender<Written>);

/// The queue of waiting writes.
pub(crate) struct WriteGate(mpsc::Sender<Waiter>);

impl WriteGate {
    /// Passes writes to this core, until the gate is dropped.
    pub(crate) fn start(raft: Raft) -> Self {
        let (waiters, mut inbox) = mpsc::channel(ROUND);
        tokio::spawn(async move {
            let mut waiting = Vec::new();
            while inbox.recv_many(&mut waiting, ROUND).await > 0 {
                let mut round = Box::pin(round(raft.clone(), std::mem::take(&mut waiting)));
                if tokio::time::timeout(HOLDS_FOR, &mut round).await.is_err() {
                    tokio::spawn(round);
                }
            }
        });
        Self(waiters)
    }

    /// Returns when the command is committed and applied.
    pub(crate) async fn write(&self, command: Command) -> Written {
        let (reply, answer) = oneshot::channel();
        let sent = self.0.send((command, reply)).await;
        sent.map_err(|_| Fatal::Stopped)?;
        answer.await.map_err(|_| Fatal::Stopped)?
    }
}

/// Proposes writes, and answers each. A writer that is gone needs no answer.
async fn round(raft: Raft, waiters: Vec<Waiter>) {
    let (commands, replies): (Vec<_>, Vec<_>) = waiters.into_iter().unzip();
    let mut replies = replies.into_iter();
    if let Ok(mut results) = raft.client_write_many(commands).await {
        while let Some(Ok(result)) = results.next().await
            && let Some(reply) = replies.next()
        {
            let _ = reply.send(result.map_err(RaftError::APIError));
        }
    }
    for reply in replies {
        // The core has ended. Unlike the results, any call says why.
        let fatal = raft.is_initialized().await.err().unwrap_or(Fatal::Stopped);
        let _ = reply.send(Err(fatal.into()));
    }
}
