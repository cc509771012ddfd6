//! The operations on sharded clusters that the API offers.

mod adoption;
mod clusters;
mod consent;
mod default_fence;
mod evidence;
mod failover;
mod failover_waits;
mod handover;
mod handover_batch;
mod history;
mod host_names;
mod import;
mod inspection;
mod inventory;
mod load;
mod lost_servers;
mod maintenance;
mod members;
mod mode;
mod namespaces;
mod node_details;
mod replica_sets;
mod sentinel;
mod sentinel_failover;
mod settings;
mod sites;
mod status;
mod tls;
mod tracking;

use crate::error::ShardsError;
use crate::names::{ClusterRef, Name};
use crate::nodes::PushReport;
pub use clusters::Provisioner;
pub use clusters::{NewCluster, NewNodes};
pub use evidence::NODES_AT_ONCE;
pub use failover::FailoverRequest;
pub use failover::Failovers;
pub use handover_batch::HandoverReport;
pub use import::ImportRequest;
pub(crate) use inspection::Inspector;
pub use inventory::Inventory;
pub use load::Measure;
pub use mode::TakeoverPreview;
pub use namespaces::Namespaces;
pub use node_details::NodeDetails;
pub use replica_sets::SentinelSource;
pub use sentinel::InstanceReport;
pub use settings::Configurator;
pub use sites::ClusterAtSites;
pub use status::ClusterStatus;

fn parse_name(text: &str, what: &str) -> Result<Name, ShardsError> {
    text.parse().map_err(ShardsError::invalid_name(what))
}

/// Parses the cluster that a request names. `at` is the request field that holds the cluster's name, for error
/// messages.
pub(crate) fn parse_cluster(
    namespace: &str,
    cluster: &str,
    at: &str,
) -> Result<ClusterRef, ShardsError> {
    Ok(ClusterRef {
        namespace: parse_name(namespace, "namespace")?,
        cluster: parse_name(cluster, at)?,
    })
}
