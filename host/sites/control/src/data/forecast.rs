//! Forecasts what a site's loss, evacuation or return does to all database clusters.

use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use portolan_shards::{
    Cluster, ClusterAtSites, ClusterRef, DownVotes, NODES_AT_ONCE, ObstacleKind, ShardOutlook,
    Shards, ShardsError, SiteLoss,
};
use portolan_site_model::{
    AddressBook, DataForecast, Dependency, DependencyKind, Effort, MasterMove, Proof,
    QuorumForecast, Risk, RiskKind, Scenario, SiteChange,
};
use portolan_types::{Message, ToMessage as _, message};
use tokio::task::coop::unconstrained;
use tokio::time::{Instant, timeout_at};

use crate::data::clusters::{SitedClusters, main_sites, shard_name};
use crate::data::evidence;
use crate::data::moves::relocation;

/// How many clusters are probed at a time to predict the effect of losing or moving a site. Only clusters for which the
/// leader has no probe results are probed.
const AT_ONCE: usize = 128;
/// A prediction of a site's loss or move probes the clusters for which the leader has no probe results. This is the
/// total time limit for those probes.
const PATIENCE: Duration = Duration::from_secs(4);

pub(crate) async fn forecast(
    shards: &Shards,
    clusters: &SitedClusters,
    scenario: &Scenario,
    quorum: &QuorumForecast,
    book: &AddressBook,
    effort: Effort,
) -> DataForecast {
    let site = &scenario.site;
    let concerned =
        clusters.readable.values().filter(|it| it.nodes().any(|(_, it)| it.is_at(site)));
    let afresh = effort > Effort::Routine
        && concerned.map(|it| it.nodes().count()).sum::<usize>() <= NODES_AT_ONCE;
    let deadline = Instant::now() + PATIENCE;
    let asked = clusters.readable.iter().map(|(cluster_ref, cluster)| async move {
        let outlooks = Box::pin(outlooks(
            ClusterAtSites::new(shards, cluster_ref),
            cluster,
            scenario,
            quorum,
            afresh,
        ));
        // The timeout only affects clusters whose nodes must be probed first. The prediction for any other cluster is
        // ready at once, so it is returned even after the deadline.
        (cluster_ref, cluster, timeout_at(deadline, unconstrained(outlooks)).await)
    });
    let asked: Vec<_> = asked.collect();
    let mut answers = stream::iter(asked).buffered(AT_ONCE);
    let mut forecast = DataForecast::default();
    while let Some((cluster_ref, cluster, outlooks)) = answers.next().await {
        let outlooks = match outlooks {
            Ok(outlooks) => outlooks.map_err(|error| error.to_message()),
            Err(_) => Err(message!(
                "site-nodes-not-probed-yet",
                "its nodes have not been probed yet: try again"
            )),
        };
        let outlooks = outlooks.unwrap_or_else(|reason| {
            forecast.evidence.decided.push(Dependency::new(
                DependencyKind::Failover,
                Message::verbatim(cluster_ref),
                Proof::Unproven,
                reason,
            ));
            vec![]
        });
        add(&mut forecast, cluster_ref, cluster, &outlooks);
        evidence::add(&mut forecast.evidence, (cluster_ref, cluster), scenario, &outlooks, effort);
    }
    if matches!(scenario.change, SiteChange::Loss | SiteChange::Evacuation) {
        add_what_stays(&mut forecast, clusters, book, site);
    }
    for (cluster_ref, error) in &clusters.unreadable {
        forecast.risks.push(Risk::new(
            RiskKind::Unknown,
            Message::verbatim(cluster_ref),
            error.to_message(),
        ));
    }
    forecast
}

async fn outlooks(
    at_sites: ClusterAtSites<'_>,
    cluster: &Cluster,
    scenario: &Scenario,
    quorum: &QuorumForecast,
    afresh: bool,
) -> Result<Vec<ShardOutlook>, ShardsError> {
    let site = &scenario.site;
    if scenario.change == SiteChange::Loss && cluster.nodes().any(|(_, it)| it.is_at(site)) {
        let loss = SiteLoss {
            site,
            votes: DownVotes { down: quorum.left.len(), voters: quorum.voters },
            election: Duration::from_millis(quorum.election_ms),
        };
        return at_sites.forecast_loss(cluster, loss, afresh).await;
    }
    match relocation(scenario).filter(|it| it.concerns(cluster)) {
        Some(relocation) => at_sites.forecast(cluster, relocation).await,
        None => Ok(vec![]),
    }
}

/// Adds warnings to the prediction of what losing `site` would do. The prediction assumes that database nodes not
/// assigned to `site` survive. Warns if such a node has an address of `site`, or has no known site.
fn add_what_stays(
    forecast: &mut DataForecast,
    clusters: &SitedClusters,
    book: &AddressBook,
    site: &str,
) {
    let (evidence, mut unplaced) = (&mut forecast.evidence, 0);
    for (cluster_ref, cluster) in &clusters.readable {
        let elsewhere = || cluster.nodes().map(|it| it.1).filter(|it| !it.is_at(site));
        for node in elsewhere() {
            evidence.decided.extend(book.contradiction(
                &Message::verbatim(node.addr.as_str()),
                node.addr.as_str(),
                site,
            ));
            unplaced += usize::from(node.site().is_none());
        }
        if !cluster.mode.is_sharded() && elsewhere().next().is_some() {
            forecast.replica_sets.push(cluster_ref.to_string());
        }
    }
    if unplaced > 0 {
        evidence.unknowable.push(message!(
            "site-where-nodes-without",
            "where the nodes without a site are; {unplaced} of them are taken to be elsewhere"
        ));
    }
    if !forecast.masters.is_empty() {
        evidence.unknowable.push(message!(
            "site-whether-clients-databases-know-address",
            "whether the clients of databases know an address elsewhere, and reconnect"
        ));
    }
}

fn add(
    forecast: &mut DataForecast,
    cluster_ref: &ClusterRef,
    cluster: &Cluster,
    outlooks: &[ShardOutlook],
) {
    let mut masters: Vec<_> = cluster.shards.iter().map(|it| it.master()).collect();
    for outlook in outlooks {
        if let Some(obstacle) = &outlook.obstacle {
            let kind = match obstacle.kind {
                ObstacleKind::NoCopy => RiskKind::NoCopy,
                ObstacleKind::NoFailover => RiskKind::NoFailover,
                ObstacleKind::NoWrites => RiskKind::NoWrites,
                ObstacleKind::Unfit => RiskKind::Unfit,
            };
            forecast.risks.push(Risk::new(
                kind,
                shard_name(cluster_ref, outlook.index),
                &obstacle.reason,
            ));
        }
        if let Some(successor) = &outlook.successor
            && let Some(master) = masters[outlook.index].replace(&successor.node)
        {
            forecast.masters.push(MasterMove {
                cluster: cluster_ref.to_string(),
                shard: outlook.index,
                from: master.addr.to_string(),
                to: successor.node.addr.to_string(),
                to_site: successor.node.site().map(str::to_owned),
                lag: successor.lag,
                lag_unit: cluster.engine.unit_of_lag().to_string(),
                detection_ms: successor.detection_ms,
            });
        }
    }
    let sites = main_sites(masters.into_iter().flatten());
    if !sites.is_empty() {
        forecast.sites.insert(cluster_ref.to_string(), sites);
    }
}
