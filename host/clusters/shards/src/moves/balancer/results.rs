//! Follows the applied plans of a cluster beyond their migrations: changes their replicas, and measures the result.

use std::time::Duration;

use portolan_consensus::{Consistency, Revision, Worker};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::feedback::is_ripe;
use crate::error::ShardsError;
use crate::keys;
use crate::moves::plans::{NodeChange, Plan, Plans};
use crate::moves::{JobState, Migrations};
use crate::names::ClusterRef;
use crate::shards::Shards;

const LOOK: Duration = Duration::from_millis(500);
/// The pause after a measurement that some master has missed.
const MEASURE_AGAIN: Duration = Duration::from_secs(10);

/// Follows a cluster's plans until `ended` is cancelled.
pub(crate) async fn run(
    shards: &Shards,
    cluster_ref: &ClusterRef,
    ended: &CancellationToken,
    worker: Worker,
) {
    let mut idle_at = None;
    while !ended.is_cancelled() {
        let looked = Box::pin(look(shards, cluster_ref, &mut idle_at, ended)).await;
        worker.report(&looked);
        ended.run_until_cancelled(sleep(looked.unwrap_or(MEASURE_AGAIN))).await;
    }
}

/// Does the next thing that is due, and returns the pause before the next look. `idle_at` is a revision of the plans at
/// which none of them was open.
async fn look(
    shards: &Shards,
    cluster_ref: &ClusterRef,
    idle_at: &mut Option<Revision>,
    ended: &CancellationToken,
) -> Result<Duration, ShardsError> {
    let (store, key) = (&shards.store, keys::plans(cluster_ref));
    if store.group.read(&key, Consistency::Stale).await?.map(|it| it.modified) == *idle_at {
        return Ok(LOOK);
    }
    let Some(plans) = store.load::<Plans>(&key, Consistency::Stale).await? else {
        return Ok(LOOK);
    };
    let is_due = |it: &NodeChange| matches!(it.state, Some(JobState::Queued | JobState::Running));
    let is_open = |it: &&Plan| it.awaits_measurement() || it.node_changes.iter().any(is_due);
    let open = Vec::from_iter(plans.document.entries.iter().filter(is_open));
    let cluster = store.here(cluster_ref).await?.filter(|it| !it.document.is_watched);
    let Some(cluster) = cluster.map(|it| it.document).filter(|_| !open.is_empty()) else {
        *idle_at = open.is_empty().then_some(plans.modified);
        return Ok(LOOK);
    };
    let queue =
        store.load::<Migrations>(&keys::migrations(cluster_ref), Consistency::Stale).await?;
    let queue = queue.map(|it| it.document).unwrap_or_default();
    if queue.jobs.iter().any(|job| job.is_pending()) {
        return Ok(LOOK);
    }
    let is_within_hours =
        cluster.automatic.as_ref().is_none_or(|it| it.is_within_hours(store.group.now_ms()));
    let mut ready = open.iter().filter(|plan| {
        (is_within_hours || !plan.is_scheduled)
            && plan.jobs(&queue).iter().all(|job| job.state().is_over())
    });
    if let Some((id, at)) =
        ready.find_map(|it| Some((it.id, it.node_changes.iter().position(is_due)?)))
    {
        return shards.balancer.make_change(cluster_ref, id, at).await.map(|()| Duration::ZERO);
    }
    let ripe = Vec::from_iter(open.into_iter().filter(|it| is_ripe(it, &cluster, &queue)));
    let is_down = cluster.shards.iter().any(|it| it.master().is_none_or(|it| it.outage.is_some()));
    if ripe.is_empty() || is_down {
        return Ok(LOOK);
    }
    let measured =
        ended.run_until_cancelled(shards.balancer.measure_results(cluster_ref, &ripe)).await;
    let has_all = measured.transpose()?.unwrap_or(true);
    while !has_all && !ended.is_cancelled() && shards.nodes.last_loads.is_resting(cluster_ref) {
        sleep(LOOK).await;
    }
    Ok(if has_all { LOOK } else { MEASURE_AGAIN })
}
