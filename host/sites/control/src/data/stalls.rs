//! Measures how long shards accept no writes.

use std::time::Duration;

use futures_util::future::join_all;
use portolan_shards::{ClusterAtSites, ClusterRef, Shards};
use portolan_site_model::Stall;
use tokio::time::{Instant, sleep};

use crate::data::clusters::ClusterCache;

/// The pause between two probes of a shard, as a minimum (200 ms) and a time per monitored shard (5 ms). The pause is
/// the number of shards times 5 ms, but at least the minimum.
const PAUSE: (Duration, Duration) = (Duration::from_millis(200), Duration::from_millis(5));
/// The shortest write interruption that is reported, because probes are too rare to measure a shorter one. A master
/// handover measures its own interruption.
const SHORTEST: Duration = Duration::from_secs(1);

/// Probes the shards that have a node at `site`, to measure how long they accept no writes. While such an interruption
/// lasts, it is reported repeatedly with its growing length. Returns when none of those shards exists any more.
pub(crate) async fn watch(
    shards: &Shards,
    cache: &ClusterCache,
    site: &str,
    note: &(dyn Fn(Stall) + Send + Sync),
) {
    let clusters = cache.current().await.unwrap_or_default();
    let mut watched = vec![];
    for (cluster_ref, cluster) in &clusters.readable {
        let here = cluster
            .shards
            .iter()
            .filter(|it| !it.slots.is_empty() && it.nodes.iter().any(|it| it.is_at(site)));
        watched.extend(here.map(|it| (cluster_ref.clone(), it.id)));
    }
    drop(clusters);
    let pause = PAUSE.0.max(PAUSE.1 * watched.len().try_into().unwrap_or(u32::MAX));
    let each = watched
        .iter()
        .map(|(cluster_ref, id)| watch_shard(shards, cache, (cluster_ref, *id), pause, note));
    join_all(Vec::from_iter(each)).await;
}

/// Probes one shard for write stalls until the shard is removed.
async fn watch_shard(
    shards: &Shards,
    cache: &ClusterCache,
    (cluster_ref, id): (&ClusterRef, u64),
    pause: Duration,
    note: &(dyn Fn(Stall) + Send + Sync),
) -> Option<()> {
    let mut since = None;
    loop {
        let cluster = cache.current().await.ok()?.readable.get(cluster_ref)?.clone();
        let (index, began) = (cluster.index_of(id)?, Instant::now());
        let at_sites = ClusterAtSites::new(shards, cluster_ref);
        if Box::pin(at_sites.is_writable(&cluster, &cluster.shards[index])).await {
            since = None;
        } else if let stalled = since.get_or_insert(began).elapsed()
            && stalled >= SHORTEST
        {
            note(Stall {
                cluster: cluster_ref.to_string(),
                shard: index,
                duration_ms: stalled.as_millis().try_into().ok()?,
            });
        }
        sleep(pause).await;
    }
}
