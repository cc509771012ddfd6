//! Runs a future on the caller's thread with its sockets and tasks on another runtime.

use std::future::poll_fn;
use std::pin::pin;

use tokio::runtime::Handle;

/// Runs `work` on the caller's thread, and gives its sockets, timers and tasks to `runtime`. So work that blocks, such
/// as the start of a member, takes no thread of that runtime.
pub async fn within<T>(runtime: &Handle, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    poll_fn(|context| {
        let _entered = runtime.enter();
        work.as_mut().poll(context)
    })
    .await
}
