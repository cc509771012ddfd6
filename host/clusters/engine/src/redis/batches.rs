//! The batches of keys that are on their way. Neither end of a batch answers anybody meanwhile.

use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::names::NodeAddr;

pub(super) struct Batch {
    ends: [NodeAddr; 2],
    /// When a healthy source has sent it at the latest.
    deadline: Instant,
}

/// Clones share them.
#[derive(Clone, Default)]
pub(super) struct Batches(Arc<Mutex<Vec<Weak<Batch>>>>);

impl Batches {
    /// Notes a batch until the result is dropped.
    #[must_use]
    pub(super) fn begin(&self, ends: [NodeAddr; 2], time: Duration) -> Arc<Batch> {
        let batch = Arc::new(Batch { ends, deadline: Instant::now() + time });
        let mut all = self.0.lock();
        all.retain(|it| it.strong_count() > 0);
        all.push(Arc::downgrade(&batch));
        batch
    }

    pub(super) fn is_under_way_at(&self, addr: &NodeAddr) -> bool {
        let all = self.0.lock();
        let mut batches = all.iter().filter_map(Weak::upgrade);
        batches.any(|it| it.ends.contains(addr) && Instant::now() < it.deadline)
    }
}
