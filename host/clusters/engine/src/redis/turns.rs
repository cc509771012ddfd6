//! Limits how many master handovers this process runs at once in one cluster, so that they do not interfere.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::names::NodeId;

/// The kinds of permit that a handover from a master to its replica acquires, in this order.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Turn {
    /// The permit that allows one handover of the master role at a time for each replica. An API request and a repair
    /// may both attempt one, and the first to give up would end the master's write pause, on which the other relies.
    Replica,
    /// At most two paused masters at a time in a cluster, so that a paused master waits for at most one other handover.
    Pause,
    /// One promotion at a time in a cluster, because masters vote once per epoch. Also, if two replicas take over under
    /// the same epoch without a vote, one of them raises its epoch later, and may then win its slots back from a newer
    /// master that has taken writes.
    Epoch,
}

type Queues = HashMap<(Turn, NodeId), Weak<Semaphore>>;

/// The queues in which handovers wait for their permits. A queue exists only while it is in use. Clones share the
/// queues.
#[derive(Clone, Default)]
pub(super) struct Turns(Arc<Mutex<Queues>>);

impl Turns {
    /// Waits for a permit to hand a master's role over to a replica. For a permit per replica, `id` is the replica's
    /// id. For a permit per cluster, it is the lowest node id in the cluster.
    pub(super) async fn take(&self, turn: Turn, id: &NodeId) -> Option<OwnedSemaphorePermit> {
        // Acquiring cannot fail, because these semaphores are never closed.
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
