//! Work that must not hold the thread of its caller, which may be the one that sends heartbeats.

use portolan_types::Message;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio_util::task::AbortOnDropHandle;

use crate::ApiError;
use crate::memory::SHORT;

/// A thread for each request would take the processors from the store's.
static ENCODERS: Semaphore = Semaphore::const_new(2);

/// Does what takes long on a thread that may block.
pub(crate) async fn computed<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    let done = spawn_blocking(work).await;
    done.map_err(|error| ApiError::internal(Message::verbatim(error)))?
}

/// Encodes so many bytes of keys and values: at once if they are few, and otherwise on another thread.
pub(crate) async fn encoded<T: Send + 'static>(
    bytes: usize,
    encode: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    if bytes <= SHORT {
        return Ok(encode());
    }
    // In a task, because a body that its client does not read is not polled, and would keep its turn.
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
