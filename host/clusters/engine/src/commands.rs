//! The `EngineCommands` trait: the engine operations that change nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;

use crate::contents::TopKeys;
use crate::data_mark::DataMark;
use crate::disk::DiskRoom;
use crate::engine::Engine;
use crate::failover::RoleSwitch;
use crate::migration::{Carried, HiddenKeys, Method, Mover, Transfer};
use crate::names::NodeId;
use crate::node::{NodeAccess, NodeError};
use crate::permit::Permit;
use crate::slots::{SlotRange, SlotSet};
use crate::standing::StandingConnection;
use crate::topology::{PushMode, Pushed, Topology};

/// The operations that change a server. Those that can overwrite its data take a [`Permit`], which names the server.
#[async_trait]
pub trait EngineCommands: Engine {
    /// Sends a write to one of `slots` that changes no data. The error is the one that a client would get.
    async fn test_write(&self, node: &NodeAccess, slots: SlotRange) -> Result<(), NodeError>;

    /// Tells a Sentinel to begin a failover of the master that it knows as `name`. The Sentinel chooses the replica.
    async fn fail_over_by(&self, sentinel: &Permit, name: &str) -> Result<(), NodeError> {
        crate::sentinel::fail_over(sentinel.server(), name).await
    }

    /// Keeps a replica from connecting to its master, because that master may restart with less data than the replica
    /// has. This state survives topology updates, and ends with [`EngineCommands::release`] or when the node becomes a
    /// master. Idempotent.
    async fn hold(&self, node: &NodeAccess) -> Result<(), NodeError>;

    /// Stops a master from accepting writes. The block ends when the master gets the next version of the topology.
    async fn fence(&self, _: &NodeAccess) -> Result<(), NodeError> {
        Ok(())
    }

    /// Makes a master refuse writes and new replicas. The server keeps its data, and none of its settings is changed.
    /// In cluster mode, it redirects its clients to the masters of `topology`.
    async fn quarantine(&self, _: &NodeAccess, _topology: &Topology) -> Result<(), NodeError> {
        Ok(())
    }

    /// Makes a server in quarantine a master again. In cluster mode, it gets no slots back.
    async fn lift_quarantine(&self, _: &NodeAccess) -> Result<(), NodeError> {
        Ok(())
    }

    /// Writes the mark into a master's data, or removes it. A library of the user that has the mark's name stays.
    async fn mark_data(&self, _: &NodeAccess, _: Option<DataMark>) -> Result<(), NodeError> {
        Ok(())
    }

    /// Has a node of a replica set rewrite its configuration file. Fails if it has one and cannot write it.
    async fn save_settings(&self, _: &NodeAccess) -> Result<(), NodeError> {
        Ok(())
    }

    /// Sets whether a replica stays out of the failover elections that nodes hold among themselves. The setting lasts
    /// until the replica restarts.
    async fn bar(&self, _: &NodeAccess, _is_barred: bool) -> Result<(), NodeError> {
        Ok(())
    }

    /// Temporarily pauses the master `id` if it has restarted, meaning that its process differs from `process`. This
    /// works even while it loads its data. The pause ends when the node is next sent a topology. Fails with
    /// [`NodeError::Stranger`] if the server cannot be identified. Identifying it needs either the random id that
    /// Portolan stored in its settings, or a process id in `NodeAccess`.
    async fn fence_restarted(
        &self,
        _: &NodeAccess,
        _id: &NodeId,
        _process: Option<&str>,
    ) -> Result<(), NodeError> {
        Ok(())
    }

    /// Makes a master delay the full resyncs that its replicas request. This protects the data of replicas that were down,
    /// because they could not be told to stop replicating from this master. Only for Redis and Valkey. Idempotent.
    async fn withhold(&self, _: &NodeAccess) -> Result<(), NodeError> {
        Ok(())
    }

    /// Ends [`EngineCommands::withhold`].
    async fn send_copies(&self, _: &Permit) -> Result<(), NodeError> {
        Ok(())
    }

    /// Lets a replica that was kept from its master connect to it again. The replica must already have `topology`.
    /// Idempotent.
    async fn release(&self, permit: &Permit, topology: &Topology) -> Result<(), NodeError>;

    /// Makes a replica that has this topology replace its data with a full copy of its master's. Returns a value to
    /// pass to [`Engine::has_resynced`], which checks whether the copy has arrived.
    async fn resync(
        &self,
        _replica: &Permit,
        _master: &NodeAccess,
        _: &Topology,
    ) -> Result<u64, NodeError> {
        Ok(0)
    }

    /// Promotes a replica without its master's consent, on kinds of server that would otherwise ask for that consent.
    async fn take_over(&self, _replica: &Permit, _: &Topology) -> Result<(), NodeError> {
        Ok(())
    }

    /// Promotes a replica in place of its master without losing a write, on kinds of server that need no topology push
    /// for that. May be called for many shards of a cluster at once, but not for a shard that takes part in a
    /// migration.
    async fn switch_roles(&self, _replica: &Permit, _master: &NodeAccess) -> RoleSwitch {
        RoleSwitch::default()
    }

    /// Sets whether a node keeps its topology on disk (see [`Engine::persists_topology`]). The setting lasts until the
    /// node restarts.
    async fn persist_topology(&self, _: &NodeAccess, _persist: bool) -> Result<(), NodeError> {
        Ok(())
    }

    /// Makes a node apply a topology. `id` is the node's id in it. Unless `force` is set, the node refuses if it has a
    /// higher topology version, or slots assigned outside Portolan. A node may hold writes that the rest of its shard
    /// lacks. The caller must first record their loss, even with `force`: see [`StrayWrites`](crate::StrayWrites).
    async fn push(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        topology: &Topology,
        mode: PushMode<'_>,
    ) -> Result<Pushed, NodeError>;

    /// What moves slots by a method. Fails if the servers do not have that method.
    fn mover(&self, _: Method) -> Result<Box<dyn Mover + '_>, NodeError> {
        Err(NodeError::no_migrations())
    }

    /// Brings the keys of slots that were half moved key by key back to their source, for a short time. Meanwhile the
    /// target owns such a slot. Only conflicts are counted. Fails with [`NodeError::Unsupported`] where that is not safe.
    async fn take_back(
        &self,
        _: &Permit<Transfer>,
        _slots: &SlotSet,
    ) -> Result<Carried, NodeError> {
        Err(NodeError::no_migrations())
    }

    /// Takes the keys of a transfer's slots from its source, which does not own them. Its target does, and keeps its
    /// own values. Returns how many keys it has got.
    async fn settle_hidden_keys(
        &self,
        _: &Permit<Transfer>,
        _: HiddenKeys,
    ) -> Result<u64, NodeError> {
        Err(NodeError::no_migrations())
    }

    /// Ends a Kvrocks import for which the source is still connected to the target
    /// ([`Arrival::Open`](crate::Arrival::Open)). That disconnects the target's clients too.
    async fn abort_import(&self, _: &Transfer) -> Result<(), NodeError> {
        Err(NodeError::no_migrations())
    }

    /// Tells a Kvrocks source that the slots which it has just sent belong to the target, in such a way that their keys
    /// stay on its disk. Idempotent.
    async fn keep_sent_keys(&self, _: &Transfer) -> Result<(), NodeError> {
        Err(NodeError::no_migrations())
    }

    /// Makes a master send its replicas something that changes no data, so that their positions show whether they still
    /// hear from it.
    async fn prompt_replicas(&self, _: &NodeAccess) -> Result<(), NodeError> {
        Err(NodeError::no_migrations())
    }

    /// Disconnects the clients that a migration or a pause of writes has left without an answer, and returns their
    /// number. That has ended `ago`, which is at least [`STRANDED_AFTER`](crate::STRANDED_AFTER).
    async fn free_clients(&self, _: &NodeAccess, _ago: Duration) -> Result<usize, NodeError> {
        Ok(0)
    }

    /// Has a master track its keys for `time`, and returns those that took the most processor time, in microseconds.
    /// Finds none if the server cannot do that, or if somebody else's tracking or its result would be replaced.
    async fn track_hot_keys(&self, _: &NodeAccess, _time: Duration) -> Result<TopKeys, NodeError> {
        Ok(TopKeys::default())
    }

    /// Gives an empty server a new node id. The nodes of a cluster ignore the id of a removed node for a minute or more.
    async fn renew_id(&self, _: &Permit) -> Result<(), NodeError> {
        Ok(())
    }

    /// Pauses a node's writes for a time, or until [`EngineCommands::resume`].
    async fn pause(&self, node: &NodeAccess, time: Duration) -> Result<(), NodeError>;

    /// Resumes a node's writes.
    async fn resume(&self, node: &NodeAccess) -> Result<(), NodeError>;

    /// Makes a node forget its cluster. A master keeps its data.
    async fn reset(&self, permit: &Permit) -> Result<(), NodeError>;

    /// Makes a node that was taken out of a cluster follow no master and serve no slots. `rest` are the cluster's
    /// remaining nodes.
    async fn detach(&self, permit: &Permit, _: &NodeId, _: &Topology) -> Result<(), NodeError> {
        self.reset(permit).await
    }

    /// Opens a spare connection to a master and keeps it idle. If the master stalls, a command that blocks its writes
    /// can be sent over it. `None` if the engine cannot block a stalled master's writes.
    async fn stand_by(&self, _: &NodeAccess) -> Result<Option<StandingConnection>, NodeError> {
        Ok(None)
    }

    /// Restores a node's settings to the values that [`Engine::original_settings`] returned.
    async fn restore_settings(
        &self,
        _: &NodeAccess,
        _values: &BTreeMap<String, String>,
    ) -> Result<(), NodeError> {
        Ok(())
    }

    /// Loads a library of functions, from the code that [`Engine::functions`] has returned.
    async fn load_functions(&self, _: &NodeAccess, _code: &str) -> Result<(), NodeError> {
        Ok(())
    }

    /// Finds out whether the disk of a replica has room. A Redis or Valkey replica with little data is tested by
    /// writing a snapshot.
    async fn try_disk(&self, _: &NodeAccess) -> Result<DiskRoom, NodeError> {
        Ok(DiskRoom::Unknown)
    }
}
