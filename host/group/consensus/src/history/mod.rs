//! Protects the group's history from a member that has forgotten a part of it.
//!
//! Raft assumes that a member keeps what it has acknowledged. An old copy of a data directory has not, and looks like
//! a member that was down for a while. With a member that lags, it is a majority that lacks committed entries.
//!
//! - A member that starts exchanges a [`summary`] with every other one ([`exchange`]). It ends if one of them knows a
//!   later boot of it ([`crate::history::boots`]), or that it had more entries ([`crate::history::match_index`]).
//! - Everybody remembers the last entry that anybody knows to be committed, and supports no candidate without it
//!   ([`guard`]). In a sound group, such a candidate could not win anyway.
//! - If those who know better are down, the rest elects a leader, and there are two histories. Summaries, entries and
//!   snapshots are compared with what a member has applied. Whoever finds a contradiction keeps its data, and has
//!   all members stop serving until an operator has chosen a directory ([`divergence`]).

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

/// What this member has learned of the group's history from others.
#[derive(Default)]
pub(crate) struct History {
    /// The last entry that is known to be committed, and the member that has said so.
    committed: Mutex<Option<(LogId, MemberId)>>,
    /// Whether the log lacks that entry, and the group has not recorded this boot yet.
    behind: AtomicBool,
    /// Whether the group has recorded this boot.
    recorded: AtomicBool,
    divergence: RwLock<Option<Divergence>>,
    /// Notified when [`History::may_campaign`] may have changed.
    pub eligibility_changed: Notify,
}

impl History {
    /// The history of a member that starts, with the divergence that its directory has recorded.
    pub(crate) fn new(divergence: Option<Divergence>) -> Self {
        Self { divergence: RwLock::new(divergence), ..Self::default() }
    }

    /// Whether this member may campaign.
    pub(crate) fn may_campaign(&self) -> bool {
        !self.behind.load(Ordering::Acquire) && self.divergence.read().is_none()
    }

    /// Why this member does not campaign although it knows of no divergence.
    pub(crate) fn lag_reason(&self) -> Option<Message> {
        let (entry, member) = (*self.committed.lock())?;
        self.behind.load(Ordering::Acquire).then(|| {
            message!("group-member-knows-entry-committed-member", "member {member} knows that entry {index} is committed, which this member lacks: it waits for a leader \
                 that has it. If no voter has, see `portolan recover --help`", index = entry.index)
        })
    }

    /// Records that the group knows this boot.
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
