//! How requests wait for the memory that they need, and what they are told if there is none.

use std::time::Duration;

use http::StatusCode;
use portolan_access::{MemoryUse, RequestMemory};
use portolan_types::message;
use tokio::time::timeout;

use crate::ApiError;

/// A body or a parsed body of at most this many bytes is short, and so is work on that many.
pub(crate) const SHORT: usize = 64 << 10;
/// At most this many bytes of a body or of an answer are covered by the limit on the number of requests.
pub(crate) const UNCOUNTED: usize = 8 << 10;

/// Waits for room, and keeps it until the request's handler has ended.
pub(crate) async fn take(
    memory: Option<&RequestMemory>,
    usage: MemoryUse,
    bytes: usize,
) -> Result<(), ApiError> {
    let Some(memory) = memory else {
        return Ok(());
    };
    let share = memory.share(usage);
    if usage == MemoryUse::Built && bytes > share {
        let (needed, share) = (bytes >> 20, share >> 20);
        return Err(ApiError::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            "too_large",
            message!(
                "api-request-many-values-reading-take",
                "the request has so many values that reading it would take {needed} MiB of memory, and a client may \
                 have {share} MiB; send it in parts"
            ),
        ));
    }
    // Bodies and answers are on their way for moments. What is built can stay for as long as a large import takes.
    let within = Duration::from_secs(if usage == MemoryUse::Built { 60 } else { 10 });
    if memory.try_take(usage, bytes) {
        return Ok(());
    }
    let waited = Box::pin(timeout(within, memory.take(usage, bytes))).await;
    waited.map_err(|_| crowded())
}

pub(crate) fn crowded() -> ApiError {
    ApiError::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "too_many_bodies",
        "other requests and answers fill the memory that all clients share, or the part of it that one client may \
         have; try again",
    )
}
