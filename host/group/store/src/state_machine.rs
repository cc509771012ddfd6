//! Implements openraft's state machine traits.

use std::io;
use std::sync::Arc;

use futures_util::{Stream, StreamExt};
use openraft::OptionalSend;
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};

use crate::checkpoint::Checkpointer;
use crate::log::LogStore;
use crate::raft::{LogId, SnapshotMeta, StoredMembership, TypeConfig};
use crate::retention::LogRetention;
use crate::snapshot::{Image, Snapshot};
use crate::store::Store;

/// The Raft core of a member.
pub type Raft = openraft::Raft<TypeConfig, StateMachine>;

/// The most entries that are applied under one lock of the state.
const APPLY_BATCH: usize = 1_024;

/// Applies committed entries to the [`Store`], and makes and installs snapshots.
#[derive(Clone)]
pub struct StateMachine {
    store: Arc<Store>,
    checkpointer: Checkpointer,
    log: LogStore,
    retention: LogRetention,
}

impl StateMachine {
    /// Creates the state machine for `store`, whose checkpoint `checkpointer` writes.
    pub fn new(
        store: Arc<Store>,
        checkpointer: Checkpointer,
        log: LogStore,
        retention: LogRetention,
    ) -> Self {
        Self { store, checkpointer, log, retention }
    }

    /// Takes a snapshot after committing a checkpoint. A snapshot lets the log be purged up to its entry, so the
    /// checkpoint must cover that entry durably.
    async fn durable_snapshot(&self) -> io::Result<Snapshot> {
        let image = self.checkpointer.commit().await.map_err(io::Error::other)?;
        Ok(Snapshot { meta: image.meta(), snapshot: image })
    }
}

impl RaftSnapshotBuilder<TypeConfig> for StateMachine {
    type SnapshotData = Image;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        self.durable_snapshot().await
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = Image;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok(self.store.applied())
    }

    async fn apply<Strm>(&mut self, entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut batches = entries.ready_chunks(APPLY_BATCH);
        while let Some(batch) = batches.next().await {
            let batch = batch.into_iter().collect::<Result<Vec<_>, _>>()?;
            let outcomes = self.store.apply(batch.iter().map(|(entry, _)| entry));
            for ((_, responder), outcome) in batch.into_iter().zip(outcomes) {
                if let Some(responder) = responder {
                    responder.send(outcome);
                }
            }
        }
        Ok(())
    }

    /// Declines to build a new snapshot while a member is receiving an earlier one, unless forced. A new snapshot would
    /// let Raft purge log entries that this member needs afterwards.
    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Self::SnapshotBuilder> {
        let (log_bytes, live_bytes) = (self.log.disk_bytes(), self.store.live_bytes());
        (force || !self.retention.is_needed(log_bytes, live_bytes)).then(|| self.clone())
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        self.clone()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: Image,
    ) -> Result<(), io::Error> {
        tracing::info!(
            revision = meta.last_log_id.map_or(0, |id| id.index),
            rows = snapshot.0.rows(),
            "installing a snapshot"
        );
        self.checkpointer.install(snapshot).await.map_err(io::Error::other)
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        if self.store.applied().0.is_none() {
            return Ok(None);
        }
        self.durable_snapshot().await.map(Some)
    }
}
