//! All that is known about one node.

use portolan_engine::{EngineKind, NodeError, NodeFigures};
use portolan_types::{Message, ToMessage};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Inventory, parse_cluster};
use crate::error::ShardsError;
use crate::events::Event;
use crate::model::{Cluster, Node};
use crate::names::ClusterRef;
use crate::store::no_cluster;
use crate::views::{NodeView, ShardView};

/// A node with its shard, its server statistics and its events.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct NodeDetails {
    /// The kind of server that the node runs.
    pub engine: EngineKind,
    /// The node, with its current state.
    pub node: NodeView,
    /// The index of the node's shard.
    pub shard_index: usize,
    /// The node's shard, with the current state of all its nodes.
    pub shard: ShardView,
    /// The statistics that the node's server reports. Absent if there is a `figures_error`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub figures: Option<NodeFigures>,
    /// Why the server's statistics could not be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub figures_error: Option<Message>,
    /// The cluster's events that name the node's address, oldest first.
    pub events: Vec<Event>,
}

impl Inventory {
    /// The node with this id or address. Only the nodes of its shard are asked.
    ///
    /// # Errors
    /// [`ShardsError::NotFound`], but none for a node that does not answer.
    pub async fn node_details(
        &self,
        namespace: &str,
        name: &str,
        id: &str,
    ) -> Result<NodeDetails, ShardsError> {
        let (mut view, mut cluster) = self.viewed(namespace, name, false).await?;
        let (shard_index, node) = cluster.find_node(id)?;
        let siblings = cluster.shards[shard_index].nodes.iter();
        let at = siblings.take_while(|it| it.id != node.id).count();
        let mut shard = view.shards.swap_remove(shard_index);
        cluster.shards = vec![cluster.shards.swap_remove(shard_index)];
        let node = &cluster.shards[0].nodes[at];
        let (seen, figures) =
            tokio::join!(self.nodes.probe_all(&cluster), self.figures(&cluster, node));
        for probed in cluster.probed(&seen) {
            shard.add_status(probed);
        }
        // If another server answers at the address, its statistics are not the node's.
        let figures = match &seen[at] {
            Err(error @ NodeError::Stranger(_)) => Err(error.clone()),
            _ => figures,
        };
        let mut events = self.events(namespace, name).await?;
        events.retain(|event| names(&event.text, node.addr.as_str()));
        Ok(NodeDetails {
            engine: cluster.engine,
            node: shard.nodes[at].clone(),
            shard_index,
            shard,
            figures_error: figures.as_ref().err().map(ToMessage::to_message),
            figures: figures.ok(),
            events,
        })
    }

    async fn figures(&self, cluster: &Cluster, node: &Node) -> Result<NodeFigures, NodeError> {
        let (engine, access) = self.nodes.reach(cluster, node)?;
        self.nodes.in_time(cluster, engine.figures(&access)).await
    }

    /// The desired topology of a cluster, from this member's copy of the store.
    pub async fn topology(&self, namespace: &str, name: &str) -> Result<Cluster, ShardsError> {
        let cluster_ref = parse_cluster(namespace, name, "cluster")?;
        let stored = self.store.here(&cluster_ref).await?;
        Ok(stored.ok_or_else(|| no_cluster(&cluster_ref))?.document)
    }

    /// The desired topologies of all clusters, from this member's copy of the store. No node is contacted.
    pub async fn topologies(&self) -> Result<Vec<(ClusterRef, Cluster)>, ShardsError> {
        let mut all = Vec::new();
        for cluster_ref in self.store.cluster_refs().await? {
            if let Some(stored) = self.store.here(&cluster_ref).await? {
                all.push((cluster_ref, stored.document));
            }
        }
        Ok(all)
    }
}

/// Whether a sentence contains this address as a whole word, and not only as part of a longer address.
fn names(sentence: &str, address: &str) -> bool {
    let mut words = sentence.split([' ', ',', ';', '(', ')']);
    words.any(|word| word.trim_end_matches([':', '.']) == address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_of_another_node_with_a_similar_address_does_not_count() {
        assert!(names("the master (db1:700) is down", "db1:700"));
        assert!(names("[::1]:700: cannot be reached", "[::1]:700"));
        assert!(!names("db1:7001 takes over from old-db1:700", "db1:700"));
    }
}
