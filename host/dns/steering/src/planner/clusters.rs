//! The interface to sharded clusters: steering follows their nodes and knows nothing else about them.

use std::net::IpAddr;

use async_trait::async_trait;
use portolan_lines::ClusterTarget;

/// Why the nodes of a cluster are not known: a sentence for the operator.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct NodesUnknown(pub String);

/// Where the nodes of sharded clusters are, according to the store.
#[async_trait]
pub trait Clusters: Send + Sync {
    /// The addresses of the nodes that a service follows.
    async fn nodes(&self, target: &ClusterTarget) -> Result<Vec<IpAddr>, NodesUnknown>;

    /// Whether a change of this key in the clusters' space of the store can change those nodes.
    fn depends_on(&self, _target: &ClusterTarget, _key: &str) -> bool {
        true
    }
}

/// For a daemon without clusters.
#[derive(Debug, Clone, Copy)]
pub struct NoClusters;

#[async_trait]
impl Clusters for NoClusters {
    async fn nodes(&self, target: &ClusterTarget) -> Result<Vec<IpAddr>, NodesUnknown> {
        let reason = format!("there is no cluster {}", target.cluster);
        Err(NodesUnknown(reason))
    }
}
