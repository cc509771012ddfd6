//! Changes a node outside cluster mode.
//!
//! `REPLICAOF` carries no version, so a delayed one from another member could undo a failover. So each change first
//! reads the topology version from the node's settings. It then acts on a dedicated connection, which is never
//! reopened. Changing the node's role or blocking its writes closes the connections of all other changes. Those must
//! then read the version again.

use std::pin::pin;
use std::time::Duration;

use portolan_types::message;
use redis::{Cmd, Pipeline};
use tokio::time::{sleep, timeout};

use super::Standalone;
use super::mark::{Mark, check_identity};
use super::probe::{FENCED, HELD, QUARANTINED, Reading, read, read_while_loading};
use crate::clusterx::{Applied, id_at};
use crate::engine::Engine;
use crate::info::{field, replication};
use crate::link::{NodeConnections, command};
use crate::names::{NodeAddr, NodeId};
use crate::node::{ClusterState, NodeAccess, NodeError, Probe};
use crate::settings::require_replicas;
use crate::topology::{PushMode, Role, Topology};

/// The name of these connections in `CLIENT LIST`.
const CLIENT_NAME: &str = "portolan-change";
/// How many times a change to a node is attempted. A retry is needed when a concurrent change to the same node closes
/// this change's connection.
const ATTEMPTS: usize = 4;
/// The timeout, in milliseconds, of the `CLIENT PAUSE` that blocks a master's writes. The block should last until
/// Portolan lifts it. But the command requires a timeout, so this is a year.
const PAUSE_MS: &str = "31536000000";
/// How long a restarted master is paused, in milliseconds. The pause expires by itself in case no leader comes to check
/// the master.
const RESTART_PAUSE_MS: &str = "60000";
/// A restarted server is assumed to be loading its data if it does not answer within this time. Portolan then tells it
/// to pause writes, without waiting for the answer. Otherwise it could accept writes before Portolan has checked it.
const SLOW_START: Duration = Duration::from_millis(100);
/// The length, in milliseconds, of the `CLIENT PAUSE` that keeps a slowly restarting master from accepting writes while
/// Portolan checks its identity. This is the only command that changes an unidentified server, and is harmless because
/// the server serves no client yet.
const FIRST_PAUSE_MS: &str = "1000";
const NO_ONE: [&str; 2] = ["NO", "ONE"];
/// Part of Kvrocks' refusal to follow a node that it still lists as its replica.
const OWN_REPLICA: &str = "your own replicas";
/// The number of `SLAVEOF` retries at a Kvrocks node, and their interval. The node refuses the command while it still
/// lists the new master as its own replica. Portolan disconnects the node's clients meanwhile, because a change of
/// master stalls the node for up to a second.
const UNLISTING: (usize, Duration) = (20, Duration::from_millis(100));

/// A change to make at a standalone node.
#[derive(Clone, Copy)]
pub(super) enum NodeOperation<'a> {
    /// Gives the node its role and its master according to a topology.
    Apply { id: &'a NodeId, topology: &'a Topology, mode: PushMode<'a> },
    /// Keeps a Kvrocks replica from replicating from its master. Makes a Redis or Valkey replica abandon a full resync
    /// that it has already requested.
    Hold,
    /// Keeps a master from taking writes.
    Fence,
    /// Makes a master read-only, or ends that.
    Quarantine(bool),
    /// Makes the node follow no master (`SLAVEOF NO ONE`).
    Unlink,
    /// Makes a Redis or Valkey replica request a full copy of its master's data. This happens only if the replica is
    /// still configured with the given cluster topology.
    CopyAnew(&'a Topology),
    /// Saves the node's role, identity and topology version in its configuration file.
    Persist,
    /// Like `Persist`, but fails if the node has a configuration file that it cannot write.
    Save,
    /// Removes Portolan's identifying tag, the topology version and any fence from the node.
    Unmark,
}

impl Standalone {
    /// Implements [`EngineCommands::fence_restarted`]. The pause races against the clients' writes, so this takes as
    /// few round trips as possible.
    pub(super) async fn pause_restarted(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        process: Option<&str>,
    ) -> Result<(), NodeError> {
        let link = NodeConnections::unnamed(node).await?;
        let pause_briefly =
            || link.run(node, [command(&["CLIENT", "PAUSE", FIRST_PAUSE_MS, "WRITE"])]);
        let mut asked = pin!(read_while_loading(self.kind(), &link, node));
        let reading = match timeout(SLOW_START, &mut asked).await {
            Ok(reading) => reading,
            // The restarted server is slow to answer, so pause its writes briefly while waiting. Let the pause expire,
            // because `CLIENT UNPAUSE` would also end any other pause. Ignore an error here: a longer pause is sent
            // below, and it would fail too.
            Err(_) => tokio::join!(pause_briefly(), asked).1,
        };
        let Reading { mut mark, probe, info } = reading?;
        check_identity(id, &probe)?;
        if field(&info, "run_id") == process || probe.role == Role::Slave {
            return Ok(());
        }
        if probe.cluster_state == ClusterState::Outside && node.process.is_none() {
            // Portolan stored a node id in the server's settings, but it is gone. Now only the server's data can show
            // whether it is the expected node. While the data is still loading, renew the write pause and have the
            // caller retry.
            if field(&info, "loading") == Some("1") {
                return pause_briefly().await.and(Err(NodeError::Loading));
            }
            return Err(NodeError::stranger(message!("node-has-no-tag", "it has no tag")));
        }
        mark.is_paused = true;
        let pause = command(&["CLIENT", "PAUSE", RESTART_PAUSE_MS, "WRITE"]);
        let name = command(&["CLIENT", "SETNAME", CLIENT_NAME]);
        match link.run(node, [pause, name].into_iter().chain(mark.commands())).await {
            // While Redis 6 loads its data, it accepts `CLIENT PAUSE` but refuses the `CONFIG SET` with which Portolan
            // records the pause. Without that record, Portolan would not end the pause later. So have the caller retry.
            Err(NodeError::Refused(_)) if field(&info, "loading") == Some("1") => {
                Err(NodeError::Loading)
            }
            answer => answer,
        }
    }

    pub(super) async fn change(
        &self,
        node: &NodeAccess,
        change: NodeOperation<'_>,
    ) -> Result<Applied, NodeError> {
        let mut attempts = 1;
        loop {
            let link = NodeConnections::single(CLIENT_NAME, node).await?;
            let changed = async {
                let Reading { mark, probe, info } = read(self.kind(), &link, node).await?;
                let after = Applied {
                    was_replica: probe.role == Role::Slave,
                    is_linked: probe.is_linked,
                    sequence: probe.sequence,
                };
                let has_file = field(&info, "config_file").is_some_and(|it| !it.is_empty());
                let mut session = Session {
                    engine: self,
                    link: &link,
                    node,
                    mark,
                    has_file,
                    before: probe,
                    after,
                };
                session.run(change).await.map(|()| session.after)
            };
            match Box::pin(changed).await {
                Err(NodeError::Unreachable(_)) if attempts < ATTEMPTS => attempts += 1,
                changed => return changed,
            }
        }
    }
}

struct Session<'a> {
    engine: &'a Standalone,
    link: &'a NodeConnections,
    node: &'a NodeAccess,
    /// The identity, topology version and pause flag to store in the node's settings.
    mark: Mark,
    /// Whether the server was started with a configuration file.
    has_file: bool,
    before: Probe,
    after: Applied,
}

impl Session<'_> {
    async fn run(&mut self, change: NodeOperation<'_>) -> Result<(), NodeError> {
        let is_master = self.before.role == Role::Master;
        // Treat a node without a topology version in its settings as a replica, even if it reports that it is a master.
        // It may be a replica that has lost its configuration in a restart.
        let is_replica = !is_master || self.before.cluster_state == ClusterState::Outside;
        match change {
            NodeOperation::Apply { id, topology, mode } => self.apply(id, topology, mode).await,
            NodeOperation::Hold if matches!(self.engine, Standalone::Redis(_)) => {
                match self.before.is_linked {
                    true => Ok(()),
                    false => self.reconnect_by(HELD).await,
                }
            }
            NodeOperation::Hold if is_replica && !self.before.is_held => self.follow(HELD).await,
            NodeOperation::Fence if is_master => self.fence().await,
            NodeOperation::Quarantine(true) if is_master => self.follow(QUARANTINED).await,
            NodeOperation::Quarantine(false) if self.before.is_quarantined => {
                self.follow(NO_ONE).await
            }
            NodeOperation::Unlink => self.follow(NO_ONE).await,
            NodeOperation::CopyAnew(topology) => {
                id_at(&self.before, topology)?;
                // Make the replica a master for an instant. That begins a new replication history, which forces a full
                // copy from its master.
                self.reconnect_by(NO_ONE).await
            }
            NodeOperation::Persist if !self.before.is_fenced => self.persist().await,
            NodeOperation::Save if self.has_file && !self.before.is_fenced => {
                self.send([command(&["CONFIG", "REWRITE"])]).await
            }
            NodeOperation::Unmark => {
                self.mark.clear();
                if is_master {
                    self.lead().await?;
                }
                self.write_mark().await?;
                self.persist().await
            }
            NodeOperation::Hold
            | NodeOperation::Fence
            | NodeOperation::Quarantine(_)
            | NodeOperation::Persist
            | NodeOperation::Save => Ok(()),
        }
    }

    async fn apply(
        &mut self,
        id: &NodeId,
        topology: &Topology,
        mode: PushMode<'_>,
    ) -> Result<(), NodeError> {
        check_identity(id, &self.before)?;
        if let ClusterState::At(version) = self.before.cluster_state
            && version > topology.version
            && !mode.force
        {
            return Err(NodeError::Refused(message!(
                "node-it-has-later-version",
                "it has the later version {version}"
            )));
        }
        self.mark.set(id, topology.version);
        let is_held = match topology.master_of(id) {
            None if topology.members.iter().any(|it| it.id == *id && it.slots.is_empty()) => {
                return self.fence().await;
            }
            None => {
                self.require_replicas(topology.min_replicas).await?;
                self.lead().await?;
                false
            }
            Some(master) => {
                if mode.holds(self.node) && matches!(self.engine, Standalone::Kvrocks(_)) {
                    self.follow(HELD).await?;
                } else if self.before.follows.as_ref() != Some(&master.addr) {
                    self.follow([master.addr.host(), &master.addr.port().to_string()]).await?;
                }
                self.require_replicas(topology.min_replicas.and(Some(0))).await?;
                mode.holds(self.node)
            }
        };
        self.write_mark().await?;
        match is_held {
            true => Ok(()),
            false => self.persist().await,
        }
    }

    /// Makes a replica reconnect to its master, by having it follow the address `other` for an instant.
    async fn reconnect_by(&self, other: [&str; 2]) -> Result<(), NodeError> {
        let Some(master) = &self.before.follows else {
            return Ok(());
        };
        let follow = |[host, port]: [&str; 2]| command(&["SLAVEOF", host, port]);
        self.send([follow(other), follow([master.host(), &master.port().to_string()])]).await
    }

    /// Makes the node a master, and restores its `masterauth` if Portolan had made that invalid.
    async fn lead(&mut self) -> Result<(), NodeError> {
        if self.before.role == Role::Slave || self.before.is_fenced {
            self.follow(NO_ONE).await?;
        }
        match self.engine {
            Standalone::Kvrocks(_) => Ok(()),
            Standalone::Redis(redis) => redis.restore_password(self.node).await,
        }
    }

    /// Sends `SLAVEOF`. If that changes the node's role, its clients are disconnected, so that they look for the
    /// master again.
    async fn follow(&mut self, master: [&str; 2]) -> Result<(), NodeError> {
        let mut commands = Pipeline::new();
        commands.cmd("SLAVEOF").arg(&master).ignore();
        commands.cmd("INFO").arg("replication");
        let changes_role = [NO_ONE, FENCED].contains(&master) != (self.before.role == Role::Master);
        // On a role change, disconnect the node's clients, so that they look up the master again. Skip this for Kvrocks
        // with TLS, which leaves a killed connection open and silent. Its clients are better off with the `READONLY`
        // error that a replica gives for a write.
        let can_disconnect = matches!(self.engine, Standalone::Redis(_)) || self.node.tls.is_none();
        if changes_role && can_disconnect {
            // Pass `SKIPME yes`: without it, Kvrocks, unlike Redis, would close this connection too.
            for kind in ["normal", "pubsub"] {
                commands
                    .add_command(command(&["CLIENT", "KILL", "TYPE", kind, "SKIPME", "yes"]))
                    .ignore();
            }
        }
        let mut attempts = 1;
        let (info,): (String,) = loop {
            match self.link.ask_all(self.node, &commands).await {
                Err(NodeError::Refused(reason))
                    if reason.contains(OWN_REPLICA) && attempts < UNLISTING.0 =>
                {
                    // This node refuses to follow the new master as long as it lists that master as its own replica. So
                    // drop this node's replica connections, but only once the new master is promoted. A disconnected
                    // Kvrocks replica sleeps for a second, which would delay the promotion.
                    if !self.is_replica(master).await {
                        self.send([command(&["CLIENT", "KILL", "TYPE", "slave"])]).await?;
                    }
                    sleep(UNLISTING.1).await;
                    attempts += 1;
                }
                answer => break answer?,
            }
        };
        if changes_role && !can_disconnect {
            self.close_other_sessions().await?;
        }
        // Kvrocks does not report its replication while it loads a full copy.
        if let Ok(now) = replication(&info) {
            self.after = Applied { is_linked: now.is_linked, sequence: now.sequence, ..self.after };
        }
        Ok(())
    }

    /// Whether the server at this host and port answers as a replica.
    async fn is_replica(&self, other: [&str; 2]) -> bool {
        let Some(addr) = NodeAddr::listed(&other.join(":")) else {
            return false;
        };
        let probe = self.engine.probe(&self.node.to(&addr)).await;
        probe.is_ok_and(|it| it.role == Role::Slave)
    }

    async fn fence(&mut self) -> Result<(), NodeError> {
        self.engine.check_fence(self.node).await?;
        if !self.before.is_fenced {
            // This master is about to be fenced: its writes will be blocked. First store the new topology version on
            // it, and close Portolan's other connections that are changing it. One of them could be applying an older
            // topology. That would lift the fence, even after the controller has seen the fence and switched masters.
            // If such an update retries, it now finds the newer version.
            self.send(self.mark.commands()).await?;
            self.close_other_sessions().await?;
        }
        self.stop_writes().await?;
        // Block the writes again if another Portolan connection was changing this node. That connection may have
        // applied an older topology, with the node still as master. That would have unblocked the writes.
        if self.close_other_sessions().await? {
            self.stop_writes().await?;
        }
        Ok(())
    }

    async fn stop_writes(&mut self) -> Result<(), NodeError> {
        let pause = |ms| command(&["CLIENT", "PAUSE", ms, "WRITE"]);
        match self.engine {
            Standalone::Kvrocks(_) => {
                self.follow(FENCED).await?;
                self.send(self.mark.commands()).await
            }
            Standalone::Redis(_) => {
                // Test with a 1 ms pause whether this user may run `CLIENT PAUSE`. The next request sends the long
                // pause together with a flag that marks the node as paused. Without the test, the pause could be
                // refused while the flag is still set.
                self.send([pause("1")]).await?;
                self.mark.is_paused = true;
                self.send([pause(PAUSE_MS)].into_iter().chain(self.mark.commands())).await
            }
        }
    }

    /// Closes the other connections on which Portolan is changing this node. Returns whether there were any.
    async fn close_other_sessions(&self) -> Result<bool, NodeError> {
        let mut commands = Pipeline::new();
        commands.cmd("CLIENT").arg("ID").cmd("CLIENT").arg("LIST");
        let (own, list): (u64, Vec<u8>) = self.link.ask_all(self.node, &commands).await?;
        let (name, own, list) =
            (format!(" name={CLIENT_NAME} "), own.to_string(), String::from_utf8_lossy(&list));
        let sessions = list.lines().filter(|line| line.contains(&name));
        let ids = sessions.filter_map(|line| line.strip_prefix("id=")?.split(' ').next());
        let kills: Vec<Cmd> =
            ids.filter(|id| *id != own).map(|id| command(&["CLIENT", "KILL", "ID", id])).collect();
        match kills.is_empty() {
            true => Ok(false),
            false => self.send(kills).await.map(|()| true),
        }
    }

    /// Writes the node's identity and topology version into its server settings, and ends any write pause. The settings
    /// also hold a flag that says whether writes are paused. The same request clears that flag, so it always matches
    /// the pause.
    async fn write_mark(&mut self) -> Result<(), NodeError> {
        self.mark.is_paused = false;
        let mut commands = self.mark.commands();
        if matches!(self.engine, Standalone::Redis(_)) {
            commands.push(command(&["CLIENT", "UNPAUSE"]));
        }
        self.send(commands).await
    }

    async fn require_replicas(&self, count: Option<u32>) -> Result<(), NodeError> {
        match count.map(require_replicas) {
            Some(commands) => self.send(commands).await,
            None => Ok(()),
        }
    }

    /// Runs `CONFIG REWRITE`. A refusal is ignored: if a node has no writable configuration file, Portolan sets its
    /// role again after each restart.
    async fn persist(&self) -> Result<(), NodeError> {
        match self.send([command(&["CONFIG", "REWRITE"])]).await {
            Err(NodeError::Refused(_)) => Ok(()),
            written => written,
        }
    }

    async fn send(&self, commands: impl IntoIterator<Item = Cmd>) -> Result<(), NodeError> {
        self.link.run(self.node, commands).await
    }
}
