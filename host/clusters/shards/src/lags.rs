//! How far the replicas were behind in the last hour, according to the leader's probes.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_engine::NodeAddr;
use portolan_types::{Sample, Series, now_ms};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::model::Cluster;
use crate::names::ClusterRef;
use crate::probed::ProbeResult;

/// The most replicas that a lag history lists.
const LISTED: usize = 12;

/// The lag of a cluster's replicas since the present leader was elected, for at most an hour.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct LagHistory {
    /// The 12 replicas with the highest lag, the worst first.
    pub replicas: Vec<LagSamples>,
}

/// The lag of one replica.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct LagSamples {
    /// The address of the replica.
    pub addr: NodeAddr,
    /// The lag over time, in writes for Kvrocks and in bytes for Redis and Valkey. There is no sample while the replica
    /// is not linked to its master.
    pub lag: Vec<Sample>,
}

/// The replica lag histories of all clusters. Clones share the same data.
#[derive(Clone, Default)]
pub struct Lags(Arc<Mutex<BTreeMap<String, BTreeMap<NodeAddr, Series>>>>);

impl Lags {
    pub(crate) fn record(
        &self,
        name: &ClusterRef,
        cluster: &Cluster,
        seen: &[ProbeResult],
        at_ms: u64,
    ) {
        let mut all = self.0.lock();
        let known = all.entry(name.to_string()).or_default();
        let mut before = std::mem::take(known);
        for shard in cluster.probed(seen) {
            let master = shard.master().and_then(|(_, seen)| seen.as_ref().ok());
            for (node, seen) in shard.replicas() {
                let mut series = before.remove(&node.addr).unwrap_or_default();
                if let (Some(master), Ok(replica)) = (master, seen)
                    && replica.is_linked
                {
                    series.add(at_ms, master.sequence.saturating_sub(replica.sequence) as f32);
                }
                known.insert(node.addr.clone(), series);
            }
        }
    }

    pub(crate) fn forget(&self, name: &ClusterRef) {
        self.0.lock().remove(&name.to_string());
    }

    /// The lag history of the cluster `namespace/name`. It is empty unless this member is the leader.
    pub fn of(&self, name: &str) -> LagHistory {
        let known = self.0.lock().get(name).cloned().unwrap_or_default();
        let mut replicas = Vec::from_iter(
            known.into_iter().map(|(addr, it)| LagSamples { addr, lag: it.samples(now_ms()) }),
        );
        replicas.sort_by_cached_key(|it| {
            std::cmp::Reverse(it.lag.iter().map(|it| it.value as u64).max().unwrap_or(u64::MAX))
        });
        replicas.truncate(LISTED);
        LagHistory { replicas }
    }
}
