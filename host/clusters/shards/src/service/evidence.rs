//! This member's recent failover dry runs and disk checks. Their results help to predict what a site's loss or
//! evacuation would do.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_engine::DiskRoom;
use tokio::time::timeout;

use super::Inventory;
use crate::model::{Cluster, Node};
use crate::names::ClusterRef;
use crate::nodes::Rehearsal;

/// The most nodes on which one request may make this member run failover dry runs. The periodic dry runs cover the
/// others.
pub const NODES_AT_ONCE: usize = 64;
/// The time limit of a failover dry run that is made on demand. One that takes longer has no result.
const PATIENCE: Duration = Duration::from_secs(6);
const DISK_PATIENCE: Duration = Duration::from_secs(2);

impl Inventory {
    /// Returns a recent failover dry run for each cluster. Missing dry runs are carried out now, up to a limit on the
    /// total number of nodes. `afresh` also repeats the dry runs that found a problem, or all of them if there are few
    /// nodes. `compares` adds a comparison of each replica with its master.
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

    /// Tests whether a replica's disk has room. The test may write a snapshot, so it runs only on an operator's
    /// request.
    pub async fn try_disk(&self, cluster: &Cluster, replica: &Node) -> DiskRoom {
        let tried = timeout(DISK_PATIENCE, self.nodes.door(cluster).try_disk(replica)).await;
        tried.ok().and_then(Result::ok).unwrap_or(DiskRoom::Unknown)
    }

    /// Whether this member, as the leader, would replace a master of a cluster by itself.
    pub fn fails_over(&self, cluster: &Cluster) -> bool {
        !cluster.is_watched && self.nodes.options.with(&cluster.settings).automatic_failover
    }
}
