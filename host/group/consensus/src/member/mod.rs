//! This daemon's member of the group: it reads, writes and watches.
//!
//! Any member accepts a request and [`forward`]s it to the [`leader`]. Concurrent reads share one [`quorum_check`]
//! ([`read_gate`]). Writes must pass the [`quota`] and [`backpressure`] checks. Concurrent writes share one round of
//! replication ([`write_gate`]).

pub(crate) mod backpressure;
pub(crate) mod contents;
mod core;
pub(crate) mod draft;
pub(crate) mod forward;
pub(crate) mod hook;
mod leader;
mod linger;
pub(crate) mod quorum_check;
pub(crate) mod quota;
pub(crate) mod read_gate;
pub(crate) mod workers;
pub(crate) mod write_gate;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::BoxFuture;
use portolan_seal::ClusterKey;
use portolan_store::{
    Consistency, MemberId, Op, Page, Record, Revision, Scan, Space, State, Txn, Watch,
};
use portolan_types::{Message, message};
use tokio::sync::watch;

pub(crate) use self::core::Core;
use crate::certificates::CertificateManager;
use crate::certificates::renewal::RenewalTask;
use crate::documents::Documents;
use crate::error::{Error, StartError};
use crate::history::HistoryChecker;
use crate::history::match_index::MatchIndexes;
use crate::lifecycle::{self, Lifecycle, LifecycleState};
use crate::member::contents::Contents;
use crate::member::draft::StoreDraft;
use crate::member::hook::WriteHook;
use crate::member::read_gate::ReadGate;
use crate::member::workers::Workers;
use crate::member::write_gate::WriteGate;
use crate::membership::invitation::Invitations;
use crate::membership::registry::Registry;
use crate::membership::{ChangeLock, MembershipManager};
use crate::monitor::commit_times::CommitTimes;
use crate::monitor::round_trips::RoundTrips;
use crate::options::{Limits, Options};
use crate::peers::{Forward, ForwardReply, RpcHandlers};
use crate::upgrade::{UpgradeState, Versions};

/// How long a read or a write may take, including the wait for a leader.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// A leader that is silent for this long counts as gone: it sends several messages a second.
pub(crate) const SILENCE: Duration = Duration::from_secs(3);
/// The size limit for all changes of one transaction together, so that one transaction cannot carry many values of the
/// largest size.
const MAX_TXN_BYTES: u64 = 8 << 20;

/// A handle to this daemon's member; clones share it.
///
/// A `Member` handle can redirect its reads and writes: through a [hook](Member::with_hook), or to a [private copy of
/// the store](StoreDraft::member). Each service built on the store has a method `through`. It returns a copy of the
/// service that uses such a handle. Tasks that the copy spawns use the same handle.
#[derive(Clone)]
pub struct Member(pub(crate) Arc<Inner>, Destination);

/// Where the transactions of a `Member` handle go.
#[derive(Clone)]
enum Destination {
    Leader,
    Hook(Arc<dyn WriteHook>),
    /// Transactions and reads go to a private copy of the store.
    Draft(StoreDraft),
}

/// The shared state behind all handles of a member: the [`Core`], and the private state of each component.
pub(crate) struct Inner {
    pub core: Core,
    pub limits: Limits,
    pub read_gate: ReadGate,
    pub quorum_check: quorum_check::QuorumCheck,
    pub write_gate: WriteGate,
    pub rpc_handlers: RpcHandlers,
    pub workers: Workers,
    pub change_lock: ChangeLock,
    pub lifecycle: LifecycleState,
    pub renewal: RenewalTask,
    pub checker: HistoryChecker,
    pub match_indexes: MatchIndexes,
    pub clock: parking_lot::Mutex<crate::clock::ClockState>,
    pub round_trips: RoundTrips,
    /// Tells the measurement of pauses that a request has arrived, or that a heartbeat was sent.
    pub activity: Arc<tokio::sync::Notify>,
    pub commit_times: CommitTimes,
    pub upgrade: UpgradeState,
}

/// A handle for the member's own background tasks: it does not keep the member alive.
#[derive(Clone)]
pub(crate) struct WeakMember(Weak<Inner>);

impl WeakMember {
    pub(crate) fn upgrade(&self) -> Option<Member> {
        self.0.upgrade().map(Member::of)
    }

    /// The member, unless it was dropped or told to stop.
    pub(crate) fn running(&self) -> Option<Member> {
        self.upgrade().filter(|member| !member.core().is_stopping())
    }
}

/// Who leads, as far as this member knows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The leader; none during an election or without a majority.
    pub leader: Option<MemberId>,
    /// Whether this member leads.
    pub is_self: bool,
    /// The Raft term.
    pub term: u64,
}

/// The result of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Committed {
    /// The revision of the transaction's changes.
    pub revision: Revision,
}

impl Member {
    /// Opens the data directory and starts the member. With an empty directory it does what
    /// [`Options::start`] says; otherwise it rejoins its group by itself.
    ///
    /// Returns once the member runs, which is before it has found a leader. A joining member waits here until the group
    /// has answered.
    ///
    /// # Errors
    /// [`StartError`] if the member cannot start. The message tells the operator what to do.
    pub async fn start(options: Options) -> Result<Member, StartError> {
        Self::start_as(options, Versions::default()).await
    }

    /// Like [`Member::start`], with explicit versions: the binary adds its Git commit, and tests pretend to be another
    /// release.
    ///
    /// # Errors
    /// As [`Member::start`].
    pub fn start_as(
        options: Options,
        versions: Versions,
    ) -> BoxFuture<'static, Result<Member, StartError>> {
        // Box the future, so that the Raft core is compiled here and not again in every crate that starts a member.
        Box::pin(lifecycle::start::start(options, versions))
    }

    pub(crate) fn of(inner: Arc<Inner>) -> Self {
        Self(inner, Destination::Leader)
    }

    /// Returns a `Member` handle for the daemon's internal work. It writes straight to the replicated store, bypassing
    /// any per-request interception of writes (`WriteHook`) that `self` has.
    #[must_use]
    pub fn direct(&self) -> Self {
        Self::of(Arc::clone(&self.0))
    }

    /// Adds, promotes, moves and removes members.
    pub fn membership(&self) -> MembershipManager<'_> {
        MembershipManager { member: self, core: self.core(), change_lock: &self.0.change_lock }
    }

    /// Invites daemons to the group, and admits them.
    pub fn invitations(&self) -> Invitations<'_> {
        let (member, core) = (self, self.core());
        Invitations { member, core }
    }

    /// Shows the group's certificates, and rotates its authority.
    pub fn certificates(&self) -> CertificateManager<'_> {
        let (member, core) = (self, self.core());
        CertificateManager { member, core }
    }

    /// Returns the interface for checking this member's readiness and for shutting it down.
    pub fn lifecycle(&self) -> Lifecycle<'_> {
        Lifecycle { member: self, core: self.core(), state: &self.0.lifecycle }
    }

    pub(crate) fn registry(&self) -> Registry<'_> {
        let (member, core) = (self, self.core());
        Registry { member, core }
    }

    pub(crate) fn core(&self) -> &Core {
        &self.0.core
    }

    pub(crate) fn system_documents(&self) -> Documents {
        Documents::new(self.clone(), Space::System)
    }

    /// This member's id.
    pub fn id(&self) -> MemberId {
        self.core().group.id
    }

    /// The address that this member advertises, `host:port`.
    pub fn advertise(&self) -> &str {
        &self.core().group.advertise
    }

    /// Heartbeat interval and bounds of the election timeout, in milliseconds.
    pub fn timing(&self) -> (u64, (u64, u64)) {
        self.core().options.timing()
    }

    /// Where the leader is reached, `host:port`, as far as this member knows.
    pub fn leader_address(&self) -> Option<String> {
        let leader = self.core().leadership.borrow().leader?;
        self.core().node_of(leader).map(|node| node.addr)
    }

    /// The addresses of all members, learners included, in the last membership that this member has applied.
    pub fn addresses(&self) -> BTreeMap<MemberId, String> {
        let membership = self.core().applied_membership();
        let nodes = membership.nodes();
        nodes.map(|(id, node)| (*id, node.addr.clone())).collect()
    }

    /// The ids of the voters, including this member's if it is a voter.
    pub fn voters(&self) -> Vec<MemberId> {
        self.core().applied_membership().voter_ids().collect()
    }

    /// The URL of the API of the member at this address.
    pub fn url(&self, addr: &str) -> String {
        self.core().group.tls.url(addr)
    }

    /// Reads one key.
    ///
    /// # Errors
    /// For a linearizable read: [`Error::NoLeader`] and the like, when no majority confirms it in time.
    pub async fn get(
        &self,
        space: Space,
        key: &str,
        consistency: Consistency,
    ) -> Result<Option<Record>, Error> {
        self.catch_up(consistency).await?;
        Ok(self.peek(space, key))
    }

    /// Reads one key as this member has applied it, without waiting.
    pub fn peek(&self, space: Space, key: &str) -> Option<Record> {
        let drafted = self.read_draft(|state| state.get(space, key));
        drafted.unwrap_or_else(|| self.core().store.get(space, key))
    }

    /// The revision at which a key was last written, as this member has applied it; zero if the key does not exist.
    pub fn modified(&self, space: Space, key: &str) -> Revision {
        let drafted = self.read_draft(|state| state.modified(space, key));
        drafted.unwrap_or_else(|| self.core().store.modified(space, key))
    }

    /// Reads keys in order, all as of one revision.
    ///
    /// # Errors
    /// As [`Member::get`].
    pub async fn scan(
        &self,
        space: Space,
        scan: Scan,
        consistency: Consistency,
    ) -> Result<Page, Error> {
        self.catch_up(consistency).await?;
        let drafted = self.read_draft(|state| state.scan(space, &scan));
        Ok(drafted.unwrap_or_else(|| self.core().store.scan(space, &scan)))
    }

    /// A snapshot of all keys as of one revision. Later writes do not change it, and taking it copies no data.
    ///
    /// # Errors
    /// As [`Member::get`].
    pub async fn state(&self, consistency: Consistency) -> Result<State, Error> {
        self.catch_up(consistency).await?;
        Ok(self.read_draft(State::clone).unwrap_or_else(|| self.core().store.state()))
    }

    /// Everything in the store, including all that was acknowledged before this call.
    ///
    /// # Errors
    /// The same errors as for a linearizable read with [`Member::get`].
    pub async fn contents(&self) -> Result<Contents, Error> {
        self.catch_up(Consistency::Linearizable).await?;
        Ok(Contents(self.core().store.image().0))
    }

    /// Commits a transaction atomically. Returns when the changes are on the disks of a majority, and applied.
    ///
    /// # Errors
    /// [`Error::GuardFailed`] when a guard did not hold; [`Error::TooLarge`], [`Error::EmptyKey`] and
    /// [`Error::StoreFull`] when the data may not be stored; [`Error::NoLeader`], [`Error::LinkTooSlow`] and
    /// [`Error::UpgradeUnfinished`] when the transaction was certainly not committed; [`Error::UnknownOutcome`] when it
    /// may have been committed.
    pub async fn txn(&self, txn: Txn) -> Result<Committed, Error> {
        self.check(&txn)?;
        if let Destination::Draft(draft) = &self.1 {
            return draft.apply(&txn).map(|revision| Committed { revision });
        }
        self.core().check_history()?;
        backpressure::check_ahead(self, txn.bytes()).await?;
        match self.submit(Forward::Write(Arc::new(txn))).await? {
            ForwardReply::Written(revision) => Ok(Committed { revision }),
            other => Err(unexpected(self.id(), &other)),
        }
    }

    /// Like [`Member::txn`], for this crate's own documents. The operator's limits on keys and values do not apply to
    /// them.
    pub(crate) async fn commit_own(&self, txn: Txn) -> Result<(), Error> {
        self.submit(Forward::Write(Arc::new(txn))).await.map(drop)
    }

    /// The changes of keys that begin with `prefix`, starting with those after revision `from`.
    pub fn watch(&self, space: Space, prefix: impl Into<String>, from: Revision) -> Watch {
        self.core().store.watch(space, prefix.into(), from)
    }

    /// A channel that reports each change of the leader.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.core().leadership.clone()
    }

    /// The leader, unless there is none or it is this member.
    pub fn other_leader(&self) -> Option<MemberId> {
        self.core().leadership.borrow().leader.filter(|it| *it != self.id())
    }

    /// Whether this member follows a leader that it has heard from within this time. That leader may have
    /// lost its quorum since.
    pub fn hears_leader(&self, within: Duration) -> bool {
        self.core().hears_leader(within)
    }

    /// How long ago this member last heard from a leader other than itself; `None` if it has heard none since its
    /// start.
    pub fn leader_silence(&self) -> Option<Duration> {
        self.core().leader_contact.lock().map(|at| at.elapsed())
    }

    /// Confirms with a quorum that this member leads at this moment.
    ///
    /// # Errors
    /// [`Error::NotLeader`] when another member leads, [`Error::NoLeader`] when no majority answers.
    pub async fn confirm_leadership(&self) -> Result<(), Error> {
        self.pass_gate().await?;
        self.confirm_as_leader().await.map(drop)
    }

    /// The group's key for secrets at rest; `None` while this daemon waits to be added to a group.
    pub fn cluster_key(&self) -> Option<ClusterKey> {
        self.core().group.key()
    }

    /// Replaces this member's cluster keys, in its data directory and in all clones of [`Member::cluster_key`].
    ///
    /// # Errors
    /// When `cluster.key` cannot be written. Nothing has changed then.
    pub fn replace_keys(&self, keys: &ClusterKey) -> Result<(), StartError> {
        self.core().group.replace_keys(keys)
    }

    /// The group's id, in hexadecimal digits; `None` while this daemon waits to be added to a group.
    pub fn group_id(&self) -> Option<String> {
        self.core().group.cluster().map(|id| id.to_string())
    }

    /// Waits until this member has applied all writes that the group has acknowledged so far.
    pub(crate) async fn catch_up(&self, consistency: Consistency) -> Result<(), Error> {
        if consistency == Consistency::Stale || matches!(self.1, Destination::Draft(_)) {
            return Ok(());
        }
        self.pass_gate().await?;
        self.catch_up_at_any_level().await
    }

    /// Like [`Member::catch_up`], but also while the group's upgrade is unfinished.
    pub(crate) async fn catch_up_at_any_level(&self) -> Result<(), Error> {
        self.core().check_history()?;
        let index = self.0.read_gate.index().await?;
        // Check again that the members' histories have not diverged: the read index may have come from the leader of
        // another history.
        self.core().check_history()?;
        self.core().wait_applied(index).await
    }

    fn check(&self, txn: &Txn) -> Result<(), Error> {
        let limits = &self.0.limits;
        let within = |what: &str, bytes: u64, limit: u64| {
            if bytes > limit {
                return Err(Error::TooLarge { what: Message::word(what), bytes, limit });
            }
            Ok(())
        };
        for op in &txn.ops {
            let (space, key, value) = match op {
                Op::Put { space, key, value } => (space, key, value.len()),
                Op::Delete { space, key } => (space, key, 0),
            };
            if key.is_empty() {
                return Err(Error::EmptyKey);
            }
            // The limit on key length does not apply to the daemon's own keys, because they may contain a user's key of
            // full length.
            if *space != Space::System {
                within("key", key.len() as u64, limits.max_key_bytes as u64)?;
            }
            within("value", value as u64, limits.max_value_bytes as u64)?;
        }
        within("transaction", txn.bytes(), MAX_TXN_BYTES)
    }

    pub(crate) fn downgrade(&self) -> WeakMember {
        WeakMember(Arc::downgrade(&self.0))
    }
}

pub(crate) fn unexpected(id: MemberId, reply: &ForwardReply) -> Error {
    Error::Stopped {
        id,
        reason: message!(
            "group-leader-sent-unexpected-reply",
            "the leader sent an unexpected reply: {reply:?}"
        ),
    }
}
