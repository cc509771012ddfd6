//! Limits how many master handovers this process runs at once in one cluster, so that they do not interfere.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::names::NodeId;

/// The kinds of semaphore permit that limit concurrent planned failovers. A failover acquires one of each kind, in the
/// order of the variants.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Turn {
    /// Allows only one planned failover to a given replica at a time. Otherwise an API request and an automatic repair
    /// could both pause the same master. The first to give up would then end the pause while the other still needs it.
    Replica,
    /// A permit to pause a master's writes while it hands its role to a replica. At most two masters of a cluster are
    /// paused at a time. So a paused master waits for at most one other handover.
    Pause,
    /// Allows only one promotion at a time in a cluster, because masters vote only once per epoch. It also keeps two
    /// replicas from taking over with the same epoch. Redis resolves such a collision later by raising one node's
    /// epoch, which could let that node override a newer failover and lose writes.
    Epoch,
}

type Queues = HashMap<(Turn, NodeId), Weak<Semaphore>>;

/// The semaphores that limit how many planned failovers (handovers) run at once. A semaphore exists only while it is in
/// use. Clones share the semaphores.
#[derive(Clone, Default)]
pub(super) struct Turns(Arc<Mutex<Queues>>);

impl Turns {
    /// Waits for a semaphore permit, which limits how many planned failovers run at once. `turn` and `id` select the
    /// semaphore. For `Turn::Replica`, `id` is the replica's id. Otherwise it is the lowest node id in the cluster.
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
