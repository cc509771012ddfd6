//! Implements openraft's network traits on top of the links to other members.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::Stream;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::v2::RaftNetworkV2;
use openraft::network::{RPCOption, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RaftNetworkFactory};
use parking_lot::Mutex;
use portolan_store::log::payload_bytes;
use portolan_store::raft::{Entry, LogId, Membership, TypeConfig, Vote};
use portolan_store::{Chunker, Image, Incarnation, LogRetention, MemberId, MemberNode, Snapshot};
use tokio::runtime::Handle;

use super::link::{Link, LinkError};
use super::message::{InstallSnapshot, PeerRequest, PreVote, SnapshotChunk};
use super::piggyback::piggyback;
use super::raft_messages::RequestVote;
use crate::directory::Group;
use crate::error::Error;
use crate::monitor::telemetry::Telemetry;
use crate::options::RaftOptions;

/// The timeout for a follower's reply after entries have reached it. A follower's disk may stall for longer than a
/// heartbeat.
const APPEND_TIMEOUT: Duration = Duration::from_secs(2);
/// The target time for sending the entries of one message, so that the first of them are not committed much later than
/// they could be.
const BATCH_TIME: Duration = Duration::from_secs(2);
/// The smallest size limit for the entries of one message. It also applies until the link is measured.
const MIN_BATCH_BYTES: u64 = 64 << 10;
/// The timeout for the reply to one chunk of a snapshot, about 1 MiB.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for the other member to write a whole snapshot to its disk.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(600);

type Called<T> = Result<T, RPCError<TypeConfig>>;
type Links = HashMap<(MemberId, Option<Incarnation>), Arc<Link>>;

/// The links to all members, one each.
#[derive(Clone)]
pub(crate) struct Peers {
    group: Arc<Group>,
    links: Arc<Mutex<Links>>,
    /// How long a follower goes without hearing its leader before it starts an election. A connection that has been
    /// silent for less than this is not treated as dead.
    silence: Duration,
    runtime: Handle,
    pub retention: LogRetention,
    telemetry: Arc<Telemetry>,
}

impl Peers {
    pub(crate) fn new(group: Arc<Group>, raft: &RaftOptions, telemetry: Arc<Telemetry>) -> Self {
        let (_, (election_ms, lease_ms)) = raft.timing();
        Self {
            group,
            links: Arc::default(),
            silence: Duration::from_millis(lease_ms + election_ms),
            runtime: Handle::current(),
            retention: LogRetention::default(),
            telemetry,
        }
    }

    /// The link to member `id`. The same link is kept when the member moves.
    pub(crate) fn link(&self, id: MemberId, node: &MemberNode) -> Arc<Link> {
        let mut links = self.links.lock();
        let key = (id, node.incarnation);
        if let Some(link) = links.get(&key) {
            return link.clone();
        }
        let mut link = Link::to(self.group.address_of(id, node))
            .from(&self.group)
            .expecting(id, node.incarnation)
            .tolerating(self.silence)
            .measured(self.telemetry.clone());
        link.runtime = Some(self.runtime.clone());
        let link = Arc::new(link);
        // Do not cache a link before this member has joined a group. A link's handshake message is fixed at its
        // creation, so it would keep saying that this member has no group.
        if self.group.cluster().is_some() {
            links.insert(key, link.clone());
        }
        link
    }

    /// Switches the links to the addresses in a committed membership.
    ///
    /// A member's new address is not used until it is committed. The daemon there could be a copy of a member that
    /// still runs. So a majority must commit the change without that daemon ([`crate::membership::moving`]).
    pub(crate) fn follow(&self, committed: &Membership) {
        let links = self.links.lock();
        for (id, node) in committed.nodes() {
            if let Some(link) = links.get(&(*id, node.incarnation)) {
                link.follow_to(&self.group.address_of(*id, node));
            }
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for Peers {
    type Network = PeerNetwork;

    async fn new_client(&mut self, target: MemberId, node: &MemberNode) -> PeerNetwork {
        PeerNetwork {
            link: self.link(target, node),
            matched: None,
            retention: self.retention.clone(),
            group: self.group.clone(),
            telemetry: self.telemetry.clone(),
        }
    }
}

/// openraft's client for one other member.
pub(crate) struct PeerNetwork {
    link: Arc<Link>,
    /// The last entry that the member has acknowledged.
    matched: Option<LogId>,
    retention: LogRetention,
    group: Arc<Group>,
    telemetry: Arc<Telemetry>,
}

impl PeerNetwork {
    async fn call<M: PeerRequest>(&self, message: &M, timeout: Duration) -> Called<M::Reply> {
        self.link.call(message, timeout).await.map_err(|error| {
            if let LinkError::Remote(Error::Removed { members, .. }) = &error {
                self.group.record_removal(members.clone());
            }
            match error {
                // openraft retries a `NetworkError` at once, which suits a broken connection: the next one may work.
                LinkError::Broken { .. } => NetworkError::new(&error).into(),
                _ => Unreachable::new(&error).into(),
            }
        })
    }

    async fn append(
        &self,
        request: &AppendEntriesRequest<TypeConfig>,
        timeout: Duration,
    ) -> Called<AppendResult<TypeConfig>> {
        let result = self.call(request, timeout).await?.result_of(request);
        result.ok_or_else(|| Unreachable::from_string("a conflict before the first entry").into())
    }
}

/// Truncates `entries` to those that fit into `max_bytes`, but keeps at least one. openraft sends the others again.
fn cut(entries: &mut Vec<Entry>, max_bytes: u64) {
    let mut bytes = 0;
    let fitting = entries.iter().take_while(|entry| {
        bytes += payload_bytes(&entry.payload);
        bytes <= max_bytes
    });
    let fitting = fitting.count().max(1);
    entries.truncate(fitting);
}

impl RaftNetworkV2<TypeConfig> for PeerNetwork {
    type SnapshotData = Image;

    async fn append_entries(
        &mut self,
        mut request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Called<AppendResult<TypeConfig>> {
        if request.entries.is_empty() {
            return self.append(&request, option.hard_ttl()).await;
        }
        let is_long = |entry: &Entry| payload_bytes(&entry.payload) > MIN_BATCH_BYTES;
        if request.prev_log_id != self.matched && request.entries.iter().any(is_long) {
            // The leader does not yet know where the follower's log matches its own. Send an empty request first, so
            // that large entries are not sent only to be rejected.
            let probe = AppendEntriesRequest { entries: Vec::new(), ..request };
            if let refusal @ Err(_) = self.append(&probe, APPEND_TIMEOUT).await? {
                return Ok(refusal);
            }
        }
        let max_bytes = self.link.rate().map_or(0, |rate| rate.within(BATCH_TIME));
        cut(&mut request.entries, max_bytes.max(MIN_BATCH_BYTES));
        let result = self.append(&request, APPEND_TIMEOUT.max(option.hard_ttl())).await?;
        if let Ok(matched) = result {
            self.matched = matched;
        }
        Ok(result)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        appends: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Called<BoxStream<'s, Called<AppendResult<TypeConfig>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        stream_append_sequential(self, Box::pin(piggyback(appends)), option)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Called<VoteResponse<TypeConfig>> {
        self.call(&RequestVote::from(request), option.hard_ttl()).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Called<VoteResponse<TypeConfig>> {
        self.call(&PreVote(request.into()), option.hard_ttl()).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let transfer = NEXT.fetch_add(1, Ordering::Relaxed);
        let unreachable = |error: LinkError| StreamingError::from(Unreachable::new(&error));
        let send = async {
            for chunk in Chunker::new(snapshot.snapshot) {
                let message = SnapshotChunk { transfer, chunk };
                self.link.call(&message, CHUNK_TIMEOUT).await.map_err(unreachable)?;
                self.retention.renew();
            }
            let message = InstallSnapshot { transfer, vote, meta: snapshot.meta };
            self.link.call(&message, INSTALL_TIMEOUT).await.map_err(unreachable)
        };
        tokio::select! {
            closed = cancel => Err(closed.into()),
            sent = send => {
                let response = sent?;
                self.retention.renew();
                self.telemetry.snapshots_sent.inc();
                Ok(response)
            }
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Called<TransferLeaderResponse<TypeConfig>> {
        self.call(&request, option.hard_ttl()).await
    }
}
