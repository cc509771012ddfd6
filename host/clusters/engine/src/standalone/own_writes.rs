//! Counts the writes that a master loses as it becomes a replica.

use redis::{Value, from_redis_value};

use super::Standalone;
use crate::engine::Engine;
use crate::info::command_calls;
use crate::link::command;
use crate::node::{ClusterState, Lineage, NodeAccess, NodeError, SHORTEST_WRITE};
use crate::topology::{ReplicaHistory, Role, StrayWrites, Topology};

impl Standalone {
    /// An upper bound on the number of writes that this Redis or Valkey master has accepted and that the rest of its
    /// shard lacks.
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
                // Estimate the lost writes from the replication offset only if this master has had a replica since it
                // started. Otherwise its offset does not show which writes were replicated.
                Some(shared) => {
                    (since_start.was_followed && history.shared_up_to.is_none()).then_some(shared)
                }
                // The node acts as a master, although its up-to-date topology makes it a replica. So someone other than
                // Portolan has promoted it. Count its writes from the replication offset of that promotion.
                None => probe.lineage.as_ref().and_then(|it| Some(it.parent.as_ref()?.1)),
            },
            _ => None,
        };
        let calls = since_start.writes;
        // The new master may have some of this node's writes, which are then not lost. Its replication history shows
        // that. Fetch the history only if this case is possible, because the master may not answer.
        let was_replica = probe.lineage.as_ref().is_some_and(|it| it.parent.is_some());
        let master = topology
            .master_of(&history.id)
            .filter(|_| calls > 0 && (was_replica || shared.is_some()));
        let master = self.lineage_at(master.map(|it| node.to(&it.addr))).await;
        let both = master.as_ref().zip(probe.lineage.as_ref());
        // The node may have been promoted while it was a replica of the current master. If so, count its own writes
        // from the replication offset of that promotion. This happens when the promotion command waits in a stalled
        // replica's socket, and runs only after the failover was cancelled.
        let left_master_at = both.and_then(|(master, own)| own.fork_from(master));
        let writes = match left_master_at.or(shared).filter(|shared| *shared <= probe.sequence) {
            Some(shared) => {
                // The new master may have received more writes between the failover decision and its promotion. Do not
                // count those as lost.
                let shared =
                    shared.max(both.map_or(0, |(master, own)| master.continues_up_to(own)));
                calls.min(probe.written().saturating_sub(shared) / SHORTEST_WRITE)
            }
            None => calls,
        };
        Ok((writes > 0).then_some(StrayWrites {
            writes,
            // `sequence` has to grow with every write. The replication offset of a master without replicas does not, so
            // add the number of executed write commands.
            sequence: probe.sequence + calls,
            has_topology: false,
        }))
    }

    async fn lineage_at(&self, node: Option<NodeAccess>) -> Option<Lineage> {
        self.read_state(&node?).await.ok()?.lineage
    }

    /// How many write commands a Kvrocks process has executed.
    pub(super) async fn kvrocks_writes(&self, node: &NodeAccess) -> Result<u64, NodeError> {
        let links = self.links();
        let info: String = links.ask(node, &command(&["INFO", "commandstats"])).await?;
        let described: Vec<Value> = links.ask(node, &command(&["COMMAND"])).await?;
        let writing = Vec::from_iter(described.into_iter().filter_map(name_if_writing));
        Ok(command_calls(&info, |name| name != "function" && writing.iter().any(|it| it == name)))
    }
}

/// The name in an entry of `COMMAND`, if the entry has the flag `write`. An entry begins with the name, the arity and
/// the flags.
fn name_if_writing(entry: Value) -> Option<String> {
    let mut fields = entry.into_sequence().ok()?.into_iter();
    let name = from_redis_value(fields.next()?).ok()?;
    let flags: Vec<String> = from_redis_value(fields.nth(1)?).ok()?;
    flags.iter().any(|it| it == "write").then_some(name)
}
