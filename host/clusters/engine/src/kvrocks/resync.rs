//! Makes a replica copy all of its master's data again.
//!
//! Kvrocks has no command to force a full copy, and `FLUSHALL` does not reset the sequence number. But a replica gets a
//! full copy if its sequence number is higher than its master's. So the replica briefly becomes a master without slots,
//! and writes filler entries to its log until it is well ahead. It keeps its data until the copy has arrived.

use portolan_types::message;
use redis::Cmd;

use super::Kvrocks;
use super::text::lines;
use crate::engine::Engine;
use crate::node::{ClusterState, NodeAccess, NodeError};
use crate::permit::Permit;
use crate::topology::{Role, Topology};

/// A Kvrocks replica copies all data again if its sequence number is ahead of its master's. To force that, this many
/// no-op writes are added to the replica's log. The number exceeds the writes that a master accepts while the replica
/// connects.
const LEAD: u32 = 100_000;
/// The most batches of filler writes to add to a Kvrocks replica's log. They push its sequence number past its
/// master's, which forces a full copy.
const BATCHES: usize = 50;
/// Part of the error for a command that a release does not have.
const NO_COMMAND: &str = "unknown command";

impl Kvrocks {
    /// Forces a full resynchronisation of a Kvrocks replica. To do so, it adds dummy writes to the replica's log until
    /// that log is ahead of the master's. Returns the sequence number of the last dummy write.
    pub(super) async fn force_full_sync(
        &self,
        permit: &Permit,
        master: &NodeAccess,
        topology: &Topology,
    ) -> Result<u64, NodeError> {
        let replica = permit.server();
        let probe = self.probe(replica).await?;
        let mut apart = topology.clone();
        let mut members = apart.members.iter_mut();
        let me = members.find(|member| Some(&member.id) == probe.id.as_ref());
        let has_topology = probe.cluster_state == ClusterState::At(topology.version);
        let Some(me) = me.filter(|me| has_topology && me.role == Role::Slave) else {
            return Err(NodeError::Refused(message!(
                "node-it-has-another-topology",
                "it has another topology"
            )));
        };
        (me.role, me.master) = (Role::Master, None);
        self.force_nodes(replica, &lines(&apart), topology.version).await?;
        let mark = self.overtake(replica, master).await;
        self.force_nodes(replica, &lines(topology), topology.version).await?;
        mark
    }

    pub(crate) async fn overtake(
        &self,
        replica: &NodeAccess,
        master: &NodeAccess,
    ) -> Result<u64, NodeError> {
        for _ in 0..BATCHES {
            self.pad(replica, LEAD).await?;
            // End the padding of the replica's log with a batch of just one no-op write. That last batch should be
            // small, because it is read repeatedly to see whether a full resync has replaced the log.
            self.pad(replica, 1).await?;
            let ours = self.sequence(replica).await?;
            if ours >= self.sequence(master).await? + u64::from(LEAD / 2) {
                return Ok(ours);
            }
        }
        Err(NodeError::Refused(message!(
            "node-too-far-behind-master",
            "it is too far behind its master"
        )))
    }

    /// Raises a node's sequence number by `writes` without changing its data. Each write deletes the empty key of
    /// RocksDB's default column family, which Kvrocks never uses. Such a record is two zero bytes: its type, and the
    /// length of its key.
    async fn pad(&self, node: &NodeAccess, writes: u32) -> Result<(), NodeError> {
        let mut batch = vec![0; 12 + 2 * writes as usize];
        batch[8..12].copy_from_slice(&writes.to_le_bytes());
        let mut apply = Cmd::new();
        apply.arg("APPLYBATCH").arg(batch);
        self.links.ask::<redis::Value>(node, &apply).await.map(drop)
    }

    /// Whether a replica has completed a forced full resync. Before the resync, a no-op write was put into its log at
    /// the sequence number `mark`. A full resync replaces the log, so that write is then gone.
    pub(super) async fn has_lost_padding(
        &self,
        replica: &NodeAccess,
        mark: u64,
    ) -> Result<bool, NodeError> {
        if self.sequence(replica).await? < mark {
            return Ok(true);
        }
        match self.batches(replica, mark, "1").await {
            Ok(log) => Ok(!log.iter().any(|it| it.covers(mark) && it.records == "0000")),
            Err(NodeError::Refused(reason)) => Ok(!reason.contains(NO_COMMAND)),
            Err(error) => Err(error),
        }
    }
}
