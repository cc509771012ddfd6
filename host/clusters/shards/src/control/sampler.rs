//! Keeps a sample of the keys of a Redis or Valkey replica set. The sample identifies a node that returns without the
//! id that Portolan gave it, when no other node can confirm its data.

use std::time::Duration;

use portolan_engine::{KeySample, NodeAccess};
use tokio::time::Instant;

use super::health::ProbeHistory;
use crate::model::Cluster;
use crate::nodes::Nodes;

/// How often the sample of keys that identifies a replica set's data is renewed.
const EVERY: Duration = Duration::from_secs(60);
/// The initial delay before a master's keys are sampled again, once their number has doubled or halved. Portolan stores
/// the sample to recognise the master's data later. The delay doubles each time, to limit writes to the store.
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// When the master's keys were last sampled, and how many keys it had then.
struct Renewal {
    at: Instant,
    keys: u64,
    process: Option<String>,
    pause: Duration,
}

impl Renewal {
    /// Decides whether a new sample of the master's keys is due, and returns its record if so. `last` is the record of
    /// the previous sampling.
    fn due(last: Option<&Self>, keys: u64, process: &Option<String>) -> Option<Self> {
        let (wait, pause) = match last {
            None => (Duration::ZERO, FIRST_PAUSE),
            Some(last) if keys == 0 || keys.max(last.keys) < 2 * keys.min(last.keys) => {
                (EVERY, FIRST_PAUSE)
            }
            Some(last) if last.process != *process => (FIRST_PAUSE, FIRST_PAUSE),
            Some(last) => (last.pause, EVERY.min(2 * last.pause)),
        };
        last.is_none_or(|it| it.at.elapsed() >= wait).then(|| Self {
            at: Instant::now(),
            keys,
            process: process.clone(),
            pause,
        })
    }
}

#[derive(Default)]
pub(super) struct Sampler {
    /// The sample of the master's database keys, encrypted as it is stored. A rotation of the cluster's encryption key
    /// does not re-encrypt the sample, because the next periodic resampling replaces it anyway.
    pub(super) sealed: Option<String>,
    last: Option<Renewal>,
}

impl Sampler {
    pub(super) fn new(sealed: Option<String>) -> Self {
        Self { sealed, last: None }
    }

    /// Renews the key sample if it is due and the master is healthy.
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
        self.last = Some(Renewal::due(self.last.as_ref(), keys, &reading.process)?);
        if keys == 0 {
            self.sealed = None;
            return None;
        }
        let (engine, access) = nodes.reach(cluster, master).ok()?;
        let access = NodeAccess { process: reading.process.clone(), ..access };
        nodes.in_time(cluster, engine.sample_keys(&access)).await.ok()?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_queue_that_fills_and_drains_is_soon_sampled_once_a_minute() {
        let (mut last, mut renewed_at) = (None::<Renewal>, vec![]);
        for second in 0..200 {
            let keys = last.as_ref().map_or(1, |it| 51 - it.keys);
            if let Some(renewal) = Renewal::due(last.as_ref(), keys, &None) {
                last = Some(renewal);
                renewed_at.push(second);
            }
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        assert_eq!(renewed_at, [0, 1, 3, 7, 15, 31, 63, 123, 183]);
    }
}
