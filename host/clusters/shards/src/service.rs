//! The operations on sharded clusters that the API offers.

mod clusters;
mod evidence;
mod failover;
mod handover;
mod handover_batch;
mod history;
mod import;
mod inspection;
mod maintenance;
mod members;
mod migrations;
mod namespaces;
mod node_details;
mod plans;
mod replica_sets;
mod sentinel;
mod settings;
mod sites;
mod status;
mod tls;
mod trial;

pub use clusters::{NewCluster, NewNodes};
pub use evidence::NODES_AT_ONCE;
pub use failover::FailoverRequest;
pub use handover_batch::HandoverReport;
pub use import::ImportRequest;
pub use migrations::{JobAction, MigrationRequest};
pub use node_details::NodeDetails;
pub use replica_sets::SentinelSource;
pub use sentinel::InstanceReport;
pub use sites::ClusterAtSites;
pub use status::ClusterStatus;

use crate::error::ShardsError;
use crate::names::{ClusterRef, Name};
use crate::nodes::PushReport;

fn parse_name(text: &str, what: &str) -> Result<Name, ShardsError> {
    text.parse().map_err(ShardsError::invalid_name(what))
}

/// The cluster that a request names. `at` is the field of the request that has the cluster's name.
fn parse_cluster(namespace: &str, cluster: &str, at: &str) -> Result<ClusterRef, ShardsError> {
    Ok(ClusterRef {
        namespace: parse_name(namespace, "namespace")?,
        cluster: parse_name(cluster, at)?,
    })
}
