//! Ensures that migrated keys have more than one copy. The source deletes its keys when the slots get their new owner,
//! so from then on only the target's replicas can replace the target.

use std::time::Duration;

use futures_util::future::join_all;
use portolan_engine::{NodeError, NodeId, Role};
use portolan_types::{Message, message};
use tokio::time::{Instant, sleep};

use super::Migrator;
use super::next::NextStep;
use crate::control::unchecked;
use crate::migration::Job;
use crate::model::{Cluster, Node, Shard};
use crate::probed::ProbeResult;

/// How long the replicas of a migration's target shard may take to get the last migrated keys.
const CATCH_UP: Duration = Duration::from_secs(1);
const LOOK_AGAIN: Duration = Duration::from_millis(10);

impl Migrator<'_> {
    /// Why a migration must not start towards a shard yet.
    pub(super) async fn lacks_replica(
        &self,
        cluster: &Cluster,
        job: &Job,
        to: usize,
    ) -> Option<Message> {
        let replicas = replicas(&cluster.shards[to]);
        if job.force || replicas.is_empty() {
            return None;
        }
        let probes = join_all(replicas.iter().map(|node| self.nodes.probe(cluster, node))).await;
        let mut seen = replicas.iter().zip(probes);
        let follows =
            seen.any(|(node, seen)| !node.needs_resync && seen.is_ok_and(|it| it.is_linked));
        (!follows).then(|| {
            message!("cluster-no-replica-shard-follows-master", "no replica of shard {to} follows its master, so the keys would have one copy: it waits for one; \
                 to go on without, cancel it and migrate with \"force\": true")
        })
    }

    /// Before slots get their new owner, finds out which of the target's replicas have the migrated keys. A replica
    /// without them cannot become the master until it has caught up.
    pub(super) async fn count_copies(
        &self,
        cluster: &Cluster,
        job: &Job,
        next: NextStep,
    ) -> (NextStep, Vec<(NodeId, bool)>) {
        let shard = match &next {
            NextStep::Move { to, .. } if !job.slot_only => &cluster.shards[*to],
            _ => return (next, vec![]),
        };
        let (Some(master), replicas) = (shard.master(), replicas(shard)) else {
            return (next, vec![]);
        };
        // Only a Kvrocks source still has the migrated keys as a fallback. A Redis or Valkey source has already deleted
        // them.
        let source_has_keys = !cluster.uses_gossip();
        if source_has_keys && shard.loss.as_ref().is_some_and(|loss| loss.kept_by.is_some()) {
            let reason = message!(
                "cluster-target-lost-data-source-keeps",
                "its target {addr} has lost data, and the source keeps the keys",
                addr = master.addr
            );
            return (NextStep::Wait(reason), vec![]);
        }
        if !source_has_keys && replicas.is_empty() {
            return (next, vec![]);
        }
        let seen = self.nodes.probe(cluster, master).await;
        if source_has_keys
            && let Some(reason) = self.may_have_lost_import(cluster, master, &seen).await
        {
            return (NextStep::Wait(reason), vec![]);
        }
        if replicas.is_empty() {
            return (next, vec![]);
        }
        let goal = match seen {
            Ok(probe) => probe.sequence,
            // The migration's target master does not answer. Use the stored `has_synced` flags of its replicas to tell
            // whether one of them has the migrated keys. The flag is cleared on a replica that missed part of the
            // import.
            Err(error) if source_has_keys && !replicas.iter().any(|node| node.has_synced) => {
                let reason = message!(
                    "cluster-target-no-replica-keys",
                    "its target {addr} {error}, and no replica has the keys: the source keeps them",
                    addr = master.addr
                );
                return (NextStep::Wait(reason), vec![]);
            }
            Err(_) => return (next, vec![]),
        };
        let reached = replicas.iter().map(|node| self.reaches(cluster, shard, node, goal));
        let reached = join_all(reached).await;
        // Probe the migration's target master again: it may have exited while its replicas were catching up.
        if source_has_keys && reached.contains(&false) {
            let seen = self.nodes.probe(cluster, master).await;
            if let Some(reason) = self.may_have_lost_import(cluster, master, &seen).await {
                return (NextStep::Wait(reason), vec![]);
            }
        }
        let ids = replicas.iter().map(|node| node.id.clone());
        (next, ids.zip(reached).collect())
    }

    /// Returns why a slot migration must wait, if the target master's process has exited since it received the keys.
    /// The last keys may then be missing from both that master's disk and its replicas.
    async fn may_have_lost_import(
        &self,
        cluster: &Cluster,
        target: &Node,
        seen: &ProbeResult,
    ) -> Option<Message> {
        let error = match seen {
            Ok(probe) => return unchecked(self.store, self.cluster_ref, target, probe).await,
            Err(error) => error,
        };
        let has_ended = matches!(error, NodeError::Loading | NodeError::Stranger(_))
            || self.nodes.engine(cluster).has_ended(&target.addr).await;
        has_ended.then(|| message!("{addr} {error}", addr = target.addr))
    }

    async fn reaches(&self, cluster: &Cluster, shard: &Shard, node: &Node, goal: u64) -> bool {
        let deadline = Instant::now() + CATCH_UP;
        while let Ok(probe) = self.nodes.probe(cluster, node).await {
            if node.needs_resync || !shard.is_followed_by(&probe) {
                break;
            }
            if probe.sequence >= goal && (probe.is_linked || node.has_synced) {
                return true;
            }
            if !probe.is_linked || Instant::now() > deadline {
                break;
            }
            sleep(LOOK_AGAIN).await;
        }
        false
    }
}

fn replicas(shard: &Shard) -> Vec<&Node> {
    shard.nodes.iter().filter(|node| node.role == Role::Slave).collect()
}
