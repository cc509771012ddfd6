//! Pushes a topology to a node, and releases a node from its cluster.

use async_trait::async_trait;
use redis::{Cmd, Pipeline};

use super::hold::lines_for;
use super::text::{lines, parse_version};
use super::{Kvrocks, NOT_INITIALISED};
use crate::clusterx::{Applied, Clusterx};
use crate::info::replication;
use crate::link::command;
use crate::names::NodeId;
use crate::node::{NodeAccess, NodeError};
use crate::permit::Permit;
use crate::slots::SlotSet;
use crate::topology::{PushMode, Role, Topology, TopologyNode};

/// A part of the error text with which a Kvrocks node refuses to forget its cluster because it still has keys.
const NOT_EMPTY: &str = "database is not empty";

#[async_trait]
impl Clusterx for Kvrocks {
    async fn set_nodes(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        topology: &Topology,
        mode: PushMode<'_>,
    ) -> Result<Applied, NodeError> {
        let mut commands = Pipeline::new();
        commands.cmd("INFO").arg("replication");
        // Set the id first: without it, a node that does not find its own address in the topology serves nothing.
        commands.cmd("CLUSTERX").arg("SETNODEID").arg(id.as_str());
        let set = commands.cmd("CLUSTERX").arg("SETNODES");
        set.arg(lines_for(topology, id, mode.holds(node)));
        set.arg(topology.version);
        if mode.force {
            set.arg("force");
        }
        commands.cmd("INFO").arg("replication");
        let (before, _, _, info): (String, String, String, String) =
            self.links.ask_all(node, &commands).await?;
        let after = replication(&info)?;
        let was_replica = replication(&before).is_ok_and(|it| it.role == Role::Slave);
        Ok(Applied { was_replica, is_linked: after.is_linked, sequence: after.sequence })
    }

    async fn replace_topology(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        topology: &Topology,
        permit: Option<&Permit>,
    ) -> Result<(), NodeError> {
        let lines = lines_for(topology, id, PushMode { force: true, permit }.holds(node));
        self.force_nodes(node, &lines, topology.version).await
    }
}

impl Kvrocks {
    /// Makes a Kvrocks node leave its cluster. A node with keys refuses `CLUSTER RESET`, so it is sent two topologies
    /// instead. The first names the new owners of its slots, and the second contains only the node itself. The second
    /// alone is not enough, because slots that a topology does not name stay with their old owner.
    pub(super) async fn forget_cluster(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        rest: &Topology,
    ) -> Result<(), NodeError> {
        match self.text(node, &["CLUSTER", "RESET"]).await {
            Err(NodeError::Refused(reason)) if reason.contains(NOT_INITIALISED) => return Ok(()),
            Err(NodeError::Refused(reason)) if reason.contains(NOT_EMPTY) => {}
            answer => return answer.map(drop),
        }
        let version = self.text(node, &["CLUSTERX", "VERSION"]).await?;
        let version = parse_version(&version)?.unwrap_or(0).max(rest.version);
        let itself = TopologyNode {
            id: id.clone(),
            addr: node.addr.clone(),
            role: Role::Master,
            master: None,
            slots: SlotSet::default(),
        };
        let mut beside = rest.members.clone();
        beside.push(itself.clone());
        for (members, version) in [(beside, version + 1), (vec![itself], version + 2)] {
            let topology = Topology { version, members, ..Topology::default() };
            self.links.run(node, [set_nodes_by_force(&topology)]).await?;
        }
        Ok(())
    }

    /// Replaces a node's topology, whatever its version.
    pub(super) async fn force_nodes(
        &self,
        node: &NodeAccess,
        lines: &str,
        version: u64,
    ) -> Result<(), NodeError> {
        let words = ["CLUSTERX", "SETNODES", lines, &version.to_string(), "force"];
        self.text(node, &words).await.map(drop)
    }
}

/// The command that replaces a node's topology, whatever its version.
pub(crate) fn set_nodes_by_force(topology: &Topology) -> Cmd {
    command(&["CLUSTERX", "SETNODES", &lines(topology), &topology.version.to_string(), "force"])
}
