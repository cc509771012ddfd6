//! Transfers long bodies in slices that take turns, so that they cannot starve other tasks.
//!
//! Connections share their thread with Raft. If hundreds of them each sent a megabyte at once, a heartbeat would wait
//! behind all of them. So only a few slices are transferred before the thread's other tasks run again.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use axum::body::Body;
use bytes::Bytes;
use futures_util::FutureExt as _;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use tokio::sync::{mpsc, oneshot};

use crate::memory::SHORT;

/// Long HTTP bodies take turns to transfer data. This is the most bytes that one body may transfer before it queues
/// again.
const SLICE: usize = 256 << 10;
/// How many times the pacer lets an HTTP body transfer its next chunk of data before it yields to other tasks.
const TURNS: usize = 4;

/// Lets large HTTP bodies take turns in FIFO order, each transferring one slice per turn. The next turn is granted
/// without waiting for the previous one to finish, so a stalled client delays nobody.
#[derive(Clone)]
pub(super) struct Pacer(mpsc::UnboundedSender<oneshot::Sender<()>>);

impl Pacer {
    /// Starts the pacer's task on the caller's runtime. It runs until the last clone is dropped.
    pub(super) fn start() -> Self {
        let (asked, mut inbox) = mpsc::unbounded_channel::<oneshot::Sender<()>>();
        tokio::spawn(async move {
            let mut waiting = Vec::new();
            while inbox.recv_many(&mut waiting, TURNS).await > 0 {
                for turn in waiting.drain(..) {
                    // Let a waiting HTTP body transfer its next data. Ignore the error, which only means that the body
                    // was dropped.
                    let _ = turn.send(());
                }
                tokio::task::yield_now().await;
            }
        });
        Self(asked)
    }

    /// Wraps a body so that it is paced, unless it is known to be short.
    pub(super) fn pace(&self, body: Body) -> Body {
        if is_short(&body) {
            return body;
        }
        Body::new(Paced { body, pacer: self.clone(), rest: Bytes::new(), moved: SHORT, turn: None })
    }
}

pub(super) fn is_short(body: &Body) -> bool {
    body.size_hint().upper().is_some_and(|it| it <= SHORT as u64)
}

struct Paced {
    body: Body,
    pacer: Pacer,
    /// The part of the current frame that has not been passed on yet.
    rest: Bytes,
    /// The bytes that this HTTP body has transferred in its current turn. Bodies take turns to transfer their data.
    moved: usize,
    turn: Option<oneshot::Receiver<()>>,
}

impl HttpBody for Paced {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let mut has_turn = false;
        loop {
            if let Some(turn) = &mut self.turn {
                // An error means that the pacer is gone because the daemon is stopping. Continue without pacing.
                let _ = ready!(turn.poll_unpin(cx));
                (self.turn, self.moved, has_turn) = (None, 0, true);
            }
            if !has_turn && self.moved + self.rest.len() >= SHORT && !self.is_end_stream() {
                let (ask, turn) = oneshot::channel();
                let _ = self.pacer.0.send(ask);
                self.turn = Some(turn);
            } else if self.rest.is_empty() {
                match ready!(Pin::new(&mut self.body).poll_frame(cx)) {
                    Some(Ok(frame)) if frame.is_data() => {
                        self.rest = frame.into_data().unwrap_or_default()
                    }
                    other => return Poll::Ready(other),
                }
            } else {
                let length = self.rest.len().min(SLICE);
                self.moved += length;
                return Poll::Ready(Some(Ok(Frame::data(self.rest.split_to(length)))));
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        match self.body.size_hint().exact() {
            Some(length) => SizeHint::with_exact(length + self.rest.len() as u64),
            None => SizeHint::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use http_body_util::BodyExt as _;
    use tokio::task::JoinSet;

    use super::*;

    #[tokio::test]
    async fn other_tasks_run_between_a_few_slices_however_many_bodies_move() {
        let (pacer, moved) = (Pacer::start(), Arc::new(AtomicUsize::new(0)));
        let (whole, mut readers) = (Bytes::from(vec![7; 2 * SLICE + 1]), JoinSet::new());
        let _stalled = pacer.pace(whole.clone().into()).frame().now_or_never();
        for _ in 0..100 {
            let (mut body, moved) = (pacer.pace(whole.clone().into()), Arc::clone(&moved));
            readers.spawn(async move {
                while let Some(frame) = body.frame().await {
                    moved.fetch_add(frame.unwrap().into_data().unwrap().len(), Ordering::Relaxed);
                }
            });
        }
        let mut before = 0;
        while before < 100 * whole.len() {
            tokio::task::yield_now().await;
            let now = moved.load(Ordering::Relaxed);
            assert!(now - before <= 3 * TURNS * SLICE, "{} bytes at once", now - before);
            before = now;
        }
    }
}
