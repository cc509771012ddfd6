//! The one reader of changes that all watchers of a member share.
//!
//! A write wakes only the shared reader, which wakes the watchers at a bounded rate. A lone change is passed on at
//! once, and under load the batches grow with the number of watchers. The reader never waits for a watcher.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::{Consistency, Error as StoreError, Event, Member, Revision, Space};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::batch::Batch;
use crate::error::KvError;

/// Key changes are sent to watchers in batches. The pause between two batches grows by this much for each watcher.
const PAUSE_PER_WATCHER: Duration = Duration::from_micros(250);
const LONGEST_PAUSE: Duration = Duration::from_secs(1);
/// A batch with this many bytes of values is sent without waiting for the pause between batches.
const BATCH_BYTES: usize = 4 << 20;
/// How far a watcher may fall behind, measured as the total size in bytes of the changes to all keys.
const KEPT_BYTES: usize = 32 << 20;
/// The longest time without a message to a watcher. It is then told that nothing has changed, or that its member has
/// lost contact with the group.
pub(crate) const QUIET: Duration = Duration::from_secs(5);

/// The most recent batches of changes, from which watchers read.
#[derive(Default)]
pub(crate) struct RecentBatches {
    pub(crate) batches: VecDeque<Arc<Batch>>,
    /// The sequence number of the first batch in `batches`.
    pub(crate) first: usize,
    /// The cached batches of key changes are complete up to this store revision. Changes after it will come in later
    /// batches.
    pub(crate) up_to: Revision,
    /// The error that has ended the shared reader of key changes, once no more batches will come.
    pub(crate) end: Option<KvError>,
    bytes: usize,
}

impl RecentBatches {
    fn push(&mut self, batch: Batch) {
        while self.bytes + batch.bytes > KEPT_BYTES
            && let Some(oldest) = self.batches.pop_front()
        {
            self.bytes -= oldest.bytes;
            self.first += 1;
        }
        self.bytes += batch.bytes;
        self.up_to = batch.up_to;
        self.batches.push_back(Arc::new(batch));
    }
}

/// The task that reads changes for all watchers. It ends when this is dropped.
pub(crate) struct Feed {
    pub(crate) recent: watch::Sender<RecentBatches>,
    _reader: AbortOnDropHandle<()>,
}

impl Feed {
    pub(crate) fn start(member: Member, from: Revision, stop: CancellationToken) -> Self {
        let recent = watch::Sender::new(RecentBatches { up_to: from, ..RecentBatches::default() });
        let shared = recent.clone();
        let reader = tokio::spawn(async move {
            let end = tokio::select! {
                Err(error) = read(&member, from, &shared) => error,
                error = loses_its_group(&member) => error.into(),
                () = stop.cancelled() => StoreError::ShuttingDown.into(),
            };
            shared.send_modify(|recent| recent.end = Some(end));
        });
        Self { recent, _reader: AbortOnDropHandle::new(reader) }
    }
}

async fn read(
    member: &Member,
    from: Revision,
    recent: &watch::Sender<RecentBatches>,
) -> Result<Infallible, KvError> {
    let mut changes = member.watch(Space::User, "", from);
    let mut not_before = Instant::now();
    loop {
        let first = timeout(QUIET, changes.next()).await.ok().transpose()?;
        let mut events: Vec<Event> = first.into_iter().collect();
        // Keep reading changes during the pause between batches, because the store may drop them from its history
        // before the pause ends.
        let mut pause = std::pin::pin!(sleep_until(not_before));
        let mut bytes = 0;
        while bytes < BATCH_BYTES && Instant::now() < not_before {
            let event = tokio::select! {
                event = changes.next() => event?,
                () = &mut pause => break,
            };
            bytes += event.record.as_ref().map_or(0, |record| record.value.len());
            events.push(event);
        }
        let mut up_to = member.state(Consistency::Stale).await?.revision();
        while let Some(event) = changes.try_next()? {
            up_to = up_to.max(event.revision);
            events.push(event);
        }
        if !events.is_empty() {
            let watchers = u32::try_from(recent.receiver_count()).unwrap_or(u32::MAX);
            not_before = Instant::now() + (PAUSE_PER_WATCHER * watchers).min(LONGEST_PAUSE);
        }
        let batch = Batch::new(&events, up_to);
        recent.send_modify(|recent| recent.push(batch));
    }
}

/// Returns an error once the member is cut off from its group. Such a member sees no changes, which its watchers must
/// not mistake for a quiet store.
async fn loses_its_group(member: &Member) -> StoreError {
    loop {
        sleep(QUIET).await;
        if let Err(error) = member.state(Consistency::Linearizable).await {
            return error;
        }
    }
}
