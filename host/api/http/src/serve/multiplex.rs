//! Runs the requests of an HTTP/2 connection in batches.
//!
//! With one task per request, the connection would wake up and write once for each response. So a connection's requests
//! run in the connection's own task, which collects all ready responses and writes them at once.
//!
//! Each batch starts only some of the waiting requests, so that their Raft replication overlaps with the processing of
//! the next batches. This lets the client, this member and the followers work in parallel.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use hyper::rt::Executor;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::task::{unconstrained, yield_now};

use super::HTTP2_STREAMS;

/// How many queued HTTP/2 requests begin to run each time their connection's future is polled.
const TURN: usize = 32;

/// The queue of a connection's requests that have arrived but are not being handled yet.
type Arrived = Mutex<VecDeque<BoxFuture<'static, ()>>>;

/// Runs the requests of one connection.
#[derive(Default)]
pub(super) struct Multiplexer(Arc<Arrived>);

/// The executor through which hyper submits HTTP/2 requests to the connection's queue. Each queued request holds a
/// clone of this executor, so the executor refers to the queue weakly, to avoid a reference cycle.
#[derive(Clone)]
pub(super) struct Inbox(Weak<Arrived>);

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for Inbox {
    fn execute(&self, request: F) {
        if let Some(arrived) = self.0.upgrade() {
            arrived.lock().push_back(Box::pin(request));
        }
    }
}

impl Multiplexer {
    pub(super) fn inbox(&self) -> Inbox {
        Inbox(Arc::downgrade(&self.0))
    }

    /// Drives a connection and its requests. Requests that still run when the connection ends are dropped.
    pub(super) async fn drive(self, connection: impl Future<Output = ()>) {
        let (mut connection, mut running) = (pin!(connection), FuturesUnordered::new());
        poll_fn(|cx| {
            {
                let mut arrived = self.0.lock();
                // If more requests are queued than the HTTP/2 stream limit allows, start the excess at once, so that
                // they do not pile up. A client can exceed the limit by resetting its streams.
                let excess = arrived.len().saturating_sub(HTTP2_STREAMS as usize);
                let begun = arrived.len().min(TURN + excess);
                running.extend(arrived.drain(..begun));
            }
            // Poll the requests without Tokio's cooperative scheduling budget. Once that budget was used up, the
            // remaining requests would return `Pending` without making progress.
            while let Poll::Ready(Some(())) = unconstrained(running.next()).poll_unpin(cx) {}
            let ended = connection.as_mut().poll(cx);
            if !self.0.lock().is_empty() {
                // Requests are still queued, so wake this task again to start them, but let the thread's other tasks
                // run first.
                let _ = pin!(yield_now()).poll(cx);
            }
            ended
        })
        .await;
    }
}

/// Wraps a stream to disable vectored writes. With them, `h2` makes a system call for each body of 256 bytes or more.
pub(super) struct Unvectored<S>(pub(super) S);

impl<S: AsyncRead + Unpin> AsyncRead for Unvectored<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Unvectored<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn requests_that_have_not_begun_end_with_their_connection() {
        let (requests, slot) = (Multiplexer::default(), Arc::new(()));
        for _ in 0..2 * TURN {
            let held = (requests.inbox(), Arc::clone(&slot));
            requests.inbox().execute(async move { drop(held) });
        }
        requests.drive(async {}).await;
        assert_eq!(Arc::strong_count(&slot), 1);
    }
}
