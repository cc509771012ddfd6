//! Receives a Raft snapshot that another member sends in chunks over one connection.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use crate::raft::SnapshotMeta;
use crate::snapshot::{Assembler, Chunk, Image, SnapshotError};
use crate::state::State;

/// How long after its last chunk a snapshot transfer is dropped, because a sender does not say that it has given up.
/// This is long enough for a chunk on a link of a few kilobytes a second.
const ABANDONED_AFTER: Duration = Duration::from_secs(15 * 60);

/// Collects the chunks of an incoming snapshot, one transfer at a time.
#[derive(Default)]
pub struct IncomingSnapshot(Arc<Mutex<Option<Transfer>>>);

struct Transfer {
    number: u64,
    assembler: Assembler,
    _expiry: AbortOnDropHandle<()>,
}

impl IncomingSnapshot {
    /// Adds a chunk of a snapshot. The first chunk of a new transfer discards any previous transfer. The snapshot is
    /// built by updating `present`, the member's current state.
    ///
    /// # Errors
    /// As [`Assembler::push`].
    pub async fn push(
        &self,
        number: u64,
        chunk: Chunk,
        present: State,
    ) -> Result<(), SnapshotError> {
        let mut current = self.0.lock().await;
        let begun = current.take();
        // Use a blocking thread: one chunk may remove millions of rows, and the caller's thread answers heartbeats.
        let pushed = spawn_blocking(move || {
            let begun = begun.filter(|it| it.number == number);
            let mut assembler = begun.map_or_else(|| Assembler::over(present), |it| it.assembler);
            assembler.push(chunk).map(|()| assembler)
        });
        let assembler = pushed.await.or(Err(SnapshotError::Incomplete))??;
        let shared = Arc::downgrade(&self.0);
        let expiry = tokio::spawn(async move {
            sleep(ABANDONED_AFTER).await;
            if let Some(shared) = shared.upgrade() {
                *shared.lock().await = None;
            }
        });
        *current = Some(Transfer { number, assembler, _expiry: AbortOnDropHandle::new(expiry) });
        Ok(())
    }

    /// Ends a snapshot transfer, and returns the assembled snapshot.
    ///
    /// # Errors
    /// When the transfer's last chunk has not arrived.
    pub async fn finish(&self, number: u64, meta: &SnapshotMeta) -> Result<Image, SnapshotError> {
        let transfer = self.0.lock().await.take().filter(|it| it.number == number);
        transfer.ok_or(SnapshotError::Incomplete)?.assembler.finish(meta)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Chunker, Revision, Space, Txn};

    #[tokio::test(start_paused = true)]
    async fn a_slow_transfer_arrives_and_an_abandoned_one_is_dropped() {
        let mut state = State::default();
        for key in ["a", "b", "c"] {
            let txn = Txn::new().put(Space::User, key, vec![7; 1 << 20]);
            state.apply(Revision(1), &txn, |_| ());
        }
        let (image, incoming) = (Image(state.into()), IncomingSnapshot::default());
        let first = Chunker::new(image.clone()).next().unwrap();
        incoming.push(1, first.clone(), State::default()).await.unwrap();
        for chunk in Chunker::new(image.clone()) {
            incoming.push(2, chunk, State::default()).await.unwrap();
            sleep(ABANDONED_AFTER / 2).await;
        }
        let arrived = incoming.finish(2, &image.meta()).await.unwrap();
        assert!(arrived.0.iter().eq(image.0.iter()));

        incoming.push(3, first, State::default()).await.unwrap();
        sleep(ABANDONED_AFTER * 2).await;
        assert!(incoming.0.lock().await.is_none());
    }
}
