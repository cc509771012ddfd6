//! The calling side of one connection: requests, and the replies that they wait for.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use portolan_tls::MemberTls;
use portolan_types::{Message, message};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::oneshot;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout_at};

use super::answer;
use super::link::LinkError;
use super::message::{Hello, HelloReply, PeerRequest};
use crate::transport::{Direction, Frame, NOT_AGREED, Part, wire};

/// Once the unanswered requests on a connection total this many bytes, flow control applies: further requests wait
/// until the peer acknowledges earlier data. Very short requests are exempt.
const CROWDED: usize = 128 << 10;
/// Requests up to this size never wait for the send window. Heartbeats and votes are far smaller.
const NEVER_PACED: usize = 512;
/// The frame kind for padding, which is sent only to measure the link. No message has this kind.
const PADDING: u8 = 0;

pub(super) struct Connection {
    pub addr: String,
    /// The TLS credentials that the connection was opened with; `None` for plaintext.
    pub tls: Option<Arc<MemberTls>>,
    pub wire: wire::Sender,
    /// After a request has timed out, the connection is closed if it has been silent for this long.
    silence: Duration,
    protocol: AtomicU8,
    /// The requests that wait for a reply, by frame id; none once the connection is closed.
    waiting: Mutex<Option<HashMap<u64, oneshot::Sender<Frame>>>>,
    waiting_bytes: AtomicUsize,
    next_id: AtomicU64,
    reader: Mutex<Option<AbortHandle>>,
}

impl Connection {
    pub(super) fn start(
        io: impl AsyncRead + AsyncWrite + Send + 'static,
        addr: &str,
        tls: Option<Arc<MemberTls>>,
        silence: Duration,
    ) -> Arc<Self> {
        let (wire, mut frames, _) = wire::open(io);
        let connection = Arc::new(Self {
            addr: addr.to_owned(),
            tls,
            wire,
            silence,
            protocol: AtomicU8::new(NOT_AGREED),
            waiting: Mutex::new(Some(HashMap::new())),
            waiting_bytes: AtomicUsize::new(0),
            next_id: AtomicU64::new(0),
            reader: Mutex::new(None),
        });
        let reader = {
            // The task that reads replies holds only a weak reference to the connection, so that the connection closes
            // when its owner is dropped.
            let connection = Arc::downgrade(&connection);
            tokio::spawn(async move {
                while let Ok(Some(frame)) = frames.next().await {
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

    /// Sends the `Hello` that introduces the caller, and adopts the protocol version that the other member names.
    pub(super) async fn greet(
        &self,
        hello: &Hello,
        deadline: Instant,
    ) -> Result<HelloReply, LinkError> {
        let reply = self.call(hello, deadline).await?;
        self.protocol.store(reply.protocol, Ordering::Relaxed);
        Ok(reply)
    }

    pub(super) fn is_open(&self) -> bool {
        self.waiting.lock().is_some() && !self.wire.is_closed()
    }

    /// Sends a request and waits for the reply. The deadline is extended while a large request is still being
    /// transferred.
    pub(super) async fn call<M: PeerRequest>(
        &self,
        message: &M,
        deadline: Instant,
    ) -> Result<M::Reply, LinkError> {
        let mut body =
            postcard::to_vec(message).map_err(|error| self.not_sent(&Message::verbatim(error)))?;
        // Append the trace context. Members without tracing ignore bytes that follow a message.
        body.extend(portolan_trace::traceparent().unwrap_or_default().bytes());
        let reply = self.exchange(M::KIND, body.into(), deadline).await?;
        match answer::decode(&reply.body) {
            Some(answer) => answer.map_err(LinkError::Remote),
            None => Err(self.broken()),
        }
    }

    /// Sends padding bytes to measure the link's rate.
    pub(super) async fn pad(&self, bytes: usize, deadline: Instant) {
        // Ignore the reply, which is always an "unknown message" error.
        let _ = self.exchange(PADDING, vec![0; bytes].into(), deadline).await;
    }

    async fn exchange(&self, kind: u8, body: Bytes, deadline: Instant) -> Result<Frame, LinkError> {
        let (id, bytes) = (self.next_id.fetch_add(1, Ordering::Relaxed), body.len());
        let frame = Frame {
            id,
            kind,
            protocol: self.protocol.load(Ordering::Relaxed),
            direction: Direction::Request,
            part: Part::Whole,
            body,
        };
        let (reply, mut answer) = oneshot::channel();
        match self.waiting.lock().as_mut() {
            Some(waiting) => drop(waiting.insert(id, reply)),
            None => {
                return Err(self.not_sent(&message!(
                    "node-connection-was-closed",
                    "the connection was closed"
                )));
            }
        }
        let is_crowded = self.waiting_bytes.fetch_add(bytes, Ordering::Relaxed) > CROWDED;
        let is_paced = self.wire.is_long(&frame) || is_crowded && bytes > NEVER_PACED;
        let _pending = PendingRequest { connection: self, id, bytes, is_paced };
        let started = Instant::now();
        match timeout_at(deadline, self.wire.send(frame, is_paced)).await {
            Ok(Ok(())) => {}
            Ok(Err(wire::Closed)) => {
                return Err(self.not_sent(&message!(
                    "node-connection-was-closed",
                    "the connection was closed"
                )));
            }
            Err(_) => return Err(self.timed_out(started)),
        }
        let timeout = deadline - started;
        let (mut deadline, mut was_carried) = (deadline, is_paced && self.wire.carries(id));
        loop {
            if let Ok(reply) = timeout_at(deadline, &mut answer).await {
                return reply.map_err(|_| self.broken());
            }
            // A large request can take long to send. If sending it has only just finished, restart the timeout so that
            // the reply gets the full time.
            let is_carried = self.wire.carries(id);
            let goes_on = match is_carried {
                true => self.wire.is_transferring(),
                false => was_carried,
            };
            if !goes_on {
                return Err(self.timed_out(started));
            }
            (deadline, was_carried) = (Instant::now() + timeout, is_carried);
        }
    }

    fn deliver(&self, frame: Frame) {
        if frame.direction != Direction::Reply {
            return;
        }
        let waiter = self.waiting.lock().as_mut().and_then(|waiting| waiting.remove(&frame.id));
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

    /// The error for a request that timed out. Also closes a silent connection, unless a transfer is in progress, which
    /// a new connection would have to restart.
    fn timed_out(&self, started: Instant) -> LinkError {
        if self.wire.silence() > self.silence && !self.wire.is_transferring() {
            self.close();
        }
        LinkError::Timeout { addr: self.addr.clone(), ms: started.elapsed().as_millis() as u64 }
    }

    fn not_sent(&self, reason: &Message) -> LinkError {
        LinkError::NotSent { addr: self.addr.clone(), reason: reason.to_owned() }
    }

    fn broken(&self) -> LinkError {
        LinkError::Broken { addr: self.addr.clone() }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.close();
    }
}

/// A guard that, when dropped, removes a request from the list of waiting requests and stops sending it.
struct PendingRequest<'a> {
    connection: &'a Connection,
    id: u64,
    bytes: usize,
    is_paced: bool,
}

impl Drop for PendingRequest<'_> {
    fn drop(&mut self) {
        let connection = self.connection;
        if let Some(waiting) = connection.waiting.lock().as_mut() {
            waiting.remove(&self.id);
        }
        connection.waiting_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
        if self.is_paced {
            connection.wire.abandon(self.id);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};

    use super::*;
    use crate::error::Error;
    use crate::testing::start_ready;

    /// A message that this release does not know, as a later release might send it.
    #[derive(Serialize, Deserialize)]
    struct Later;

    impl PeerRequest for Later {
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
        let connection = Connection::start(here, "a:1", None, Duration::MAX);
        let deadline = Instant::now() + Duration::from_secs(10);
        let hello = Hello { cluster: member.core().group.cluster(), ..Hello::default() };
        connection.greet(&hello, deadline).await.unwrap();
        let refused = connection.call(&Later, deadline).await;
        let unknown = Error::UnknownMessage { kind: 255 };
        assert!(matches!(refused, Err(LinkError::Remote(error)) if error == unknown));
        member.lifecycle().shutdown().await.unwrap();
    }
}
