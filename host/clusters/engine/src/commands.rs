//! The part of the port that changes nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;

use crate::disk::DiskRoom;
use crate::engine::Engine;
use crate::failover::RoleSwitch;
use crate::migration::{Migration, Started, Stopped, Transfer};
use crate::names::NodeId;
use crate::node::{NodeAccess, NodeError};
use crate::standing::StandingConnection;
use crate::topology::{Pushed, Topology};

/// The operations that change a server. An engine does not judge whether it may: its caller does, in one place.
#[async_trait]
pub trait EngineCommands: Engine {
    /// Keeps a replica from connecting to its master, which may return with less data than the replica has. The
    /// hold outlasts pushes, and ends with [`EngineCommands::release`] or when the node becomes a master. Idempotent.
    async fn hold(&self, node: &NodeAccess) -> Result<(), NodeError>;

    /// Keeps a master from taking writes until it gets the next version of the topology.
    async fn fence(&self, _: &NodeAccess) -> Result<(), NodeError> {
        Ok(())
    }

    /// Sets whether a replica stays out of the elections that nodes hold among themselves, until it restarts.
    async fn bar(&self, _: &NodeAccess, _is_barred: bool) -> Result<(), NodeError> {
        Ok(())
    }

    /// Pauses the master `id` for a while if its process is no longer `process`, even while it loads its data. The next push
    /// ends the pause. A server without the node's tag is [`NodeError::Stranger`], unless the access names its process.
    async fn fence_restarted(
        &self,
        _: &NodeAccess,
        _id: &NodeId,
        _process: Option<&str>,
    ) -> Result<(), NodeError> {
        Ok(())
    }

    /// Sets whether a master whose probe has a lineage lets replicas wait for their full copy. That protects those which
    /// could not be held because they were down. Idempotent.
    async fn withhold(&self, _: &NodeAccess, _withholds: bool) -> Result<(), NodeError> {
        Ok(())
    }

    /// Lets a held replica follow its master again. It must have this topology already. Idempotent.
    async fn release(&self, node: &NodeAccess, topology: &Topology) -> Result<(), NodeError>;

    /// Makes a replica that has this topology replace its data with a full copy of its master's. Returns a mark
    /// for [`Engine::has_resynced`].
    async fn resync(
        &self,
        _replica: &NodeAccess,
        _master: &NodeAccess,
        _: &Topology,
    ) -> Result<u64, NodeError> {
        Ok(0)
    }

    /// Makes a replica the master without its master's consent, if its kind of server would ask for that.
    async fn take_over(&self, _: &NodeAccess, _: &Topology) -> Result<(), NodeError> {
        Ok(())
    }

    /// Has a replica take over from its master without a loss, if their kind of server needs no topology for that.
    /// It may be called for many shards of a cluster at once, but for none that takes part in a migration.
    async fn switch_roles(&self, _replica: &NodeAccess, _master: &NodeAccess) -> RoleSwitch {
        RoleSwitch::default()
    }

    /// Changes [`Engine::persists_topology`] until the node restarts.
    async fn persist_topology(&self, _: &NodeAccess, _persist: bool) -> Result<(), NodeError> {
        Ok(())
    }

    /// Makes a node apply a topology, in which it has the id `id`. A node that knows better (a higher
    /// version, or slots that were assigned outside Portolan) refuses, unless `force` is set. A node with
    /// writes that its shard does not have gets no topology, forced or not, until those writes are noted: see
    /// [`StrayWrites`](crate::StrayWrites).
    async fn push(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        topology: &Topology,
        force: bool,
    ) -> Result<Pushed, NodeError>;

    /// Asks the source to send the keys of slots to the target. Idempotent.
    async fn migrate(&self, transfer: &Transfer) -> Result<Started, NodeError>;

    /// The state of the source's last migration; none if there was none since it started. For servers that do
    /// not move keys on their own, this call moves some of them.
    async fn poll_migration(&self, transfer: &Transfer) -> Result<Option<Migration>, NodeError>;

    /// Has both ends of a slot that is half moved know one another again, after its source was replaced. Returns how
    /// many keys that had moved were written anew at the source meanwhile. The moved ones keep their names, and the
    /// others get a hash tag and [`CONFLICT_PREFIX`](crate::CONFLICT_PREFIX) before theirs.
    async fn reopen(&self, _: &Transfer) -> Result<u64, NodeError> {
        Ok(0)
    }

    /// Ends an import that is [`Arrival::Open`] at the target.
    async fn abort_import(&self, _: &Transfer) -> Result<(), NodeError> {
        Ok(())
    }

    /// Stops a migration. Slots that already have the new owner stay there.
    async fn stop(&self, transfer: &Transfer) -> Result<Stopped, NodeError>;

    /// Pauses a node's writes for a time, or until [`EngineCommands::resume`].
    async fn pause(&self, node: &NodeAccess, time: Duration) -> Result<(), NodeError>;

    /// Resumes a node's writes.
    async fn resume(&self, node: &NodeAccess) -> Result<(), NodeError>;

    /// Makes a node forget its cluster. A master keeps its data.
    async fn reset(&self, node: &NodeAccess) -> Result<(), NodeError>;

    /// Releases a node that was taken out of a cluster, whose other nodes are `rest`. From then on it follows
    /// no master and serves no slots.
    async fn detach(&self, node: &NodeAccess, _: &NodeId, _: &Topology) -> Result<(), NodeError> {
        self.reset(node).await
    }

    /// Closes those half-moved slots of a transfer of which the target has no key.
    async fn close_untouched(&self, _: &Transfer) -> Result<(), NodeError> {
        Ok(())
    }

    /// Opens the connection on which a master can be fenced while it does not answer. None if the engine has no such fence.
    async fn stand_by(&self, _: &NodeAccess) -> Result<Option<StandingConnection>, NodeError> {
        Ok(None)
    }

    /// Gives settings the values that [`Engine::original_settings`] has returned.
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

    /// Finds out whether the disk of a replica has room. A small Redis or Valkey writes its next snapshot early for that.
    async fn try_disk(&self, _: &NodeAccess) -> Result<DiskRoom, NodeError> {
        Ok(DiskRoom::Unknown)
    }
}
