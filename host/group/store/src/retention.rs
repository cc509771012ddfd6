//! Keeps the log for a member that is getting a snapshot.
//!
//! A member that is getting a snapshot needs the entries that were written meanwhile. If they were purged, it would get
//! one snapshot after another.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// How long the Raft log is not purged after a snapshot chunk is sent to a member. In that time the member must fetch
/// the next chunk, or install the snapshot and catch up from the log.
const KEPT_FOR: Duration = Duration::from_secs(30);

/// Says whether old Raft log entries may be purged. Clones share the same state.
#[derive(Clone, Default)]
pub struct LogRetention(Arc<Mutex<Option<Instant>>>);

impl LogRetention {
    /// Records that a member has received a part of a snapshot, which keeps the log from being purged for a while.
    pub fn renew(&self) {
        *self.0.lock() = Some(Instant::now());
    }

    /// Whether the Raft log must be kept so that a member receiving a snapshot can catch up from it afterwards. A log
    /// larger than the live data is not kept, because sending a new snapshot would take fewer bytes.
    pub(crate) fn is_needed(&self, log_bytes: u64, live_bytes: u64) -> bool {
        let renewed = *self.0.lock();
        renewed.is_some_and(|at| at.elapsed() < KEPT_FOR) && log_bytes < live_bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_log_is_kept_while_a_transfer_advances_and_it_is_shorter_than_the_data() {
        let retention = LogRetention::default();
        assert!(!retention.is_needed(1, 2));
        for _ in 0..3 {
            retention.clone().renew();
            tokio::time::advance(KEPT_FOR / 2).await;
            assert!(retention.is_needed(1, 2) && !retention.is_needed(3, 2));
        }
        tokio::time::advance(KEPT_FOR).await;
        assert!(!retention.is_needed(1, 2));
    }
}
