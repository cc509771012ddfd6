//! The server side of a connection.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest};
use portolan_seal::ClusterKey;
use portolan_store::raft::{LogId, SnapshotMeta, TypeConfig};
use portolan_store::{Chunker, IncomingSnapshot, MemberId, Snapshot};
use portolan_tls::MemberName;
use portolan_types::{Message, ToMessage as _};
use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio_rustls::server::TlsStream;
use tracing::Instrument as _;

use super::answer::encode;
use super::message::{
    Answer, Forward, ForwardReply, Hello, HelloReply, InstallSnapshot, Join, PeerRequest, PreVote,
    PullSnapshot, PulledChunk, RpcRequest, SnapshotChunk, Welcome,
};
use super::raft_messages::{AppendReply, RequestVote};
use crate::election::{early, eligibility};
use crate::error::Error;
use crate::member::{Core, Member};
use crate::transport::{Direction, Frame, wire};

/// The state of one connection.
#[derive(Default)]
struct Session {
    /// The certificate with which the caller has authenticated; `None` on a plaintext connection.
    certificate: Option<PeerCertificate>,
    /// Whether the caller has introduced itself as a member of this group.
    same_group: AtomicBool,
    /// The calling member's id: from its certificate or, on a plaintext connection, from its greeting.
    caller: OnceLock<MemberId>,
    /// The snapshot that the leader is sending.
    incoming: IncomingSnapshot,
    /// The snapshot of the store that the connected member is downloading in chunks, if any.
    outgoing: Mutex<Option<(SnapshotMeta, Chunker)>>,
}

/// The certificate that the caller has presented.
struct PeerCertificate {
    chain: Vec<CertificateDer<'static>>,
    remote: IpAddr,
    /// Whether the refusal of this caller as a removed member was already logged.
    reported: AtomicBool,
}

impl Member {
    /// Serves a connection that another member has upgraded at [`crate::PEER_PATH`], until it ends.
    pub async fn serve_peer(&self, io: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) {
        serve(self.clone(), io, Session::default()).await;
    }

    /// Serves a connection that another member has opened with its certificate, until it ends.
    pub async fn serve_certified_peer(&self, stream: TlsStream<TcpStream>, remote: IpAddr) {
        let (_, connection) = stream.get_ref();
        let chain = connection.peer_certificates().unwrap_or_default().to_vec();
        let name = chain.first().and_then(MemberName::of);
        let ours = self.core().group.cluster().map(|id| id.to_string());
        let Some(name) = name.filter(|name| ours.as_ref() == Some(&name.group)) else {
            let reason = "its certificate belongs to no member of this group";
            self.core().refusals.refused(remote, reason);
            return;
        };
        let session = Session {
            certificate: Some(PeerCertificate { chain, remote, reported: AtomicBool::new(false) }),
            caller: OnceLock::from(name.id),
            ..Session::default()
        };
        serve(self.clone(), stream, session).await;
    }
}

impl Session {
    /// The error with which the caller is refused; `None` if it belongs to the group.
    fn refusal(&self, member: &Member, frame: &Frame) -> Option<Error> {
        if !self.same_group.load(Ordering::Acquire) {
            return Some(member.core().not_initialised());
        }
        let caller = *self.caller.get()?;
        let removal = eligibility::removal_of(member, caller)?;
        if eligibility::may_have_returned(member.core(), caller, || progress_in(frame)) {
            return None;
        }
        if let Some(certificate) = &self.certificate
            && !certificate.reported.swap(true, Ordering::Relaxed)
        {
            let reason = format!("member {caller} was removed from the group");
            member.core().refusals.refused(certificate.remote, reason);
        }
        Some(removal)
    }

    /// Waits until this member no longer accepts the TLS certificate of the connected peer.
    async fn outlives_its_certificate(&self, member: &Member) {
        match &self.certificate {
            Some(certificate) => member.core().group.tls.refuses(&certificate.chain).await,
            None => std::future::pending().await,
        }
    }
}

/// Extracts the id of the sender's last Raft log entry from a vote request or an append request.
fn progress_in(frame: &Frame) -> Option<LogId> {
    match frame.kind {
        RequestVote::KIND | PreVote::KIND => {
            let request: RequestVote = postcard::from_bytes(&frame.body).ok()?;
            request.last_log_id
        }
        AppendEntriesRequest::<TypeConfig>::KIND => {
            let request: AppendEntriesRequest<TypeConfig> =
                postcard::from_bytes(&frame.body).ok()?;
            // An append request does not say where its sender's log ends. Use the lowest possible log id in the
            // sender's term as a lower bound. That is safe, because every leader appends an entry at the start of its
            // term.
            Some(LogId::new(request.vote.leader_id, 0))
        }
        _ => None,
    }
}

async fn serve(
    member: Member,
    io: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    session: Session,
) {
    let (queue, mut frames, writer) = wire::open(io);
    let session = Arc::new(session);
    let mut outdated = std::pin::pin!(session.outlives_its_certificate(&member));
    loop {
        let frame = tokio::select! {
            frame = frames.next() => frame,
            () = &mut outdated => break,
            () = member.core().stop.cancelled() => break,
        };
        match frame {
            Ok(Some(frame)) if frame.direction == Direction::Request => {
                answer_in_task(member.clone(), session.clone(), frame, queue.clone());
            }
            Ok(Some(_)) => {}
            Ok(None) => break,
            Err(error) => {
                tracing::warn!(%error, "a peer connection is closed");
                break;
            }
        }
    }
    drop(queue);
    // Queued replies are still sent before the connection ends.
    let _ = writer.await;
    if let Some(caller) = session.caller.get() {
        early::campaign_after_disconnect(member.core(), *caller).await;
    }
}

/// Answers a request in a new task. This is not generic, unlike its caller, so [`answer`] is compiled once and not for
/// each kind of connection.
fn answer_in_task(member: Member, session: Arc<Session>, frame: Frame, queue: wire::Sender) {
    tokio::spawn(async move {
        let reply = Frame {
            direction: Direction::Reply,
            body: answer(&member, &session, &frame).await,
            ..frame
        };
        let is_long = queue.is_long(&reply);
        // Ignore a failure to send the reply: the calling member may be gone, and will ask again.
        let _ = queue.send(reply, is_long).await;
    });
}

/// The futures of rare requests are boxed. Otherwise their size would be added to the task of every message.
async fn answer(member: &Member, session: &Session, frame: &Frame) -> Bytes {
    match frame.kind {
        Hello::KIND => return reply(frame, |hello| hello_from(member, session, hello)).await,
        kind if !member.versions().speaks(frame.protocol) => return unknown(kind),
        // Only a caller without a certificate may join: one with a certificate already belongs to the group.
        Join::KIND if session.certificate.is_none() => {
            return reply(frame, |join| Box::pin(member.membership().admit(join))).await;
        }
        Welcome::KIND => {
            return reply(frame, |welcome| Box::pin(enter(member, session, welcome))).await;
        }
        _ => {}
    }
    if let Some(refusal) = session.refusal(member, frame) {
        return encode::<()>(Err(refusal));
    }
    let (core, checker) = (member.core(), &member.0.checker);
    let followed = || core.raft.server_metrics().borrow_watched().vote;
    match frame.kind {
        AppendEntriesRequest::<TypeConfig>::KIND => {
            reply(frame, async |request| {
                checker.check_entries(core, &request)?;
                let answer = core.raft.append_entries(request).await.map(AppendReply::from);
                match &answer {
                    Ok(AppendReply::HigherVote(_)) | Err(_) => {}
                    Ok(_) => core.record_leader_contact(),
                }
                answer.map_err(|e| core.fatal(&e))
            })
            .await
        }
        RequestVote::KIND => {
            reply(frame, async |request: RequestVote| {
                may_elect(core, session)?;
                let request = request.for_voter(followed());
                match checker.refuse_candidate(core, &request)? {
                    Some(refusal) => Ok(refusal),
                    None => core.raft.vote(request).await.map_err(|e| core.fatal(&e)),
                }
            })
            .await
        }
        PreVote::KIND => {
            reply(frame, async |PreVote(request)| {
                may_elect(core, session)?;
                let request = request.for_voter(followed());
                if let Some(refusal) = checker.refuse_candidate(core, &request)? {
                    return Ok(refusal);
                }
                let answer = core.raft.pre_vote(request).await;
                answer.map_err(|e| core.fatal(&e))
            })
            .await
        }
        TransferLeaderRequest::<TypeConfig>::KIND => {
            reply(frame, async |request: TransferLeaderRequest<TypeConfig>| {
                may_elect(core, session)?;
                let answer = core.raft.handle_transfer_leader(request).await;
                answer.map_err(|e| core.fatal(&e))
            })
            .await
        }
        SnapshotChunk::KIND => {
            reply(frame, |chunk| Box::pin(receive_chunk(core, session, chunk))).await
        }
        InstallSnapshot::KIND => {
            reply(frame, |install| Box::pin(finish(member, session, install))).await
        }
        PullSnapshot::KIND => {
            reply(frame, |pull| Box::pin(send_chunk(member, session, pull))).await
        }
        RpcRequest::KIND => reply(frame, |question: RpcRequest| member.answer(question)).await,
        Forward::KIND => reply(frame, |request| Box::pin(forwarded(member, request))).await,
        other => unknown(other),
    }
}

/// The error reply to a message of a kind that this release does not know, or that it cannot decode.
fn unknown(kind: u8) -> Bytes {
    encode::<()>(Err(Error::UnknownMessage { kind }))
}

async fn reply<M: PeerRequest>(frame: &Frame, handle: impl AsyncFnOnce(M) -> Answer<M>) -> Bytes {
    match postcard::take_from_bytes(&frame.body) {
        Ok((message, traceparent)) => {
            let span = portolan_trace::answer(M::NAME, traceparent);
            encode(handle(message).instrument(span).await)
        }
        Err(_) => unknown(frame.kind),
    }
}

/// Answers a greeting, unless the caller belongs to another group, expects another member or is too old. A member is
/// identified by its id and its data directory, not by its address.
async fn hello_from(member: &Member, session: &Session, hello: Hello) -> Result<HelloReply, Error> {
    let group = &member.core().group;
    let (id, cluster) = (group.id, group.cluster());
    let incarnation = group.incarnation();
    if let (Some(theirs), Some(ours)) = (hello.cluster, cluster)
        && theirs != ours
    {
        member.lifecycle().greeted_by(theirs, &hello);
        return Err(Error::OtherGroup { id, group: ours.to_string(), asked: theirs.to_string() });
    }
    if let Some(asked) = hello.to.filter(|asked| *asked != id) {
        return Err(Error::WrongMember { asked, found: id });
    }
    if hello.incarnation.is_some_and(|known| known != incarnation) {
        return Err(Error::Replaced { id, addr: group.advertise.clone() });
    }
    if let Some(caller) = hello.from {
        // The first greeting fixes the caller's id for the connection; a later one must repeat that id.
        let known = *session.caller.get_or_init(|| caller.id);
        if known != caller.id {
            return Err(Error::WrongMember { asked: caller.id, found: known });
        }
    }
    if hello.versions.features < group.versions.oldest_level() {
        let (release, caller) = (group.versions.name(), hello.versions.name());
        return Err(Error::CallerTooOld { id, release, caller });
    }
    let Some(protocol) = group.versions.common(&hello.versions) else {
        return Err(Error::NoCommonProtocol {
            id,
            called: Message::verbatim(&group.versions),
            caller: Message::verbatim(hello.versions),
        });
    };
    if hello.cluster.is_some() && cluster.is_some() {
        session.same_group.store(true, Ordering::Release);
    }
    Ok(HelloReply { id, cluster, incarnation, protocol, versions: group.versions.clone() })
}

/// Fails unless this member may take part in the caller's election.
///
/// A member that has lost its data directory lacks log entries that it once acknowledged. It must not help to elect a
/// candidate that also lacks them. So a member votes only once its log reaches the entry that added it to the group.
fn may_elect(core: &Core, session: &Session) -> Result<(), Error> {
    if !eligibility::may_vote(core) {
        return Err(core.not_initialised());
    }
    match session.caller.get() {
        Some(caller) => eligibility::check_member(core, *caller),
        None => Ok(()),
    }
}

async fn forwarded(member: &Member, request: Forward) -> Result<ForwardReply, Error> {
    match request {
        // Forward these requests to the leader if this member does not lead: they may come from a joining or moved
        // member, which knows no leader yet.
        Forward::AddLearner { .. }
        | Forward::AddVoter { .. }
        | Forward::SetAddress { by: Some(_), .. } => member.submit(request).await,
        _ => member.lead(request).await,
    }
}

async fn enter(member: &Member, session: &Session, welcome: Welcome) -> Result<(), Error> {
    let group = &member.core().group;
    match group.cluster() {
        Some(ours) if ours == welcome.cluster => {}
        Some(ours) => {
            return Err(Error::OtherGroup {
                id: group.id,
                group: ours.to_string(),
                asked: welcome.cluster.to_string(),
            });
        }
        None => {
            let reason = |reason: Message| Error::Stopped { id: group.id, reason };
            let key = ClusterKey::from_bytes(&welcome.key)
                .ok_or_else(|| reason("the group's key has a wrong length".into()))?;
            group.enter(welcome.cluster, key).map_err(|error| reason(error.to_message()))?;
            tracing::info!(cluster = %welcome.cluster, "added to a group");
        }
    }
    session.same_group.store(true, Ordering::Release);
    Ok(())
}

async fn receive_chunk(
    core: &Core,
    session: &Session,
    message: SnapshotChunk,
) -> Result<(), Error> {
    let SnapshotChunk { transfer, chunk } = message;
    let pushed = session.incoming.push(transfer, chunk, core.store.state());
    pushed.await.map_err(bad_snapshot)
}

fn bad_snapshot(reason: impl std::fmt::Display) -> Error {
    let reason = Message::verbatim(reason);
    Error::BadSnapshot { reason }
}

async fn finish(
    member: &Member,
    session: &Session,
    message: InstallSnapshot,
) -> Result<openraft::raft::SnapshotResponse<TypeConfig>, Error> {
    let image = session.incoming.finish(message.transfer, &message.meta);
    let image = image.await.map_err(bad_snapshot)?;
    let (core, checker) = (member.core(), &member.0.checker);
    checker.check_snapshot(core, &message.vote, &image.0)?;
    let snapshot = Snapshot { meta: message.meta, snapshot: image };
    let installed = core.raft.install_full_snapshot(message.vote, snapshot);
    installed.await.map_err(|error| core.fatal(&error))
}

async fn send_chunk(
    member: &Member,
    session: &Session,
    message: PullSnapshot,
) -> Result<PulledChunk, Error> {
    let mut outgoing = session.outgoing.lock().await;
    if message.restart {
        let image = member.core().store.image();
        *outgoing = Some((image.meta(), Chunker::new(image)));
    }
    let Some((meta, chunks)) = outgoing.as_mut() else {
        return Err(bad_snapshot("the transfer was not begun"));
    };
    Ok(PulledChunk { meta: meta.clone(), chunk: chunks.next() })
}
