//! An idle connection that is kept open to a master. It shows at once when the master's process has ended. It also
//! carries the *early fence*: a command that blocks writes, sent while the master is stalled.
//!
//! A stalled master may be replaced while its clients' writes wait in its sockets. When it wakes up, the command that
//! blocks writes must run before them. So that command must already be waiting in an open connection. A new connection
//! would not work, because the server answers its existing connections first. Portolan also could not tell which server
//! had accepted a new connection.

use std::time::Duration;

use redis::{Cmd, Pipeline, Value};
use tokio::time::sleep;

use crate::kvrocks::set_nodes_by_force;
use crate::link::{NodeConnections, command};
use crate::names::NodeId;
use crate::node::{NodeAccess, NodeError};
use crate::redis::ReplicaQuorum;
use crate::standalone::FENCED;
use crate::topology::{Role, Topology};

/// The name of these connections in `CLIENT LIST`.
const CLIENT_NAME: &str = "portolan-standby";
/// How long, in milliseconds, a stalled master's writes are paused once it wakes up. That is long enough for Portolan
/// to demote the node. If Portolan does not, the pause expires by itself.
const PAUSE_MS: &str = "10000";
/// A server that is running a script refuses the command that blocks its writes. This is the delay before that command
/// is sent again.
const BUSY_PAUSE: Duration = Duration::from_millis(20);

/// How a stalled master is stopped from accepting writes when it wakes up, for each kind of server. The commands are
/// sent early, while the master is still stalled.
pub(crate) enum EarlyFence {
    /// Stops the writes of a stalled Redis or Valkey master outside cluster mode with `CLIENT PAUSE`.
    Pause,
    /// Stops the writes of a Redis or Valkey master in cluster mode by setting `min-replicas-to-write` higher than its
    /// number of replicas. Holds the operator's original settings, or `None` if they could not be read.
    RequireReplicas(Option<ReplicaQuorum>),
    /// Stops the writes of a Kvrocks master outside cluster mode by making it a replica of a master that does not
    /// exist.
    FollowNobody,
    /// Stops the writes of a Kvrocks master in cluster mode by sending it a topology in which it has no slots.
    GiveUpSlots,
}

/// A logged-in connection to one server process. It stays open so that a fence, a command that blocks writes, can be
/// sent while the server is stalled. Dropping the connection discards a fence that has not reached the server yet.
pub struct StandingConnection {
    link: NodeConnections,
    node: NodeAccess,
    fence: EarlyFence,
}

impl StandingConnection {
    pub(crate) async fn open(node: &NodeAccess, fence: EarlyFence) -> Result<Self, NodeError> {
        let link = NodeConnections::standing(CLIENT_NAME, node).await?;
        Ok(Self { link, node: node.clone(), fence })
    }

    /// Returns when the server closes the connection, as it does when its process ends.
    pub async fn closed(&self) {
        self.link.closed(&self.node).await;
    }

    /// Stops the stalled old master `id` from accepting writes. `topology` is the new topology, in which that node is a
    /// replica. `version` is a topology version from when the node was still the master. Kvrocks in cluster mode is
    /// sent a topology with that version number. Sends the commands at once, and waits without a timeout until the
    /// server has executed them.
    pub async fn fence(
        &self,
        id: &NodeId,
        topology: &Topology,
        version: u64,
    ) -> Result<(), NodeError> {
        let mut commands = Pipeline::new();
        for command in self.commands(id, topology, version) {
            commands.add_command(command);
        }
        loop {
            match self.link.ask_all::<Value>(&self.node, &commands).await {
                Err(error) if error.is_stuck() => sleep(BUSY_PAUSE).await,
                answer => return answer.map(drop),
            }
        }
    }

    fn commands(&self, id: &NodeId, topology: &Topology, version: u64) -> Vec<Cmd> {
        // Also disconnect the clients, so that writes that queued up during the stall are not acknowledged. A waking
        // Redis reads all sockets before it sends any reply, so the `CLIENT KILL` runs before those replies go out.
        let disconnect = command(&["CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes"]);
        match &self.fence {
            EarlyFence::Pause => vec![command(&["CLIENT", "PAUSE", PAUSE_MS, "WRITE"]), disconnect],
            EarlyFence::RequireReplicas(own) => {
                let master = topology.master_of(id).map(|it| &it.id);
                let replicas = topology.members.iter().filter(|it| it.master.as_ref() == master);
                let fence = own.map(|own| own.fence(replicas.count()));
                fence.into_iter().flatten().chain([disconnect]).collect()
            }
            EarlyFence::FollowNobody => vec![command(&["SLAVEOF", FENCED[0], FENCED[1]])],
            EarlyFence::GiveUpSlots => {
                // Turn the old master into a master without slots. As a replica, it would copy the new master and
                // overwrite its own data too early. Portolan must first count the writes that the failover lost.
                let mut fenced = Topology { version, ..topology.clone() };
                for member in fenced.members.iter_mut().filter(|it| it.id == *id) {
                    (member.role, member.master) = (Role::Master, None);
                }
                vec![set_nodes_by_force(&fenced)]
            }
        }
    }
}
