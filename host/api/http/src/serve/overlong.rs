//! The answer to an HTTP/1 request whose URL or head is too long to be parsed.
//!
//! hyper answers an overlong request itself, with 414 or 431 and no body, and cannot be configured otherwise. The usual
//! cause is an overlong key, which should get the same error at any length. So this module takes the connection back
//! when hyper starts such a response.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use http::StatusCode;
use portolan_listener::Slot;
use serde_json::json;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::ApiError;

/// How long the rest of the request is drained. Closing earlier would reset the connection, and lose the answer.
const DRAINED_FOR: Duration = Duration::from_secs(5);

/// A connection's stream, on loan to the HTTP library hyper. It is taken back when hyper starts to send its own error
/// for an overlong URI or headers (414 or 431).
pub(super) struct GuardedStream<S> {
    /// The stream, and the channel that returns it to the server. `None` once it has been returned.
    lent: Option<(S, oneshot::Sender<S>)>,
    slot: Arc<Slot>,
    /// The idle period (a gap between two requests) in which the stream was last flushed. `None` if it was flushed
    /// during a request. No handler runs while the connection is idle. So a later write in the same period must be a
    /// response that hyper generated itself.
    flushed_in: Option<u64>,
}

impl<S: Unpin> GuardedStream<S> {
    /// Wraps a stream. The returned receiver gets the stream back if a request is too long.
    pub(super) fn new(stream: S, slot: &Arc<Slot>) -> (Self, oneshot::Receiver<S>) {
        let (back, returned) = oneshot::channel();
        let lent = Self {
            lent: Some((stream, back)),
            slot: Arc::clone(slot),
            flushed_in: slot.idle_period(),
        };
        (lent, returned)
    }

    fn stream(&mut self) -> io::Result<Pin<&mut S>> {
        let (stream, _) = self.lent.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        Ok(Pin::new(stream))
    }

    fn inspect(&mut self, written: &[u8]) {
        if let Some(b"414" | b"431") = written.strip_prefix(b"HTTP/1.1 ").and_then(|it| it.get(..3))
            && self.flushed_in.is_some()
            && self.flushed_in == self.slot.idle_period()
            && let Some((stream, back)) = self.lent.take()
        {
            let _ = back.send(stream);
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for GuardedStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.stream()?.poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for GuardedStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.inspect(bytes);
        self.stream()?.poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if let Some(first) = slices.first() {
            self.inspect(first);
        }
        self.stream()?.poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.lent.as_ref().is_some_and(|it| it.0.is_write_vectored())
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.stream()?.poll_flush(cx))?;
        self.flushed_in = self.slot.idle_period();
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_shutdown(cx)
    }
}

/// Sends the API's 413 error in place of hyper's response, and closes the connection.
pub(super) async fn refuse(mut stream: impl AsyncRead + AsyncWrite + Unpin) {
    let error = ApiError::new(
        StatusCode::PAYLOAD_TOO_LARGE,
        "too_large",
        "the request's URL or its headers are too long: a URL has at most 65534 bytes, a key at most \
         limits.max_key_bytes, and a request at most 100 headers",
    );
    let body = format!("{}\n", json!({"error": error}));
    let answer = format!(
        "HTTP/1.1 {}\r\ncontent-type: application/json\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}",
        error.status,
        body.len()
    );
    let exchange = async {
        stream.write_all(answer.as_bytes()).await?;
        stream.shutdown().await?;
        tokio::io::copy(&mut stream, &mut tokio::io::sink()).await
    };
    // Ignore errors: they only mean that the client has disconnected.
    let _ = timeout(DRAINED_FOR, exchange).await;
}
