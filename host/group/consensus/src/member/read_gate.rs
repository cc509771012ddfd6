//! Linearizable reads that share one quorum check.
//!
//! A quorum check proves, for every read that began before it, that no other member led in between. So all reads that
//! arrive during a check wait for the next one, and one round of messages answers them all.

use tokio::sync::{mpsc, oneshot};

use crate::error::Error;

/// A waiting read; it receives the index of the entry that must be applied first.
pub(crate) type PendingRead = oneshot::Sender<Result<u64, Error>>;

/// The queue of linearizable reads that wait for a read index.
pub(crate) struct ReadGate {
    waiters: mpsc::UnboundedSender<PendingRead>,
}

impl ReadGate {
    pub(crate) fn new() -> (Self, mpsc::UnboundedReceiver<PendingRead>) {
        let (waiters, inbox) = mpsc::unbounded_channel();
        (Self { waiters }, inbox)
    }

    /// Returns the index of the entry that must be applied before a read sees everything that was acknowledged when the
    /// read began.
    pub(crate) async fn index(&self) -> Result<u64, Error> {
        let (reply, answer) = oneshot::channel();
        self.waiters.send(reply).map_err(|_| Error::ShuttingDown)?;
        answer.await.map_err(|_| Error::ShuttingDown)?
    }
}
