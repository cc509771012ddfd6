//! Moves the masters of all clusters, and checks the result.

use std::time::Duration;

use futures_util::stream::{self, StreamExt, TryStreamExt};
use portolan_shards::{
    ClusterAtSites, ClusterRef, HandoverReport, Outage, Relocation, Shard, Shards, ShardsError,
};
use portolan_site_model::{Handovers, Scenario, SiteChange, SitesError, Stall};
use portolan_types::{Message, message};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::data::clusters::{ClusterCache, SitedClusters, shard_name};

/// How many clusters are moved, and how many masters are tested, at a time. More would lengthen the time in which each
/// shard accepts no writes.
const AT_ONCE: usize = 10;
/// How long the return of an evacuated site waits for the replaced masters to follow their successors. `LOOK_AGAIN` is
/// how often it checks.
const RELINK: Duration = Duration::from_secs(5);
const LOOK_AGAIN: Duration = Duration::from_millis(50);

/// How database masters must move for a site's evacuation or return. `None` if the site is lost or only its DNS traffic
/// is drained: no master is handed over then.
pub(crate) fn relocation(scenario: &Scenario) -> Option<Relocation<'_>> {
    let (site, to) = (scenario.site.as_str(), scenario.to.as_deref());
    match scenario.change {
        SiteChange::Evacuation => Some(Relocation::Evacuate { site, to }),
        SiteChange::Return => Some(Relocation::Return(site)),
        SiteChange::Loss | SiteChange::Drain => None,
    }
}

pub(crate) async fn relocate(
    shards: &Shards,
    clusters: &SitedClusters,
    relocation: Relocation<'_>,
    force: bool,
    stop: &CancellationToken,
) -> Handovers {
    let concerned = clusters.readable.iter().filter(|(_, it)| relocation.concerns(it));
    let moves = concerned.map(|(cluster_ref, _)| async move {
        let mut report = HandoverReport::default();
        let cluster = ClusterAtSites::new(shards, cluster_ref);
        let result = match stop.is_cancelled() {
            true => Err(ShardsError::Unavailable(message!(
                "site-plan-stopped-before-turn",
                "the plan was stopped before its turn"
            ))),
            false => Box::pin(cluster.relocate(relocation, force, stop, &mut report)).await,
        };
        handovers(cluster_ref, report, result)
    });
    let moves: Vec<_> = moves.collect();
    let mut moves = stream::iter(moves).buffer_unordered(AT_ONCE);
    let mut all = Handovers::default();
    while let Some(Handovers { stalls, errors }) = moves.next().await {
        all.stalls.extend(stalls);
        all.errors.extend(errors);
    }
    if !force {
        all.errors.extend(clusters.unreadable.values().cloned().map(SitesError::from));
    }
    all
}

/// Converts the result of handing over one cluster's masters to the form that an evacuation plan stores: how long each
/// shard's writes were paused, and the errors.
pub(crate) fn handovers(
    cluster_ref: &ClusterRef,
    report: HandoverReport,
    result: Result<(), ShardsError>,
) -> Handovers {
    let stalls = report.stalls.into_iter().map(|(shard, duration)| Stall {
        cluster: cluster_ref.to_string(),
        shard,
        duration_ms: u64::try_from(duration.as_millis()).unwrap_or(u64::MAX),
    });
    let errors = report.errors.into_iter().map(|(index, error)| {
        let text = message!("{shard_name}: {error}", shard_name = shard_name(cluster_ref, index));
        match error {
            ShardsError::Conflict(_) => SitesError::Conflict(text),
            _ => SitesError::Unavailable(text),
        }
    });
    Handovers {
        stalls: stalls.collect(),
        errors: errors.chain(unless_deleted(cluster_ref, result).err()).collect(),
    }
}

/// Converts the result of a change to a cluster. A deleted cluster counts as success, because it needs no change.
pub(crate) fn unless_deleted(
    cluster_ref: &ClusterRef,
    result: Result<(), ShardsError>,
) -> Result<(), SitesError> {
    match result {
        Ok(()) | Err(ShardsError::NotFound(_)) => Ok(()),
        Err(ShardsError::Document(error)) => Err(error.into()),
        Err(error) => Err(SitesError::Unavailable(message!("{cluster_ref}: {error}"))),
    }
}

/// Checks that a site's evacuation or return has moved all the masters that it should. Also checks that the masters
/// accept writes. With `force`, a master may remain at the evacuated site, and masters known to be down are not tested.
pub(crate) async fn verify(
    shards: &Shards,
    clusters: &SitedClusters,
    relocation: Relocation<'_>,
    force: bool,
) -> Result<(), SitesError> {
    let (Relocation::Evacuate { site, .. } | Relocation::Return(site)) = relocation;
    let mut tests = vec![];
    for (cluster_ref, cluster) in &clusters.readable {
        for (index, shard) in cluster.shards.iter().enumerate() {
            let failed = move |reason: Message| {
                SitesError::Unavailable(message!(
                    "{shard_name}: {reason}",
                    shard_name = shard_name(cluster_ref, index)
                ))
            };
            match misplaced(shard, relocation) {
                Some(_) if force => continue,
                Some(reason) => return Err(failed(reason)),
                None => {}
            }
            let is_given_up = force && shard.master().is_some_and(|it| it.outage.is_some());
            if !is_given_up && shard.nodes.iter().any(|it| it.is_at(site)) {
                tests.push(async move {
                    let tested = Box::pin(
                        ClusterAtSites::new(shards, cluster_ref).test_write(cluster, shard),
                    );
                    tested.await.map_err(|error| {
                        failed(message!("site-takes-no-write", "it takes no write: {error}"))
                    })
                });
            }
        }
    }
    stream::iter(tests).buffer_unordered(AT_ONCE).try_collect().await
}

/// Waits briefly until the leader sees that the former masters replicate from the new masters at `site`. Before that,
/// they could not take over if `site` failed or were evacuated. A replica that takes longer is reported as a risk for
/// the site.
pub(crate) async fn await_replicas(cache: &ClusterCache, site: &str) -> Result<(), SitesError> {
    let is_waiting = |shard: &Shard| {
        let former = shard.nodes.iter().find(|it| shard.replaced.as_ref() == Some(&it.id));
        shard.master().is_some_and(|it| it.is_at(site))
            && former.is_some_and(|it| match it.outage {
                Some(outage) => outage == Outage::Behind,
                None => !it.has_synced || it.synced_at < shard.forks.newest(),
            })
    };
    let deadline = Instant::now() + RELINK;
    loop {
        let clusters = cache.current().await?;
        if Instant::now() > deadline
            || !clusters.readable.values().flat_map(|it| &it.shards).any(is_waiting)
        {
            return Ok(());
        }
        sleep(LOOK_AGAIN).await;
    }
}

/// What a site's evacuation or return has left undone in a shard: a master that is still at the site, or a node that
/// has not returned yet.
fn misplaced(shard: &Shard, relocation: Relocation<'_>) -> Option<Message> {
    match relocation {
        Relocation::Evacuate { site, .. } => {
            let master = shard.master().filter(|it| it.is_at(site))?;
            Some(message!(
                "site-its-master",
                "its master {addr} is still at the site {site}",
                addr = master.addr
            ))
        }
        Relocation::Return(site) => {
            let node = shard.nodes.iter().find(|it| it.mark_of(site).is_some())?;
            Some(message!("site-not-returned-yet", "{addr} has not returned yet", addr = node.addr))
        }
    }
}
