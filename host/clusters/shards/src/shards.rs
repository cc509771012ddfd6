//! The service that answers requests about sharded clusters.

use std::sync::Arc;

use portolan_consensus::Member;
use portolan_engine::Engines;
use prometheus::Registry;
use tokio::sync::Mutex;

use crate::group::Group;
use crate::metrics::ClusterMetrics;
use crate::model::Cluster;
use crate::nodes::Nodes;
use crate::options::ShardsOptions;
use crate::policy::Policies;
use crate::store::ClusterStore;

/// Answers requests about sharded clusters, on any member. All state is in the store.
///
/// Every request fails if the store does not answer or a document cannot be read, and with
/// [`ShardsError::NotFound`](crate::ShardsError::NotFound) if what it names does not exist.
pub struct Shards {
    pub(crate) store: ClusterStore,
    pub(crate) nodes: Nodes,
    pub(crate) policies: Arc<dyn Policies>,
    /// Held while a cluster is added to a namespace or removed from it.
    pub(crate) namespace_lock: Mutex<()>,
}

impl Shards {
    /// Sharded clusters in the store of `member`. Their nodes are reached through `engines`, and `policies`
    /// make their plans. A [`Controller`](crate::Controller) does the background work; without one, clusters can
    /// still be read and changed.
    ///
    /// # Errors
    /// If `registry` already has metrics with these names.
    pub fn new(
        member: Member,
        engines: Engines,
        policies: Arc<dyn Policies>,
        options: ShardsOptions,
        registry: &Registry,
    ) -> Result<Arc<Self>, prometheus::Error> {
        Self::in_group(Arc::new(member), engines, policies, options, registry)
    }

    /// As [`Shards::new`], in any group: a simulation has one in memory.
    ///
    /// # Errors
    /// If `registry` already has metrics with these names.
    pub fn in_group(
        group: Arc<dyn Group>,
        engines: Engines,
        policies: Arc<dyn Policies>,
        options: ShardsOptions,
        registry: &Registry,
    ) -> Result<Arc<Self>, prometheus::Error> {
        let store = ClusterStore::new(group, ClusterMetrics::new(registry)?);
        Ok(Arc::new(Self {
            nodes: Nodes::new(store.clone(), engines, options),
            store,
            policies,
            namespace_lock: Mutex::default(),
        }))
    }

    /// Probes all nodes of a cluster once, and returns how many answered. For benchmarks.
    #[doc(hidden)]
    pub async fn probe_round(&self, cluster: &Cluster) -> usize {
        let seen = self.nodes.probe_all(cluster).await;
        seen.iter().filter(|seen| seen.is_ok()).count()
    }
}
