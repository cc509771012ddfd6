//! Builds the parts that answer requests about clusters.

use std::sync::Arc;

use portolan_consensus::Member;
use portolan_engine::Engines;
use portolan_plugins::Adopter;
use prometheus::Registry;
use tokio::sync::Mutex;

use crate::group::Group;
use crate::lags::Lags;
use crate::metrics::ClusterMetrics;
use crate::model::Cluster;
use crate::moves::Migrator;
use crate::moves::balancer::Balancer;
use crate::nodes::Nodes;
use crate::options::ShardsOptions;
use crate::patience::SiteHealth;
use crate::policy::Policies;
use crate::service::{Configurator, Failovers, Inspector, Inventory, Namespaces, Provisioner};
use crate::sightings::Sightings;
use crate::store::ClusterStore;

/// Answers requests about sharded clusters, on any member. All state is in the store.
///
/// Every request fails if the store does not answer or a document cannot be read, and with
/// [`ShardsError::NotFound`](crate::ShardsError::NotFound) if what it names does not exist.
pub struct Shards {
    pub namespaces: Namespaces,
    pub inventory: Inventory,
    pub provisioner: Provisioner,
    pub configurator: Configurator,
    pub failovers: Failovers,
    pub migrator: Migrator,
    pub balancer: Balancer,
    pub(crate) store: ClusterStore,
    pub(crate) nodes: Nodes,
}

impl Shards {
    /// Creates the service for the clusters in the store of `member`. Their nodes are reached through `engines`, and
    /// `policies` propose which slots to move. A [`Controller`](crate::Controller) does the background work; without
    /// one, clusters can still be read and changed.
    ///
    /// # Errors
    /// If `registry` already has metrics with these names.
    pub fn new(
        member: Member,
        engines: Engines,
        policies: Arc<dyn Policies>,
        adopter: Adopter,
        options: ShardsOptions,
        registry: &Registry,
    ) -> Result<Arc<Self>, prometheus::Error> {
        let store = ClusterStore::new(Arc::new(member), ClusterMetrics::new(registry)?);
        let nodes = Nodes::new(store, engines, options);
        Ok(Arc::new(Self::assemble(nodes, Arc::default(), policies, adopter)))
    }

    /// Like [`Shards::new`], but on any implementation of the group, such as a simulation's in-memory one.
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
        let nodes = Nodes::new(store, engines, options);
        Ok(Arc::new(Self::assemble(nodes, Arc::default(), policies, Adopter::default())))
    }

    /// A copy of this service that reads and writes the store through the handle `member`.
    #[must_use]
    pub fn through(&self, member: &Member) -> Self {
        let store = ClusterStore { group: Arc::new(member.clone()), ..self.store.clone() };
        let Balancer { policies, adopter, .. } = &self.balancer;
        let turn = Arc::clone(&self.namespaces.turn);
        Self::assemble(self.nodes.over(store), turn, Arc::clone(policies), adopter.through(member))
    }

    fn assemble(
        nodes: Nodes,
        turn: Arc<Mutex<()>>,
        policies: Arc<dyn Policies>,
        adopter: Adopter,
    ) -> Self {
        let store = nodes.store.clone();
        let namespaces = Namespaces { store: store.clone(), turn };
        let inventory = Inventory { store: store.clone(), nodes: nodes.clone() };
        let inspector =
            Inspector { store: store.clone(), nodes: nodes.clone(), inventory: inventory.clone() };
        let provisioner = Provisioner {
            store: store.clone(),
            nodes: nodes.clone(),
            namespaces: namespaces.clone(),
            inspector: inspector.clone(),
        };
        let configurator = Configurator {
            store: store.clone(),
            nodes: nodes.clone(),
            inspector,
            provisioner: provisioner.clone(),
        };
        let failovers = Failovers { store: store.clone(), nodes: nodes.clone() };
        let migrator = Migrator { store: store.clone(), nodes: nodes.clone() };
        let balancer = Balancer {
            store: store.clone(),
            nodes: nodes.clone(),
            configurator: configurator.clone(),
            failovers: failovers.clone(),
            policies,
            adopter,
        };
        Self {
            namespaces,
            inventory,
            provisioner,
            configurator,
            failovers,
            migrator,
            balancer,
            store,
            nodes,
        }
    }

    /// Sets the source of site health. When a master stops answering, the leader asks this source whether the master's
    /// whole site is lost. Only the first call has an effect.
    pub fn use_site_health(&self, sites: Box<dyn SiteHealth>) {
        self.nodes.site_health.get_or_init(|| sites);
    }

    /// The node failures and write outages that this member's probes observe while it leads.
    pub fn sightings(&self) -> &Sightings {
        &self.nodes.sightings
    }

    /// The replica lag histories that this member records while it leads.
    pub fn lags(&self) -> &Lags {
        &self.nodes.lags
    }

    /// Probes all nodes of a cluster once, and returns how many answered. For benchmarks.
    #[doc(hidden)]
    pub async fn probe_round(&self, cluster: &Cluster) -> usize {
        let seen = self.nodes.probe_all(cluster).await;
        seen.iter().filter(|seen| seen.is_ok()).count()
    }
}
