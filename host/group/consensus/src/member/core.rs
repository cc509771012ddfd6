//! What all parts of a member share: the Raft core, the store, the links to its peers, and who leads.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::metrics::RaftMetrics;
use parking_lot::Mutex;
use portolan_store::log::LogStore;
use portolan_store::raft::{Membership, TypeConfig};
use portolan_store::{MemberId, MemberNode, Raft, Store};
use portolan_types::Message;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{Leadership, REQUEST_TIMEOUT};
use crate::directory::Group;
use crate::error::Error;
use crate::monitor::telemetry::Telemetry;
use crate::options::RaftOptions;
use crate::peers::{Link, Peers, RefusalLog};

pub(crate) struct Core {
    pub group: Arc<Group>,
    pub raft: Raft,
    pub store: Arc<Store>,
    pub log: LogStore,
    pub peers: Peers,
    pub options: RaftOptions,
    pub telemetry: Arc<Telemetry>,
    pub refusals: RefusalLog,
    pub leadership: watch::Receiver<Leadership>,
    /// When this member last heard from the leader.
    pub leader_contact: Mutex<Option<Instant>>,
    pub stop: CancellationToken,
}

impl Core {
    pub(crate) fn id(&self) -> MemberId {
        self.group.id
    }

    /// The links to all other members of the effective membership.
    pub(crate) fn links(&self) -> Vec<(MemberId, Arc<Link>)> {
        let membership = self.effective_membership();
        let others = membership.nodes().filter(|(id, _)| **id != self.id());
        others.map(|(id, node)| (*id, self.peers.link(*id, node))).collect()
    }

    pub(crate) fn raft_metrics(&self) -> RaftMetrics<TypeConfig> {
        // Clone the metrics at once, because holding the guard can block the Raft core.
        self.raft.metrics().borrow_watched().clone()
    }

    /// The last membership in this member's log, committed or not.
    pub(crate) fn effective_membership(&self) -> Membership {
        self.raft.metrics().borrow_watched().membership_config.membership().clone()
    }

    /// The error that requests get once this member has been removed from the Raft group. `None` while it still belongs
    /// to the group.
    pub(crate) fn removed(&self) -> Option<Error> {
        let (id, members) = (self.id(), self.group.removed_from()?);
        Some(Error::Removed { id, members })
    }

    pub(crate) fn hears_leader(&self, within: Duration) -> bool {
        let heard = *self.leader_contact.lock();
        heard.is_some_and(|at| at.elapsed() <= within)
    }

    pub(crate) fn record_leader_contact(&self) {
        self.group.record_leader_contact();
        *self.leader_contact.lock() = Some(Instant::now());
    }

    /// Waits until this member has applied an entry.
    pub(crate) async fn wait_applied(&self, index: u64) -> Result<(), Error> {
        if self.store.has_applied(index) {
            return Ok(());
        }
        match tokio::time::timeout(REQUEST_TIMEOUT, self.store.applied_to(index)).await {
            Ok(()) => Ok(()),
            Err(_) => Err(Error::NoLeader { waited_ms: REQUEST_TIMEOUT.as_millis() as u64 }),
        }
    }

    /// The last membership that this member has applied.
    pub(crate) fn applied_membership(&self) -> Membership {
        self.store.applied().1.membership().clone()
    }

    /// The address and the data directory's identity of a member of the group.
    pub(crate) fn node_of(&self, id: MemberId) -> Option<MemberNode> {
        // Use the latest membership in the Raft log, committed or not: on a member that lags, it may be newer than the
        // applied membership.
        self.raft.metrics().borrow_watched().membership_config.get_node(&id).cloned()
    }

    /// Whether the member was told to stop.
    pub(crate) fn is_stopping(&self) -> bool {
        self.stop.is_cancelled()
    }

    /// The error for the user when this member's disk or Raft core has failed.
    pub(crate) fn fatal(&self, error: &impl Display) -> Error {
        if self.stop.is_cancelled() {
            return Error::ShuttingDown;
        }
        let (id, reason) = (self.id(), error.to_string());
        Error::Stopped { id, reason: Message::verbatim(reason) }
    }

    /// Fails if the group has two diverged histories.
    pub(crate) fn check_history(&self) -> Result<(), Error> {
        match self.group.divergence() {
            Some(divergence) => Err(self.fatal(&divergence)),
            None => Ok(()),
        }
    }

    /// Fails unless this member leads, as far as it knows.
    pub(crate) fn check_leading(&self) -> Result<(), Error> {
        self.check_history()?;
        let leadership = self.leadership.borrow();
        match leadership.is_self {
            true => Ok(()),
            false => Err(self.not_leader(leadership.leader)),
        }
    }

    pub(crate) fn not_leader(&self, leader: Option<MemberId>) -> Error {
        let id = self.id();
        Error::NotLeader { id, leader }
    }

    /// The error of a member that no group has added.
    pub(crate) fn not_initialised(&self) -> Error {
        let (id, addr) = (self.id(), self.group.advertise.clone());
        Error::NotInitialised { id, addr }
    }
}
