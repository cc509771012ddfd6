//! Tracks the batches of keys that are being migrated. Neither the source nor the target answers any request during a
//! batch.

use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::names::NodeAddr;

pub(super) struct Batch {
    ends: [NodeAddr; 2],
    /// The time by which a healthy source will have sent the batch.
    deadline: Instant,
}

/// The batches of keys that are being migrated. Clones share the list.
#[derive(Clone, Default)]
pub(super) struct Batches(Arc<Mutex<Vec<Weak<Batch>>>>);

impl Batches {
    /// Registers a batch as under way until the returned value is dropped.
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
