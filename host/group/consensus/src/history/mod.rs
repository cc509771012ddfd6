//! Protects the group's history from a member that has forgotten a part of it.
//!
//! Raft assumes that a member keeps what it has acknowledged. A member started from an old copy of its data directory
//! breaks that assumption, yet looks like a member that was merely down. Together with a member that lags, it can form
//! a majority that lacks committed entries.
//!
//! - A starting member exchanges a [`summary`] with every other member ([`exchange`]). It exits if another member knows
//!   a later boot of it ([`crate::history::boots`]), or knows that it had more entries
//!   ([`crate::history::match_index`]).
//! - Every member remembers the last entry that any member knows to be committed, and votes for no candidate without it
//!   ([`guard`]). In a sound group, such a candidate could not win anyway.
//! - If all members that could detect the old copy are down, the rest elect a leader, and there are two histories.
//!   Summaries, entries and snapshots are compared with what a member has applied. A member that finds a contradiction
//!   keeps its data, and makes all members stop serving until an operator has chosen a directory ([`divergence`]).

pub(crate) mod boots;
mod divergence;
mod exchange;
mod guard;
pub(crate) mod match_index;
mod summary;

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, RwLock};
use portolan_store::MemberId;
use portolan_store::raft::LogId;
use portolan_types::{Message, message};
use tokio::sync::Notify;

pub(crate) use divergence::Divergence;
pub(crate) use exchange::{answer, check, follow};
pub(crate) use summary::HistoryChecker;

/// What this member has learned from the others about which Raft entries are committed, and whether their logs have
/// diverged.
#[derive(Default)]
pub(crate) struct History {
    /// The last entry that is known to be committed, and the member that reported it.
    committed: Mutex<Option<(LogId, MemberId)>>,
    /// Whether this member's log lacks an entry that is known to be committed. It applies only during startup, until
    /// the member has written its start record to the store.
    behind: AtomicBool,
    /// Whether the record of this member's current start has been written to the group's store.
    recorded: AtomicBool,
    divergence: RwLock<Option<Divergence>>,
    /// Notified when [`History::may_campaign`] may have changed.
    pub eligibility_changed: Notify,
}

impl History {
    /// Creates the history state of a starting member. `divergence` is set if its data directory records that its
    /// history has diverged from the group's.
    pub(crate) fn new(divergence: Option<Divergence>) -> Self {
        Self { divergence: RwLock::new(divergence), ..Self::default() }
    }

    /// Whether this member may stand for election as Raft leader.
    pub(crate) fn may_campaign(&self) -> bool {
        !self.behind.load(Ordering::Acquire) && self.divergence.read().is_none()
    }

    /// If this member cannot stand for election because its log lacks a committed entry, returns a message that says
    /// so.
    pub(crate) fn lag_reason(&self) -> Option<Message> {
        let (entry, member) = (*self.committed.lock())?;
        self.behind.load(Ordering::Acquire).then(|| {
            message!("group-member-knows-entry-committed-member", "member {member} knows that entry {index} is committed, which this member lacks: it waits for a leader \
                 that has it. If no voter has, see `portolan recover --help`", index = entry.index)
        })
    }

    /// Notes that the store has committed the record of this daemon's current start. From then on, this member may
    /// stand for election even if its Raft log lags.
    pub(crate) fn mark_recorded(&self) {
        self.recorded.store(true, Ordering::Release);
    }

    fn is_recorded(&self) -> bool {
        self.recorded.load(Ordering::Acquire)
    }

    fn committed(&self) -> Option<LogId> {
        self.committed.lock().map(|(entry, _)| entry)
    }

    fn learn_committed(&self, entry: Option<LogId>, from: MemberId) {
        let mut known = self.committed.lock();
        if entry > known.map(|(entry, _)| entry) {
            *known = entry.map(|entry| (entry, from));
        }
    }

    /// Decides whether a member whose log ends with `last` may campaign.
    fn update_eligibility(&self, last: Option<LogId>) {
        let behind = !self.is_recorded() && last < self.committed();
        if self.behind.swap(behind, Ordering::AcqRel) != behind {
            self.eligibility_changed.notify_one();
        }
    }
}
