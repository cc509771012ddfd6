//! The client side: one connection to a member, opened when it is first needed and reopened after it broke.

use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::{BoxFuture, select_ok};
use parking_lot::Mutex;
use portolan_store::{Incarnation, MemberId};
use portolan_tls::{MemberName, MemberTls};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::task::AbortHandle;

use super::answer;
use super::dial;
use super::frame::{Direction, Frame, NOT_AGREED, buffered, write_queue};
use super::message::{Caller, Hello, HelloReply, Message};
use super::place::Place;
use crate::error::Error;
use crate::group::Group;
use crate::telemetry::Telemetry;
use crate::tls::credentials::Tls;
use crate::within::within;

/// A member that does not accept a connection within this time counts as down.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// After a request has timed out, a connection that has been silent for this long is closed.
const SILENCE: Duration = Duration::from_secs(1);
/// Frames that wait for the socket; further requests wait for room.
const QUEUE: usize = 256;

/// Why a request has no reply.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum LinkError {
    /// The request certainly did not reach the member.
    #[error("cannot reach {addr}: {reason}")]
    NotSent { addr: String, reason: String },
    /// The connection broke while the request was in progress.
    #[error("the connection to {addr} broke")]
    Broken { addr: String },
    /// No reply in time.
    #[error("{addr} did not answer within {ms} ms")]
    Timeout { addr: String, ms: u64 },
    /// The member's own error.
    #[error("{0}")]
    Remote(Error),
}

/// A connection to one member.
pub(crate) struct Link {
    place: Mutex<Place>,
    /// Which member is expected there, and how this one introduces itself.
    hello: Hello,
    connection: tokio::sync::Mutex<Option<Arc<Connection>>>,
    /// Why the member there refuses this one, or is not the expected one.
    refusal: Mutex<Option<String>>,
    /// This member's certificate; without one, the link is in clear.
    tls: Option<Tls>,
    telemetry: Option<Arc<Telemetry>>,
    /// Where its connections run, whoever uses it first; none for the caller's runtime.
    pub(super) runtime: Option<Handle>,
}

impl Link {
    /// A link to any member at `addr`, from a daemon that belongs to no group.
    pub(crate) fn to(addr: impl Into<String>) -> Self {
        Self {
            place: Mutex::new(Place::new(addr.into())),
            hello: Hello::default(),
            connection: tokio::sync::Mutex::default(),
            refusal: Mutex::default(),
            tls: None,
            telemetry: None,
            runtime: None,
        }
    }

    /// Introduces itself as this member, with its certificate unless the address is reached in clear.
    #[must_use]
    pub(crate) fn from(mut self, group: &Group) -> Self {
        self.hello.cluster = group.cluster();
        self.hello.from = Some(Caller {
            id: group.id,
            addr: group.advertise.clone(),
        });
        self.hello.versions = group.versions.clone();
        self.tls = Some(group.tls.clone());
        self
    }

    /// Accepts only this member and, if it is known, only this data directory.
    #[must_use]
    pub(crate) fn expecting(mut self, id: MemberId, incarnation: Option<Incarnation>) -> Self {
        self.hello.to = Some(id);
        self.hello.incarnation = incarnation;
        self
    }

    /// Counts its requests in the metrics.
    #[must_use]
    pub(crate) fn measured(mut self, telemetry: Arc<Telemetry>) -> Self {
        self.telemetry = Some(telemetry);
        self
    }

    /// Follows the member to another address. An open connection stays in use.
    pub(crate) fn follow_to(&self, addr: &str) {
        self.place.lock().moves_to(addr);
    }

    /// Why the member there is not the expected one; none if it is, or if nobody answers.
    pub(crate) fn refusal(&self) -> Option<String> {
        self.refusal.lock().clone()
    }

    /// Sends a request and waits for the reply.
    pub(crate) async fn call<M: Message>(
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
            telemetry
                .peer_requests
                .with_label_values(&[M::NAME, outcome])
                .inc();
        }
        result
    }

    async fn connect(&self, deadline: tokio::time::Instant) -> Result<Arc<Connection>, LinkError> {
        let not_sent = |reason: String| LinkError::NotSent {
            addr: self.place.lock().known().to_owned(),
            reason,
        };
        let connecting = async {
            let mut slot = self.connection.lock().await;
            let usable = |it: &&Arc<Connection>| it.is_open() && self.is_current(it);
            if let Some(connection) = slot.as_ref().filter(usable) {
                return Ok(connection.clone());
            }
            let runtime = self.runtime.clone().unwrap_or_else(Handle::current);
            let connection = within(&runtime, self.open(deadline)).await?;
            *slot = Some(connection.clone());
            Ok::<_, String>(connection)
        };
        let by = deadline.min(tokio::time::Instant::now() + CONNECT_TIMEOUT);
        match tokio::time::timeout_at(by, connecting).await {
            Ok(result) => result.map_err(not_sent),
            Err(_) => Err(not_sent("no connection in time".into())),
        }
    }

    /// Opens a connection where the member answers first. Boxed, because every request has room for this future.
    fn open(
        &self,
        deadline: tokio::time::Instant,
    ) -> BoxFuture<'_, Result<Arc<Connection>, String>> {
        Box::pin(async move {
            let addresses = self.place.lock().addresses();
            let attempts = addresses
                .iter()
                .map(|addr| Box::pin(self.open_at(addr, deadline)));
            match select_ok(attempts).await {
                Ok((connection, _)) => {
                    self.refused(None);
                    self.place.lock().answers_at(&connection.addr);
                    Ok(connection)
                }
                Err((reason, refusal)) => {
                    self.refused(refusal);
                    Err(reason)
                }
            }
        })
    }

    /// Opens a connection at one address, and introduces itself. The error is the reason and, if a stranger or
    /// the member itself is the reason, its refusal.
    async fn open_at(
        &self,
        addr: &str,
        deadline: tokio::time::Instant,
    ) -> Result<Arc<Connection>, (String, Option<String>)> {
        let connection = self.dial(addr).await.map_err(|error| {
            let refusal = dial::is_stranger(&error)
                .then(|| format!("what answers there has no certificate of this group: {error}"));
            (error.to_string(), refusal)
        })?;
        match connection.call(&self.hello, deadline).await {
            Ok(reply) => {
                let HelloReply { id, protocol, .. } = reply;
                connection.protocol.store(protocol, Ordering::Relaxed);
                tracing::debug!(addr, id, protocol, "connected to a member");
                Ok(connection)
            }
            Err(error) => {
                let reason = error.to_string();
                let refusal = matches!(error, LinkError::Remote(_)).then(|| reason.clone());
                Err((reason, refusal))
            }
        }
    }

    /// Connects in clear or over TLS, whichever the other member expects.
    async fn dial(&self, addr: &str) -> io::Result<Arc<Connection>> {
        let members = self.tls.as_ref().and_then(Tls::members);
        if self.tls.as_ref().is_none_or(|tls| tls.is_clear(addr)) {
            match dial::upgrade(addr).await {
                // The other member has stopped to speak in clear, and this one has not yet.
                Err(error) if error.kind() == ErrorKind::Unsupported && members.is_some() => {}
                opened => return opened.map(|io| Connection::start(io, addr, None)),
            }
        }
        let members = members
            .ok_or_else(|| io::Error::other("this member has no certificate of its group yet"))?;
        let group = self.hello.cluster.map(|id| id.to_string());
        let name = MemberName::expected(self.hello.to, &group.unwrap_or_default());
        let name = name.map_err(io::Error::other)?;
        let stream = dial::secure(addr, name, &members.client).await?;
        Ok(Connection::start(stream, addr, Some(members)))
    }

    /// Whether a connection was opened with this member's present certificate. The requests that wait on an
    /// older one still get their replies.
    fn is_current(&self, connection: &Connection) -> bool {
        let Some(used) = &connection.tls else {
            return true;
        };
        let present = self.tls.as_ref().and_then(Tls::members);
        present.is_some_and(|present| Arc::ptr_eq(used, &present))
    }

    /// Remembers a refusal, and logs it once.
    fn refused(&self, refusal: Option<String>) {
        let mut known = self.refusal.lock();
        if let Some(error) = refusal.as_ref().filter(|_| *known != refusal) {
            let place = self.place.lock();
            tracing::error!(addr = place.known(), %error, "cannot work with what answers there");
        }
        *known = refusal;
    }

    /// The identity of the member there.
    pub(crate) async fn hello(&self, timeout: Duration) -> Result<HelloReply, LinkError> {
        self.call(&self.hello, timeout).await
    }
}

struct Connection {
    addr: String,
    /// What it was opened with; none in clear.
    tls: Option<Arc<MemberTls>>,
    protocol: AtomicU8,
    queue: mpsc::Sender<Bytes>,
    /// The requests that wait for a reply, by frame id; none once the connection is closed.
    waiting: Mutex<Option<HashMap<u64, oneshot::Sender<Frame>>>>,
    next_id: AtomicU64,
    heard: Mutex<Instant>,
    reader: Mutex<Option<AbortHandle>>,
}

impl Connection {
    fn start(
        io: impl AsyncRead + AsyncWrite + Send + 'static,
        addr: &str,
        tls: Option<Arc<MemberTls>>,
    ) -> Arc<Self> {
        let (read, write) = tokio::io::split(io);
        let mut read = buffered(read);
        let (queue, outbox) = mpsc::channel(QUEUE);
        let connection = Arc::new(Self {
            addr: addr.to_owned(),
            tls,
            protocol: AtomicU8::new(NOT_AGREED),
            queue,
            waiting: Mutex::new(Some(HashMap::new())),
            next_id: AtomicU64::new(0),
            heard: Mutex::new(Instant::now()),
            reader: Mutex::new(None),
        });
        tokio::spawn(write_queue(write, outbox));
        let reader = {
            // Weak, so that dropping the link closes its connection.
            let connection = Arc::downgrade(&connection);
            tokio::spawn(async move {
                while let Ok(Some(frame)) = Frame::read(&mut read).await {
                    let Some(connection) = connection.upgrade() else {
                        return;
                    };
                    connection.deliver(frame);
                }
                if let Some(connection) = connection.upgrade() {
                    connection.close();
                }
            })
        };
        *connection.reader.lock() = Some(reader.abort_handle());
        connection
    }

    fn is_open(&self) -> bool {
        self.waiting.lock().is_some() && !self.queue.is_closed()
    }

    fn deliver(&self, frame: Frame) {
        *self.heard.lock() = Instant::now();
        if frame.direction != Direction::Reply {
            return;
        }
        let waiter = self
            .waiting
            .lock()
            .as_mut()
            .and_then(|waiting| waiting.remove(&frame.id));
        if let Some(waiter) = waiter {
            // The requester may have given up meanwhile.
            let _ = waiter.send(frame);
        }
    }

    /// Fails all waiting requests, and all that follow.
    fn close(&self) {
        *self.waiting.lock() = None;
        if let Some(reader) = self.reader.lock().take() {
            reader.abort();
        }
    }

    async fn call<M: Message>(
        &self,
        message: &M,
        deadline: tokio::time::Instant,
    ) -> Result<M::Reply, LinkError> {
        let not_sent = |reason: String| LinkError::NotSent {
            addr: self.addr.clone(),
            reason,
        };
        let mut body = postcard::to_stdvec(message).map_err(|error| not_sent(error.to_string()))?;
        // Members that know no traces ignore what follows a message.
        body.extend(portolan_trace::traceparent().unwrap_or_default().bytes());
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let frame = Frame {
            id,
            kind: M::KIND,
            protocol: self.protocol.load(Ordering::Relaxed),
            direction: Direction::Request,
            body: body.into(),
        };
        let (reply, answer) = oneshot::channel();
        match self.waiting.lock().as_mut() {
            Some(waiting) => drop(waiting.insert(id, reply)),
            None => return Err(not_sent("the connection was closed".into())),
        }
        let _forget = Forget {
            connection: self,
            id,
        };
        let started = Instant::now();
        let timeout = || {
            if self.heard.lock().elapsed() > SILENCE {
                self.close();
            }
            let ms = started.elapsed().as_millis() as u64;
            LinkError::Timeout {
                addr: self.addr.clone(),
                ms,
            }
        };
        match tokio::time::timeout_at(deadline, self.queue.send(frame.encode())).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) => return Err(not_sent("the connection was closed".into())),
            Err(_) => return Err(timeout()),
        }
        let frame = match tokio::time::timeout_at(deadline, answer).await {
            Ok(Ok(frame)) => frame,
            Ok(Err(_)) => {
                return Err(LinkError::Broken {
                    addr: self.addr.clone(),
                });
            }
            Err(_) => return Err(timeout()),
        };
        match answer::decode(&frame.body) {
            Some(answer) => answer.map_err(LinkError::Remote),
            None => Err(LinkError::Broken {
                addr: self.addr.clone(),
            }),
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.close();
    }
}

/// Removes a request from the waiting list, however its future ends.
struct Forget<'a> {
    connection: &'a Connection,
    id: u64,
}

impl Drop for Forget<'_> {
    fn drop(&mut self) {
        if let Some(waiting) = self.connection.waiting.lock().as_mut() {
            waiting.remove(&self.id);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};

    use super::*;
    use crate::testing::start_ready;

    /// A message that only the next release has.
    #[derive(Serialize, Deserialize)]
    struct Later;

    impl Message for Later {
        type Reply = ();
        const KIND: u8 = 255;
        const NAME: &'static str = "later";
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_message_that_only_the_next_release_has_is_refused() {
        let data = tempfile::tempdir().unwrap();
        let member = start_ready(data.path()).await;
        let (here, there) = tokio::io::duplex(1 << 16);
        let served = member.clone();
        tokio::spawn(async move { served.serve_peer(there).await });
        let connection = Connection::start(here, "a:1", None);
        let deadline = tokio::time::Instant::now() + Duration::from_secs(10);
        let hello = Hello {
            cluster: member.group().cluster(),
            ..Hello::default()
        };
        let agreed = connection.call(&hello, deadline).await.unwrap().protocol;
        connection.protocol.store(agreed, Ordering::Relaxed);
        let refused = connection.call(&Later, deadline).await;
        let unknown = Error::UnknownMessage { kind: 255 };
        assert!(matches!(refused, Err(LinkError::Remote(error)) if error == unknown));
        member.shutdown().await.unwrap();
    }
}
