//! Response bodies that outlive their handler. They count against their client's limits until the last byte is sent,
//! and event streams end when the client loses access.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use http::{StatusCode, header};
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use portolan_access::{MemoryUse, Permit, RequestMemory};
use portolan_types::message;
use tokio::time::{Instant, Interval, interval_at};

use crate::ApiError;
use crate::memory::{self, UNCOUNTED};
use crate::sse::KEEP_ALIVE;

/// Keeps a request counted against its client's concurrency limit until the streamed response is complete. An event
/// stream counts against the limit on streams instead, and ends soon after `is_admitted` turns false.
pub(crate) fn hold(
    response: Response,
    mut permit: Option<Permit>,
    is_admitted: impl Fn() -> bool + Send + 'static,
) -> Result<Response, ApiError> {
    let kind = response.headers().get(header::CONTENT_TYPE);
    let is_stream = kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/event-stream"));
    drop(permit.as_mut().and_then(Permit::take_memory));
    let permit = match permit {
        Some(permit) if is_stream => permit.into_stream()?,
        Some(permit) if response.body().size_hint().exact().is_none() => permit,
        _ => return Ok(response),
    };
    let right = is_stream.then(|| AdmissionCheck {
        is_admitted: Box::new(is_admitted),
        checks: interval_at(Instant::now() + KEEP_ALIVE, KEEP_ALIVE),
    });
    Ok(response.map(|body| Body::new(PermittedBody { body, right, _permit: permit })))
}

/// The length of a buffered response, if it is large enough to count against the memory budget.
pub(crate) fn counted_length(response: &Response) -> Option<usize> {
    let length = usize::try_from(response.body().size_hint().exact()?).ok()?;
    (length > UNCOUNTED).then_some(length)
}

/// Counts a large response against the memory budget until its last byte is sent. If the budget is full, the response
/// waits for room in two cases: it answers a write, or its handler had reserved memory for it. Any other response is
/// replaced by an error.
pub(crate) async fn count(
    response: Response,
    length: usize,
    mut permit: Option<Permit>,
    is_change: bool,
) -> Result<Response, ApiError> {
    let Some(built) = permit.as_mut().and_then(Permit::take_memory) else {
        return Ok(response);
    };
    let sending = built.successor();
    if is_change || built.has(MemoryUse::Built) {
        let taken = memory::take(Some(&sending), MemoryUse::Answer, length).await;
        taken.map_err(|error| if is_change { unsent(response.status()) } else { error })?;
    } else if !sending.try_take(MemoryUse::Answer, length) {
        return Err(memory::crowded());
    }
    let held = Arc::new((sending, permit));
    Ok(response.map(|body| Body::new(CountedBody { body, held })))
}

fn unsent(status: StatusCode) -> ApiError {
    let text = message!(
        "api-request-ended-status-answers-not",
        "the request has ended with the status {status}, but answers that are not read fill the memory, so its own \
         was dropped"
    );
    ApiError::new(StatusCode::GATEWAY_TIMEOUT, "unknown_outcome", text)
}

/// What a response holds until it is sent: its memory reservation and the request's concurrency permit. Keeping the
/// permit keeps the client's memory counter alive. That counter may be discarded once the client has no permits.
type Held = Arc<(RequestMemory, Option<Permit>)>;

struct CountedBody {
    body: Body,
    held: Held,
}

/// Bytes that hold their own memory reservation. The body cannot hold it, because the connection takes the whole frame
/// and then drops the body.
struct CountedBytes {
    bytes: Bytes,
    _held: Held,
}

impl AsRef<[u8]> for CountedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl HttpBody for CountedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let _held = Arc::clone(&self.held);
        let count = |bytes| Bytes::from_owner(CountedBytes { bytes, _held });
        Pin::new(&mut self.body).poll_frame(cx).map_ok(|frame| frame.map_data(count))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

struct PermittedBody {
    body: Body,
    /// The periodic access check of an event stream. `None` for a response that ends by itself.
    right: Option<AdmissionCheck>,
    _permit: Permit,
}

/// Checks that a client may still read an event stream, once per keep-alive interval.
struct AdmissionCheck {
    is_admitted: Box<dyn Fn() -> bool + Send>,
    checks: Interval,
}

impl AdmissionCheck {
    /// Whether the client has lost access. If not, the task is woken for the next check.
    fn has_ended(&mut self, cx: &mut Context<'_>) -> bool {
        while self.checks.poll_tick(cx).is_ready() {
            if !(self.is_admitted)() {
                return true;
            }
        }
        false
    }
}

impl HttpBody for PermittedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let right = self.right.as_mut();
        if right.is_some_and(|right| right.has_ended(cx)) {
            return Poll::Ready(None);
        }
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
