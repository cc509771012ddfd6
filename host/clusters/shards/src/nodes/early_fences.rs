//! Orders the early fence of a master that is replaced while it does not answer. Only the leader has the connections that
//! carry it, in its exit watchers.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use portolan_engine::NodeId;
use tokio::sync::SetOnce;

use super::{DesiredTopology, Nodes, prune_if_full};
use crate::model::Cluster;
use crate::names::ClusterRef;

/// Gets the cluster in which a watched master is replaced.
pub(crate) type FenceOrder = Arc<SetOnce<DesiredTopology>>;

/// The masters that this member watches. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct EarlyFences(Arc<Mutex<HashMap<NodeId, Weak<SetOnce<DesiredTopology>>>>>);

impl EarlyFences {
    /// Takes orders for a master until the result is dropped.
    #[must_use]
    pub(crate) fn register(&self, master: &NodeId) -> FenceOrder {
        let (order, mut all) = (FenceOrder::default(), self.0.lock());
        prune_if_full(&mut all, |order| order.strong_count() > 0);
        all.insert(master.clone(), Arc::downgrade(&order));
        order
    }
}

impl Nodes {
    /// Has the fence sent to a silent node that `cluster` no longer has as a master. It does not wait for the node.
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
        // A Kvrocks source deletes the keys that it has sent when it is fenced, and they may still be needed.
        if cluster.uses_gossip() || !desired.is_at_source(id) {
            // A request and a round may both give the order.
            let _ = order.set(desired);
        }
    }
}
