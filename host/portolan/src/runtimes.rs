//! The daemon's threads.
//!
//! The store has its own Tokio runtime, so that heavy work, such as diffing a large zone or a hundred thousand health
//! probes, cannot delay a Raft heartbeat. It also keeps the number of thread switches per write low.

use std::io;
use std::thread::available_parallelism;

use tokio::runtime::{Builder, Handle, Runtime};

use crate::allocator::release_free_memory;

/// Starts the runtime for the listener, Raft and the key-value store. `threads` = 0 means half of the cores, which
/// leaves room for the log's thread and the kernel.
pub fn store(threads: usize) -> io::Result<Runtime> {
    let threads = match threads {
        0 => cores().div_ceil(2),
        some => some.min(cores()),
    };
    start("store", threads)
}

/// Starts the Tokio runtime for all work other than the listener, Raft and the key-value store, with one thread for
/// each core.
pub fn work() -> io::Result<Runtime> {
    start("work", cores())
}

/// A separate thread for Sentinel clients. Thousands of them wake up at a failover, and must not delay it.
pub(crate) struct SentinelRuntime {
    pub(crate) handle: Handle,
    runtime: Option<Runtime>,
}

impl SentinelRuntime {
    pub(crate) fn start() -> io::Result<Self> {
        let runtime = start("sentinel", 1)?;
        Ok(Self { handle: runtime.handle().clone(), runtime: Some(runtime) })
    }
}

impl Drop for SentinelRuntime {
    fn drop(&mut self) {
        // Shut down in the background: this is dropped inside an async task, which must not block.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

fn cores() -> usize {
    available_parallelism().map_or(1, usize::from)
}

fn start(name: &str, threads: usize) -> io::Result<Runtime> {
    Builder::new_multi_thread()
        .worker_threads(threads)
        .thread_name(name)
        .on_thread_park(release_free_memory)
        .enable_all()
        .build()
}
