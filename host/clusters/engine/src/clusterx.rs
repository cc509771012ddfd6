//! Engine operations for nodes that are sent their whole topology in one command (a *push*), as with Kvrocks'
//! `CLUSTERX SETNODES`. The engines for Kvrocks clusters and Kvrocks replica sets share this code with the in-memory
//! test double, so the simulation runs the same requests as a real cluster.

use std::time::Duration;

use async_trait::async_trait;
use portolan_types::message;
use tokio::time::timeout;

use crate::engine::Engine;
use crate::forks::LogComparison;
use crate::names::NodeId;
use crate::node::{ClusterState, NodeAccess, NodeError, Probe};
use crate::permit::Permit;
use crate::strays::{beyond, refine};
use crate::topology::{PushMode, Pushed, ReplicaHistory, Role, StrayWrites, Topology};

/// Timeout for comparing a node's log with its master's. It is short because the node may be taking writes meanwhile.
const COMPARE: Duration = Duration::from_millis(500);
/// Timeout for comparing a node's write-ahead log with its master's once the node takes no more writes. It is generous,
/// because without the comparison the reported number of lost writes may be wrong.
const COMPARE_AFTERWARDS: Duration = Duration::from_secs(2);

/// The replication state of a node right after it has applied a topology.
pub(crate) struct Applied {
    /// Whether the node may have been a replica just before it applied the topology. An earlier probe cannot tell,
    /// because a concurrent topology update may have demoted the node since.
    pub(crate) was_replica: bool,
    pub(crate) is_linked: bool,
    pub(crate) sequence: u64,
}

/// Sends topologies to nodes in the manner of Kvrocks' `CLUSTERX` command. An engine implements `set_nodes` and
/// `replace_topology`, and the provided methods build on these two.
#[async_trait]
pub(crate) trait Clusterx: Engine {
    /// Gives a node its id and a topology, and reads the node's replication state in the same request.
    async fn set_nodes(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        topology: &Topology,
        mode: PushMode<'_>,
    ) -> Result<Applied, NodeError>;

    /// Replaces the topology of the node `id`, whatever its version. Without a permit, a replica is held.
    async fn replace_topology(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        topology: &Topology,
        permit: Option<&Permit>,
    ) -> Result<(), NodeError>;

    /// An upper bound on the writes that a master has accepted since it restarted and forgot its topology. The default
    /// is 0, because in cluster mode a node without a topology refuses writes.
    async fn taken_outside(&self, _: &NodeAccess, _: &Probe) -> u64 {
        0
    }

    /// Sends a cluster topology to a node. Only this gives a node a new topology version while it stays in its cluster.
    /// A node that becomes a replica resumes replication from its own sequence number. So that number is checked first,
    /// to detect writes that the new master lacks. A master accepts writes until the topology applies, so the check is
    /// repeated in the pipeline that sends the topology.
    async fn push_topology(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        topology: &Topology,
        mode: PushMode<'_>,
    ) -> Result<Pushed, NodeError> {
        let before = self.probe(node).await?;
        self.push_probed(node, id, topology, mode, before).await
    }

    /// [`Clusterx::push_topology`] for a node that was just probed.
    async fn push_probed(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        topology: &Topology,
        mode: PushMode<'_>,
        before: Probe,
    ) -> Result<Pushed, NodeError> {
        let history = topology.histories.iter().find(|history| history.id == *id);
        let (limit, is_last_copy) = match history {
            Some(history) => match self
                .would_lose_by_following(node, history, topology, &before)
                .await
            {
                Some(true) => (history.limit(&before), true),
                known => (self.shared_by(node, history, topology, &before).await, known.is_none()),
            },
            None => (None, false),
        };
        let is_recorded = history.is_some_and(|history| history.is_recorded);
        if let Some(strayed) = beyond(limit, before.sequence).filter(|_| !is_recorded) {
            return Ok(Pushed::Strayed(strayed));
        }
        let mode = mode.held_if(before.is_held || is_last_copy);
        let applied = self.set_nodes(node, id, topology, mode).await;
        let after = match applied {
            // The request failed, but the node may have applied the topology and only its reply was lost. Probe the
            // node to find out. This is the last chance to detect writes that the node accepted just before it became a
            // replica.
            Err(error @ NodeError::Unreachable(_)) if limit.is_some() => {
                let now = timeout(COMPARE, self.probe(node)).await.ok().and_then(Result::ok);
                let now = now
                    .filter(|it| it.role == Role::Slave && id_at(it, topology).is_ok())
                    .ok_or(error)?;
                Applied { was_replica: true, is_linked: false, sequence: now.sequence }
            }
            after => after?,
        };
        // If the node already replicates from its new master, its sequence number may have grown through that
        // replication. So compare the two logs to find out whether the node has writes that the master lacks.
        if let Some(from) =
            limit.filter(|it| after.is_linked && !is_recorded && after.sequence > *it)
            && let Some(LogComparison::Diverged { missing, .. }) =
                self.compare_with_master(node, id, topology, from, COMPARE).await
        {
            return Ok(Pushed::Strayed(StrayWrites {
                writes: missing,
                sequence: after.sequence,
                has_topology: true,
            }));
        }
        // Decide whether to check again if the node has writes that its new master lacks. Such writes may already be
        // recorded as lost. In that case, check again only if the node was a master. A replica accepts no new writes
        // from clients.
        let limit =
            limit.filter(|_| !after.is_linked && (!is_recorded || before.role == Role::Master));
        // Writes that a replica has beyond the last failover are not necessarily lost: they may be the new master's
        // writes, relayed by the old master after it became a replica itself. So compare the replica's log with the new
        // master's before reporting a loss.
        let is_relayed = async |from| {
            (before.role == Role::Slave || after.was_replica)
                && self.compare_with_master(node, id, topology, from, COMPARE_AFTERWARDS).await
                    == Some(LogComparison::Contained)
        };
        if let Some(strayed) = beyond(limit, after.sequence)
            && !is_relayed(after.sequence - strayed.writes).await
        {
            return Ok(Pushed::Strayed(StrayWrites { has_topology: true, ..strayed }));
        }
        let had_it = before.cluster_state == ClusterState::At(topology.version) && !mode.force;
        Ok(if had_it && before.id.as_ref() == Some(id) {
            Pushed::Unchanged
        } else {
            Pushed::Changed
        })
    }

    /// Whether the node's future master has lost data since its promotion. Returns `None` (unknown) if that master's
    /// process has ended. Also returns `None` if that master does not answer while the node is itself a master. Only
    /// `Some(false)` lets the node connect before the controller has checked the master.
    async fn would_lose_by_following(
        &self,
        node: &NodeAccess,
        history: &ReplicaHistory,
        topology: &Topology,
        probe: &Probe,
    ) -> Option<bool> {
        let had = history
            .limit(probe)
            .unwrap_or(0)
            .min(probe.sequence)
            .min(history.forks.taken_over_at());
        let Some(master) = topology.master_of(&history.id).filter(|_| had > 1) else {
            return Some(false);
        };
        match timeout(COMPARE, self.probe(&node.to(&master.addr))).await {
            Err(_) | Ok(Err(_)) if probe.role == Role::Master => None,
            Ok(Err(_)) if self.has_ended(&master.addr).await => None,
            theirs => Some(theirs.is_ok_and(|it| it.is_ok_and(|it| it.sequence < had))),
        }
    }

    /// For a node that is about to become a replica: the last sequence number up to which its writes match its shard's.
    /// Any later writes exist only on this node. `None` if all its writes count as matching.
    async fn shared_by(
        &self,
        node: &NodeAccess,
        history: &ReplicaHistory,
        topology: &Topology,
        probe: &Probe,
    ) -> Option<u64> {
        let (mut limit, mut taken) = (history.limit(probe)?, 0);
        if history.is_in_doubt(probe, limit) {
            let from = limit.min(probe.sequence);
            // Allow more time for the log comparison with the master if a possible loss of this node's writes is
            // already recorded. The node accepts no writes by then. This is also the last chance to correct the number
            // of lost writes.
            let within = if history.is_recorded { COMPARE_AFTERWARDS } else { COMPARE };
            let compared =
                self.compare_with_master(node, &history.id, topology, from, within).await;
            limit = refine(limit, probe, compared);
            if !compared.is_some_and(LogComparison::is_exact) {
                taken = self.taken_outside(node, probe).await;
            }
        }
        // The node's writes can match its shard's only up to the sequence number `limit`. If the node is still a
        // master, cap `limit` at its current sequence number. Any write that it accepts after this probe exists only on
        // this node. That holds even if the shard has already reached a higher number.
        if probe.role == Role::Master {
            limit = limit.min(probe.sequence.saturating_sub(taken));
        }
        Some(limit)
    }

    /// Compares the log of a node with that of its master in `topology`; none if that fails or takes too long.
    async fn compare_with_master(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        topology: &Topology,
        from: u64,
        within: Duration,
    ) -> Option<LogComparison> {
        let master = node.to(&topology.master_of(id)?.addr);
        timeout(within, self.compare(&master, node, from)).await.ok()?.ok()?
    }

    /// [`EngineCommands::hold`]: a replica gets its own topology again, in which it follows no real master.
    async fn hold_replica(&self, node: &NodeAccess) -> Result<(), NodeError> {
        let probe = self.probe(node).await?;
        if probe.is_held || probe.role == Role::Master {
            return Ok(());
        }
        match (&probe.id, self.topology(node).await?) {
            (Some(id), Some(topology)) => self.replace_topology(node, id, &topology, None).await,
            _ => Ok(()),
        }
    }

    /// [`EngineCommands::release`]: a held replica gets the topology that names its master.
    async fn release_replica(&self, permit: &Permit, topology: &Topology) -> Result<(), NodeError> {
        let node = permit.server();
        let probe = self.probe(node).await?;
        if !probe.is_held {
            return Ok(());
        }
        let id = id_at(&probe, topology)?;
        self.replace_topology(node, id, topology, Some(permit)).await
    }

    /// [`EngineCommands::fence`]: a master gets its own topology again, in which one of its replicas owns its slots.
    async fn fence_master(&self, node: &NodeAccess) -> Result<(), NodeError> {
        let (Some(id), Some(mut topology)) =
            (self.probe(node).await?.id, self.topology(node).await?)
        else {
            return Ok(());
        };
        let mut members = topology.members.iter();
        let Some(heir) = members.find(|it| it.master.as_ref() == Some(&id)).cloned() else {
            return Ok(());
        };
        topology.hand_over(&id, &heir.id);
        self.replace_topology(node, &id, &topology, None).await
    }
}

/// The id of a probed node, or an error unless the node has applied the same topology version as `topology`.
pub(crate) fn id_at<'a>(probe: &'a Probe, topology: &Topology) -> Result<&'a NodeId, NodeError> {
    let has_topology = probe.cluster_state == ClusterState::At(topology.version);
    let id = probe.id.as_ref().filter(|_| has_topology);
    id.ok_or_else(|| {
        NodeError::Refused(message!("node-it-has-another-topology", "it has another topology"))
    })
}

#[cfg(test)]
mod tests;
