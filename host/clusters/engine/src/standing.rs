//! An idle connection to a master. It shows at once that the process has ended, and it carries the *early fence*.
//!
//! A master that was replaced during a stall wakes up with its clients' writes in its sockets. Portolan cannot reach it
//! sooner than they do, unless the fence is waiting there too. A new connection would not do: the server reads it only after
//! it has answered the others, and nobody could tell which server has accepted it.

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
/// The pause outlasts several rounds, and ends by itself if no leader comes to demote the node.
const PAUSE_MS: &str = "10000";
/// A server that runs a script refuses the fence, and gets it again after this time.
const BUSY_PAUSE: Duration = Duration::from_millis(20);

/// How a kind of server is fenced.
pub(crate) enum EarlyFence {
    /// Redis and Valkey outside cluster mode pause their writes.
    Pause,
    /// In cluster mode they wait for replicas that do not come. None if the node does not show its settings.
    RequireReplicas(Option<ReplicaQuorum>),
    /// Kvrocks outside cluster mode follows a master that does not exist.
    FollowNobody,
    /// In cluster mode it gives up its slots.
    GiveUpSlots,
}

/// A connection that has logged in to one process. Dropping it takes back a fence that is still on its way.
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

    /// Fences the node `id`, which is a replica in `topology`. `version` is one at which it was still the master. The
    /// commands leave at once, and this returns when the server has carried them out, however late that is.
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
        // Redis answers its clients only after it has read all sockets, so these get no answer to their last writes.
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
                // As a replica, it would copy its successor before its own writes are counted.
                let mut fenced = Topology { version, ..topology.clone() };
                for member in fenced.members.iter_mut().filter(|it| it.id == *id) {
                    (member.role, member.master) = (Role::Master, None);
                }
                vec![set_nodes_by_force(&fenced)]
            }
        }
    }
}
