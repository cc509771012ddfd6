//! The client's end of a connection: a byte stream for the engines, and a [`Client`] for tests.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::sleep;

use super::resp::{self, Command, Reply};
use super::state::{Origin, ServerId};
use super::world::World;
use crate::network::Stream;

const HANDSHAKE: Duration = Duration::from_millis(1);
/// When TCP first repeats a `SYN`. Each further attempt waits twice as long.
const FIRST_RETRY: Duration = Duration::from_secs(1);

/// A connection to a simulated server.
pub struct Client {
    world: World,
    at: usize,
    id: u64,
    replies: VecDeque<Reply>,
    aborts: AtomicBool,
}

impl Client {
    /// Connects to a simulated server. Keeps retrying for as long as the packets to `to` are dropped.
    pub(super) async fn connect(world: &World, from: Origin, to: SocketAddr) -> io::Result<Self> {
        sleep(HANDSHAKE).await;
        let mut retry = FIRST_RETRY;
        loop {
            if let Some(connected) = Self::attempt(world, from, to) {
                return connected;
            }
            sleep(retry).await;
            retry *= 2;
        }
    }

    fn attempt(world: &World, from: Origin, to: SocketAddr) -> Option<io::Result<Self>> {
        let mut state = world.lock();
        let at = state.reached(from, to.ip())?;
        if !state.listens(at, to) {
            return Some(Err(io::ErrorKind::ConnectionRefused.into()));
        }
        let (world, id) = (world.clone(), state.open(from, at));
        Some(Ok(Self { world, at, id, replies: VecDeque::new(), aborts: AtomicBool::new(false) }))
    }

    /// The server at the other end.
    pub fn server(&self) -> ServerId {
        ServerId(self.at)
    }

    /// Sends a command, and waits for the next reply however long that takes. None if the server closes the connection.
    pub async fn ask(&mut self, words: &[&str]) -> Option<Reply> {
        self.send(resp::command(words));
        poll_fn(|cx| self.poll_replies(cx)).await;
        self.replies.pop_front()
    }

    fn send(&self, command: Command) {
        self.world.lock().send(self.at, self.id, command);
        self.world.ring();
    }

    /// Polls for replies. Returns ready without a reply if the server has closed the connection.
    fn poll_replies(&mut self, cx: &Context<'_>) -> Poll<()> {
        let state = &mut *self.world.lock();
        let Some(connection) = state.servers[self.at].connections.get_mut(&self.id) else {
            return Poll::Ready(());
        };
        let is_open = state.routes.is_open(connection.origin, self.at);
        if is_open {
            self.replies.append(&mut connection.sent);
        }
        if !self.replies.is_empty() || is_open && connection.is_closed {
            return Poll::Ready(());
        }
        connection.reader = Some(cx.waker().clone());
        Poll::Pending
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        let mut state = self.world.lock();
        state.abandon(self.at, self.id);
        if let Some(connection) = state.servers[self.at].connections.get_mut(&self.id)
            && *self.aborts.get_mut()
        {
            connection.in_flight.clear();
        }
    }
}

/// A [`Client`] as a stream of bytes.
pub(super) struct Socket {
    client: Client,
    peer: SocketAddr,
    /// Bytes that were written but do not form a complete command yet.
    written: Vec<u8>,
    unread: Vec<u8>,
}

impl Socket {
    pub(super) fn new(client: Client, peer: SocketAddr) -> Self {
        Self { client, peer, written: vec![], unread: vec![] }
    }
}

impl Stream for Socket {
    fn peer(&self) -> Option<SocketAddr> {
        Some(self.peer)
    }

    fn abort_on_drop(&self) {
        self.client.aborts.store(true, Ordering::Relaxed);
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.unread.is_empty() {
            ready!(self.client.poll_replies(cx));
            let mut text = String::new();
            self.client.replies.drain(..).for_each(|reply| reply.encode(&mut text));
            self.unread = text.into_bytes();
        }
        let count = self.unread.len().min(buffer.remaining());
        buffer.put_slice(&self.unread[..count]);
        self.unread = self.unread.split_off(count);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.written.extend_from_slice(bytes);
        let mut rest = &self.written[..];
        while let Some((command, after)) = resp::parse(rest) {
            self.client.send(command);
            rest = after;
        }
        self.written = rest.to_vec();
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
