//! The engine for replica sets: Redis, Valkey and Kvrocks outside cluster mode.
//!
//! A server outside cluster mode knows only its master. So Portolan stores an identity and a topology version in the
//! server's settings (`mark`), and the controller can treat it like a cluster node that knows its whole topology.
//! `probe` reads a node, `session` changes it, and `own_writes` counts the writes that a former master has to give up.

mod mark;
mod own_writes;
mod probe;
mod session;

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use portolan_types::{Message, message};

pub(crate) use self::mark::KVROCKS_MARK;
pub use self::mark::{check_identity, tag_line, tagged_anew};
pub(crate) use self::probe::{FENCED, QUARANTINED};
use self::session::NodeOperation;
use crate::clusterx::{Applied, Clusterx, id_at};
use crate::commands::EngineCommands;
use crate::data_mark::DataMark;
use crate::disk::{self, DiskRoom};
use crate::engine::Engine;
use crate::failover::FailoverSettings;
use crate::figures::NodeFigures;
use crate::forks::LogComparison;
use crate::info::{keyspace, number};
use crate::key_comparison::KeyComparison;
use crate::kind::{ClusterMode, EngineKind};
use crate::kvrocks::Kvrocks;
use crate::link::{NodeConnections, command};
use crate::names::NodeId;
use crate::node::{ClusterState, Inspection, NodeAccess, NodeError, Probe, SinceStart, Statistics};
use crate::permit::Permit;
use crate::profile::Profile;
use crate::redis::Redis;
use crate::slots::SlotRange;
use crate::standing::{EarlyFence, StandingConnection};
use crate::storage::Durability;
use crate::topology::{PushMode, Pushed, Role, Topology};
use crate::{data_mark, info, key_comparison, rehearsal, risks, settings, storage};

/// The engine for replica sets. It wraps the cluster engine for the same kind of server.
pub(crate) enum Standalone {
    Kvrocks(Kvrocks),
    Redis(Redis),
}

impl Standalone {
    /// The wrapped cluster engine, for operations that do not depend on cluster mode.
    fn server(&self) -> &dyn EngineCommands {
        match self {
            Self::Kvrocks(kvrocks) => kvrocks,
            Self::Redis(redis) => redis,
        }
    }

    fn kind(&self) -> EngineKind {
        match self {
            Self::Kvrocks(_) => EngineKind::Kvrocks,
            Self::Redis(_) => EngineKind::Redis,
        }
    }

    fn links(&self) -> &NodeConnections {
        match self {
            Self::Kvrocks(kvrocks) => &kvrocks.links,
            Self::Redis(redis) => &redis.links,
        }
    }

    /// Returns a copy of the topology with only this node's replication history in it. The copy is for checking a
    /// Kvrocks node before it becomes a replica: it may have writes that its master lacks.
    async fn with_history(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        before: &Probe,
        topology: &Topology,
    ) -> Topology {
        let mut checked = topology.clone();
        // Do not check a newly added node for diverged writes if it is already replicating. It was a replica before it
        // was added, so its data came from a master.
        checked.histories.retain(|it| it.id == *id && (it.synced_at > 0 || !before.is_linked));
        if let ([history], Some(master)) = (&mut checked.histories[..], topology.master_of(id))
            && before.cluster_state == ClusterState::At(topology.version)
            && !before.is_held
            && before.follows.as_ref() != Some(&master.addr)
        {
            // Someone other than Portolan has sent the node `REPLICAOF`. Only a log comparison can tell where its
            // history diverged from the shard's.
            let theirs = self.probe(&node.to(&master.addr)).await.map_or(0, |it| it.sequence);
            history.forks.add(topology.version + 1, theirs.min(before.sequence.saturating_sub(1)));
        }
        checked
    }
}

#[async_trait]
impl Clusterx for Standalone {
    async fn set_nodes(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        topology: &Topology,
        mode: PushMode<'_>,
    ) -> Result<Applied, NodeError> {
        self.change(node, NodeOperation::Apply { id, topology, mode }).await
    }

    async fn taken_outside(&self, node: &NodeAccess, probe: &Probe) -> u64 {
        match (probe.cluster_state, probe.role) {
            // If the node does not report how many writes it has accepted, assume 0. Only its sequence number can then
            // show that it has accepted any.
            (ClusterState::Outside, Role::Master) => self.kvrocks_writes(node).await.unwrap_or(0),
            _ => 0,
        }
    }

    /// Applies a topology without force, which is enough because a standalone node accepts its current version again.
    /// An older version is still refused.
    async fn replace_topology(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        topology: &Topology,
        permit: Option<&Permit>,
    ) -> Result<(), NodeError> {
        let mode = PushMode { force: false, permit };
        self.set_nodes(node, id, topology, mode).await.map(drop)
    }
}

#[async_trait]
impl Engine for Standalone {
    async fn inspect(&self, node: &NodeAccess) -> Result<Inspection, NodeError> {
        let info: String = self.links().ask(node, &command(&["INFO"])).await?;
        probe::check_server(self.kind(), &info).map_err(NodeError::WrongServer)?;
        let is_replica = probe::master(&info).is_some_and(|it| it != probe::FENCED);
        Ok(Inspection {
            id: None,
            in_cluster: is_replica || number(&info, "connected_slaves") > Some(0),
            is_empty: match self {
                Self::Kvrocks(kvrocks) => kvrocks.is_empty(node).await?,
                Self::Redis(_) => keyspace(&info, ":keys=") == 0,
            },
        })
    }

    async fn probe(&self, node: &NodeAccess) -> Result<Probe, NodeError> {
        self.read_state(node).await
    }

    async fn identify_loading(
        &self,
        node: &NodeAccess,
        id: &NodeId,
    ) -> Result<Option<String>, NodeError> {
        let reading = probe::read_while_loading(self.kind(), self.links(), node).await?;
        let is_tagged = reading.probe.cluster_state != ClusterState::Outside;
        mark::check_identity(id, &reading.probe)?;
        Ok(info::process(&reading.info).filter(|_| is_tagged))
    }

    async fn durability(&self, node: &NodeAccess) -> Result<Durability, NodeError> {
        storage::durability(self.links(), node).await
    }

    async fn digest_at(
        &self,
        node: &NodeAccess,
        sequence: u64,
    ) -> Result<Option<String>, NodeError> {
        self.server().digest_at(node, sequence).await
    }

    async fn original_settings(
        &self,
        node: &NodeAccess,
        names: &[&str],
        may_be_replaced: bool,
    ) -> Result<BTreeMap<String, String>, NodeError> {
        settings::originals(self.links(), node, names, may_be_replaced).await
    }

    async fn risks(&self, node: &NodeAccess) -> Result<Vec<Message>, NodeError> {
        risks::find(self.kind(), ClusterMode::ReplicaSet, self.links(), node).await
    }

    async fn failover_settings(&self, node: &NodeAccess) -> Result<FailoverSettings, NodeError> {
        let mut settings = FailoverSettings::default();
        match self {
            Self::Kvrocks(_) => {
                settings.cannot_be_fenced = self.is_writable_as_replica(node).await?
            }
            Self::Redis(redis) => settings.min_replicas = redis.min_replicas(node).await?,
        }
        Ok(settings)
    }

    async fn check_fence(&self, node: &NodeAccess) -> Result<(), NodeError> {
        if self.kind() == EngineKind::Kvrocks && self.is_writable_as_replica(node).await? {
            return Err(NodeError::Unsupported(message!(
                "node-can-neither-pause-nor-refuse",
                "can neither pause nor refuse writes, because it has `slave-read-only no`"
            )));
        }
        Ok(())
    }

    async fn dormant_restraints(&self, node: &NodeAccess) -> Result<(bool, bool), NodeError> {
        self.server().dormant_restraints(node).await
    }

    async fn compare_keys(
        &self,
        master: &NodeAccess,
        replica: &NodeAccess,
        earlier: Option<KeyComparison>,
        deadline: tokio::time::Instant,
    ) -> KeyComparison {
        let replayed = self.since_start(replica);
        key_comparison::compare_keys(self.links(), (master, replica), replayed, earlier, deadline)
            .await
    }

    async fn since_start(&self, node: &NodeAccess) -> Result<SinceStart, NodeError> {
        match self {
            Self::Kvrocks(_) => Ok(SinceStart::default()),
            Self::Redis(redis) => redis.since_start(node).await,
        }
    }

    async fn rehearse(&self, node: &NodeAccess) -> Result<Option<NodeAccess>, NodeError> {
        rehearsal::run(self.kind(), ClusterMode::ReplicaSet, node).await
    }

    async fn profile(&self, node: &NodeAccess) -> Result<Profile, NodeError> {
        self.server().profile(node).await
    }

    async fn admits_replica(&self, node: &NodeAccess, login: &NodeAccess) -> Result<(), NodeError> {
        self.server().admits_replica(node, login).await
    }

    async fn compare(
        &self,
        master: &NodeAccess,
        replica: &NodeAccess,
        from: u64,
    ) -> Result<Option<LogComparison>, NodeError> {
        self.server().compare(master, replica, from).await
    }

    async fn has_resynced(&self, replica: &NodeAccess, mark: u64) -> Result<bool, NodeError> {
        self.server().has_resynced(replica, mark).await
    }

    async fn topology(&self, _: &NodeAccess) -> Result<Option<Topology>, NodeError> {
        Ok(None)
    }

    async fn statistics(&self, node: &NodeAccess) -> Result<Statistics, NodeError> {
        self.server().statistics(node).await
    }

    async fn figures(&self, node: &NodeAccess) -> Result<NodeFigures, NodeError> {
        self.server().figures(node).await
    }

    async fn compares_histories(&self, node: &NodeAccess) -> Result<bool, NodeError> {
        self.server().compares_histories(node).await
    }
}

#[async_trait]
impl EngineCommands for Standalone {
    async fn test_write(&self, node: &NodeAccess, slots: SlotRange) -> Result<(), NodeError> {
        self.server().test_write(node, slots).await
    }

    async fn try_disk(&self, node: &NodeAccess) -> Result<DiskRoom, NodeError> {
        disk::try_out(self.links(), node).await
    }

    async fn hold(&self, node: &NodeAccess) -> Result<(), NodeError> {
        if let Self::Redis(redis) = self {
            redis.hold(node).await?;
        }
        match (self, self.change(node, NodeOperation::Hold).await) {
            // Ignore a failure to disconnect a Redis replica: the invalid `masterauth` that Portolan has set is enough
            // to keep it from reconnecting to its master.
            (Self::Redis(_), _) | (_, Ok(_)) => Ok(()),
            (_, Err(error)) => Err(error),
        }
    }

    async fn fence(&self, node: &NodeAccess) -> Result<(), NodeError> {
        self.change(node, NodeOperation::Fence).await.map(drop)
    }

    async fn quarantine(&self, node: &NodeAccess, _: &Topology) -> Result<(), NodeError> {
        self.change(node, NodeOperation::Quarantine(true)).await.map(drop)
    }

    async fn lift_quarantine(&self, node: &NodeAccess) -> Result<(), NodeError> {
        self.change(node, NodeOperation::Quarantine(false)).await.map(drop)
    }

    async fn mark_data(&self, node: &NodeAccess, mark: Option<DataMark>) -> Result<(), NodeError> {
        data_mark::write(node, mark).await
    }

    async fn save_settings(&self, node: &NodeAccess) -> Result<(), NodeError> {
        self.change(node, NodeOperation::Save).await.map(drop)
    }

    async fn fence_restarted(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        process: Option<&str>,
    ) -> Result<(), NodeError> {
        match self {
            // Do not pause a restarted Kvrocks master. Any loss of writes in the restart can be detected afterwards, by
            // comparing its log with its replicas' logs.
            Self::Kvrocks(_) => Ok(()),
            Self::Redis(_) => self.pause_restarted(node, id, process).await,
        }
    }

    async fn withhold(&self, node: &NodeAccess) -> Result<(), NodeError> {
        self.server().withhold(node).await
    }

    async fn send_copies(&self, permit: &Permit) -> Result<(), NodeError> {
        self.server().send_copies(permit).await?;
        self.change(permit.server(), NodeOperation::Persist).await.map(drop)
    }

    async fn release(&self, permit: &Permit, topology: &Topology) -> Result<(), NodeError> {
        let node = permit.server();
        match self {
            Self::Kvrocks(_) => {
                let probe = self.probe(node).await?;
                if !probe.is_held {
                    return Ok(());
                }
                id_at(&probe, topology)?;
                self.replace_topology(node, member_at(node, topology)?, topology, Some(permit))
                    .await
            }
            Self::Redis(redis) => {
                redis.restore_password(node).await?;
                self.change(node, NodeOperation::Persist).await.map(drop)
            }
        }
    }

    async fn resync(
        &self,
        permit: &Permit,
        master: &NodeAccess,
        topology: &Topology,
    ) -> Result<u64, NodeError> {
        let replica = permit.server();
        let probe = self.probe(replica).await?;
        id_at(&probe, topology)?;
        let Self::Kvrocks(kvrocks) = self else {
            return self.change(replica, NodeOperation::CopyAnew(topology)).await.map(|_| 0);
        };
        let id = member_at(replica, topology)?;
        self.change(replica, NodeOperation::Unlink).await?;
        let mark = kvrocks.overtake(replica, master).await;
        self.replace_topology(replica, id, topology, Some(permit)).await?;
        mark
    }

    async fn push(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        topology: &Topology,
        mode: PushMode<'_>,
    ) -> Result<Pushed, NodeError> {
        let before = self.probe(node).await?;
        mark::check_identity(id, &before)?;
        if self.kind() == EngineKind::Kvrocks {
            let topology = self.with_history(node, id, &before, topology).await;
            return self.push_probed(node, id, &topology, mode, before).await;
        }
        let history = topology.histories.iter().find(|it| it.id == *id && !it.is_recorded);
        let is_late = matches!(before.cluster_state, ClusterState::At(at) if at > topology.version);
        if let Some(history) =
            history.filter(|_| before.role == Role::Master && (mode.force || !is_late))
        {
            // Stop the old master's writes before counting the writes that its demotion will lose, so that the count
            // stays correct. If Portolan's user may not pause the master, it is demoted anyway.
            if !before.is_fenced && history.synced_at > 0 {
                let _ = self.fence(node).await;
            }
            if let Some(strayed) = self.own_writes(node, history, topology).await? {
                return Ok(Pushed::Strayed(strayed));
            }
        }
        let master = topology.master_of(id).map(|it| &it.addr);
        if mode.holds(node) && master.is_some() && !before.is_held {
            self.server().hold(node).await?;
        }
        self.set_nodes(node, id, topology, mode.held_if(before.is_held)).await?;
        let had_it = before.cluster_state == ClusterState::At(topology.version)
            && before.follows.as_ref() == master;
        Ok(if had_it { Pushed::Unchanged } else { Pushed::Changed })
    }

    async fn free_clients(&self, node: &NodeAccess, ago: Duration) -> Result<usize, NodeError> {
        self.server().free_clients(node, ago).await
    }

    async fn pause(&self, node: &NodeAccess, time: Duration) -> Result<(), NodeError> {
        self.server().pause(node, time).await
    }

    async fn resume(&self, node: &NodeAccess) -> Result<(), NodeError> {
        self.server().resume(node).await
    }

    async fn stand_by(&self, node: &NodeAccess) -> Result<Option<StandingConnection>, NodeError> {
        let fence = match self {
            Self::Kvrocks(_) => EarlyFence::FollowNobody,
            Self::Redis(_) => EarlyFence::Pause,
        };
        StandingConnection::open(node, fence).await.map(Some)
    }

    async fn restore_settings(
        &self,
        node: &NodeAccess,
        values: &BTreeMap<String, String>,
    ) -> Result<(), NodeError> {
        settings::restore(self.links(), node, values).await?;
        self.change(node, NodeOperation::Persist).await.map(drop)
    }

    /// Removes Portolan's identifying tag, the topology version and any fence from a node's settings. The node keeps
    /// its role and its data.
    async fn reset(&self, permit: &Permit) -> Result<(), NodeError> {
        let node = permit.server();
        self.change(node, NodeOperation::Unmark).await.map(drop)
    }

    async fn detach(&self, permit: &Permit, _: &NodeId, _: &Topology) -> Result<(), NodeError> {
        self.change(permit.server(), NodeOperation::Unlink).await?;
        self.reset(permit).await
    }
}

/// Finds a node's id in `topology` by the node's address. The id in the node's probe cannot be used, because it changes
/// when the data directory moves.
fn member_at<'a>(node: &NodeAccess, topology: &'a Topology) -> Result<&'a NodeId, NodeError> {
    let member = topology.members.iter().find(|it| it.addr == node.addr);
    member.map(|it| &it.id).ok_or_else(|| {
        NodeError::Refused(message!("node-it-is-not-in-its", "it is not in its topology"))
    })
}
