//! Reserves memory for requests from a shared budget, and builds the errors for when none is available.

use std::time::Duration;

use http::StatusCode;
use portolan_access::{MemoryUse, RequestMemory};
use portolan_types::message;
use tokio::time::timeout;

use crate::ApiError;

/// Bodies up to this size count as small: parsing them needs no memory reservation, and encoding them needs no separate
/// thread.
pub(crate) const SHORT: usize = 64 << 10;
/// Bodies and responses up to this size reserve no memory. The limit on concurrent requests bounds their total.
pub(crate) const UNCOUNTED: usize = 8 << 10;

/// Waits for `bytes` of the memory budget, and holds them until the request's handler ends.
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
    // Wait up to 60 seconds for memory that handlers use to build data (`Built`), because a large import holds such
    // memory until it ends. Wait only 10 seconds for memory for request and response bodies, which is released quickly.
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
