//! What a scenario does to all clusters.

use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use portolan_shards::{
    Cluster, ClusterAtSites, ClusterRef, DownVotes, ObstacleKind, ShardOutlook, Shards, SiteLoss,
};
use portolan_site_model::{
    DataForecast, MasterMove, QuorumForecast, Risk, RiskKind, Scenario, SiteChange,
};
use tokio::task::coop::unconstrained;
use tokio::time::{Instant, timeout_at};

use crate::clusters::{SitedClusters, main_sites, shard_name};
use crate::moves::relocation;

/// How many clusters are probed at a time, of those that the rounds have not probed.
const AT_ONCE: usize = 128;
/// How long a forecast waits for such probes in all.
const PATIENCE: Duration = Duration::from_secs(4);

pub(crate) async fn forecast(
    shards: &Shards,
    clusters: &SitedClusters,
    scenario: &Scenario,
    quorum: &QuorumForecast,
) -> DataForecast {
    let deadline = Instant::now() + PATIENCE;
    let asked = clusters
        .readable
        .iter()
        .map(|(cluster_ref, cluster)| async move {
            let outlooks = Box::pin(outlooks(
                ClusterAtSites::new(shards, cluster_ref),
                cluster,
                scenario,
                quorum,
            ));
            // One that needs no probe is done at its first poll, even after the deadline.
            (
                cluster_ref,
                cluster,
                timeout_at(deadline, unconstrained(outlooks)).await,
            )
        });
    let asked: Vec<_> = asked.collect();
    let mut answers = stream::iter(asked).buffered(AT_ONCE);
    let mut forecast = DataForecast::default();
    while let Some((cluster_ref, cluster, outlooks)) = answers.next().await {
        if outlooks.is_err() {
            forecast.risks.push(Risk::new(
                RiskKind::Unknown,
                cluster_ref.to_string(),
                "its nodes have not been probed yet: try again",
            ));
        }
        add(
            &mut forecast,
            cluster_ref,
            cluster,
            &outlooks.unwrap_or_default(),
        );
    }
    for (cluster_ref, error) in &clusters.unreadable {
        forecast.risks.push(Risk::new(
            RiskKind::Unknown,
            cluster_ref.to_string(),
            error.to_string(),
        ));
    }
    forecast
}

async fn outlooks(
    at_sites: ClusterAtSites<'_>,
    cluster: &Cluster,
    scenario: &Scenario,
    quorum: &QuorumForecast,
) -> Vec<ShardOutlook> {
    let site = &scenario.site;
    if scenario.change == SiteChange::Loss && cluster.nodes().any(|(_, it)| it.is_at(site)) {
        let loss = SiteLoss {
            site,
            votes: DownVotes {
                down: quorum.left.len(),
                voters: quorum.voters,
            },
            election: Duration::from_millis(quorum.election_ms),
        };
        return at_sites.forecast_loss(cluster, loss).await;
    }
    match relocation(scenario).filter(|it| it.concerns(cluster)) {
        Some(relocation) => at_sites.forecast(cluster, relocation).await,
        None => vec![],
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
                to_site: successor.node.placement.site.clone(),
                lag: successor.lag,
                lag_unit: cluster.engine.unit_of_lag().to_owned(),
                detection_ms: successor.detection_ms,
            });
        }
    }
    let sites = main_sites(masters.into_iter().flatten());
    if !sites.is_empty() {
        forecast.sites.insert(cluster_ref.to_string(), sites);
    }
}
