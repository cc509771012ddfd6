//! The threads of the store: the listener, Raft and the users' keys.
//!
//! All other work has the daemon's main runtime. So a large plan or a hundred thousand probes delay no heartbeat, and
//! a write is passed between few threads.

use std::io;
use std::thread::available_parallelism;

use tokio::runtime::{Builder, Runtime};

/// Starts them. 0 stands for half of the cores: the log's thread and the kernel work beside them.
pub fn start(threads: usize) -> io::Result<Runtime> {
    let cores = available_parallelism().map_or(1, usize::from);
    let threads = if threads == 0 {
        cores.div_ceil(2)
    } else {
        threads
    };
    Builder::new_multi_thread()
        .worker_threads(threads.min(cores))
        .thread_name("store")
        .enable_all()
        .build()
}
