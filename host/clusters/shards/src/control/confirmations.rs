//! Runs the checks that confirm that a node is not answering, in parallel with the node's pending probe. If they ran
//! one after the other, each would add its timeout to the outage.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use portolan_engine::{NodeId, Role};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::health::{ProbeHistory, RECHECK};
use crate::model::{Cluster, Node};
use crate::nodes::{Nodes, has_timed_out};
use crate::options::ShardsOptions;
use crate::probed::ProbeResult;

/// The running tasks that check whether a database node answers, by node id. A task returns true if its node does not
/// answer.
type Asked = BTreeMap<NodeId, AbortOnDropHandle<bool>>;

/// To fail over sooner, the leader runs the last two probes of a failing master concurrently. Returns the number of
/// missed probes after which those two start. `None` if probes never overlap: either `failover_after` is below 3, or
/// the options leave a pause between probes.
fn overlaps_after(options: &ShardsOptions) -> Option<u32> {
    let are_back_to_back = options.probe_timeout() >= options.probe_interval().mul_f64(RECHECK);
    options.failover_after.checked_sub(2).filter(|misses| *misses > 0 && are_back_to_back)
}

/// The masters that will count as down if they also miss this round's probe. In a sharded cluster, masters without
/// replicas are left out.
pub(super) fn masters_in_doubt<'a>(
    cluster: &'a Cluster,
    options: &ShardsOptions,
    health: &'a ProbeHistory,
) -> impl Iterator<Item = &'a Node> + use<'a> {
    let least = overlaps_after(options).unwrap_or(options.failover_after.max(2) - 1);
    cluster.nodes().filter_map(move |(index, node)| {
        let matters = cluster.shards[index].nodes.len() > 1 || !cluster.mode.is_sharded();
        (node.role == Role::Master && matters && health.misses(&node.id) >= least).then_some(node)
    })
}

/// The extra checks of database nodes that have stopped answering. They run in parallel with one round of probes.
pub(super) struct Confirmations {
    /// An extra probe, on a new connection, of each node that one more failed probe would mark as down. It starts after
    /// half the probe timeout. It thus overlaps the regular probe, so failover comes sooner.
    last_probes: Asked,
    /// Connection attempts to each master that is about to count as down, which test whether its address accepts
    /// connections.
    dials: Mutex<Asked>,
}

impl Confirmations {
    /// Starts the extra probes and connection attempts, at the same time as the round's regular probes.
    pub(super) fn begin(
        nodes: &Nodes,
        cluster: &Cluster,
        options: &ShardsOptions,
        health: &ProbeHistory,
    ) -> Self {
        let (kind, mode, half) = (cluster.engine, cluster.mode, options.probe_timeout() / 2);
        let due_after = overlaps_after(options);
        let due = cluster.nodes().filter(|(_, node)| Some(health.misses(&node.id)) == due_after);
        let last_probes = due.filter_map(|(_, node)| {
            let (nodes, access) = (nodes.clone(), nodes.reach(cluster, node).ok()?.1);
            let probe = async move {
                sleep(half).await;
                timeout(half, nodes.engine_for(kind, mode).answers_anew(&access)).await != Ok(true)
            };
            Some((node.id.clone(), AbortOnDropHandle::new(tokio::spawn(probe))))
        });
        let dials = masters_in_doubt(cluster, options, health).map(|master| {
            let (nodes, addr) = (nodes.clone(), master.addr.clone());
            let dial = async move {
                sleep(half).await;
                nodes.engine_for(kind, mode).is_silent(&addr).await
            };
            (master.id.clone(), AbortOnDropHandle::new(tokio::spawn(dial)))
        });
        Self { last_probes: last_probes.collect(), dials: Mutex::new(dials.collect()) }
    }

    /// The nodes that have missed both of their probes in this round. One is the regular probe, whose result is in
    /// `seen`. The other is an extra probe that ran at an overlapping time.
    pub(super) async fn missed_twice(
        &mut self,
        cluster: &Cluster,
        seen: &[ProbeResult],
    ) -> Vec<NodeId> {
        let mut missed = vec![];
        for ((_, node), seen) in cluster.nodes().zip(seen) {
            if let Some(probe) = self.last_probes.remove(&node.id)
                && has_timed_out(seen)
                && probe.await.unwrap_or(false)
            {
                missed.push(node.id.clone());
            }
        }
        missed
    }

    /// Whether the address of a master accepts no connection. `None` if no connection was attempted.
    pub(super) async fn is_silent(&self, master: &NodeId) -> Option<bool> {
        let dial = self.dials.lock().remove(master)?;
        dial.await.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probes_overlap_only_after_a_miss_and_when_they_run_back_to_back() {
        let after = |failover_after, probe_interval_ms| {
            overlaps_after(&ShardsOptions {
                failover_after,
                probe_interval_ms,
                ..Default::default()
            })
        };
        assert_eq!([1, 2, 3, 10].map(|it| after(it, 1_000)), [None, None, Some(1), Some(8)]);
        assert_eq!([250, 5_000].map(|it| after(3, it)), [Some(1), None]);
    }
}
