//! Keeps the stored topology of a watch-only cluster in line with its nodes, while another controller changes its nodes
//! and slots. Also brings a restored cluster up to date.

use std::time::Duration;

use portolan_consensus::Worker;
use tokio::time::Instant;

use super::until_needed;
use crate::model::Cluster;
use crate::names::ClusterRef;
use crate::shards::Shards;

/// How often to check whether the leader's probes have found a node with a newer topology version than the stored one.
const LOOK: Duration = Duration::from_millis(500);
/// How often a watch-only cluster's topology is read from its nodes even if no node reports a newer topology version.
/// Redis and Valkey cluster nodes never report one.
const COMPARE_EVERY: Duration = Duration::from_secs(5);

/// Keeps the stored topology in line with the nodes whenever the cluster follows them. Never returns.
pub(super) async fn run(shards: &Shards, cluster_ref: &ClusterRef, worker: Worker) {
    let mut due = Instant::now();
    loop {
        until_needed(&shards.store, cluster_ref, LOOK, &worker, Cluster::follows_nodes).await;
        let Ok(Some(stored)) = shards.store.here(cluster_ref).await else {
            continue;
        };
        if Instant::now() >= due
            || stored.document.nodes().any(|(_, it)| it.version_ahead.is_some())
        {
            worker.report(&Box::pin(shards.provisioner.track(cluster_ref, &stored.document)).await);
            due = Instant::now() + COMPARE_EVERY;
        }
    }
}
