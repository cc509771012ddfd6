//! What this member has lately found out about the failovers of clusters, for forecasts.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_engine::DiskRoom;
use tokio::time::timeout;

use super::Inventory;
use crate::model::{Cluster, Node};
use crate::names::ClusterRef;
use crate::nodes::Rehearsal;

/// How many nodes one question may send this member to. The routine rehearsals see to the others.
pub const NODES_AT_ONCE: usize = 64;
/// A rehearsal that takes longer proves nothing.
const PATIENCE: Duration = Duration::from_secs(6);
const DISK_PATIENCE: Duration = Duration::from_secs(2);

impl Inventory {
    /// A recent rehearsal of each cluster, if there is one or can be now. With `afresh`, those that have found something
    /// are repeated, and the others too if they are few. With `compares`, each has compared the replicas with their masters.
    pub async fn rehearsals(
        &self,
        clusters: &[(&ClusterRef, &Cluster)],
        afresh: bool,
        compares: bool,
    ) -> Vec<Option<Arc<Rehearsal>>> {
        let size = |cluster: &Cluster| cluster.nodes().count();
        let are_few = clusters.iter().map(|it| size(it.1)).sum::<usize>() <= NODES_AT_ONCE;
        let (mut all, mut due, mut spent) = (vec![], vec![], 0);
        for (index, (cluster_ref, cluster)) in clusters.iter().enumerate() {
            let last = self.nodes.rehearsals.recent(cluster_ref);
            let last = last.filter(|it| {
                it.version == cluster.version && (it.comparisons.is_some() || !compares)
            });
            let is_due =
                last.as_ref().is_none_or(|it| afresh && (are_few || !it.is_clean(cluster)));
            if is_due && spent < NODES_AT_ONCE {
                spent += size(cluster);
                due.push(async move {
                    let rehearsed = Box::pin(self.nodes.rehearse(cluster_ref, cluster, compares));
                    (index, timeout(PATIENCE, rehearsed).await.ok())
                });
            }
            all.push(last);
        }
        for (index, rehearsal) in join_all(due).await {
            all[index] = rehearsal;
        }
        all
    }

    /// Whether the disk of a replica has room. The trial may write a snapshot, so it needs an operator's request.
    pub async fn try_disk(&self, cluster: &Cluster, replica: &Node) -> DiskRoom {
        let tried = timeout(DISK_PATIENCE, self.nodes.door(cluster).try_disk(replica)).await;
        tried.ok().and_then(Result::ok).unwrap_or(DiskRoom::Unknown)
    }

    /// Whether this member, as the leader, would replace a master of a cluster by itself.
    pub fn fails_over(&self, cluster: &Cluster) -> bool {
        !cluster.is_watched && self.nodes.options.with(&cluster.settings).automatic_failover
    }
}
