//! A watch on a prefix. It delivers every change once and in order, or ends with an error.

use std::collections::VecDeque;
use std::sync::Arc;

use portolan_consensus::{Consistency, Error as StoreError, Revision, Space, Watch};
use prometheus::IntGauge;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::batch::{Batch, Changes, KeyChange, Piece};
use crate::error::KvError;
use crate::feed::{Feed, QUIET, RecentBatches};
use crate::kv::Kv;
use crate::position::Position;

/// What a watcher gets.
#[derive(Debug)]
pub enum WatchUpdate {
    /// Keys have changed.
    Changes(Arc<Changes>),
    /// The watcher has received all changes up to this position. Sent first, and then whenever nothing has changed for
    /// some seconds.
    Progress(Position),
}

/// A watch of one prefix.
pub struct Watcher {
    prefix: String,
    /// The position in the store's change history that the watcher will have reached once it has delivered everything
    /// in `queue`.
    position: Position,
    queue: VecDeque<Piece>,
    /// A progress update to deliver before the queued changes.
    progress: Option<Position>,
    /// A reader of the store's past changes with which this watcher catches up, and the revision at which it has caught
    /// up. From there on, the watcher uses the reader that all watchers share.
    past: Option<(Watch, Revision)>,
    last_update: Instant,
    recent: watch::Receiver<RecentBatches>,
    next_batch: usize,
    gauge: IntGauge,
    _feed: Arc<Feed>,
}

impl Kv {
    /// Watches the keys that begin with `prefix`, after a position or from now on.
    ///
    /// # Errors
    /// [`KvError::Compacted`] and [`KvError::Future`] for a position that is not in this member's history, and any
    /// error of the store.
    pub async fn watch(&self, prefix: String, after: Option<Position>) -> Result<Watcher, KvError> {
        let current = self.member.state(Consistency::Linearizable).await?.revision();
        let position = after.unwrap_or(Position::after(current));
        if position.revision > current {
            let asked = position.revision;
            return Err(KvError::Future { asked, current });
        }
        let feed = self.feed_from(current);
        let recent = feed.recent.subscribe();
        let (next_batch, fed_after) = {
            let recent = recent.borrow();
            (recent.first + recent.batches.len(), recent.up_to)
        };
        let history = self.member.watch(Space::User, &*prefix, position.complete());
        self.watchers.inc();
        let mut watcher = Watcher {
            prefix,
            position,
            queue: VecDeque::new(),
            progress: Some(position),
            past: Some((history, fed_after)),
            last_update: Instant::now(),
            recent,
            next_batch,
            gauge: self.watchers.clone(),
            _feed: feed,
        };
        watcher.read_past()?;
        Ok(watcher)
    }

    /// The running reader of changes that all watchers share, or a new one that starts at `revision`.
    fn feed_from(&self, revision: Revision) -> Arc<Feed> {
        let mut known = self.feed.lock();
        let running = known.upgrade().filter(|feed| feed.recent.borrow().end.is_none());
        running.unwrap_or_else(|| {
            let feed = Arc::new(Feed::start(self.member.clone(), revision, self.stop.clone()));
            *known = Arc::downgrade(&feed);
            feed
        })
    }
}

impl Watcher {
    /// Waits for the next update. Cancel-safe.
    ///
    /// # Errors
    /// The reason why the watch has ended. A new watch can begin after the last change that this one has returned.
    pub async fn next(&mut self) -> Result<WatchUpdate, KvError> {
        loop {
            if let Some(update) = self.next_update()? {
                self.last_update = Instant::now();
                return Ok(update);
            }
            if self.past.is_some() {
                self.read_past()?;
                continue;
            }
            match self.next_batch()? {
                Some(batch) => self.take(&batch),
                None => self.recent.changed().await.map_err(|_| StoreError::ShuttingDown)?,
            }
        }
    }

    fn next_update(&mut self) -> Result<Option<WatchUpdate>, KvError> {
        if let Some(position) = self.progress.take() {
            return Ok(Some(WatchUpdate::Progress(position)));
        }
        let changes = self.queue.pop_front().map(|it| it.take().ok_or(KvError::TooSlow));
        Ok(changes.transpose()?.map(WatchUpdate::Changes))
    }

    /// Queues the next batch of past changes from the store's history, for a watcher that is catching up. Only changes
    /// of the watched keys are copied.
    fn read_past(&mut self) -> Result<(), KvError> {
        let Some((history, up_to)) = &mut self.past else {
            return Ok(());
        };
        let mut piece = Changes::default();
        loop {
            let next = history.try_next_placed()?;
            let Some((event, place)) = next.filter(|(event, _)| event.revision <= *up_to) else {
                self.position = self.position.max(Position::after(*up_to));
                self.past = None;
                break;
            };
            let change = KeyChange::new(&event, place);
            if change.position > self.position && piece.push(change) {
                break;
            }
        }
        if !piece.all.is_empty() {
            self.queue.push_back(Piece::Own(Arc::new(piece)));
        }
        Ok(())
    }

    fn next_batch(&mut self) -> Result<Option<Arc<Batch>>, KvError> {
        let recent = self.recent.borrow_and_update();
        let at = self.next_batch.checked_sub(recent.first);
        let Some(batch) = recent.batches.get(at.ok_or(KvError::TooSlow)?) else {
            return recent.end.clone().map_or(Ok(None), Err);
        };
        self.next_batch += 1;
        Ok(Some(Arc::clone(batch)))
    }

    fn take(&mut self, batch: &Batch) {
        let changes = batch.select(&self.prefix, self.position);
        self.queue.extend(changes);
        self.position = self.position.max(Position::after(batch.up_to));
        if self.queue.is_empty() && self.last_update.elapsed() >= QUIET / 2 {
            self.progress = Some(self.position);
        }
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.gauge.dec();
    }
}
