//! Records when the leader's probes find nodes failing and shards accepting no writes. Incidents and availability
//! figures are derived from these records.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_engine::{NodeAddr, NodeId};
use portolan_types::{Message, ToMessage as _};

use crate::model::{Cluster, Loss, Node, Outage, Shard};
use crate::names::ClusterRef;
use crate::probed::{ProbeResult, ProbedShard};

/// How long a master that answers must accept no writes before that counts as a failure, in milliseconds. A handover
/// takes less.
const REFUSES_MS: u64 = 5_000;
/// How long a master that was never seen to accept writes may refuse them before that counts as a failure, in
/// milliseconds. This allows for a new cluster, whose nodes refuse writes until they have discovered one another.
const NEVER_TOOK_MS: u64 = 15_000;
/// How many observed failures of one cluster are kept until they have been read.
const KEPT: usize = 16;

/// The observed state of a cluster after a probe round in which something changed. An empty list of shards means that
/// this member has stopped probing the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClusterSighting {
    /// The cluster's name, as `namespace/cluster`.
    pub cluster: String,
    /// When this state of the cluster was observed, in milliseconds since 1970.
    pub at_ms: u64,
    /// When the round's probes were sent, in milliseconds since 1970. Unlike `at_ms`, this is not delayed by a silent
    /// node.
    pub probed_ms: u64,
    pub shards: Vec<ShardSighting>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShardSighting {
    pub id: u64,
    /// Set while the shard accepts no writes. It names the node that was the master when the stall began.
    pub stall: Option<NodeFailure>,
    /// The nodes that do not answer, except drained replicas.
    pub failing: Vec<NodeFailure>,
    /// The data that the shard has lost, until an operator accepts the loss.
    pub loss: Option<Loss>,
    /// The host of the master that was probed.
    pub host: Option<String>,
    /// The site of the shard's master, or its host if it has no site.
    pub place: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeFailure {
    pub addr: NodeAddr,
    /// The node's site, or else its host.
    pub place: String,
    pub reason: Message,
    /// When the node was last seen healthy. `None` if this leader has never seen it healthy.
    pub since_ms: Option<u64>,
    /// When this leader first saw the failure.
    pub seen_ms: u64,
    /// Whether the failure is confirmed. An unconfirmed one may be only a lost probe or a handover.
    pub is_confirmed: bool,
}

/// When the previous probe round began, and when the current round's probes returned.
#[derive(Clone, Copy)]
struct Times {
    before_ms: Option<u64>,
    now_ms: u64,
}

/// Turns the probe rounds of one cluster into records of failing nodes and write outages.
#[derive(Default)]
pub(crate) struct Lookout {
    shards: Vec<ShardSighting>,
    /// When the last probe round began.
    began_ms: Option<u64>,
    /// For each shard, the master that last accepted writes, and the identifier of that master's server process.
    processes: BTreeMap<u64, (NodeId, Option<String>)>,
}

impl Lookout {
    /// Records the results of probing all nodes of a cluster once. `cluster` is the cluster as it was probed, and
    /// `after` includes the changes that the leader then decided on. Returns the observed state of all shards if
    /// anything has changed.
    pub(crate) fn look(
        &mut self,
        (cluster, after): (&Cluster, &Cluster),
        seen: &[ProbeResult],
        (began_ms, now_ms): (u64, u64),
    ) -> Option<Vec<ShardSighting>> {
        let times = Times { before_ms: self.began_ms.replace(began_ms), now_ms };
        let pairs = cluster.probed(seen).zip(&after.shards);
        let mut shards =
            Vec::from_iter(pairs.map(|(shard, after)| self.shard(shard, after, times)));
        // When some slots have no master, all Redis and Valkey masters refuse writes. So once one shard's refusal is
        // confirmed, treat the other shards' refusals as confirmed too.
        if shards.iter().flat_map(|it| &it.stall).any(|it| it.is_confirmed) {
            let refusing = shards.iter_mut().filter(|it| it.failing.is_empty());
            refusing.flat_map(|it| &mut it.stall).for_each(|it| it.is_confirmed = true);
        }
        (shards != self.shards).then(|| {
            self.processes.retain(|id, _| shards.iter().any(|it| it.id == *id));
            self.shards.clone_from(&shards);
            shards
        })
    }

    fn shard(&mut self, shard: ProbedShard<'_>, after: &Shard, times: Times) -> ShardSighting {
        let id = shard.shard.id;
        let before = self.shards.get(shard.index).filter(|it| it.id == id);
        let before = before.or_else(|| self.shards.iter().find(|it| it.id == id));
        let failure = |node: &Node, reason: Message| NodeFailure {
            addr: node.addr.clone(),
            place: place(node),
            reason,
            since_ms: times.before_ms,
            seen_ms: times.now_ms,
            is_confirmed: false,
        };
        let is_down = |node: &Node| {
            let stored = after.nodes.iter().find(|it| it.id == node.id);
            matches!(stored.and_then(|it| it.outage), Some(Outage::Down | Outage::Stranger))
        };
        let in_service = shard.nodes().filter(|(node, _)| !node.is_resting());
        let failing = in_service.filter_map(|(node, seen)| {
            let error = seen.as_ref().err()?;
            let known = before.and_then(|it| it.failing.iter().find(|it| it.addr == node.addr));
            let mut failure = known.cloned().unwrap_or_else(|| failure(node, error.to_message()));
            failure.is_confirmed |= is_down(node);
            Some(failure)
        });
        let failing = Vec::from_iter(failing);

        let master = shard.master().filter(|_| !shard.shard.slots.is_empty());
        let stall = master.and_then(|(master, seen)| {
            let known = before.and_then(|it| it.stall.clone());
            let is_replaced = after.master().is_some_and(|it| it.id != master.id)
                && !shard.shard.is_handing_over();
            let reason = match seen {
                Err(error) => Some(error.to_message()),
                Ok(_) => shard.write_obstacle(),
            };
            let Some(reason) = reason.or_else(|| is_replaced.then(Message::default)) else {
                let process = seen.as_ref().ok()?.process.clone();
                let last = self.processes.insert(id, (master.id.clone(), process.clone()));
                let is_restarted =
                    last.is_some_and(|(node, last)| node == master.id && last != process);
                // A restart or a failed master can interrupt a shard's writes so briefly that the probes never confirm
                // the outage. Report such an outage as confirmed for one more probe round, so that it is still counted.
                let was_real = |it: &NodeFailure| match it.addr == master.addr {
                    true => is_restarted && it.since_ms.is_some(),
                    false => failing.iter().any(|node| node.addr == it.addr),
                };
                let uncounted = known.filter(|it| !it.is_confirmed && was_real(it));
                return uncounted.map(|it| NodeFailure { is_confirmed: true, ..it });
            };
            let mut stall = known.unwrap_or_else(|| failure(master, reason));
            let limit_ms = if stall.since_ms.is_some() { REFUSES_MS } else { NEVER_TOOK_MS };
            if stall.seen_ms > times.now_ms {
                // The clock was set back, so nobody knows how long the stall has lasted.
                (stall.seen_ms, stall.since_ms) =
                    (times.now_ms, stall.since_ms.map(|_| times.now_ms));
            }
            let has_lasted = seen.is_ok() && times.now_ms - stall.seen_ms >= limit_ms;
            stall.is_confirmed |= is_down(master) || is_replaced || has_lasted;
            Some(stall)
        });
        ShardSighting {
            id,
            stall,
            failing,
            loss: after.loss.clone().filter(|it| !it.is_accepted),
            host: shard.shard.master().map(|it| it.addr.host().to_owned()),
            place: shard.shard.master().map(place).unwrap_or_default(),
        }
    }
}

fn place(node: &Node) -> String {
    node.site().unwrap_or(node.addr.host()).to_ascii_lowercase()
}

/// The observed node failures and write outages of all clusters, while this member leads. Clones share the same data.
#[derive(Clone, Default)]
pub struct Sightings(Arc<Mutex<SightingsByCluster>>);

#[derive(Default)]
struct SightingsByCluster {
    latest: BTreeMap<String, ClusterSighting>,
    unread: BTreeMap<String, Vec<ClusterSighting>>,
}

impl Sightings {
    pub(crate) fn add(
        &self,
        cluster: &ClusterRef,
        (probed_ms, at_ms): (u64, u64),
        shards: Vec<ShardSighting>,
    ) {
        let sighting = ClusterSighting { cluster: cluster.to_string(), at_ms, probed_ms, shards };
        let kept = &mut *self.0.lock();
        match sighting.shards.is_empty() {
            true => kept.latest.remove(&sighting.cluster),
            false => kept.latest.insert(sighting.cluster.clone(), sighting.clone()),
        };
        let unread = kept.unread.entry(sighting.cluster.clone()).or_default();
        unread.truncate(KEPT - 1);
        unread.push(sighting);
    }

    /// Removes and returns the observations since the last call, in order for each cluster.
    pub fn take(&self) -> Vec<ClusterSighting> {
        std::mem::take(&mut self.0.lock().unread).into_values().flatten().collect()
    }

    /// Drops the queued cluster observations that were made before `since_ms`. If a cluster has none left, its latest
    /// observation is queued again. So the next [`take`](Self::take) covers every cluster.
    pub fn rewind(&self, since_ms: u64) {
        let SightingsByCluster { latest, unread } = &mut *self.0.lock();
        unread.retain(|_, all| {
            all.retain(|it| it.at_ms >= since_ms);
            !all.is_empty()
        });
        for (name, present) in latest {
            unread.entry(name.clone()).or_insert_with(|| vec![present.clone()]);
        }
    }
}

#[cfg(test)]
mod tests {
    use portolan_engine::{ClusterState, Probe, Role};

    use super::*;
    use crate::model::samples::cluster;

    /// Simulates one probe round of a two-node shard, whose nodes report these roles and process ids. Returns whether
    /// the round confirms a write outage of the shard.
    fn confirms(lookout: &mut Lookout, cluster: &Cluster, nodes: [(Role, &str); 2]) -> bool {
        let seen = nodes.map(|(role, process)| {
            Ok(Probe {
                process: Some(process.into()),
                ..Probe::new(ClusterState::At(cluster.version), role, 1)
            })
        });
        lookout.look((cluster, cluster), &seen, (0, 0));
        lookout.shards[0].stall.as_ref().is_some_and(|it| it.is_confirmed)
    }

    #[test]
    fn a_stall_is_dated_anew_after_the_clock_was_set_back() {
        let (mut lookout, cluster) = (Lookout::default(), cluster(1, 1));
        let seen = [Ok(Probe::new(ClusterState::At(cluster.version), Role::Slave, 1))];
        let confirmed = [3_600_000, 1_000, 1_000 + NEVER_TOOK_MS].map(|now_ms| {
            lookout.look((&cluster, &cluster), &seen, (now_ms, now_ms));
            lookout.shards[0].stall.as_ref().unwrap().is_confirmed
        });
        assert_eq!(confirmed, [false, false, true]);
    }

    #[test]
    fn a_short_stall_counts_after_a_restart_and_not_in_a_handover() {
        use Role::{Master, Slave};
        let (lookout, mut cluster) = (&mut Lookout::default(), cluster(1, 2));
        assert!(!confirms(lookout, &cluster, [(Master, "a"), (Slave, "b")]));
        let successor = cluster.shards[0].nodes[1].id.clone();
        cluster.promote(0, &successor, Some(1)).unwrap();
        assert!(!confirms(lookout, &cluster, [(Master, "a"), (Slave, "b")]));
        assert!(!confirms(lookout, &cluster, [(Slave, "a"), (Master, "b")]));

        assert!(!confirms(lookout, &cluster, [(Slave, "a"), (Slave, "c")]));
        assert!(confirms(lookout, &cluster, [(Slave, "a"), (Master, "c")]));
    }
}
