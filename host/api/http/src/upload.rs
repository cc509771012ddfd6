//! Receives request bodies within the memory budgets, and drains bodies that handlers leave unread.
//!
//! A client may send its whole body before it reads a byte of the answer. If the server answered first (413,
//! 404, 403) and closed the connection, such a client would see a broken pipe instead of the answer. So the
//! server drains what a handler leaves unread, in the background and for a limited time.

use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use futures_util::FutureExt as _;
use futures_util::future::poll_immediate;
use http::{Request, StatusCode, Version, header};
use http_body_util::BodyExt as _;
use hyper::body::{Body as HttpBody, Frame, Incoming, SizeHint};
use portolan_access::{MemoryUse, RequestMemory};
use portolan_types::message;
use tokio::runtime::Handle;
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::ApiError;
use crate::memory::{self, SHORT, UNCOUNTED};

/// How long a body may take to arrive.
const ARRIVES_WITHIN: Duration = Duration::from_secs(30);
/// How long the server keeps reading and discarding a request body that the handler has not read.
const TAKEN_FOR: Duration = Duration::from_secs(30);

/// Waits for a body of at most `limit` bytes.
pub(crate) async fn receive(
    body: Body,
    limit: usize,
    memory: Option<&RequestMemory>,
) -> Result<Bytes, ApiError> {
    if body.size_hint().lower() > limit as u64 {
        return Err(too_large(limit));
    }
    let mut collecting = pin!(collect(body, limit, memory));
    // Most bodies have arrived together with the headers, and need no timer.
    if let Some(received) = poll_immediate(&mut collecting).await {
        return received;
    }
    match timeout(ARRIVES_WITHIN, collecting).await {
        Ok(received) => received,
        Err(_) => Err(ApiError::new(
            StatusCode::REQUEST_TIMEOUT,
            "slow_body",
            message!(
                "api-request-body-not-arrive-within",
                "the request's body did not arrive within {seconds} s",
                seconds = ARRIVES_WITHIN.as_secs()
            ),
        )),
    }
}

async fn collect(
    mut body: Body,
    limit: usize,
    memory: Option<&RequestMemory>,
) -> Result<Bytes, ApiError> {
    // If the length is declared, reserve the memory before reading the first byte, so that a waiting body is not
    // buffered here.
    let told = body.size_hint().exact();
    let told = told.and_then(|length| usize::try_from(length).ok());
    let mut room = UNCOUNTED;
    if let Some(length) = told.filter(|length| *length > room) {
        room = room_for(length, memory).await?;
    }
    let mut bytes = Bytes::new();
    let mut more = BytesMut::new();
    while let Some(frame) = body.frame().await {
        let Ok(data) = frame.map_err(|error| broken(&error))?.into_data() else {
            continue;
        };
        let length = bytes.len() + more.len() + data.len();
        if length > limit {
            return Err(too_large(limit));
        }
        if length > room {
            room = room_for(if length > SHORT { limit } else { SHORT }, memory).await?;
        }
        // Most bodies come in one piece, which needs no copy.
        if bytes.is_empty() && more.is_empty() {
            bytes = data;
            continue;
        }
        if more.is_empty() {
            more.reserve(told.unwrap_or(length));
            more.extend_from_slice(&std::mem::take(&mut bytes));
        }
        more.extend_from_slice(&data);
    }
    Ok(if more.is_empty() { bytes } else { more.freeze() })
}

async fn room_for(length: usize, memory: Option<&RequestMemory>) -> Result<usize, ApiError> {
    let usage = match length {
        ..=SHORT => MemoryUse::ShortBody,
        _ => MemoryUse::Body,
    };
    memory::take(memory, usage, length).await.map(|()| length)
}

fn broken(error: &axum::Error) -> ApiError {
    let reason =
        message!("api-request-body-ended-early", "the request's body ended early: {error}");
    ApiError::new(StatusCode::BAD_REQUEST, "incomplete_body", reason)
}

fn too_large(limit: usize) -> ApiError {
    ApiError::new(
        StatusCode::PAYLOAD_TOO_LARGE,
        "too_large",
        message!(
            "api-request-body-larger-than-bytes",
            "the request's body is larger than the {limit} bytes that this route accepts"
        ),
    )
}

/// A request body as it arrives from the connection. When it is dropped, the unread rest is read and discarded.
pub(crate) struct Upload {
    /// The first frame, which was read from `body` early to see whether the body is complete.
    first: Option<Result<Frame<Bytes>, hyper::Error>>,
    body: Option<Incoming>,
    /// A token that is cancelled once the response is decided. Set only if the client sent `Expect: 100-continue`. An
    /// unused request body is read and discarded only after that. Reading it earlier would send `100 Continue`.
    answered: Option<CancellationToken>,
}

impl Upload {
    /// Wraps a request's body. A guard is returned if the client sent `Expect` and so waits before uploading. Drop the
    /// guard once the response is decided.
    pub(crate) fn of(request: Request<Incoming>) -> (Request<Body>, Option<DropGuard>) {
        let waits = request.headers().contains_key(header::EXPECT);
        let answered = waits.then(CancellationToken::new);
        let guard = answered.clone().map(CancellationToken::drop_guard);
        // Try to read the body's first frame at once only with HTTP/2, which may have buffered it already. HTTP/1 reads
        // a body only on demand.
        let may_have_arrived = request.version() == Version::HTTP_2 && !waits;
        let wrap = |mut body: Incoming| {
            if body.is_end_stream() {
                return Body::empty();
            }
            let mut first = may_have_arrived.then(|| body.frame().now_or_never()?).flatten();
            // If the first frame is the whole body, return it as a body of known length. An HTTP/2 request may omit
            // `Content-Length`, so later code would otherwise have to assume that the body could be large.
            if body.is_end_stream()
                && let Some(Ok(frame)) = &mut first
                && let Some(whole) = frame.data_mut()
            {
                return Body::from(std::mem::take(whole));
            }
            Body::new(Self { first, body: Some(body), answered })
        };
        (request.map(wrap), guard)
    }
}

impl HttpBody for Upload {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        if let Some(first) = self.first.take() {
            return Poll::Ready(Some(first));
        }
        let Some(body) = &mut self.body else {
            return Poll::Ready(None);
        };
        let frame = std::task::ready!(Pin::new(body).poll_frame(cx));
        if frame.is_none() {
            self.body = None;
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.first.is_none() && self.body.as_ref().is_none_or(Incoming::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        let first = self.first.iter().flatten().filter_map(Frame::data_ref);
        let taken: u64 = first.map(|it| it.len() as u64).sum();
        let rest = self.body.as_ref().and_then(|it| it.size_hint().exact());
        rest.map_or_else(SizeHint::default, |rest| SizeHint::with_exact(rest.saturating_add(taken)))
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        let rest = self.body.take().filter(|body| !body.is_end_stream());
        // Without a runtime the daemon is exiting, and the connection ends with it.
        if let (Some(mut rest), Ok(runtime)) = (rest, Handle::try_current()) {
            let answered = self.answered.take();
            runtime.spawn(timeout(TAKEN_FOR, async move {
                if let Some(answered) = answered {
                    answered.cancelled().await;
                }
                while let Some(Ok(_)) = rest.frame().await {}
            }));
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::stream;

    use super::*;

    fn chunked(pieces: &[&'static str]) -> Body {
        let pieces: Vec<_> = pieces.iter().map(|piece| Ok::<_, std::io::Error>(*piece)).collect();
        Body::from_stream(stream::iter(pieces))
    }

    #[tokio::test]
    async fn a_body_over_the_limit_is_refused_with_or_without_a_declared_length() {
        for body in [Body::from(vec![b' '; 11]), chunked(&["123456", "78901"])] {
            assert_eq!(receive(body, 10, None).await.unwrap_err().code, "too_large");
        }
        let told = receive(Body::from(vec![b' '; 10]), 10, None).await.unwrap();
        assert_eq!(told.len(), 10);
        let pieces = receive(chunked(&["1234", "", "567", "890"]), 10, None).await.unwrap();
        assert_eq!(&*pieces, b"1234567890");
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_that_does_not_come_ends_in_408() {
        let silent = stream::pending::<Result<Bytes, std::io::Error>>();
        let error = receive(Body::from_stream(silent), 10, None).await.unwrap_err();
        assert_eq!(error.status, StatusCode::REQUEST_TIMEOUT);
    }
}
