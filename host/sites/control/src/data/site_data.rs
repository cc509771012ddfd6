//! Implements the `Data` interface with the clusters in a member's store.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use portolan_consensus::Member;
use portolan_shards::{
    ClusterAtSites, ClusterRef, HandoverReport, Node, Outage, Relocation, Shard, Shards,
    ShardsError, is_mishap,
};
use portolan_site_model::{
    AddressBook, ClusterName, Data, DataForecast, DataSites, Effort, Finding, Followers, Handovers,
    MasterMove, QuorumForecast, Scenario, SiteNode, SitesError, Stall, Trial, is_same_site,
};
use portolan_types::{Message, ToMessage as _, message};
use tokio_util::sync::CancellationToken;

use crate::data::clusters::{ClusterCache, main_sites, shard_name};
use crate::data::forecast::forecast;
use crate::data::moves::{self, handovers, relocation, unless_deleted};
use crate::data::{evidence, stalls};

/// The database clusters, behind the interface that site forecasts and evacuations use.
pub struct SiteData {
    shards: Arc<Shards>,
    clusters: Arc<ClusterCache>,
}

impl SiteData {
    /// Creates the interface through which site moves use the database clusters that `shards` keeps in the store of
    /// `member`.
    pub fn new(member: Member, shards: Arc<Shards>) -> Self {
        Self { shards, clusters: Arc::new(ClusterCache::new(member)) }
    }
}

#[async_trait]
impl Data for SiteData {
    fn through(self: Arc<Self>, member: &Member) -> Arc<dyn Data> {
        let shards = Arc::new(self.shards.through(member));
        Arc::new(Self { shards, clusters: Arc::clone(&self.clusters) })
    }

    async fn nodes(&self) -> Result<BTreeMap<String, Vec<SiteNode>>, SitesError> {
        let mut sites: BTreeMap<String, Vec<SiteNode>> = BTreeMap::new();
        for (cluster_ref, cluster) in &self.clusters.current().await?.readable {
            for (shard, node) in cluster.nodes() {
                let Some(site) = node.site() else {
                    continue;
                };
                let site = sites
                    .keys()
                    .find(|it| is_same_site(it, site))
                    .map_or(site, String::as_str)
                    .to_owned();
                sites.entry(site).or_default().push(SiteNode {
                    cluster: cluster_ref.to_string(),
                    shard,
                    addr: node.addr.to_string(),
                    is_master: cluster.shards[shard].master().is_some_and(|it| it.id == node.id),
                    is_up: matches!(node.outage, None | Some(Outage::Behind)),
                    is_drained: node.is_drained,
                });
            }
        }
        Ok(sites)
    }

    async fn locate(&self, book: &AddressBook) -> Result<(), SitesError> {
        let site_of = |node: &Node| {
            book.site_of(node.addr.as_str())
                .filter(|_| node.placement.site.is_none())
                .map(str::to_owned)
        };
        for (cluster_ref, cluster) in &self.clusters.current().await?.readable {
            if cluster.nodes().any(|(_, it)| it.found_at != site_of(it)) {
                let stored = ClusterAtSites::new(&self.shards, cluster_ref).locate(site_of);
                unless_deleted(cluster_ref, stored.await)?;
            }
        }
        Ok(())
    }

    async fn try_out(&self, trials: &[&Trial], effort: Effort) -> Vec<Finding> {
        let clusters = self.clusters.current().await.unwrap_or_default();
        evidence::try_out(&self.shards, &clusters, trials, effort).await
    }

    async fn watch_writes(&self, scenario: &Scenario, note: &(dyn Fn(Stall) + Send + Sync)) {
        stalls::watch(&self.shards, &self.clusters, &scenario.site, note).await;
    }

    async fn forecast(
        &self,
        scenario: &Scenario,
        quorum: &QuorumForecast,
        book: &AddressBook,
        effort: Effort,
    ) -> Result<DataForecast, SitesError> {
        let clusters = self.clusters.current().await?;
        Ok(forecast(&self.shards, &clusters, scenario, quorum, book, effort).await)
    }

    async fn move_masters(
        &self,
        scenario: &Scenario,
        force: bool,
        stop: &CancellationToken,
    ) -> Handovers {
        let Some(relocation) = relocation(scenario) else {
            return Handovers::default();
        };
        match self.clusters.current().await {
            Ok(clusters) => moves::relocate(&self.shards, &clusters, relocation, force, stop).await,
            Err(error) => Handovers { stalls: vec![], errors: vec![error] },
        }
    }

    async fn verify(&self, scenario: &Scenario, force: bool) -> Result<(), SitesError> {
        let Some(relocation) = relocation(scenario) else {
            return Ok(());
        };
        if let Relocation::Return(site) = relocation {
            moves::await_replicas(&self.clusters, site).await?;
        }
        let clusters = self.clusters.current().await?;
        moves::verify(&self.shards, &clusters, relocation, force).await
    }

    async fn differences(
        &self,
        expected: &[MasterMove],
        since_ms: u64,
    ) -> Result<Vec<Message>, SitesError> {
        let clusters = self.clusters.current().await?;
        let master = |expected: &MasterMove| {
            let cluster = clusters.readable.get(&expected.cluster.parse().ok()?)?;
            // Find the shard by its nodes, because its index changes when an earlier shard is removed.
            let found =
                cluster.find_node(&expected.to).or_else(|_| cluster.find_node(&expected.from));
            cluster.shards[found.ok()?.0].master()
        };
        let differences = expected.iter().filter_map(|expected| {
            let shard = shard_name(&expected.cluster, expected.shard);
            match master(expected) {
                Some(master) if master.addr.as_str() == expected.to => None,
                Some(master) => Some(message!(
                    "site-has-master-instead-of",
                    "{shard} has the master {addr} instead of {to}",
                    addr = master.addr,
                    to = expected.to
                )),
                None => Some(message!("site-was-removed", "{shard} was removed")),
            }
        });
        let mut differences = Vec::from_iter(differences);
        for name in BTreeSet::from_iter(expected.iter().map(|it| &it.cluster)) {
            let (namespace, cluster) = name.split_once('/').unwrap_or_default();
            let events = match self.shards.inventory.events(namespace, cluster).await {
                Err(ShardsError::NotFound(_)) => continue,
                events => events.map_err(|error| SitesError::Unavailable(error.to_message()))?,
            };
            let mishaps = events.iter().filter(|it| it.at_ms >= since_ms && is_mishap(it));
            differences.extend(mishaps.map(|it| message!("{name}: {text}", text = it.text)));
        }
        Ok(differences)
    }

    async fn follow(
        &self,
        followers: &BTreeMap<ClusterName, Followers>,
    ) -> Result<DataSites, SitesError> {
        let followed: BTreeMap<_, _> = followers
            .iter()
            .filter_map(|(name, it)| Some((name.parse::<ClusterRef>().ok()?, it.sites.as_slice())))
            .collect();
        let mut sites = DataSites::new();
        for (cluster_ref, cluster) in &self.clusters.current().await?.readable {
            let preferred = followed.get(cluster_ref).copied();
            if cluster.preferred_sites != preferred.unwrap_or_default() {
                let stored = ClusterAtSites::new(&self.shards, cluster_ref)
                    .prefer(preferred.unwrap_or_default());
                unless_deleted(cluster_ref, stored.await)?;
            }
            if preferred.is_some() {
                sites.insert(
                    cluster_ref.to_string(),
                    main_sites(cluster.shards.iter().filter_map(Shard::master)),
                );
            }
        }
        sites.retain(|_, sites| !sites.is_empty());
        Ok(sites)
    }

    async fn join_followers(&self, cluster: &str, followers: &Followers) -> Handovers {
        let Ok(cluster_ref) = cluster.parse() else {
            return Handovers::default();
        };
        let mut report = HandoverReport::default();
        let cluster = ClusterAtSites::new(&self.shards, &cluster_ref);
        let result = cluster.join(&followers.down, &followers.sites, &mut report).await;
        handovers(&cluster_ref, report, result)
    }
}
