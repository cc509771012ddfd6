//! Keeps the handovers that this process makes in one cluster out of each other's way.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::names::NodeId;

/// What a handover waits for, in this order.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Turn {
    /// One at a time for each replica. A request and a repair may both be at work, and one that gives up would end the
    /// pause on which the other relies.
    Replica,
    /// Two at a time in a cluster, so that no paused master has more than one other before it.
    Pause,
    /// One at a time in a cluster. Masters vote once per epoch. Replicas that take the same epoch without votes raise
    /// it later, and may then outbid a successor that has taken writes.
    Epoch,
}

type Queues = HashMap<(Turn, NodeId), Weak<Semaphore>>;

/// Queues that exist while somebody is in them. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Turns(Arc<Mutex<Queues>>);

impl Turns {
    /// Waits for a turn at a replica, or in the cluster for which the node `id` stands.
    pub(super) async fn take(&self, turn: Turn, id: &NodeId) -> Option<OwnedSemaphorePermit> {
        // Nobody closes a queue.
        self.queue(turn, id).acquire_owned().await.ok()
    }

    fn queue(&self, turn: Turn, id: &NodeId) -> Arc<Semaphore> {
        let mut queues = self.0.lock();
        queues.retain(|_, queue| queue.strong_count() > 0);
        let known = queues.entry((turn, id.clone())).or_default();
        known.upgrade().unwrap_or_else(|| {
            let queue = Arc::new(Semaphore::new(if turn == Turn::Pause { 2 } else { 1 }));
            *known = Arc::downgrade(&queue);
            queue
        })
    }
}
