//! Counts the writes that a Redis or Valkey master loses as it becomes a replica.

use std::collections::HashSet;

use super::Standalone;
use crate::info::{command_calls, number};
use crate::link::command;
use crate::node::{ClusterState, NodeAccess, NodeError};
use crate::topology::{ReplicaHistory, Role, StrayWrites};

/// The length of `DEL k` in the replication stream. A ping is shorter.
const SHORTEST_WRITE: u64 = 20;

impl Standalone {
    /// How many writes a master has taken that its shard does not have, at most.
    pub(super) async fn own_writes(
        &self,
        node: &NodeAccess,
        history: &ReplicaHistory,
    ) -> Result<Option<StrayWrites>, NodeError> {
        let probe = self.read_state(node).await?;
        let is_new =
            history.synced_at == 0 && probe.lineage.as_ref().is_some_and(|it| it.keys == 0);
        if is_new || probe.role == Role::Slave {
            return Ok(None);
        }
        let info: String = self.links().ask(node, &command(&["INFO", "all"])).await?;
        // Without the list, any command may have written.
        let writing = self
            .links()
            .ask::<HashSet<String>>(node, &command(&["ACL", "CAT", "write"]))
            .await
            .ok();
        let calls = command_calls(&info, |name| {
            writing.as_ref().is_none_or(|it| it.contains(name))
        });
        // The offset of a process that no replica has followed says nothing about the shard's history.
        let was_followed = ["sync_full", "sync_partial_ok"]
            .iter()
            .any(|name| number::<u64>(&info, name) > Some(0));
        let shared = match probe.cluster_state {
            ClusterState::At(version) => match history.forks.shared_since(version) {
                Some(shared) => {
                    Some(shared).filter(|_| was_followed && history.shared_up_to.is_none())
                }
                // It knew that it was a replica, and somebody else has promoted it.
                None => probe
                    .lineage
                    .and_then(|it| it.parent)
                    .map(|(_, shared)| shared),
            },
            _ => None,
        };
        let bytes = shared.and_then(|shared| probe.sequence.checked_sub(shared));
        let writes = bytes.map_or(calls, |bytes| calls.min(bytes / SHORTEST_WRITE));
        Ok((writes > 0).then_some(StrayWrites {
            writes,
            // Without replicas, the offset stands still.
            sequence: probe.sequence + calls,
            has_topology: false,
        }))
    }
}
