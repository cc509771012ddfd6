//! Frees the clients that a server leaves without an answer after a migration or a planned failover.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_engine::{NodeId, STRANDED_AFTER};
use tokio::time::{Instant, sleep_until};

use super::Nodes;
use crate::names::ClusterRef;

/// The time that a client may need to finish sending its pipeline.
const SLACK: Duration = Duration::from_millis(300);

/// The nodes whose clients are about to be checked, each with the time of the last check that was requested. Clones share
/// the map.
#[derive(Clone, Default)]
pub(super) struct DueChecks(Arc<Mutex<HashMap<NodeId, Instant>>>);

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
                nodes.free_clients(&cluster_ref, &id).await;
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

    async fn free_clients(&self, cluster_ref: &ClusterRef, id: &NodeId) {
        let Ok(Some(stored)) = self.store.here(cluster_ref).await else {
            return;
        };
        let Ok((_, node)) = stored.document.find_node(id.as_str()) else {
            return;
        };
        match self.door(&stored.document).free_clients(node).await {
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
