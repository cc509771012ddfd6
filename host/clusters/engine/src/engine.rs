//! The `Engine` trait: the operations that read nodes.

use std::collections::BTreeMap;

use async_trait::async_trait;
use portolan_types::{Message, message};

use crate::capacity::Capacity;
use crate::contents::{Contents, Depth, Emptied, Ttl};
use crate::failover::FailoverSettings;
use crate::figures::NodeFigures;
use crate::forks::LogComparison;
use crate::key_comparison::KeyComparison;
use crate::link;
use crate::migration::{Choice, StepTerms, Transfer};
use crate::names::{NodeAddr, NodeId};
use crate::node::{
    Inspection, NodeAccess, NodeError, Peer, Probe, SinceStart, SlotStatistics, Statistics,
};
use crate::profile::Profile;
use crate::slots::{SlotRange, SlotSet};
use crate::storage::Durability;
use crate::topology::Topology;

/// The read-only operations on one kind of database server. [`EngineCommands`](crate::EngineCommands) has the
/// operations that change a server.
#[async_trait]
pub trait Engine: Send + Sync {
    /// Checks whether a node is a server of this kind, and whether it can join a cluster.
    async fn inspect(&self, node: &NodeAccess) -> Result<Inspection, NodeError>;

    /// Reads the current state of a node.
    async fn probe(&self, node: &NodeAccess) -> Result<Probe, NodeError>;

    /// Identifies a server that is still loading its data. Returns its process identifier if the server can already
    /// show that it is the node `id`.
    async fn identify_loading(
        &self,
        _: &NodeAccess,
        _id: &NodeId,
    ) -> Result<Option<String>, NodeError> {
        Ok(None)
    }

    /// Reads what a node keeps through a restart, and the mark in its data.
    async fn durability(&self, _: &NodeAccess) -> Result<Durability, NodeError> {
        Ok(Durability::default())
    }

    /// Whether two nodes have the same replication history, judged by comparing the ends of their write-ahead logs.
    /// `None` if the logs do not tell.
    async fn logs_agree(
        &self,
        candidate: &NodeAccess,
        witness: &NodeAccess,
    ) -> Result<Option<bool>, NodeError> {
        let (ours, theirs) = (self.probe(candidate).await?, self.probe(witness).await?);
        // Start the comparison 16 sequence numbers before the end of the shorter log, so that it covers entries that
        // both nodes can have. A node may have written its very last entries itself, at startup.
        let from = ours.sequence.min(theirs.sequence).saturating_sub(16).max(1);
        let compared = self.compare(witness, candidate, from);
        Ok(compared.await?.map(LogComparison::is_exact))
    }

    /// A digest of the write with this sequence number, for servers whose histories have no ids. None if the log of the
    /// node does not have that write.
    async fn digest_at(&self, _: &NodeAccess, _sequence: u64) -> Result<Option<String>, NodeError> {
        Ok(None)
    }

    /// Reads the values that the operator gave the named settings at a node. Settings that the node does not show, and
    /// values that Portolan wrote, are left out. `may_be_replaced` says that Portolan may have overwritten the
    /// `min-replicas-*` settings. They then count as Portolan's if `min-replicas-max-lag` has the value that Portolan
    /// sets.
    async fn original_settings(
        &self,
        _: &NodeAccess,
        _names: &[&str],
        _may_be_replaced: bool,
    ) -> Result<BTreeMap<String, String>, NodeError> {
        Ok(BTreeMap::new())
    }

    /// The code of each function library that a node has loaded, by library name. Empty if the node does not list its
    /// libraries.
    async fn functions(&self, _: &NodeAccess) -> Result<BTreeMap<String, String>, NodeError> {
        Ok(BTreeMap::new())
    }

    /// Whether a node may still be busy moving keys: this process told it to send or receive keys, and the time allowed
    /// for their size has not run out.
    fn is_moving_keys(&self, _: &NodeAddr) -> bool {
        false
    }

    /// Whether nothing listens at an address: the server has ended. A busy one still accepts connections.
    async fn has_ended(&self, addr: &NodeAddr) -> bool {
        link::has_ended(addr).await
    }

    /// Whether connecting to an address fails or times out. A server that is merely busy still accepts connections.
    async fn is_silent(&self, addr: &NodeAddr) -> bool {
        link::is_silent(addr).await
    }

    /// Whether a node answers on a new connection. After packet loss, a new connection gets an answer sooner than an
    /// open one.
    async fn answers_anew(&self, node: &NodeAccess) -> bool {
        link::answers_anew(node).await
    }

    /// Returns when a node closes an idle connection, as it does when its process ends.
    async fn wait_for_close(&self, node: &NodeAccess) {
        link::wait_for_close(node).await;
    }

    /// Warnings about the settings of a node that risk data loss. Each is worded as the end of a sentence about the
    /// node.
    async fn risks(&self, _: &NodeAccess) -> Result<Vec<Message>, NodeError> {
        Ok(vec![])
    }

    /// Checks that a master can be fenced (kept from taking writes). Fails with [`NodeError::Unsupported`] if it
    /// cannot.
    async fn check_fence(&self, _: &NodeAccess) -> Result<(), NodeError> {
        Ok(())
    }

    /// Reads two restrictions from a node's settings. The first keeps the node from connecting to a master. The second
    /// delays full copies to its replicas. A probe shows them only while they have an effect, but this call always
    /// does. Only for Redis and Valkey.
    async fn dormant_restraints(&self, _: &NodeAccess) -> Result<(bool, bool), NodeError> {
        Ok((false, false))
    }

    /// Reads how many write commands, Pub/Sub messages and expired keys a node has counted since its process started.
    /// Only for Redis and Valkey.
    async fn since_start(&self, _: &NodeAccess) -> Result<SinceStart, NodeError> {
        Ok(SinceStart::default())
    }

    /// Looks up a replica's keys at its master, and counts how many are equal, different or absent there. Stops at the
    /// deadline, and goes on from where an `earlier` comparison of the same two processes has stopped. Only for Redis and Valkey.
    async fn compare_keys(
        &self,
        _master: &NodeAccess,
        _replica: &NodeAccess,
        _earlier: Option<KeyComparison>,
        _deadline: tokio::time::Instant,
    ) -> KeyComparison {
        KeyComparison::default()
    }

    /// Checks on a new connection that a node accepts all commands that a failover needs. If not,
    /// [`NodeError::Unsupported`] says what to change. Returns the credentials that the node would use to replicate
    /// from a master, if it reveals them.
    async fn rehearse(&self, _: &NodeAccess) -> Result<Option<NodeAccess>, NodeError> {
        Ok(None)
    }

    /// Checks that a node would let a replica with this login follow it.
    async fn admits_replica(&self, _: &NodeAccess, _login: &NodeAccess) -> Result<(), NodeError> {
        Ok(())
    }

    /// Reads a node's configuration: its settings, users, modules and commands.
    async fn profile(&self, _: &NodeAccess) -> Result<Profile, NodeError> {
        Err(NodeError::Unsupported(message!(
            "node-not-show-settings",
            "does not show its settings"
        )))
    }

    /// Compares the write-ahead logs of a replica and its master, starting near the sequence number `from`, to find out
    /// whether the master has all of the replica's writes. `None` if the logs do not tell.
    async fn compare(
        &self,
        _master: &NodeAccess,
        _replica: &NodeAccess,
        _from: u64,
    ) -> Result<Option<LogComparison>, NodeError> {
        Ok(None)
    }

    /// Whether the full copy from the master that [`EngineCommands::resync`] requested has replaced the replica's data.
    async fn has_resynced(&self, _replica: &NodeAccess, _mark: u64) -> Result<bool, NodeError> {
        Ok(true)
    }

    /// Reads the settings that matter in a failover. Those that the node does not show count as not set.
    async fn failover_settings(&self, _: &NodeAccess) -> Result<FailoverSettings, NodeError> {
        Ok(FailoverSettings::default())
    }

    /// Whether a node keeps its topology on disk, and so still has it after a restart. The state of its migrations is
    /// lost in any case.
    async fn persists_topology(&self, _: &NodeAccess) -> Result<bool, NodeError> {
        Ok(false)
    }

    /// Those of `slots` in which a Redis or Valkey node has keys of its first database, each with their number.
    async fn keys_by_slot(
        &self,
        _: &NodeAccess,
        _slots: &SlotSet,
    ) -> Result<Vec<(u16, u64)>, NodeError> {
        Ok(vec![])
    }

    /// What a node reports about itself and the other nodes. Empty for servers that do not watch one another.
    async fn peers(&self, _: &NodeAccess) -> Result<Vec<Peer>, NodeError> {
        Ok(vec![])
    }

    /// The topology that a node knows; none if it belongs to no cluster.
    async fn topology(&self, node: &NodeAccess) -> Result<Option<Topology>, NodeError>;

    /// Detects a master that still refuses writes to some of `slots`, because it once migrated them away and has since
    /// got them back. Returns the slot range of that migration, or `None` if the master accepts writes. Only for Kvrocks.
    async fn write_forbidden_slots(
        &self,
        _: &NodeAccess,
        _slots: &SlotSet,
    ) -> Result<Option<SlotRange>, NodeError> {
        Err(NodeError::no_migrations())
    }

    /// How much a node holds, and its limits.
    async fn capacity(&self, _: &NodeAccess) -> Result<Capacity, NodeError> {
        Ok(Capacity::default())
    }

    /// Measures the keys that a master has in some slots, without changing them or their time of last use.
    async fn contents(
        &self,
        _: &NodeAccess,
        _: SlotRange,
        _: Depth,
    ) -> Result<Contents, NodeError> {
        Err(NodeError::no_migrations())
    }

    /// Chooses the method by which the slots of a transfer may move.
    async fn choose(&self, _: &Transfer, _: StepTerms) -> Result<Choice, NodeError> {
        Err(NodeError::no_migrations())
    }

    /// The TTL of each of these keys. Only for Kvrocks.
    async fn ttls(&self, _: &NodeAccess, _keys: &[Vec<u8>]) -> Result<Vec<Ttl>, NodeError> {
        Err(NodeError::no_migrations())
    }

    /// Compares the length of each of these keys with its elements. Only for Kvrocks.
    async fn count_emptied(&self, _: &NodeAccess, _keys: &[Vec<u8>]) -> Result<Emptied, NodeError> {
        Err(NodeError::no_migrations())
    }

    /// The blocking command of each client that might wait for ever if its key left this node, and that
    /// [`EngineCommands::free_clients`](crate::EngineCommands::free_clients) might not free.
    async fn waiting_clients(&self, _: &NodeAccess) -> Result<Vec<String>, NodeError> {
        Ok(vec![])
    }

    /// The load of a node as a whole.
    async fn statistics(&self, node: &NodeAccess) -> Result<Statistics, NodeError>;

    /// What a master counts for each of its slots, in their order. Empty if this kind of server counts nothing.
    async fn slot_statistics(&self, _: &NodeAccess) -> Result<Vec<SlotStatistics>, NodeError> {
        Ok(vec![])
    }

    /// Reads a node's own statistics, such as memory, keys and clients, for display.
    async fn figures(&self, _: &NodeAccess) -> Result<NodeFigures, NodeError> {
        Ok(NodeFigures::default())
    }

    /// Whether a node compares its replication history with its master's when it starts to replicate. If both nodes do
    /// so, the replica drops the writes that only it has. Otherwise the replica keeps those writes. It then misses the
    /// master's writes with the same sequence numbers.
    async fn compares_histories(&self, node: &NodeAccess) -> Result<bool, NodeError>;
}
