//! The live state and its readers: reads, watches, the checkpoint.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

use crate::checkpoint::Checkpoint;
use crate::live::{LiveBytes, Owner};
use crate::log::LogStore;
use crate::raft::{Entry, LogId, Outcome, StoredMembership};
use crate::replay::VoidOps;
use crate::snapshot::Image;
use crate::state::{Changes, State};
use crate::types::{Event, Key, MemberId, Page, Record, Revision, Scan, Space, Txn};
use crate::watch::{Watch, WatchHistory};

/// The state in memory. Only the Raft core applies entries, one batch at a time; everybody else reads.
pub struct Store {
    state: RwLock<State>,
    /// The changes that the checkpoint does not have yet. Lock this after `state`, never before it.
    unwritten: Mutex<HashMap<(Space, Key), Option<Record>>>,
    /// The recent operations that changed no key, such as those whose guard failed. Lock this after `state`, never
    /// before it.
    void: Mutex<VoidOps>,
    history: WatchHistory,
    applied: watch::Sender<u64>,
}

impl Store {
    /// Creates a store that continues from the `state` of a checkpoint. Watches of the users' keys can begin earlier,
    /// as far back as the log reaches.
    pub fn new(state: State, checkpoint: &Checkpoint, log: &LogStore) -> Arc<Self> {
        let revision = state.revision();
        let void = checkpoint.void_ops();
        let void = void.map_or(VoidOps::starting_after(revision), |it| it.up_to(revision));
        let history = WatchHistory::starting_after(revision);
        let (events, complete_after) = void.replay(revision, &|index| log.entry(index));
        history.restore(events, complete_after);
        Arc::new(Self {
            state: RwLock::new(state),
            unwritten: Mutex::default(),
            void: Mutex::new(void),
            history,
            applied: watch::Sender::new(revision.0),
        })
    }

    /// Reads one key.
    pub fn get(&self, space: Space, key: &str) -> Option<Record> {
        self.state.read().get(space, key)
    }

    /// The revision at which a key was last written; zero if the key does not exist.
    pub fn modified(&self, space: Space, key: &str) -> Revision {
        self.state.read().modified(space, key)
    }

    /// Reads keys in order. Works on a clone, so that a long scan blocks nobody.
    pub fn scan(&self, space: Space, scan: &Scan) -> Page {
        self.state().scan(space, scan)
    }

    /// A clone of the current state. Every change in it is already available to watches.
    pub fn state(&self) -> State {
        self.state.read().clone()
    }

    /// The changes of keys that begin with `prefix`, starting with those after revision `from`.
    pub fn watch(&self, space: Space, prefix: String, from: Revision) -> Watch {
        self.history.watch(space, prefix, from)
    }

    /// The size of the live data in bytes: keys, values and their overhead.
    pub fn live_bytes(&self) -> u64 {
        self.state.read().live_bytes()
    }

    /// The size of the live data in bytes, split into the users' data and the daemon's own.
    pub fn live(&self) -> LiveBytes {
        self.state.read().live()
    }

    /// Which kind of stored data the transaction would make larger: user data or the daemon's own. If both grow,
    /// returns the owner for user data.
    pub fn grown_by(&self, txn: &Txn) -> Option<Owner> {
        self.state.read().grown_by(txn)
    }

    /// The number of keys in a space.
    pub fn keys(&self, space: Space) -> usize {
        self.state.read().keys(space)
    }

    /// The last applied entry, and the membership as of that entry.
    pub fn applied(&self) -> (Option<LogId>, StoredMembership) {
        let state = self.state.read();
        (state.applied, (*state.membership).clone())
    }

    /// The last applied entry.
    pub fn last_applied(&self) -> Option<LogId> {
        self.state.read().applied
    }

    /// Whether the membership has this member, as of the last applied entry.
    pub fn has_member(&self, id: MemberId) -> bool {
        let state = self.state.read();
        state.membership.membership().get_node(&id).is_some()
    }

    /// The whole state as it is now.
    pub fn image(&self) -> Image {
        Image(Arc::new(self.state.read().clone()))
    }

    /// Whether the entry at `index` is applied here.
    pub fn has_applied(&self, index: u64) -> bool {
        *self.applied.borrow() >= index
    }

    /// Waits until the entry at `index` is applied here.
    pub async fn applied_to(&self, index: u64) {
        let mut applied = self.applied.subscribe();
        // `wait_for` cannot fail, because `self` holds the sender.
        let _ = applied.wait_for(|applied| *applied >= index).await;
    }

    /// Applies entries, and returns the outcome of each, in order.
    pub(crate) fn apply<'a>(&self, entries: impl Iterator<Item = &'a Entry>) -> Vec<Outcome> {
        let mut outcomes = Vec::new();
        let mut events: Vec<Event> = Vec::new();
        let mut state = self.state.write();
        let mut unwritten = self.unwritten.lock();
        let mut void = self.void.lock();
        for entry in entries {
            let earlier = events.len();
            outcomes.push(state.apply_entry(entry, |event| {
                unwritten.insert((event.space, event.key.clone()), event.record.clone());
                events.push(event);
            }));
            void.note(entry, &events[earlier..]);
        }
        let applied = state.revision().0;
        drop((unwritten, void));
        self.history.extend(events);
        drop(state);
        self.applied.send_replace(applied);
        outcomes
    }

    /// The current state, and what changed since the last call.
    pub(crate) fn take_changes(&self) -> (Image, Changes) {
        let state = self.state.read();
        let changes = Changes {
            rows: std::mem::take(&mut *self.unwritten.lock()),
            applied: state.applied,
            membership: (*state.membership).clone(),
            void: self.void.lock().clone(),
        };
        (Image(Arc::new(state.clone())), changes)
    }

    /// Puts back changes that could not be written to the checkpoint, for the next attempt.
    pub(crate) fn give_back(&self, changes: Changes) {
        let mut unwritten = self.unwritten.lock();
        for (key, record) in changes.rows {
            // Put the unwritten record back for the next checkpoint, unless a newer change of the same key is already
            // waiting.
            unwritten.entry(key).or_insert(record);
        }
    }

    /// Ends all watches: nothing will change any more.
    pub fn close(&self) {
        self.history.close();
    }

    /// Replaces the whole state.
    pub(crate) fn install(&self, image: &Image) {
        let mut state = self.state.write();
        self.unwritten.lock().clear();
        *state = (*image.0).clone();
        let revision = state.revision();
        *self.void.lock() = VoidOps::starting_after(revision);
        self.history.restart_after(revision);
        drop(state);
        self.applied.send_replace(revision.0);
    }
}
