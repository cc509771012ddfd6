//! Keeps a sample of the keys of a Redis or Valkey replica set. It identifies a node that returns without its tag while no other
//! node can vouch for the data.

use std::time::Duration;

use portolan_engine::{KeySample, NodeAccess};
use tokio::time::Instant;

use super::health::ProbeHistory;
use crate::model::Cluster;
use crate::nodes::Nodes;

/// How often the sample is renewed. That also happens when the number of keys has doubled or halved, but at most each second.
const EVERY: Duration = Duration::from_secs(60);
const AT_MOST_EVERY: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Sampler {
    /// The sample as it is stored. A rotation of the cluster key passes it over, because the next renewal replaces it.
    pub(super) sealed: Option<String>,
    /// When the master was last asked, and how many keys it had then.
    asked: Option<(Instant, u64)>,
}

impl Sampler {
    pub(super) fn new(sealed: Option<String>) -> Self {
        Self { sealed, asked: None }
    }

    /// Renews the sample if that is due, and the master is well.
    pub(super) async fn renew(&mut self, nodes: &Nodes, cluster: &Cluster, health: &ProbeHistory) {
        if let Some(sample) = self.take_if_due(nodes, cluster, health).await
            && self.sealed.as_ref().and_then(|it| nodes.secrets.open_sample(it)).as_ref()
                != Some(&sample)
        {
            self.sealed = nodes.secrets.seal_sample(&sample);
        }
    }

    async fn take_if_due(
        &mut self,
        nodes: &Nodes,
        cluster: &Cluster,
        health: &ProbeHistory,
    ) -> Option<KeySample> {
        let master = cluster.shards.first().filter(|_| !cluster.mode.is_sharded())?.master()?;
        let reading = health
            .reading(&master.id)
            .filter(|_| health.misses(&master.id) == 0 && !health.is_suspect(&master.id))?;
        let keys = reading.lineage.as_ref()?.keys;
        let is_due = self.asked.is_none_or(|(at, then)| {
            let is_outgrown = keys.max(then) >= 2 * keys.min(then);
            at.elapsed() >= if is_outgrown { AT_MOST_EVERY } else { EVERY }
        });
        if keys == 0 || !is_due {
            return None;
        }
        self.asked = Some((Instant::now(), keys));
        let (engine, access) = nodes.reach(cluster, master).ok()?;
        let access = NodeAccess { process: reading.process.clone(), ..access };
        nodes.in_time(cluster, engine.sample_keys(&access)).await.ok()?
    }
}
