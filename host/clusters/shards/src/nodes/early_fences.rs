//! Blocks the writes of a master that was replaced while it did not answer. The command is sent *early*, before that
//! master answers again, over a connection opened beforehand. This module passes the order to the leader's task that
//! holds that connection.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use portolan_engine::{NodeId, prune_if_full};
use tokio::sync::SetOnce;

use super::{DesiredTopology, Nodes};
use crate::model::Cluster;
use crate::names::ClusterRef;

/// A one-time signal that tells the task watching a master to fence that master, which blocks its writes. The signal
/// carries the new topology, in which another node has replaced the master.
pub(crate) type FenceOrder = Arc<SetOnce<DesiredTopology>>;

/// For each master that this member monitors, a signal that tells the monitoring task to fence that master (block its
/// writes). Clones share the same map.
#[derive(Clone, Default)]
pub(crate) struct EarlyFences(Arc<Mutex<HashMap<NodeId, Weak<SetOnce<DesiredTopology>>>>>);

impl EarlyFences {
    /// Registers to receive the signal to fence a master, until the returned value is dropped.
    #[must_use]
    pub(crate) fn register(&self, master: &NodeId) -> FenceOrder {
        let (order, mut all) = (FenceOrder::default(), self.0.lock());
        prune_if_full(&mut all, |order| order.strong_count() > 0);
        all.insert(master.clone(), Arc::downgrade(&order));
        order
    }
}

impl Nodes {
    /// Tells the task that watches an unresponsive node to block that node's writes, because the node is no longer a
    /// master in `cluster`. Does not wait for the node.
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
        // The next round orders the fence again.
        let Ok(desired) = self.desired(cluster_ref, cluster).await else { return };
        // Do not fence a Kvrocks migration source: it would delete the keys that it has sent, and they may still be
        // needed.
        if cluster.uses_gossip() || !desired.is_at_source(id) {
            // An API request and the leader's control loop may both request the fence, so a second request is ignored.
            let _ = order.set(desired);
        }
    }
}
