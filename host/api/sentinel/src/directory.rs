//! What the follower shares with all connections: the index, how long it is valid, and its events.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::RwLock;
use portolan_engine::NodeId;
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
    /// The same for the replica sets that need no quorum.
    undisputed: RwLock<(Arc<NameIndex>, Instant)>,
    /// They change with every write, so they are not in the index.
    offsets: RwLock<HashMap<NodeId, u64>>,
    broadcasts: broadcast::Sender<Broadcast>,
}

impl MasterDirectory {
    pub(crate) fn new() -> Self {
        Self {
            current: RwLock::new((Arc::default(), Instant::now())),
            undisputed: RwLock::new((Arc::default(), Instant::now())),
            offsets: RwLock::default(),
            broadcasts: broadcast::Sender::new(BACKLOG),
        }
    }

    /// None without recent contact to the quorum or the nodes. Each command reads the clock, because after a pause of the
    /// process it may run before any timer.
    pub(crate) fn index(&self) -> Option<Arc<NameIndex>> {
        [&self.current, &self.undisputed].into_iter().find_map(|it| {
            let (index, expires) = &*it.read();
            (Instant::now() < *expires).then(|| Arc::clone(index))
        })
    }

    pub(crate) fn has_quorum(&self) -> bool {
        Instant::now() < self.current.read().1
    }

    /// The index as the quorum has last confirmed it, however long ago.
    pub(crate) fn last_index(&self) -> Arc<NameIndex> {
        Arc::clone(&self.current.read().0)
    }

    pub(crate) fn set_undisputed(&self, index: Arc<NameIndex>, expires: Instant) {
        *self.undisputed.write() = (index, expires);
    }

    /// 0 if it is not known.
    pub(crate) fn offset(&self, node: &NodeId) -> u64 {
        self.offsets.read().get(node).copied().unwrap_or(0)
    }

    pub(crate) fn set_offsets(&self, offsets: HashMap<NodeId, u64>) {
        *self.offsets.write() = offsets;
    }

    pub(crate) fn set(&self, index: Arc<NameIndex>, expires: Instant) {
        if Instant::now() < expires {
            // The quorum may have confirmed a failover since the nodes were asked.
            self.undisputed.write().1 = Instant::now();
        }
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
