//! Watches the store, so that every member keeps the documents of sites and services in memory.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use portolan_consensus::{Event, Member, Space, WatchError};
use portolan_types::Revision;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::SteeringSnapshot;
use crate::error::SteeringError;

/// The pause before the next try after the store has failed.
const RETRY: Duration = Duration::from_secs(1);

/// The newest snapshot on this member. Clones share it.
#[derive(Clone, Default)]
pub struct SnapshotFeed(watch::Sender<Arc<SteeringSnapshot>>);

impl SnapshotFeed {
    /// Keeps the snapshot equal to the store, until `shutdown`.
    pub async fn follow(&self, member: &Member, shutdown: CancellationToken) {
        let follow = async {
            loop {
                if let Err(error) = self.load_and_watch(member).await {
                    tracing::debug!(%error, "sites and services could not be read");
                }
                tokio::time::sleep(RETRY).await;
            }
        };
        shutdown.run_until_cancelled(follow).await;
    }

    /// Loads the snapshot, and then applies each change from a watch. Returns when the watch closes or falls too far
    /// behind.
    async fn load_and_watch(&self, member: &Member) -> Result<(), SteeringError> {
        let mut snapshot = SteeringSnapshot::load(member, &SteeringSnapshot::PREFIXES).await?;
        let mut watch = member.watch(Space::Steering, "", snapshot.revision);
        loop {
            self.0.send_replace(Arc::new(snapshot.clone()));
            let mut next = Some(watch.next().await);
            // Apply all queued changes before publishing the next snapshot, because the first change after each
            // publication has to copy shared data. A transaction's changes are queued together, so they are published
            // together.
            while let Some(event) = next {
                let event: Event = match event {
                    Ok(event) => event,
                    Err(WatchError::Compacted { .. } | WatchError::Closed) => return Ok(()),
                };
                snapshot.revision = event.revision;
                snapshot.apply(&event.key, event.record.as_ref());
                next = watch.next().now_or_never();
            }
        }
    }

    /// Yields each new snapshot.
    pub fn subscribe(&self) -> watch::Receiver<Arc<SteeringSnapshot>> {
        self.0.subscribe()
    }

    /// The snapshot that this member has now.
    pub fn latest(&self) -> Arc<SteeringSnapshot> {
        Arc::clone(&self.0.borrow())
    }

    /// Waits for a snapshot that includes a revision.
    pub async fn at(&self, revision: Revision) -> Arc<SteeringSnapshot> {
        let mut snapshots = self.subscribe();
        match snapshots.wait_for(|it| it.revision >= revision).await {
            Ok(snapshot) => Arc::clone(&snapshot),
            // Unreachable: `self` holds the sender, so the channel cannot close.
            Err(_) => self.latest(),
        }
    }
}
