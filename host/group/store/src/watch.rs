//! Watches: all changes below a prefix, in order.
//!
//! Recent changes stay in a bounded history for each space, which every watch reads at its own pace. A watch that
//! falls behind the history gets an error and must read the state again; it never blocks a writer.

use std::collections::VecDeque;

use tokio::sync::watch;

use crate::types::{Event, Revision, Space};

/// How many changes of one space are kept.
pub(crate) const MAX_EVENTS: usize = 16_384;
/// The most bytes of keys and values in the kept changes of one space.
pub(crate) const MAX_BYTES: usize = 16 << 20;

/// Why a watch cannot go on.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WatchError {
    /// The changes between the last one that the watcher saw and the revision `oldest` are no longer kept. The caller
    /// must scan the keys again, and watch from that scan's revision.
    #[error("changes up to revision {oldest} are no longer kept; read the prefix again")]
    Compacted {
        /// The oldest revision from which a watch can still begin.
        oldest: Revision,
    },
    /// The member is stopping.
    #[error("the member is shutting down")]
    Closed,
}

struct EventRing {
    events: VecDeque<Event>,
    bytes: usize,
    /// The sequence number of the first event in `events`.
    first: u64,
    /// The ring buffer holds every change after this revision.
    complete_after: Revision,
    closed: bool,
}

impl EventRing {
    fn starting_after(revision: Revision, first: u64) -> Self {
        Self { events: VecDeque::new(), bytes: 0, first, complete_after: revision, closed: false }
    }

    fn next(&self) -> u64 {
        self.first + self.events.len() as u64
    }

    fn push(&mut self, event: Event) {
        self.bytes += event_bytes(&event);
        // Drop old events before pushing, because one event too many would double the ring's capacity.
        while (self.events.len() >= MAX_EVENTS || self.bytes > MAX_BYTES)
            && let Some(dropped) = self.events.pop_front()
        {
            self.bytes -= event_bytes(&dropped);
            self.first += 1;
            self.complete_after = dropped.revision;
        }
        self.events.push_back(event);
    }
}

/// The recent changes, kept separately for each space, so that a busy space neither wakes the watches of the others nor
/// pushes their changes out.
pub(crate) struct WatchHistory([watch::Sender<EventRing>; Space::ALL.len()]);

impl WatchHistory {
    /// An empty history of key changes, which begins right after `revision`.
    pub(crate) fn starting_after(revision: Revision) -> Self {
        Self(Space::ALL.map(|_| watch::Sender::new(EventRing::starting_after(revision, 0))))
    }

    /// Adds changes, oldest first. The watches of each space get all changes of that space at once.
    pub(crate) fn extend(&self, events: impl Into<Vec<Event>>) {
        let mut events = events.into();
        while let Some(space) = events.first().map(|event| event.space) {
            let own = events.extract_if(.., |event| event.space == space);
            self.0[space as usize].send_modify(|ring| own.for_each(|event| ring.push(event)));
        }
    }

    /// Replaces the history of the users' keys with these changes, which follow `revision`. Must be called before any
    /// watch begins.
    pub(crate) fn restore(&self, events: Vec<Event>, revision: Revision) {
        self.0[Space::User as usize].send_replace(EventRing::starting_after(revision, 0));
        self.extend(events);
    }

    /// Drops the whole history, because a snapshot has moved the state to `revision`.
    pub(crate) fn restart_after(&self, revision: Revision) {
        for space in &self.0 {
            space.send_modify(|ring| *ring = EventRing::starting_after(revision, ring.next() + 1));
        }
    }

    /// Ends all watches.
    pub(crate) fn close(&self) {
        for space in &self.0 {
            space.send_modify(|ring| ring.closed = true);
        }
    }

    pub(crate) fn watch(&self, space: Space, prefix: String, from: Revision) -> Watch {
        let space = &self.0[space as usize];
        let ring = space.borrow();
        let cursor = if from < ring.complete_after {
            Cursor::Lost
        } else {
            let seen = ring.events.partition_point(|event| event.revision <= from);
            Cursor::At(ring.first + seen as u64)
        };
        Watch { ring: space.subscribe(), prefix, cursor }
    }
}

fn event_bytes(event: &Event) -> usize {
    event.key.len() + event.record.as_ref().map_or(0, |record| record.value.len())
}

enum Cursor {
    At(u64),
    Lost,
}

/// A watch of one prefix; made by [`Store::watch`](crate::Store::watch).
pub struct Watch {
    ring: watch::Receiver<EventRing>,
    prefix: String,
    cursor: Cursor,
}

impl Watch {
    /// Waits for the next change. Cancel-safe.
    ///
    /// # Errors
    /// [`WatchError::Compacted`] when the watch fell too far behind, [`WatchError::Closed`] when the
    /// member stops. Calling again does not help.
    pub async fn next(&mut self) -> Result<Event, WatchError> {
        loop {
            if let Some(event) = self.try_next()? {
                return Ok(event);
            }
            self.ring.changed().await.map_err(|_| WatchError::Closed)?;
        }
    }

    /// Waits until any watched key may have changed since the last call. It returns no changes: the caller reads the
    /// state itself, and so cannot fall behind. When the member stops, this waits forever.
    pub async fn changed(&mut self) {
        if self.next().await == Err(WatchError::Closed) {
            std::future::pending::<()>().await;
        }
        self.cursor = Cursor::At(self.ring.borrow().next());
    }

    /// The next change, if there is one already. The changes of one revision arrive together.
    ///
    /// # Errors
    /// As [`Watch::next`].
    pub fn try_next(&mut self) -> Result<Option<Event>, WatchError> {
        self.take_next(|ring, offset| ring[offset].clone())
    }

    /// Returns the next change without waiting, and its position among the changes of the same revision, counted
    /// from 1. The position is `None` for a revision's last change. That tells the caller that the revision is
    /// complete.
    ///
    /// # Errors
    /// As [`Watch::next`].
    pub fn try_next_placed(&mut self) -> Result<Option<(Event, Option<usize>)>, WatchError> {
        self.take_next(|ring, offset| {
            let revision = ring[offset].revision;
            let has_more = ring.get(offset + 1).is_some_and(|it| it.revision == revision);
            let place = || offset + 1 - ring.partition_point(|it| it.revision < revision);
            (ring[offset].clone(), has_more.then(place))
        })
    }

    fn take_next<T>(
        &mut self,
        read: impl FnOnce(&VecDeque<Event>, usize) -> T,
    ) -> Result<Option<T>, WatchError> {
        let ring = self.ring.borrow_and_update();
        if ring.closed {
            return Err(WatchError::Closed);
        }
        let lost = WatchError::Compacted { oldest: ring.complete_after };
        let Cursor::At(at) = self.cursor else {
            return Err(lost);
        };
        let Some(skip) = at.checked_sub(ring.first) else {
            self.cursor = Cursor::Lost;
            return Err(lost);
        };
        for (offset, event) in ring.events.iter().enumerate().skip(skip as usize) {
            if event.key.starts_with(&self.prefix) {
                self.cursor = Cursor::At(ring.first + offset as u64 + 1);
                return Ok(Some(read(&ring.events, offset)));
            }
        }
        self.cursor = Cursor::At(ring.next());
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(revision: u64, space: Space, key: &str) -> Event {
        Event { revision: Revision(revision), space, key: key.into(), record: None }
    }

    #[tokio::test]
    async fn a_watch_sees_each_change_of_its_prefix_once_and_in_order() {
        let history = WatchHistory::starting_after(Revision(10));
        history.extend([event(11, Space::User, "a/1"), event(11, Space::User, "b/1")]);
        let mut watch = history.watch(Space::User, "a/".into(), Revision(10));
        history.extend([event(12, Space::System, "a/2"), event(13, Space::User, "a/3")]);
        assert_eq!(watch.next().await.unwrap(), event(11, Space::User, "a/1"));
        assert_eq!(watch.next().await.unwrap(), event(13, Space::User, "a/3"));
    }

    #[tokio::test]
    async fn a_watch_waits_for_the_next_change() {
        let history = WatchHistory::starting_after(Revision(0));
        let mut watch = history.watch(Space::User, String::new(), Revision(0));
        let waiting = tokio::spawn(async move { watch.next().await });
        tokio::task::yield_now().await;
        history.extend([event(1, Space::User, "k")]);
        assert_eq!(waiting.await.unwrap().unwrap(), event(1, Space::User, "k"));
    }

    #[tokio::test]
    async fn a_watch_from_before_the_history_is_told_to_read_again() {
        let history = WatchHistory::starting_after(Revision(10));
        let mut watch = history.watch(Space::User, String::new(), Revision(9));
        assert_eq!(watch.next().await, Err(WatchError::Compacted { oldest: Revision(10) }));
    }

    #[tokio::test]
    async fn a_watch_that_falls_behind_is_told_so_and_not_skipped_forward() {
        let history = WatchHistory::starting_after(Revision(0));
        let mut watch = history.watch(Space::User, String::new(), Revision(0));
        for revision in 1..=MAX_EVENTS as u64 + 5 {
            history.extend([event(revision, Space::User, "k")]);
        }
        assert_eq!(watch.next().await, Err(WatchError::Compacted { oldest: Revision(5) }));
        // A new watch can begin at the revision that the error names.
        let mut again = history.watch(Space::User, String::new(), Revision(5));
        assert_eq!(again.next().await.unwrap().revision, Revision(6));
    }

    #[tokio::test]
    async fn a_busy_space_costs_the_watches_of_another_nothing() {
        let history = WatchHistory::starting_after(Revision(0));
        let mut watch = history.watch(Space::System, String::new(), Revision(0));
        history.extend([event(1, Space::System, "k")]);
        for revision in 2..MAX_EVENTS as u64 + 5 {
            history.extend([event(revision, Space::User, "k")]);
        }
        assert_eq!(watch.next().await, Ok(event(1, Space::System, "k")));
    }

    #[tokio::test]
    async fn a_snapshot_ends_the_watches_before_it() {
        let history = WatchHistory::starting_after(Revision(0));
        let mut watch = history.watch(Space::User, String::new(), Revision(0));
        history.restart_after(Revision(50));
        assert_eq!(watch.next().await, Err(WatchError::Compacted { oldest: Revision(50) }));
    }

    #[test]
    fn a_waiter_wakes_once_for_any_number_of_changes() {
        let history = WatchHistory::starting_after(Revision::ZERO);
        let change = |key: &str| Event {
            revision: Revision(1),
            space: Space::User,
            key: key.into(),
            record: None,
        };
        history.extend([change("a")]);
        let mut watch = history.watch(Space::User, "a".into(), Revision::LATEST);
        let mut wakes = || futures_util::FutureExt::now_or_never(watch.changed()).is_some();
        history.extend([change("b")]);
        assert!(!wakes());
        for count in [2, MAX_EVENTS + 1, 1] {
            history.extend(vec![change("a"); count]);
            assert_eq!([wakes(), wakes()], [true, false], "{count}");
        }
        history.close();
        assert!(!wakes());
    }
}
