//! What the follower shares with all connections: the index, how long it is valid, and its events.

use std::sync::Arc;

use parking_lot::RwLock;
use tokio::sync::broadcast;
use tokio::time::Instant;

use crate::events::SentinelEvent;
use crate::index::NameIndex;

/// A subscriber that is behind by more broadcasts than this is disconnected.
pub(crate) const BACKLOG: usize = 1_024;

/// What all subscribers are told.
#[derive(Clone)]
pub(crate) enum Broadcast {
    Events(Arc<[SentinelEvent]>),
    /// This member would miss a failover, so they should go to another one.
    NoQuorum,
}

pub(crate) struct MasterDirectory {
    /// The index, and when it expires.
    current: RwLock<(Arc<NameIndex>, Instant)>,
    broadcasts: broadcast::Sender<Broadcast>,
}

impl MasterDirectory {
    pub(crate) fn new() -> Self {
        Self {
            current: RwLock::new((Arc::default(), Instant::now())),
            broadcasts: broadcast::Sender::new(BACKLOG),
        }
    }

    /// None without recent contact to the quorum. Each command reads the clock, because after a pause of the process
    /// it may run before any timer.
    pub(crate) fn index(&self) -> Option<Arc<NameIndex>> {
        let (index, expires) = &*self.current.read();
        (Instant::now() < *expires).then(|| Arc::clone(index))
    }

    pub(crate) fn set(&self, index: Arc<NameIndex>, expires: Instant) {
        *self.current.write() = (index, expires);
    }

    pub(crate) fn subscribe(&self) -> broadcast::Receiver<Broadcast> {
        self.broadcasts.subscribe()
    }

    pub(crate) fn broadcast(&self, broadcast: Broadcast) {
        // It fails when nobody has subscribed.
        let _ = self.broadcasts.send(broadcast);
    }
}
