//! Orders the early fence, which is sent to a master that is replaced while it does not answer. Only the leader's exit
//! watchers have the connections that carry the fence.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use portolan_engine::NodeId;
use tokio::sync::SetOnce;

use super::{DesiredTopology, Nodes, prune_if_full};
use crate::model::Cluster;
use crate::names::ClusterRef;

/// A one-time signal to an exit watcher to fence its master. It carries the topology in which that master is replaced.
pub(crate) type FenceOrder = Arc<SetOnce<DesiredTopology>>;

/// The fence orders of the masters that this member watches. Clones share the same map.
#[derive(Clone, Default)]
pub(crate) struct EarlyFences(Arc<Mutex<HashMap<NodeId, Weak<SetOnce<DesiredTopology>>>>>);

impl EarlyFences {
    /// Registers a master for early fence orders, until the returned value is dropped.
    #[must_use]
    pub(crate) fn register(&self, master: &NodeId) -> FenceOrder {
        let (order, mut all) = (FenceOrder::default(), self.0.lock());
        prune_if_full(&mut all, |order| order.strong_count() > 0);
        all.insert(master.clone(), Arc::downgrade(&order));
        order
    }
}

impl Nodes {
    /// Orders the early fence for a silent node that is no longer a master in `cluster`. Does not wait for the node.
    pub(crate) async fn order_early_fence(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        id: &NodeId,
    ) {
        let order = self.early_fences.0.lock().get(id).and_then(Weak::upgrade);
        let Some(order) = order.filter(|it| !it.initialized()) else {
            return;
        };
        let desired = self.desired(cluster_ref, cluster).await;
        // Do not fence a Kvrocks migration source: it would delete the keys that it has sent, and they may still be
        // needed.
        if cluster.uses_gossip() || !desired.is_at_source(id) {
            // A request and a round may both order the fence, so a second order is ignored.
            let _ = order.set(desired);
        }
    }
}
