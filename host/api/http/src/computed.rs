//! Runs CPU-heavy work on blocking threads, so that it cannot stall the async thread that sends Raft heartbeats.

use portolan_types::Message;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio_util::task::AbortOnDropHandle;

use crate::ApiError;
use crate::memory::SHORT;

/// Limits how many responses are encoded at once. A thread for each request would starve the store of CPU.
static ENCODERS: Semaphore = Semaphore::const_new(2);

/// Runs slow work on a blocking thread.
pub(crate) async fn computed<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    let done = spawn_blocking(work).await;
    done.map_err(|error| ApiError::internal(Message::verbatim(error)))?
}

/// Runs `encode` for a response with `bytes` of keys and values: inline if it is small, otherwise on a blocking thread.
pub(crate) async fn encoded<T: Send + 'static>(
    bytes: usize,
    encode: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    if bytes <= SHORT {
        return Ok(encode());
    }
    // Encode in a separate task, so that the permit from `ENCODERS` is always released. A response body is not polled
    // while its client is not reading. Encoding inside the body would hold the permit all that time.
    let task = AbortOnDropHandle::new(tokio::spawn(async {
        let turn = ENCODERS.acquire().await;
        computed(move || {
            let _turn = turn;
            Ok(encode())
        })
        .await
    }));
    task.await.map_err(|error| ApiError::internal(Message::verbatim(error)))?
}
