//! Portolan in the place of Sentinel: failover beside real Sentinels, a partition, a rolling restart, and many sets and
//! clients.

mod failover;
mod partition;
mod roll;
mod scale;

use std::path::Path;
use std::time::{Duration, Instant};

use portolan_tests::{ManagedCluster, RedisServer, Setup, eventually};
use serde_json::{Map, Value};
use tokio::time::sleep;

use crate::verdict::Verdict;

pub(crate) async fn measure(directory: &Path, is_quick: bool) -> Vec<Verdict> {
    let setup = Setup { sentinel: true, below: Some(directory.to_owned()), ..Setup::default() };
    let mut verdicts = Vec::from_iter(partition::measure(&setup, is_quick).await);
    verdicts.extend(failover::measure(&setup, is_quick).await);
    verdicts.extend(roll::measure(&setup).await);
    verdicts.extend(scale::measure(setup, is_quick).await);
    verdicts
}

async fn create_replica_set(portolan: &ManagedCluster, name: &str, nodes: &[RedisServer]) {
    let mut request = ManagedCluster::request(nodes, nodes.len());
    request["name"] = name.into();
    portolan.create_from(&request).await;
}

/// Waits until the status shows so many clusters, and no trouble of theirs. Returns how long that request took.
async fn all_are_well(portolan: &ManagedCluster, clusters: usize) -> Duration {
    let is_of_a_cluster =
        |trouble: &&Value| trouble["subject"].as_str().is_some_and(|it| it.starts_with("ns/"));
    eventually("no cluster is in trouble", async || {
        sleep(Duration::from_secs(1)).await;
        let began = Instant::now();
        let reply = portolan.client().get("/api/v1/status").await;
        let (took, status) = (began.elapsed(), reply.json());
        let troubles = status["troubles"].as_array().expect("a list");
        if status["clusters"].as_object().map(Map::len) != Some(clusters) {
            return Err(format!("the status lacks clusters: {troubles:?}"));
        }
        let trouble = troubles.iter().find(is_of_a_cluster);
        trouble.map_or(Ok(took), |trouble| Err(trouble.to_string()))
    })
    .await
}
