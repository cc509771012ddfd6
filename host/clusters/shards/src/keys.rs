//! The keys of documents in the `shards` space.
//!
//! | key | document |
//! |---|---|
//! | `namespace/<namespace>` | [`Namespace`](crate::model::Namespace): the names of its clusters |
//! | `cluster/<namespace>/<cluster>` | [`Cluster`](crate::model::Cluster): its desired topology |
//! | `events/<namespace>/<cluster>` | [`Journal`](portolan_consensus::Journal): its events |
//! | `migrations/<namespace>/<cluster>` | [`Migrations`](crate::moves::Migrations): its queue |
//! | `reached/<namespace>/<cluster>` | the last known sequence numbers and processes of its masters |
//! | `plans/<namespace>/<cluster>` | the proposals of policies |
//! | `snapshot/<namespace>/<cluster>/<place>` | what a policy saw when it made one of the last plans |
//! | `address/<host:port>`, `node/<id>` | [`ClusterRef`]: the cluster that has it |

use std::collections::BTreeMap;

use portolan_engine::{NodeAddr, NodeId};

use crate::model::Cluster;
use crate::moves::plans::KEPT_SNAPSHOTS;
use crate::names::{ClusterRef, Name};

/// The prefix of the keys of namespaces.
pub(crate) const NAMESPACES: &str = "namespace/";

/// The key of a namespace.
pub(crate) fn namespace(namespace: &Name) -> String {
    format!("{NAMESPACES}{namespace}")
}

/// The prefix of cluster keys. The cluster's [`ClusterRef`] follows it.
pub const CLUSTERS: &str = "cluster/";

/// The key of a cluster.
pub(crate) fn cluster(cluster: &ClusterRef) -> String {
    format!("{CLUSTERS}{cluster}")
}

/// The prefix of the keys of event journals. The cluster's [`ClusterRef`] follows it.
pub const EVENTS: &str = "events/";

/// The key of a cluster's events.
pub(crate) fn events(cluster: &ClusterRef) -> String {
    format!("{EVENTS}{cluster}")
}

/// The key of a cluster's migrations.
pub(crate) fn migrations(cluster: &ClusterRef) -> String {
    format!("migrations/{cluster}")
}

/// The key of the last known sequence numbers of a cluster's masters.
pub(crate) fn sequences(cluster: &ClusterRef) -> String {
    format!("reached/{cluster}")
}

/// The key of a cluster's slot balancing plans.
pub(crate) fn plans(cluster: &ClusterRef) -> String {
    format!("plans/{cluster}")
}

/// The key of a plan's snapshot. A later plan takes it over.
pub(crate) fn snapshot(cluster: &ClusterRef, plan: u64) -> String {
    format!("snapshot/{cluster}/{}", plan % KEPT_SNAPSHOTS)
}

/// The key that records which cluster owns an address.
pub(crate) fn address(addr: &NodeAddr) -> String {
    format!("address/{addr}")
}

/// The key that records which cluster owns a node id.
pub(crate) fn node(id: &NodeId) -> String {
    format!("node/{id}")
}

/// The keys that only one cluster can own: the addresses and ids of its nodes, each with the address of its
/// node. A server can have several addresses, but only one id.
pub(crate) fn owned_keys(cluster: &Cluster) -> BTreeMap<String, &NodeAddr> {
    let nodes = cluster.nodes().map(|(_, node)| node);
    let keys = nodes.flat_map(|node| {
        let id = self::node(&node.id);
        [(address(&node.addr), &node.addr), (id, &node.addr)]
    });
    keys.collect()
}
