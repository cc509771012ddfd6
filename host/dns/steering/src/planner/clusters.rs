//! The interface to sharded clusters and site resources (databases or the like that move with a site): steering follows
//! their nodes and knows nothing else about them.

use std::net::IpAddr;

use async_trait::async_trait;
use portolan_lines::{ClusterTarget, Target};
use portolan_types::{Message, ToMessage, message};

/// Why the nodes of a cluster are not known: a sentence for the operator.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
#[error("{0}")]
pub struct NodesUnknown(pub Message);

/// A database node in a shard that a service's DNS records point to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlacedNode {
    /// The index of the node's shard.
    pub shard: usize,
    /// The node's host and port.
    pub addr: String,
    pub site: Option<String>,
    /// Whether the node is its shard's master.
    pub is_master: bool,
    /// Whether the node is a replica that is up and within the replication lag limit.
    pub is_readable: bool,
    /// Whether the node is drained, and so out of service.
    pub is_drained: bool,
}

/// Where the nodes of sharded clusters are, according to the store.
#[async_trait]
pub trait Clusters: Send + Sync {
    /// The IP addresses of the database nodes that a service's DNS records should point to.
    async fn nodes(&self, target: &ClusterTarget) -> Result<Vec<IpAddr>, NodesUnknown>;

    /// Completes when the IP address behind a database node's host name may have changed. Watching the store does not
    /// reveal such a change.
    async fn hosts_moved(&self) {
        std::future::pending().await
    }

    /// All database nodes, masters and replicas, of the shards that a service's DNS records point to. Empty if they are
    /// not known.
    async fn placement(&self, _target: &ClusterTarget) -> Vec<PlacedNode> {
        Vec::new()
    }

    /// Whether a write to `key`, a store key of cluster management, can change which database nodes the DNS target
    /// `target` points to.
    fn depends_on(&self, _target: &ClusterTarget, _key: &str) -> bool {
        true
    }

    /// The address of the active instance of a site resource (a database or the like that moves with a site).
    async fn active(&self, resource: &str) -> Result<IpAddr, NodesUnknown> {
        Err(NodesUnknown(message!("dns-there-is-no-resource", "there is no resource {resource}")))
    }

    /// All instances of a site resource (a database or the like that moves with a site), presented as the nodes of one
    /// shard. Empty if they are not known.
    async fn instances(&self, _resource: &str) -> Vec<PlacedNode> {
        Vec::new()
    }
}

/// The key prefix of the states of site resources (databases or the like that move with a site) in the store's space
/// `system`. The resource's name follows the prefix.
pub const RESOURCE_STATES: &str = "sites/resource-states/";

impl dyn Clusters {
    /// The addresses of the database nodes that a service points to. `None` if the service points to sites instead.
    pub async fn answers(&self, target: &Target) -> Option<Result<Vec<IpAddr>, NodesUnknown>> {
        match target {
            Target::Sites(_) => None,
            Target::Cluster(it) => Some(self.nodes(it).await),
            Target::Resource(it) => Some(self.active(&it.resource).await.map(|it| vec![it])),
        }
    }

    /// All nodes or instances that a service may point to.
    pub async fn candidates(&self, target: &Target) -> Vec<PlacedNode> {
        match target {
            Target::Sites(_) => Vec::new(),
            Target::Cluster(it) => self.placement(it).await,
            Target::Resource(it) => self.instances(&it.resource).await,
        }
    }
}

/// The implementation of `Clusters` for a daemon that manages no clusters.
#[derive(Debug, Clone, Copy)]
pub struct NoClusters;

#[async_trait]
impl Clusters for NoClusters {
    async fn nodes(&self, target: &ClusterTarget) -> Result<Vec<IpAddr>, NodesUnknown> {
        let reason = message!(
            "dns-there-is-no-cluster",
            "there is no cluster {cluster}",
            cluster = target.cluster
        );
        Err(NodesUnknown(reason))
    }
}
