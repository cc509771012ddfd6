//! Request bodies: a limit on the memory of all of them, and the draining of unread ones.
//!
//! A client may send its whole body before it reads a byte of the answer. If the server answered first (413,
//! 404, 403) and closed the connection, such a client would see a broken pipe instead of the answer. So the
//! server drains what a handler leaves unread, in the background and for a limited time.

use std::ops::Deref;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use futures_util::future::poll_immediate;
use http::{Request, StatusCode, header};
use http_body_util::BodyExt as _;
use hyper::body::{Body as HttpBody, Frame, Incoming, SizeHint};
use portolan_access::IdentityKind;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::ApiError;
use crate::identity::Client;

/// How long a body may take to arrive.
const ARRIVES_WITHIN: Duration = Duration::from_secs(30);
/// How long an unread body is drained.
const TAKEN_FOR: Duration = Duration::from_secs(30);

/// A body of at most this many bytes does not wait for room, so that clients with large bodies do not delay
/// all others.
const SMALL: usize = 64 << 10;
/// The memory for all larger bodies in the process. A body that is larger than this takes all of it.
const ROOM_KIB: u32 = 64 << 10;
static ROOM: Semaphore = Semaphore::const_new(ROOM_KIB as usize);
/// The memory for larger bodies of public requests, so that strangers keep only one another waiting.
const STRANGERS_KIB: u32 = 16 << 10;
static STRANGERS_ROOM: Semaphore = Semaphore::const_new(STRANGERS_KIB as usize);
/// How long a body waits for room.
const ROOM_WITHIN: Duration = Duration::from_secs(10);

/// A whole body, which occupies its room until it is dropped.
#[derive(Debug)]
pub(crate) struct Received {
    bytes: Bytes,
    _room: Option<Reservation>,
}

/// The room that one body takes: in that of its client, and in that of all.
type Reservation = (Option<OwnedSemaphorePermit>, SemaphorePermit<'static>);

impl Received {
    /// Other bytes in the same room.
    pub(crate) fn replaced_by(self, bytes: Bytes) -> Self {
        Self { bytes, ..self }
    }
}

impl Deref for Received {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Waits for a body of at most `limit` bytes.
pub(crate) async fn receive(
    body: Body,
    limit: usize,
    client: Option<&Client>,
) -> Result<Received, ApiError> {
    if body.size_hint().lower() > limit as u64 {
        return Err(too_large(limit));
    }
    let mut collecting = pin!(collect(body, limit, client));
    // Most bodies have come with their head, and need no timer.
    if let Some(received) = poll_immediate(&mut collecting).await {
        return received;
    }
    match timeout(ARRIVES_WITHIN, collecting).await {
        Ok(received) => received,
        Err(_) => Err(ApiError::new(
            StatusCode::REQUEST_TIMEOUT,
            "slow_body",
            format!(
                "the request's body did not arrive within {} s",
                ARRIVES_WITHIN.as_secs()
            ),
        )),
    }
}

async fn collect(
    mut body: Body,
    limit: usize,
    client: Option<&Client>,
) -> Result<Received, ApiError> {
    // If the length is declared, the body waits for room before its first byte is read, so it stays with the
    // client.
    let told = body.size_hint().exact();
    let told = told.and_then(|length| usize::try_from(length).ok());
    let mut room = match told {
        Some(length) if length > SMALL => Some(Box::pin(room_for(length, client)).await?),
        _ => None,
    };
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
        if length > SMALL && room.is_none() {
            room = Some(Box::pin(room_for(limit, client)).await?);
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
    Ok(Received {
        bytes: if more.is_empty() {
            bytes
        } else {
            more.freeze()
        },
        _room: room,
    })
}

async fn room_for(length: usize, client: Option<&Client>) -> Result<Reservation, ApiError> {
    let is_stranger = client.is_some_and(|client| client.identity.kind() == IdentityKind::Nobody);
    let (all, all_kib) = match is_stranger {
        true => (&STRANGERS_ROOM, STRANGERS_KIB),
        false => (&ROOM, ROOM_KIB),
    };
    let kib = u32::try_from(length.div_ceil(1 << 10)).unwrap_or(all_kib);
    let room = async {
        // Its own first: a client with many large bodies then keeps only itself waiting.
        let own = match client.and_then(|client| client.room.as_ref()) {
            Some(own) => own.take(length).await,
            None => None,
        };
        let common = all.acquire_many(kib.min(all_kib)).await.ok()?;
        Some((own, common))
    };
    timeout(ROOM_WITHIN, room).await.ok().flatten().ok_or_else(|| {
        let held = all_kib >> 10;
        ApiError::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "too_many_bodies",
            format!(
                "other bodies fill the {held} MiB that all requests share, or the part of it that one client \
                 may have; try again"
            ),
        )
    })
}

fn broken(error: &axum::Error) -> ApiError {
    let reason = format!("the request's body ended early: {error}");
    ApiError::new(StatusCode::BAD_REQUEST, "incomplete_body", reason)
}

fn too_large(limit: usize) -> ApiError {
    ApiError::new(
        StatusCode::PAYLOAD_TOO_LARGE,
        "too_large",
        format!("the request's body is larger than the {limit} bytes that this route accepts"),
    )
}

/// A body as it comes from the connection. When it is dropped, the rest is drained.
pub(crate) struct Upload {
    body: Option<Incoming>,
    /// Set if the client waits for permission to send (`Expect`); cancelled once the answer is decided.
    /// Reading earlier would give the permission.
    answered: Option<CancellationToken>,
}

impl Upload {
    /// Wraps a request's body. The returned guard is to be dropped once the answer is decided.
    pub(crate) fn of(request: Request<Incoming>) -> (Request<Body>, Option<DropGuard>) {
        let waits = request.headers().contains_key(header::EXPECT);
        let answered = waits.then(CancellationToken::new);
        let guard = answered.clone().map(CancellationToken::drop_guard);
        let wrap = |body: Incoming| match body.is_end_stream() {
            true => Body::empty(),
            false => Body::new(Self {
                body: Some(body),
                answered,
            }),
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
        self.body.as_ref().is_none_or(Incoming::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.body
            .as_ref()
            .map_or_else(SizeHint::default, Incoming::size_hint)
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
    use portolan_access::Identity;

    use super::*;

    fn chunked(pieces: &[&'static str]) -> Body {
        let pieces: Vec<_> = pieces
            .iter()
            .map(|piece| Ok::<_, std::io::Error>(*piece))
            .collect();
        Body::from_stream(stream::iter(pieces))
    }

    #[tokio::test]
    async fn a_body_over_the_limit_is_refused_whether_or_not_its_length_is_told() {
        for body in [Body::from(vec![b' '; 11]), chunked(&["123456", "78901"])] {
            assert_eq!(receive(body, 10, None).await.unwrap_err().code, "too_large");
        }
        let told = receive(Body::from(vec![b' '; 10]), 10, None).await.unwrap();
        assert_eq!(told.len(), 10);
        let pieces = receive(chunked(&["1234", "", "567", "890"]), 10, None)
            .await
            .unwrap();
        assert_eq!(&*pieces, b"1234567890");
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_that_does_not_come_ends_in_408() {
        let silent = stream::pending::<Result<Bytes, std::io::Error>>();
        let error = receive(Body::from_stream(silent), 10, None)
            .await
            .unwrap_err();
        assert_eq!(error.status, StatusCode::REQUEST_TIMEOUT);
    }

    #[tokio::test(start_paused = true)]
    async fn large_bodies_share_their_room_and_small_ones_need_none() {
        let all = (ROOM_KIB as usize) << 10;
        let held = room_for(2 * all, None).await.unwrap();
        let large = || Body::from(vec![b' '; SMALL + 1]);
        assert_eq!(
            receive(large(), all, None).await.unwrap_err().code,
            "too_many_bodies"
        );
        assert!(
            receive(Body::from(vec![b' '; SMALL]), all, None)
                .await
                .is_ok()
        );
        drop(held);
        assert!(receive(large(), all, None).await.is_ok());

        let stranger = Client::new(Identity::nobody(), None, None);
        let _filled = room_for(all, Some(&stranger)).await.unwrap();
        assert!(receive(large(), all, Some(&stranger)).await.is_err());
        assert!(receive(large(), all, None).await.is_ok());
    }
}
