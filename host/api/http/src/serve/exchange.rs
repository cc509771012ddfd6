//! Tracks when a request or its response keeps a connection busy, which protects the connection from eviction.

use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use http::StatusCode;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use parking_lot::Mutex;
use portolan_consensus::PEER_PATH;
use portolan_listener::{Busy, Slot};

use crate::ApiError;

/// A request in progress on a connection. The connection counts as busy while the member works on it, and as idle while
/// the member waits for the client's body.
pub(super) struct Exchange(Arc<Mutex<Option<Busy>>>);

impl Exchange {
    /// Marks the connection as busy for this request. Fails if too many connections are busy already.
    pub(super) fn begin(slot: Arc<Slot>, request: &mut Request) -> Result<Self, ApiError> {
        let busy = match request.uri().path() {
            PEER_PATH => {
                request.extensions_mut().insert(Arc::clone(&slot));
                slot.for_member()
            }
            "/healthz" | "/readyz" => slot.for_member(),
            _ => slot.for_client(),
        };
        let busy = Arc::new(Mutex::new(Some(busy.ok_or_else(crowded)?)));
        if !request.body().is_end_stream() {
            *request.body_mut() = Body::new(IncomingBody {
                body: std::mem::take(request.body_mut()),
                busy: Arc::downgrade(&busy),
                slot,
            });
        }
        Ok(Self(busy))
    }

    /// Marks the request as finished. If the response is streamed, the connection stays marked as busy until the stream
    /// ends. When too many connections are busy, a streamed response is replaced by a 503 error, which is safe because
    /// only read requests stream.
    pub(super) fn end(self, response: Response) -> Result<Response, ApiError> {
        let is_complete = response.body().size_hint().exact().is_some();
        match self.0.lock().take().filter(|_| !is_complete) {
            None => Ok(response),
            Some(busy) if !busy.may_stream() => Err(crowded()),
            Some(busy) => Ok(response.map(|body| Body::new(Sending { body, _busy: busy }))),
        }
    }
}

fn crowded() -> ApiError {
    ApiError::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "too_many_connections",
        "running requests take all connections that this member's limit of open files allows: try again or at \
         another member, or raise the limit (LimitNOFILE)",
    )
}

struct IncomingBody {
    body: Body,
    busy: Weak<Mutex<Option<Busy>>>,
    slot: Arc<Slot>,
}

impl HttpBody for IncomingBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(cx);
        if let Some(busy) = self.busy.upgrade() {
            let mut busy = busy.lock();
            if polled.is_pending() {
                *busy = None;
            } else if busy.is_none() {
                *busy = self.slot.for_member();
            }
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

struct Sending {
    body: Body,
    _busy: Busy,
}

impl HttpBody for Sending {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
