//! Counts the writes that a Redis or Valkey master loses as it becomes a replica.

use super::Standalone;
use crate::engine::Engine;
use crate::node::{ClusterState, NodeAccess, NodeError, Probe, SHORTEST_WRITE};
use crate::topology::{ReplicaHistory, Role, StrayWrites, Topology};

impl Standalone {
    /// How many writes a master has taken that its shard does not have, at most.
    pub(super) async fn own_writes(
        &self,
        node: &NodeAccess,
        history: &ReplicaHistory,
        topology: &Topology,
    ) -> Result<Option<StrayWrites>, NodeError> {
        let probe = self.read_state(node).await?;
        let is_new =
            history.synced_at == 0 && probe.lineage.as_ref().is_some_and(|it| it.keys == 0);
        if is_new || probe.role == Role::Slave {
            return Ok(None);
        }
        let since_start = self.since_start(node).await?;
        let shared = match probe.cluster_state {
            ClusterState::At(version) => match history.forks.shared_since(version) {
                // The offset of a process that no replica has followed says nothing about the shard's history.
                Some(shared) => Some(shared)
                    .filter(|_| since_start.was_followed && history.shared_up_to.is_none()),
                // It knew that it was a replica, and somebody else has promoted it.
                None => probe
                    .lineage
                    .as_ref()
                    .and_then(|it| Some(it.parent.as_ref()?.1)),
            },
            _ => None,
        };
        let calls = since_start.writes;
        let writes = match shared.filter(|shared| *shared <= probe.sequence) {
            Some(shared) => {
                let successor = topology.master_of(&history.id).map(|it| node.to(&it.addr));
                let shared = shared.max(self.passed_on(&probe, successor).await.unwrap_or(0));
                calls.min(probe.written().saturating_sub(shared) / SHORTEST_WRITE)
            }
            None => calls,
        };
        Ok((writes > 0).then_some(StrayWrites {
            writes,
            // Without replicas, the offset stands still.
            sequence: probe.sequence + calls,
            has_topology: false,
        }))
    }

    /// How much of a former master's history its successor has. That may have caught up between the decision and its
    /// takeover.
    async fn passed_on(&self, former: &Probe, successor: Option<NodeAccess>) -> Option<u64> {
        let successor = self.read_state(&successor?).await.ok()?.lineage?;
        Some(successor.continues_up_to(former.lineage.as_ref()?))
    }
}
