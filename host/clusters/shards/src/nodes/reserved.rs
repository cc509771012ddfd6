//! The nodes to which a handover on this member is pushing. A round that pushed too would close its connections, while
//! clients wait.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use portolan_engine::NodeId;

/// Nodes whose topology the rounds leave alone. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct ReservedNodes(Arc<Mutex<Vec<Weak<[NodeId]>>>>);

impl ReservedNodes {
    /// Reserves nodes until the result is dropped.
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
