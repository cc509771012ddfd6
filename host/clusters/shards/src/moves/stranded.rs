//! Frees the clients that a server leaves without an answer after a migration or a planned failover.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_engine::{NodeId, STRANDED_AFTER};
use tokio::time::{Instant, sleep, sleep_until};

use crate::names::ClusterRef;
use crate::nodes::Nodes;

/// The time that a client may need to finish sending its pipeline.
const SLACK: Duration = Duration::from_millis(300);

/// The nodes whose clients are about to be checked, each with the time of the last check that was requested. Clones share
/// the map.
#[derive(Clone, Default)]
pub(crate) struct DueChecks(Arc<Mutex<HashMap<NodeId, Instant>>>);

impl Nodes {
    /// Disconnects a node's stranded clients, once they have waited long enough to be told from the others. Returns at
    /// once.
    pub(crate) fn free_clients_soon(&self, cluster_ref: &ClusterRef, id: &NodeId) {
        let mut due = Instant::now() + STRANDED_AFTER + SLACK;
        if self.due_checks.0.lock().insert(id.clone(), due).is_some() {
            return;
        }
        let (nodes, cluster_ref, id) = (self.clone(), cluster_ref.clone(), id.clone());
        tokio::spawn(async move {
            loop {
                sleep_until(due).await;
                nodes.free_clients(&cluster_ref, &id, STRANDED_AFTER).await;
                let mut all = nodes.due_checks.0.lock();
                match all.get(&id).filter(|last| **last > due) {
                    Some(last) => due = *last,
                    None => {
                        all.remove(&id);
                        break;
                    }
                }
            }
        });
    }

    /// Repeats the checks that an earlier leader may not have lived to make: at the sources of migrations, and at replaced
    /// masters. If a check was made, no client has waited since before it.
    pub(crate) async fn free_forgotten_clients(&self, cluster_ref: &ClusterRef) {
        let mut ends = BTreeMap::new();
        for job in
            self.store.jobs(cluster_ref).await.into_iter().flatten().filter(|it| !it.slot_only)
        {
            if let Some((source, at_ms)) = job.source.zip(job.ended_at_ms) {
                let last = ends.entry(source).or_insert(at_ms);
                *last = at_ms.max(*last);
            }
        }
        if let Ok(Some(stored)) = self.store.here(cluster_ref).await
            && stored.document.uses_gossip()
        {
            let replaced = stored.document.shards.into_iter().filter_map(|it| it.replaced);
            ends.extend(replaced.map(|id| (id, self.store.group.now_ms())));
        }
        sleep(STRANDED_AFTER + SLACK).await;
        for (id, at_ms) in ends {
            let ago = Duration::from_millis(self.store.group.now_ms().saturating_sub(at_ms));
            self.free_clients(cluster_ref, &id, ago.max(STRANDED_AFTER)).await;
        }
    }

    async fn free_clients(&self, cluster_ref: &ClusterRef, id: &NodeId, ago: Duration) {
        let Ok(Some(stored)) = self.store.here(cluster_ref).await else {
            return;
        };
        let Ok((_, node)) = stored.document.find_node(id.as_str()) else {
            return;
        };
        match self.door(&stored.document).free_clients(node, ago).await {
            Ok(0) => {}
            Ok(clients) => {
                tracing::info!(addr = %node.addr, clients, "disconnected clients that were left without an answer")
            }
            Err(error) => {
                tracing::debug!(addr = %node.addr, %error, "could not look for clients without an answer")
            }
        }
    }
}
