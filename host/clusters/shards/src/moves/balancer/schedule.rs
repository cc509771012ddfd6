//! Balances the clusters for which automatic balancing is switched on.

use std::time::Duration;

use portolan_consensus::Worker;
use portolan_sandbox::migration::{Budget, Trigger};
use portolan_types::message;
use tokio_util::sync::CancellationToken;

use crate::control::until_needed;
use crate::error::ShardsError;
use crate::events::EventKind;
use crate::moves::JobState;
use crate::moves::plans::PlanRequest;
use crate::names::ClusterRef;
use crate::policy::PolicyFailure;
use crate::shards::Shards;

/// How often to check whether a cluster is due for balancing.
const LOOK: Duration = Duration::from_secs(1);

/// Balances a cluster whenever it is due, until `ended` is cancelled.
pub(crate) async fn run(
    shards: &Shards,
    cluster_ref: &ClusterRef,
    ended: &CancellationToken,
    worker: Worker,
) {
    while !ended.is_cancelled() {
        let once = ended.run_until_cancelled(Box::pin(balance_once(shards, cluster_ref)));
        let mut result = once.await.unwrap_or(Ok(()));
        if let Err(error) = result {
            // Report the error as a cluster event. The balancing task counts as failed only if the event cannot be
            // stored.
            let text = message!(
                "cluster-could-not-balanced",
                "the cluster could not be balanced: {error}"
            );
            result = shards.store.record(cluster_ref, &[(EventKind::PlanFailed, text)]).await;
        }
        worker.report(&result);
        let needed =
            until_needed(&shards.store, cluster_ref, LOOK, &worker, |it| it.automatic.is_some());
        ended.run_until_cancelled(needed).await;
    }
}

async fn balance_once(shards: &Shards, cluster_ref: &ClusterRef) -> Result<(), ShardsError> {
    let Some(stored) = shards.store.here(cluster_ref).await? else {
        return Ok(());
    };
    let Some(automatic) = stored.document.automatic.filter(|_| !stored.document.is_watched) else {
        return Ok(());
    };
    let now = shards.store.group.now_ms();
    let (revision, mut plans) = shards.balancer.stored_plans(cluster_ref).await?;
    if !automatic.is_due(plans.automatic_at_ms, now)
        || shards.nodes.last_loads.is_resting(cluster_ref)
    {
        return Ok(());
    }
    let (_, queue) = shards.store.queue(cluster_ref).await?;
    let changes = plans.entries.iter().flat_map(|it| &it.node_changes).filter_map(|it| it.state);
    let mut states = queue.jobs.iter().map(|job| job.state()).chain(changes);
    if states.any(|it| !it.is_over() && it != JobState::Failed) {
        // Do not plan slot moves while migrations are running or queued: their slots would be counted twice. A paused
        // plan also stays paused, and is not replaced by another.
        return Ok(());
    }
    let terms = automatic.terms();
    let (policy, settings) = (automatic.policy.clone(), automatic.settings.clone());
    let binding = cluster_ref.to_string();
    let valid = shards.balancer.policies.validate(&policy, &binding, &settings).await;
    if matches!(valid, Err(PolicyFailure::Compiling(_))) {
        // The balancing policy's plugin is still compiling. The cluster stays due for balancing, so the next check
        // tries again.
        return Ok(());
    }
    plans.automatic_at_ms = now;
    shards.balancer.put_plans(cluster_ref, revision, &plans).await?;
    let request = PlanRequest {
        policy,
        settings,
        trigger: Trigger::Periodic,
        terms,
        is_scheduled: true,
        budget: Budget {
            max_moves: automatic.max_moves,
            max_slots: automatic.max_slots,
            max_bytes: automatic.max_bytes,
        },
    };
    let (namespace, name) = (cluster_ref.namespace.as_str(), cluster_ref.cluster.as_str());
    let measured = Box::pin(shards.balancer.measure_for(namespace, name, &request)).await?;
    if measured.plans.stop_of(&automatic).is_none() {
        Box::pin(shards.balancer.propose(measured, &request, true)).await?;
    }
    Ok(())
}
