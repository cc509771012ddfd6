//! The client side: one connection to a member, opened when it is first needed and reopened after it broke.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::{BoxFuture, select_ok};
use parking_lot::Mutex;
use portolan_store::{Incarnation, MemberId};
use portolan_tls::MemberName;
use portolan_types::{Message, ToMessage, message};
use tokio::runtime::Handle;

use super::connection::Connection;
use super::message::{Hello, HelloReply, PeerIdentity, PeerRequest};
use crate::certificates::credentials::Tls;
use crate::directory::Group;
use crate::error::Error;
use crate::monitor::telemetry::Telemetry;
use crate::transport::{PeerAddress, Rate, dial, within};
use crate::upgrade::Versions;

/// A member that does not accept a connection within this time counts as down.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// A connection to another member must have received nothing for at least this long before it may be closed.
const MIN_SILENCE: Duration = Duration::from_secs(1);
/// The longest wait for the reply to a long-running request, while the member still answers other requests.
const LONGEST_WORK: Duration = Duration::from_secs(30 * 60);

/// Why a request to another member failed.
#[derive(Debug, Clone, thiserror::Error, ToMessage)]
pub(crate) enum LinkError {
    /// The request certainly did not reach the member.
    #[error("cannot reach {addr}: {reason}")]
    #[message("group-cannot-reach")]
    NotSent { addr: String, reason: Message },
    /// The connection broke while the request was in progress.
    #[error("the connection to {addr} broke")]
    #[message("group-connection-to-broke")]
    Broken { addr: String },
    /// No reply in time.
    #[error("{addr} did not answer within {ms} ms")]
    #[message("group-not-answer-within-ms")]
    Timeout { addr: String, ms: u64 },
    /// The member answered with an error.
    #[error("{0}")]
    Remote(Error),
}

/// A connection to one member.
pub(crate) struct Link {
    address: Mutex<PeerAddress>,
    /// The greeting that introduces this member and names the member that it expects at the address.
    hello: Hello,
    connection: Mutex<Option<Arc<Connection>>>,
    /// The lock that a request holds while it opens the connection.
    opening: tokio::sync::Mutex<()>,
    /// Why the daemon at the address refuses this member, or is not the expected member.
    refusal: Mutex<Option<Message>>,
    /// Whether the member at the other end of the link refused the last attempt to connect in plaintext.
    refuses_plaintext: AtomicBool,
    /// This member's TLS credentials; without them, the link uses plaintext.
    tls: Option<Tls>,
    telemetry: Option<Arc<Telemetry>>,
    /// How long the connection may be silent, while requests time out, before it is closed.
    silence: Duration,
    /// The runtime on which the link's connections run, regardless of who opens them; `None` for the caller's runtime.
    pub(super) runtime: Option<Handle>,
}

impl Link {
    /// A link to any member at `addr`, from a daemon that belongs to no group.
    pub(crate) fn to(addr: impl Into<String>) -> Self {
        Self {
            address: Mutex::new(PeerAddress::new(addr.into())),
            hello: Hello::default(),
            connection: Mutex::default(),
            opening: tokio::sync::Mutex::default(),
            refusal: Mutex::default(),
            refuses_plaintext: AtomicBool::default(),
            tls: None,
            telemetry: None,
            silence: MIN_SILENCE,
            runtime: None,
        }
    }

    /// Makes the connection identify its caller as this member. It presents the member's certificate, unless the
    /// address is reached without TLS.
    #[must_use]
    pub(crate) fn from(mut self, group: &Group) -> Self {
        self.hello.cluster = group.cluster();
        self.hello.from = Some(PeerIdentity { id: group.id, addr: group.advertise.clone() });
        self.hello.versions = group.versions.clone();
        self.tls = Some(group.tls.clone());
        self
    }

    /// Makes the greeting name these versions, for a daemon that belongs to no group.
    #[must_use]
    pub(crate) fn running(mut self, versions: &Versions) -> Self {
        self.hello.versions = versions.clone();
        self
    }

    /// Makes the link accept only the member `id`. `incarnation`, if given, is the id that its data directory must have.
    #[must_use]
    pub(crate) fn expecting(mut self, id: MemberId, incarnation: Option<Incarnation>) -> Self {
        self.hello.to = Some(id);
        self.hello.incarnation = incarnation;
        self
    }

    /// Sets how long a connection may be silent before it is closed.
    #[must_use]
    pub(crate) fn tolerating(mut self, silence: Duration) -> Self {
        self.silence = silence.max(MIN_SILENCE);
        self
    }

    /// Makes the link count its requests in the metrics.
    #[must_use]
    pub(crate) fn measured(mut self, telemetry: Arc<Telemetry>) -> Self {
        self.telemetry = Some(telemetry);
        self
    }

    /// Switches the link to the member's new address. An open connection stays in use.
    pub(crate) fn follow_to(&self, addr: &str) {
        self.address.lock().move_to(addr);
    }

    /// Why the daemon at the address refuses this member or is not the expected one; `None` if all is well, or if
    /// nothing answers.
    pub(crate) fn refusal(&self) -> Option<Message> {
        self.refusal.lock().clone()
    }

    /// A warning if the member at the other end of this link requires credentials, while the local member does not. The
    /// two still work together. But clients without a token can bypass the requirement by sending their requests to the
    /// local member.
    pub(crate) fn stricter_settings(&self) -> Option<Message> {
        self.refuses_plaintext.load(Ordering::Relaxed).then(|| {
            message!(
                "group-member-requires-credentials",
                "it requires credentials, and the member that reports this does not; give all members the same \
                 `access.required` and `insecure`"
            )
        })
    }

    /// How fast data has reached the member lately; none if none was sent.
    pub(crate) fn rate(&self) -> Option<Rate> {
        self.usable()?.wire.rate()
    }

    /// Whether a long message is on its way, and has not stalled.
    pub(crate) fn is_transferring(&self) -> bool {
        self.usable().is_some_and(|it| it.wire.is_transferring())
    }

    /// Sends up to `bytes` of padding to measure [`Link::rate`]. The caller drops the future once it has measured
    /// enough.
    pub(crate) async fn measure(&self, bytes: usize) {
        let deadline = tokio::time::Instant::now() + CONNECT_TIMEOUT;
        if let Ok(connection) = self.connect(deadline).await {
            connection.pad(bytes, deadline).await;
        }
    }

    /// Like [`Link::call`], for a request that has no fixed duration and that the other member times out itself. Gives
    /// up only when that member has answered nothing for `timeout`.
    pub(crate) async fn call_until_silent<M: PeerRequest>(
        &self,
        message: &M,
        timeout: Duration,
    ) -> Result<M::Reply, LinkError> {
        let started = tokio::time::Instant::now();
        let falls_silent = async {
            loop {
                tokio::time::sleep(timeout / 2).await;
                // Box this future, because otherwise the future of every request to another member would have to hold
                // it.
                if Box::pin(self.hello(timeout / 2)).await.is_err() {
                    return;
                }
            }
        };
        tokio::select! {
            biased;
            reply = self.call(message, LONGEST_WORK) => reply,
            () = falls_silent => Err(LinkError::Timeout {
                addr: self.address.lock().known().to_owned(),
                ms: started.elapsed().as_millis() as u64,
            }),
        }
    }

    /// Sends a request and waits for the reply. A long request or reply may take longer than `timeout`, as long as its
    /// fragments keep arriving.
    pub(crate) async fn call<M: PeerRequest>(
        &self,
        message: &M,
        timeout: Duration,
    ) -> Result<M::Reply, LinkError> {
        let deadline = tokio::time::Instant::now() + timeout;
        let result = async {
            let connection = self.connect(deadline).await?;
            connection.call(message, deadline).await
        }
        .await;
        if let Some(telemetry) = &self.telemetry {
            let outcome = match &result {
                Ok(_) => "ok",
                Err(LinkError::NotSent { .. }) => "unreachable",
                Err(LinkError::Broken { .. }) => "broken",
                Err(LinkError::Timeout { .. }) => "timeout",
                Err(LinkError::Remote(_)) => "refused",
            };
            telemetry.peer_requests.with_label_values(&[M::NAME, outcome]).inc();
        }
        result
    }

    async fn connect(&self, deadline: tokio::time::Instant) -> Result<Arc<Connection>, LinkError> {
        let not_sent = |reason: Message| LinkError::NotSent {
            addr: self.address.lock().known().to_owned(),
            reason,
        };
        if let Some(connection) = self.usable() {
            return Ok(connection);
        }
        let by = deadline.min(tokio::time::Instant::now() + CONNECT_TIMEOUT);
        let connecting = async {
            let _opening = self.opening.lock().await;
            if let Some(connection) = self.usable() {
                return Ok(connection);
            }
            let runtime = self.runtime.clone().unwrap_or_else(Handle::current);
            let connection = within(&runtime, self.open(deadline)).await?;
            *self.connection.lock() = Some(connection.clone());
            Ok::<_, Message>(connection)
        };
        match tokio::time::timeout_at(by, connecting).await {
            Ok(result) => result.map_err(not_sent),
            Err(_) => Err(not_sent(message!("group-no-connection-time", "no connection in time"))),
        }
    }

    fn usable(&self) -> Option<Arc<Connection>> {
        let connection = self.connection.lock().clone();
        connection.filter(|it| it.is_open() && self.is_current(it))
    }

    /// Connects to all of the member's addresses at once, and keeps the first connection that succeeds. The future is
    /// boxed to keep the future of every request small.
    fn open(
        &self,
        deadline: tokio::time::Instant,
    ) -> BoxFuture<'_, Result<Arc<Connection>, Message>> {
        Box::pin(async move {
            let addresses = self.address.lock().addresses();
            let attempts = addresses.iter().map(|addr| Box::pin(self.open_at(addr, deadline)));
            match select_ok(attempts).await {
                Ok((connection, _)) => {
                    self.refused(None);
                    self.address.lock().record_answer(&connection.addr);
                    Ok(connection)
                }
                Err((reason, refusal)) => {
                    self.refused(refusal);
                    Err(reason)
                }
            }
        })
    }

    /// Opens a connection to one address, and sends the greeting. The error has the reason for the failure, and a
    /// second message if a daemon answered but is the wrong one, is too old or refuses this member.
    async fn open_at(
        &self,
        addr: &str,
        deadline: tokio::time::Instant,
    ) -> Result<Arc<Connection>, (Message, Option<Message>)> {
        let connection = self.dial(addr).await.map_err(|error| {
            if let Some(reason) = crate::certificates::clocks::explain(&error) {
                return (reason.clone(), Some(reason));
            }
            let refusal = dial::is_untrusted(&error).then(|| {
                message!(
                    "group-what-answers-no-certificate",
                    "what answers there has no certificate of this group: {error}"
                )
            });
            (error.to_message(), refusal)
        })?;
        match connection.greet(&self.hello, deadline).await {
            Ok(HelloReply { versions, .. })
                if versions.features < self.hello.versions.oldest_level() =>
            {
                let reason = message!(
                    "group-member-too-old",
                    "it runs portolan {theirs}, which is too old for a group with portolan {ours}",
                    theirs = versions.name(),
                    ours = self.hello.versions.name()
                );
                Err((reason.clone(), Some(reason)))
            }
            Ok(HelloReply { id, protocol, .. }) => {
                tracing::debug!(addr, id, protocol, "connected to a member");
                Ok(connection)
            }
            Err(error) => {
                let reason = error.to_message();
                let refusal = matches!(error, LinkError::Remote(_)).then(|| reason.clone());
                Err((reason, refusal))
            }
        }
    }

    /// Connects in plaintext or over TLS, whichever the other member expects.
    async fn dial(&self, addr: &str) -> io::Result<Arc<Connection>> {
        let members = self.tls.as_ref().and_then(Tls::members);
        if self.tls.as_ref().is_none_or(|tls| tls.is_clear(addr)) {
            let opened = dial::upgrade(addr).await;
            let needs_tls = opened.as_ref().is_err_and(|it| it.kind() == ErrorKind::Unsupported);
            self.refuses_plaintext.store(needs_tls, Ordering::Relaxed);
            // Fall back to TLS if the other member already requires it, as while members are switched one by one.
            if !needs_tls || members.is_none() {
                return opened.map(|io| Connection::start(io, addr, None, self.silence));
            }
        }
        let members = members.ok_or_else(|| {
            io::Error::other(message!(
                "group-member-no-certificate-yet",
                "this member has no certificate of its group yet"
            ))
        })?;
        let group = self.hello.cluster.map(|id| id.to_string());
        let name = MemberName::expected(self.hello.to, &group.unwrap_or_default());
        let name = name.map_err(io::Error::other)?;
        let stream = dial::secure(addr, name, &members.client).await?;
        Ok(Connection::start(stream, addr, Some(members), self.silence))
    }

    /// Whether a connection was opened with this member's current certificate. Requests that wait on an older
    /// connection still get their replies.
    fn is_current(&self, connection: &Connection) -> bool {
        let Some(used) = &connection.tls else {
            return true;
        };
        let present = self.tls.as_ref().and_then(Tls::members);
        present.is_some_and(|present| Arc::ptr_eq(used, &present))
    }

    /// Records why the daemon at the address refused this member, and logs each new reason once.
    fn refused(&self, refusal: Option<Message>) {
        let mut known = self.refusal.lock();
        if let Some(error) = refusal.as_ref().filter(|_| *known != refusal) {
            let address = self.address.lock();
            tracing::error!(addr = address.known(), %error, "cannot work with what answers there");
        }
        *known = refusal;
    }

    /// Asks the daemon at the link's address for its identity.
    pub(crate) async fn hello(&self, timeout: Duration) -> Result<HelloReply, LinkError> {
        self.call(&self.hello, timeout).await
    }
}
