//! Keeps the log for a member that is getting a snapshot.
//!
//! It needs the entries that were written meanwhile. If they were purged, it would get one snapshot after another.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::log::LogStore;

/// For the member's next step: to take a chunk, to write its checkpoint, or to catch up.
const KEPT_FOR: Duration = Duration::from_secs(30);

/// Says whether the log may be purged. Clones share it.
#[derive(Clone, Default)]
pub struct LogRetention(Arc<Mutex<Option<Instant>>>);

impl LogRetention {
    /// A member has taken a part of a snapshot.
    pub fn renew(&self) {
        *self.0.lock() = Some(Instant::now());
    }

    /// A log that has outgrown the data is not worth keeping: the next snapshot is shorter.
    pub(crate) fn is_needed(&self, log: &LogStore, live_bytes: u64) -> bool {
        let renewed = *self.0.lock();
        renewed.is_some_and(|at| at.elapsed() < KEPT_FOR) && log.disk_bytes() < live_bytes
    }
}
