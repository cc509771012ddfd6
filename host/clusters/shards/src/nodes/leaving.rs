//! Undoes what Portolan has set at nodes that were removed from their cluster.

use futures_util::future::join_all;
use portolan_engine::{EngineKind, NodeError, Role};
use portolan_types::message;

use super::{DesiredTopology, Nodes, Unreached};
use crate::error::ShardsError;
use crate::model::{Cluster, Node, Shard};
use crate::names::ClusterRef;

impl Nodes {
    /// Detaches removed nodes, and returns those that could not be reached.
    pub(crate) async fn detach_all(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        nodes: Vec<&Node>,
    ) -> Vec<Unreached> {
        let rest = &self.desired(cluster_ref, cluster).await;
        let gone = nodes.into_iter().map(|node| async move {
            match async { self.detach(node, rest.as_ref().map_err(Clone::clone)?).await }.await {
                // If a different server now answers at the node's address, the node no longer exists. Leave that server
                // alone.
                Ok(()) | Err(ShardsError::Node { error: NodeError::Stranger(_), .. }) => None,
                Err(error) => Some(Unreached::new(node, error)),
            }
        });
        join_all(gone).await.into_iter().flatten().collect()
    }

    /// Detaches one removed node. `rest` is the topology of the cluster without the node.
    pub(crate) async fn detach(
        &self,
        node: &Node,
        rest: &DesiredTopology,
    ) -> Result<(), ShardsError> {
        self.await_takeover_from(node, &rest.cluster).await?;
        let gone = async {
            if self.lift_quarantine(&rest.cluster, node).await? {
                return Ok(());
            }
            self.lift_stored_restraints(&rest.cluster, node).await?;
            self.door(&rest.cluster).detach(node, &rest.topology).await?;
            self.restore_originals(&rest.cluster, node, &[]).await?;
            match self.remove_mark(&rest.cluster, node).await {
                // A server that takes no writes, for example on a full disk, can leave all the same.
                Err(NodeError::Refused(reason)) => {
                    tracing::warn!(addr = %node.addr, %reason, "a removed node keeps the mark in its data");
                    Ok(())
                }
                removed => removed,
            }
        };
        gone.await.map_err(ShardsError::node(&node.addr))
    }

    /// Removes the mark from the data of a master, and so from that of its replicas.
    pub(super) async fn remove_mark(
        &self,
        cluster: &Cluster,
        node: &Node,
    ) -> Result<(), NodeError> {
        match cluster.tag {
            Some(_) => self.door(cluster).mark_data(node, None).await,
            None => Ok(()),
        }
    }

    /// Fails while the successor of a removed Kvrocks master still replicates from that master. During that time, any
    /// change to the removed node's data would be copied to the successor.
    async fn await_takeover_from(&self, node: &Node, cluster: &Cluster) -> Result<(), ShardsError> {
        let shard = cluster.shards.iter().find(|it| it.replaced.as_ref() == Some(&node.id));
        if let Some(successor) =
            shard.and_then(Shard::master).filter(|_| cluster.engine == EngineKind::Kvrocks)
            && self.probe(cluster, successor).await.is_ok_and(|it| it.role == Role::Slave)
        {
            return Err(ShardsError::Unavailable(message!(
                "cluster-not-taken-over-yet",
                "{addr} has not taken over yet",
                addr = successor.addr
            )));
        }
        Ok(())
    }

    /// Lifts two restrictions that Portolan can put on a node: not saving its topology to disk, and not being elected
    /// master. Each is lifted only if the store records it.
    pub(super) async fn lift_stored_restraints(
        &self,
        cluster: &Cluster,
        node: &Node,
    ) -> Result<(), NodeError> {
        if node.is_volatile {
            self.door(cluster).persist_topology(node, true).await?;
        }
        if node.is_kept_from_elections {
            self.door(cluster).bar(node, false).await?;
        }
        Ok(())
    }
}
