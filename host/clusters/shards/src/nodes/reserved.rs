//! Keeps the leader's background work away from nodes that are in a manual failover on this member. Sending them a
//! topology would close the connections that the failover is using, and prolong the clients' wait.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use portolan_engine::NodeId;

/// The nodes to which the leader's background work must not send a topology. Clones share the same list.
#[derive(Clone, Default)]
pub(crate) struct ReservedNodes(Arc<Mutex<Vec<Weak<[NodeId]>>>>);

impl ReservedNodes {
    /// Keeps the leader's background work from sending a topology to these nodes, until the returned value is dropped.
    #[must_use]
    pub(crate) fn reserve(&self, ids: Vec<NodeId>) -> Arc<[NodeId]> {
        let (ids, mut all) = (Arc::from(ids), self.0.lock());
        all.retain(|it| it.strong_count() > 0);
        all.push(Arc::downgrade(&ids));
        ids
    }

    pub(crate) fn contains(&self, id: &NodeId) -> bool {
        self.0.lock().iter().filter_map(Weak::upgrade).any(|ids| ids.contains(id))
    }
}
