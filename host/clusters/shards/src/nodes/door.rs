//! The one place through which every command that changes a server passes. No other code of this crate can reach
//! [`EngineCommands`].
//!
//! * **Identity.** The server is probed, and must be the expected node. The command then goes to that process and to no
//!   other.
//!   The only exception is the quarantine of a server that may be the node.
//! * **Authority.** Portolan acts on its own only in a cluster that no [`Rival`] controls. That restriction does not
//!   apply to an operator's order, or to undoing Portolan's own changes. A cluster that is only watched gets no command
//!   at all.
//! * **Permit.** A command that can overwrite data needs a [`Permit`]. The door gathers the facts, and the permit judges them.
//! * **Benefit.** No node is told to copy data that it cannot load. Whether a failover or a restraint helps clients
//!   depends on the probe history, so `control::decide` weighs that.

mod moves;

use std::collections::BTreeMap;
use std::time::Duration;

use portolan_consensus::Consistency;
use portolan_engine::{
    Case, ClusterMode, DataMark, DiskRoom, EngineCommands, EngineKind, Erasure, MasterData,
    NodeAccess, NodeAddr, NodeError, NodeId, Permit, Probe, Profile, PushMode, Pushed, RoleSwitch,
    SlotRange, StandingConnection, Topology,
};
use portolan_types::{Message, message};

use super::{DesiredTopology, Nodes};
use crate::control::Readings;
use crate::error::ShardsError;
use crate::keys;
use crate::model::{Cluster, Node, Outage, Rival};
use crate::names::ClusterRef;

/// On what authority Portolan sends a command to a database node.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Warrant {
    /// Portolan has decided on the command by itself.
    Own,
    /// An operator has requested the command.
    Ordered,
    /// The command cleans up after Portolan itself: it unblocks replication or writes, restores a setting, or finishes
    /// an operation that Portolan began.
    Undo,
}

impl Warrant {
    fn to_impose(is_imposed: bool) -> Self {
        if is_imposed { Self::Own } else { Self::Undo }
    }
}

/// Sends commands to the servers of one cluster, after checking that each server is the expected node and that Portolan
/// is allowed to control it.
#[derive(Clone, Copy)]
pub(crate) struct Door<'a> {
    nodes: &'a Nodes,
    cluster: &'a Cluster,
    /// What the caller has just found out about the data of masters.
    masters: &'a [(NodeId, MasterData)],
}

impl Nodes {
    pub(crate) fn door<'a>(&'a self, cluster: &'a Cluster) -> Door<'a> {
        Door { nodes: self, cluster, masters: &[] }
    }

    pub(crate) fn door_for<'a>(&'a self, desired: &'a DesiredTopology) -> Door<'a> {
        self.door(&desired.cluster).knowing(&desired.masters)
    }

    /// The door to a server that an operator has named as a new node, and that has answered with `probe`. Fails if its
    /// address belongs to a cluster.
    pub(crate) async fn newcomer(
        &self,
        (kind, mode): (EngineKind, ClusterMode),
        server: &NodeAccess,
        probe: &Probe,
    ) -> Result<Newcomer<'_>, ShardsError> {
        let (addr, key) = (&server.addr, keys::address(&server.addr));
        if self.store.load::<ClusterRef>(&key, Consistency::Linearizable).await?.is_some() {
            return Err(ShardsError::Exists(message!(
                "cluster-node-belongs-another",
                "node {addr} belongs to another cluster"
            )));
        }
        Ok(Newcomer {
            commands: self.engines.commands(kind, mode),
            addr: addr.clone(),
            permit: Permit::by_consent(&pinned(server.clone(), probe)),
        })
    }
}

/// Sends commands to a server that is about to become a node.
pub(crate) struct Newcomer<'a> {
    commands: &'a dyn EngineCommands,
    addr: NodeAddr,
    permit: Permit,
}

impl Newcomer<'_> {
    /// Clears the leftovers of a former cluster.
    pub(crate) async fn reset(self) -> Result<(), ShardsError> {
        self.commands.reset(&self.permit).await.map_err(ShardsError::node(&self.addr))
    }

    /// Gives a new id to an empty server that returns to the cluster from which it was removed.
    pub(crate) async fn renew_id(self) -> Result<(), ShardsError> {
        self.commands.renew_id(&self.permit).await.map_err(ShardsError::node(&self.addr))
    }
}

/// The checks that precede a command: the server is the expected node, Portolan may change it, and the command does no
/// harm.
impl<'a> Door<'a> {
    fn commands(self) -> Result<&'a dyn EngineCommands, NodeError> {
        match self.cluster.is_watched {
            true => Err(left_to(Rival::Incumbent)),
            false => Ok(self.nodes.engines.commands(self.cluster.engine, self.cluster.mode)),
        }
    }

    fn check_authority(self, warrant: Warrant) -> Result<(), NodeError> {
        match self.cluster.rival().filter(|_| warrant == Warrant::Own) {
            Some(rival) => Err(left_to(rival)),
            None => Ok(()),
        }
    }

    /// Checks that Portolan may send a topology. While Sentinels control the roles, it may send one that keeps the node's role,
    /// and so merely refreshes its tag. That includes any for a new node, because the Sentinels do not know it.
    fn check_role_authority(self, node: &Node, probe: &Probe) -> Result<(), NodeError> {
        let is_settled =
            self.cluster.shard_of(&node.id).is_some_and(|it| it.is_settled_for(node, probe));
        match self.cluster.rival() {
            Some(Rival::Sentinels) if is_settled => Ok(()),
            _ => self.check_authority(Warrant::Own),
        }
    }

    /// Probes a node and checks its identity. Returns the probe result, and connection details that work only for that
    /// server process. This probe may exceed the regular probe timeout, as may the command that the caller sends next.
    async fn identify(self, node: &Node) -> Result<(NodeAccess, Probe), NodeError> {
        let (engine, access) = self.nodes.reach(self.cluster, node)?;
        let probe = self.nodes.identified(self.cluster, node, engine.probe(&access).await).await?;
        Ok((pinned(access, &probe), probe))
    }

    async fn admit(self, node: &Node, warrant: Warrant) -> Result<NodeAccess, NodeError> {
        self.check_authority(warrant)?;
        Ok(self.identify(node).await?.0)
    }

    /// Like `admit`, checks that Portolan may send the command and that the server is the expected node. Also accepts a
    /// node that is loading its data, if it can show its identity.
    async fn admit_loading(self, node: &Node, warrant: Warrant) -> Result<NodeAccess, NodeError> {
        match self.admit(node, warrant).await {
            Err(NodeError::Loading) => {
                let (engine, access) = self.nodes.reach(self.cluster, node)?;
                let process = engine.identify_loading(&access, &node.id).await?;
                Ok(NodeAccess { process: Some(process.ok_or(NodeError::Loading)?), ..access })
            }
            admitted => admitted,
        }
    }

    fn master_of(self, node: &Node) -> Option<&'a Node> {
        self.cluster.shard_of(&node.id)?.master().filter(|master| master.id != node.id)
    }

    pub(super) fn knowing(self, masters: &'a [(NodeId, MasterData)]) -> Self {
        Self { masters, ..self }
    }

    /// Asks for the permit to overwrite the process that has answered `probe`. `is_in_doubt` says that its master has just been
    /// found to be unchecked.
    fn permit(
        self,
        erasure: Erasure,
        (node, server, probe): (&Node, &NodeAccess, &Probe),
        is_in_doubt: bool,
    ) -> Result<Permit, NodeError> {
        let shard = self.cluster.shard_of(&node.id);
        let (shard, master) =
            shard.and_then(|it| Some((it, it.master()?))).ok_or_else(no_master)?;
        if erasure != Erasure::Follow && self.cluster.rival() == Some(Rival::Sentinels) {
            // The operator has left it to the Sentinels who copies whom, so no restraint may stay.
            return Ok(Permit::by_consent(server));
        }
        let master_data = match self.masters.iter().find(|(id, _)| *id == master.id) {
            _ if is_in_doubt => MasterData::InDoubt,
            Some((_, found)) if *found != MasterData::Unknown => *found,
            _ if master.outage == Some(Outage::Stranger) => MasterData::InDoubt,
            _ => MasterData::Unknown,
        };
        let case = Case {
            server,
            probe,
            master: &master.addr,
            master_data,
            follows_master: shard.is_followed_by(probe),
            is_keeper: shard.is_kept_by(node),
            is_given_up: node.needs_resync || node.strayed_at > 0,
        };
        let permit = Permit::ask(erasure, case);
        tracing::debug!(addr = %node.addr, ?erasure, ground = ?permit.as_ref().map(Permit::ground), "a permit was asked for");
        permit
    }

    async fn admit_erasure(
        self,
        node: &Node,
        erasure: Erasure,
    ) -> Result<(NodeAccess, Permit), NodeError> {
        let (access, probe) = self.identify(node).await?;
        let permit = self.permit(erasure, (node, &access, &probe), false)?;
        Ok((access, permit))
    }

    /// Probes the master of a replica set that a node is about to turn to, and returns whether its data is in doubt. Fails if
    /// the node cannot load that master's snapshots, because a replica drops its own data before it tries.
    async fn examine_new_master(
        self,
        cluster_ref: &ClusterRef,
        (node, access, probe): (&Node, &NodeAccess, &Probe),
    ) -> Result<bool, NodeError> {
        let turns = |master: &&Node| probe.follows.as_ref() != Some(&master.addr);
        let is_set = probe.release.is_some() && !self.cluster.mode.is_sharded();
        let Some(master) = self.master_of(node).filter(turns).filter(|_| is_set) else {
            return Ok(false);
        };
        let theirs = match self.nodes.probe(self.cluster, master).await {
            Ok(theirs) => theirs,
            Err(error) => return Ok(matches!(error, NodeError::Stranger(_) | NodeError::Loading)),
        };
        if let Some(reason) = cannot_copy(probe, &theirs) {
            if probe.is_unfenced_master() && node.synced_at > 0 {
                self.commands()?.fence(access).await?;
            }
            return Err(NodeError::Unsupported(reason));
        }
        let readings = Readings::load(&self.nodes.store, cluster_ref).await;
        Ok(readings.ok().is_none_or(|it| it.unchecked(master, &theirs).is_some()))
    }
}

/// The commands that change a node's cluster topology or its role (master or replica).
impl Door<'_> {
    /// Sends a topology to a node. `force` skips two safety checks. One ensures that no other controller manages the
    /// node. The other ensures that the node can load its master's snapshot format. A replica that gets no permit is held.
    pub(crate) async fn push(
        self,
        cluster_ref: &ClusterRef,
        node: &Node,
        topology: &Topology,
        force: bool,
    ) -> Result<Pushed, NodeError> {
        let (access, probe) = self.identify(node).await?;
        let (server, mut is_in_doubt) = ((node, &access, &probe), false);
        if !force {
            self.check_role_authority(node, &probe)?;
            is_in_doubt = self.examine_new_master(cluster_ref, server).await?;
        }
        let permit = self.permit(Erasure::Follow, server, is_in_doubt).ok();
        let mode = PushMode { force, permit: permit.as_ref() };
        let pushed = self.commands()?.push(&access, &node.id, topology, mode).await;
        let is_second_master = probe.is_unfenced_master() && node.version_ahead.is_none();
        if permit.is_none() && is_second_master && matches!(pushed, Err(NodeError::Refused(_))) {
            // It cannot be held, and must not go on taking writes either.
            self.commands()?.fence(&access).await?;
        }
        pushed
    }

    /// Lets a master take writes without replicas again.
    pub(super) async fn lower_write_quorum(
        self,
        master: &Node,
        topology: &Topology,
    ) -> Result<(), NodeError> {
        let (access, probe) = self.identify(master).await?;
        self.check_role_authority(master, &probe)?;
        let topology = Topology { min_replicas: Some(0), ..topology.clone() };
        let mode = PushMode { force: false, permit: None };
        self.commands()?.push(&access, &master.id, &topology, mode).await.map(drop)
    }

    pub(crate) async fn take_over(
        self,
        replica: &Node,
        topology: &Topology,
    ) -> Result<(), NodeError> {
        let permit = Permit::by_consent(&self.admit(replica, Warrant::Ordered).await?);
        self.commands()?.take_over(&permit, topology).await
    }

    pub(crate) async fn switch_roles(self, replica: &Node, master: &Node) -> RoleSwitch {
        match tokio::try_join!(
            async { self.commands() },
            self.admit(replica, Warrant::Ordered),
            self.admit(master, Warrant::Ordered)
        ) {
            Ok((commands, replica, master)) => {
                commands.switch_roles(&Permit::by_consent(&replica), &master).await
            }
            Err(error) => RoleSwitch { stall: None, error: Some(error) },
        }
    }

    pub(crate) async fn resync(self, node: &Node, topology: &Topology) -> Result<u64, NodeError> {
        self.check_authority(Warrant::Own)?;
        let master = self.master_of(node).ok_or_else(no_master)?;
        let ((replica, ours), (master, theirs)) =
            tokio::try_join!(self.identify(node), self.identify(master))?;
        match unreadable_format(&ours, &theirs) {
            Some(reason) => Err(NodeError::Unsupported(reason)),
            None => {
                let permit = self.permit(Erasure::Resync, (node, &replica, &ours), false)?;
                self.commands()?.resync(&permit, &master, topology).await
            }
        }
    }

    /// Makes a node that was removed from the cluster stop replicating and serving slots. `rest` is the topology of the
    /// remaining nodes.
    pub(crate) async fn detach(self, node: &Node, rest: &Topology) -> Result<(), NodeError> {
        let permit = Permit::by_consent(&self.admit(node, Warrant::Ordered).await?);
        self.commands()?.detach(&permit, &node.id, rest).await
    }

    /// Has a Sentinel replace `master`, which it knows by `name`.
    pub(crate) async fn fail_over_by(
        self,
        master: &Node,
        sentinel: &NodeAccess,
        name: &str,
    ) -> Result<(), NodeError> {
        let commands = self.commands()?;
        // A master that is gone may be replaced too. Another server at its address is not the operator's to fail over.
        if let Err(error @ NodeError::Stranger(_)) = self.nodes.probe(self.cluster, master).await {
            return Err(error);
        }
        commands.fail_over_by(&Permit::by_consent(sentinel), name).await
    }

    /// Clears the leftovers of another group from a node of a cluster that is being taken over or created. `probe` is
    /// the answer of the server for which the operator vouches.
    pub(crate) async fn reset_vouched(self, node: &Node, probe: &Probe) -> Result<(), NodeError> {
        let (_, access) = self.nodes.reach(self.cluster, node)?;
        self.commands()?.reset(&Permit::by_consent(&pinned(access, probe))).await
    }

    pub(crate) async fn try_disk(self, node: &Node) -> Result<DiskRoom, NodeError> {
        self.commands()?.try_disk(&self.admit(node, Warrant::Ordered).await?).await
    }

    /// Takes the tag from a node of a replica set that an operator has let go.
    pub(crate) async fn reset(self, node: &Node) -> Result<(), NodeError> {
        self.commands()?.reset(&Permit::by_consent(&self.admit(node, Warrant::Undo).await?)).await
    }
}

/// The tests that write to a node without changing its data. They are left out in a cluster that is only watched.
impl Door<'_> {
    /// Completes the probe of an identified master with a trial write.
    pub(super) async fn try_write(self, node: &Node, probe: Probe) -> Result<Probe, NodeError> {
        let (_, access) = self.nodes.reach(self.cluster, node)?;
        let tried = self.commands()?.probe(&pinned(access, &probe)).await?;
        Ok(Probe { write_refusal: tried.write_refusal, needs_trial_write: false, ..probe })
    }

    pub(crate) async fn test_write(self, node: &Node, slots: SlotRange) -> Result<(), NodeError> {
        match self.cluster.is_watched {
            true => Ok(()),
            false => {
                self.commands()?.test_write(&self.admit(node, Warrant::Ordered).await?, slots).await
            }
        }
    }

    /// Reads a node's settings, users, modules and commands, and tests whether it is paused. The probe timeout does not
    /// apply, because this takes many round trips.
    pub(crate) async fn profile(self, node: &Node) -> Result<Profile, NodeError> {
        let (engine, access) = self.nodes.reach(self.cluster, node)?;
        match self.cluster.is_watched {
            true => engine.profile(&access).await,
            false => engine.profile(&self.admit(node, Warrant::Ordered).await?).await,
        }
    }
}

/// Commands that restrict a node's replication or writes, or change its settings.
impl Door<'_> {
    pub(crate) async fn hold(self, node: &Node) -> Result<(), NodeError> {
        self.commands()?.hold(&self.admit_loading(node, Warrant::Own).await?).await
    }

    pub(crate) async fn release(self, node: &Node, topology: &Topology) -> Result<(), NodeError> {
        self.commands()?
            .release(&self.admit_erasure(node, Erasure::Release).await?.1, topology)
            .await
    }

    /// Tells a master to stop or to resume sending full copies of its data to replicas. Returns the id of the server
    /// process that received the command.
    pub(crate) async fn withhold(
        self,
        node: &Node,
        withholds: bool,
    ) -> Result<Option<String>, NodeError> {
        if withholds {
            let access = self.admit(node, Warrant::Own).await?;
            return self.commands()?.withhold(&access).await.map(|()| access.process);
        }
        let (access, permit) = self.admit_erasure(node, Erasure::SendCopies).await?;
        self.commands()?.send_copies(&permit).await.map(|()| access.process)
    }

    pub(crate) async fn fence(self, node: &Node) -> Result<(), NodeError> {
        self.commands()?.fence(&self.admit(node, Warrant::Own).await?).await
    }

    /// Blocks writes on a master that has restarted, meaning that its process id is no longer `former`. This must
    /// happen before clients write to it. So the same connection also verifies the server's identity, by the node id
    /// that Portolan stored there. A server without that id is first identified by a full probe.
    pub(crate) async fn fence_restarted(
        self,
        node: &Node,
        former: Option<&str>,
    ) -> Result<(), NodeError> {
        self.check_authority(Warrant::Own)?;
        let (_, unproven) = self.nodes.reach(self.cluster, node)?;
        match self.commands()?.fence_restarted(&unproven, &node.id, former).await {
            Err(NodeError::Stranger(_)) => {
                let access = self.admit(node, Warrant::Own).await?;
                self.commands()?.fence_restarted(&access, &node.id, former).await
            }
            fenced => fenced,
        }
    }

    /// Opens a spare connection to the master's process with the id `process`. If the master later hangs,
    /// [`Door::fence_early`] uses that connection to block its writes.
    pub(crate) async fn stand_by(
        self,
        node: &Node,
        process: Option<&str>,
    ) -> Result<Option<StandingConnection>, NodeError> {
        let (_, access) = self.nodes.reach(self.cluster, node)?;
        self.commands()?
            .stand_by(&NodeAccess { process: process.map(str::to_owned), ..access })
            .await
    }

    /// Blocks writes on a replaced master that does not answer. The server's identity needs no check, because the
    /// command uses a connection that was opened to the master's process earlier.
    pub(crate) async fn fence_early(
        self,
        node: &Node,
        connection: &StandingConnection,
        topology: &Topology,
    ) -> Result<(), NodeError> {
        self.check_authority(Warrant::Own)?;
        let replaced_at = self.cluster.shard_of(&node.id).map_or(0, |shard| shard.forks.newest());
        connection.fence(&node.id, topology, replaced_at.saturating_sub(1)).await
    }

    pub(crate) async fn pause(self, node: &Node, time: Duration) -> Result<(), NodeError> {
        self.commands()?.pause(&self.admit(node, Warrant::Ordered).await?, time).await
    }

    pub(crate) async fn resume(self, node: &Node) -> Result<(), NodeError> {
        self.commands()?.resume(&self.admit_loading(node, Warrant::Undo).await?).await
    }

    pub(crate) async fn bar(self, node: &Node, is_barred: bool) -> Result<(), NodeError> {
        self.commands()?
            .bar(&self.admit(node, Warrant::to_impose(is_barred)).await?, is_barred)
            .await
    }

    pub(crate) async fn persist_topology(
        self,
        node: &Node,
        persists: bool,
    ) -> Result<(), NodeError> {
        let access = self.admit(node, Warrant::to_impose(!persists)).await?;
        self.commands()?.persist_topology(&access, persists).await
    }

    pub(crate) async fn restore_settings(
        self,
        node: &Node,
        values: &BTreeMap<String, String>,
    ) -> Result<(), NodeError> {
        self.commands()?.restore_settings(&self.admit(node, Warrant::Undo).await?, values).await
    }
}

/// The commands about a server's identity.
impl Door<'_> {
    /// Writes or removes the mark. Like the tag, it changes no role, so Sentinels may be in charge meanwhile.
    pub(crate) async fn mark_data(
        self,
        node: &Node,
        mark: Option<DataMark>,
    ) -> Result<(), NodeError> {
        let (access, _) = self.identify(node).await?;
        self.commands()?.mark_data(&access, mark).await
    }

    /// Access to the server at a node's address, if it may be ours and is not in quarantine yet.
    async fn admit_doubtful(self, node: &Node) -> Result<Option<NodeAccess>, NodeError> {
        self.check_authority(Warrant::Own)?;
        let (engine, access) = self.nodes.reach(self.cluster, node)?;
        let probe = engine.probe(&access).await?;
        let access = pinned(access, &probe);
        let error = self.nodes.identified(self.cluster, node, Ok(probe)).await.err();
        let doubt = error.as_ref().and_then(NodeError::doubt);
        Ok(doubt.filter(|it| it.calls_for_quarantine()).map(|_| access))
    }

    pub(super) async fn pause_doubtful(self, node: &Node, time: Duration) -> Result<(), NodeError> {
        match self.admit_doubtful(node).await? {
            Some(access) => self.commands()?.pause(&access, time).await,
            None => Ok(()),
        }
    }

    pub(super) async fn quarantine(
        self,
        node: &Node,
        topology: &Topology,
    ) -> Result<(), NodeError> {
        match self.admit_doubtful(node).await? {
            Some(access) => self.commands()?.quarantine(&access, topology).await,
            None => Ok(()),
        }
    }

    /// Ends the quarantine that `probe` shows.
    pub(super) async fn lift_quarantine(self, node: &Node, probe: &Probe) -> Result<(), NodeError> {
        let (_, access) = self.nodes.reach(self.cluster, node)?;
        self.commands()?.lift_quarantine(&pinned(access, probe)).await
    }

    pub(crate) async fn save_settings(self, node: &Node) -> Result<(), NodeError> {
        self.commands()?.save_settings(&self.admit(node, Warrant::Ordered).await?).await
    }
}

fn no_master() -> NodeError {
    NodeError::Refused(message!("cluster-it-has-no-master", "it has no master"))
}

fn left_to(rival: Rival) -> NodeError {
    NodeError::Unsupported(message!(
        "cluster-node-is-left-alone",
        "is left alone: {reason}",
        reason = rival.objection()
    ))
}

/// Access to the process that has answered `probe` and to no other, with the right to write.
fn pinned(access: NodeAccess, probe: &Probe) -> NodeAccess {
    NodeAccess { process: probe.process.clone(), is_read_only: false, ..access }
}

/// Why a node cannot load the full copy that it needs in order to follow `master`, as the end of a sentence about the
/// node. `None` if it can, or needs no copy.
pub(crate) fn cannot_copy(node: &Probe, master: &Probe) -> Option<Message> {
    let (ours, theirs) = node.lineage.as_ref().zip(master.lineage.as_ref())?;
    let continues = ours.id == theirs.id || theirs.continues_up_to(ours) >= node.sequence.max(1);
    unreadable_format(node, master).filter(|_| !continues)
}

fn unreadable_format(node: &Probe, master: &Probe) -> Option<Message> {
    let (release, master_release) = node.release.zip(master.release)?;
    (!release.can_load(master_release)).then(|| {
        message!(
            "cluster-cannot-load-data-of-master",
            "runs {release} and cannot load a copy from its master, which runs {master_release}: upgrade it, or have it try \
             with `portolan cluster sync NS/NAME --force`, which may empty it"
        )
    })
}
