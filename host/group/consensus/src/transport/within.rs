//! Runs a future on the caller's thread with its sockets and tasks on another runtime.

use std::future::poll_fn;
use std::pin::pin;

use tokio::runtime::Handle;

/// Polls `work` on the caller's thread, but registers its sockets, timers and spawned tasks with `runtime`. This keeps
/// blocking work, such as the start of a member, off the threads of that runtime.
pub async fn within<T>(runtime: &Handle, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    poll_fn(|context| {
        let _entered = runtime.enter();
        work.as_mut().poll(context)
    })
    .await
}
