//! Stops the writes of a server that may be a second master of ours, without touching its data. Unlike a full copy, that
//! can be undone.

use std::time::Duration;

use portolan_engine::{ClusterState, Doubt, NodeError};
use portolan_types::ToMessage as _;
use tokio::time::sleep;

use super::Nodes;
use crate::model::{Cluster, Node};
use crate::names::ClusterRef;

/// Replicas connect once a second. After this long, those of somebody else's server have shown that it is foreign.
const REPLICAS_APPEAR: Duration = Duration::from_secs(2);

impl Nodes {
    /// Makes the server at a replica's address read-only. An unknown server is only paused at first.
    pub(crate) async fn quarantine(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        node: &Node,
        doubt: Doubt,
    ) -> Result<(), NodeError> {
        if doubt == Doubt::Unknown {
            // Kvrocks before 2.16 cannot pause.
            let _ = self.door(cluster).pause_doubtful(node, REPLICAS_APPEAR * 5 / 4).await;
            sleep(REPLICAS_APPEAR).await;
        }
        // An operator may have decided meanwhile.
        let Ok(Some(stored)) = self.store.here(cluster_ref).await else {
            return Ok(());
        };
        let mut nodes = stored.document.nodes();
        match nodes.find(|(_, it)| (&it.id, &it.addr, it.role) == (&node.id, &node.addr, node.role))
        {
            Some((_, node)) => {
                let desired = self.desired(cluster_ref, &stored.document).await;
                let desired =
                    desired.map_err(|error| NodeError::Unsupported(error.to_message()))?;
                self.door(&stored.document).quarantine(node, &desired.topology).await
            }
            None => Ok(()),
        }
    }

    /// Ends the quarantine of the server at the address of a node that Portolan no longer manages. Returns whether
    /// there was one.
    pub(crate) async fn lift_quarantine(
        &self,
        cluster: &Cluster,
        node: &Node,
    ) -> Result<bool, NodeError> {
        let probe = match self.ask(cluster, node).await {
            Ok(probe) if probe.is_quarantined => probe,
            Ok(_) | Err(NodeError::Stranger(_)) => return Ok(false),
            Err(error) => return Err(error),
        };
        let door = self.door(cluster);
        door.lift_quarantine(node, &probe).await?;
        if probe.cluster_state != ClusterState::Outside && !cluster.mode.is_sharded() {
            let restored = Node { adopted: probe.process, ..node.clone() };
            door.reset(&restored).await?;
            self.restore_originals(cluster, &restored, &[]).await?;
        }
        Ok(true)
    }
}
