//! Introduces nodes to one another.
//!
//! `CLUSTER MEET` names an address and no id. The node keeps connecting to that address until its
//! `cluster-node-timeout` ends, and merges with the cluster of whichever server answers. So the server is identified
//! first, and the handshake is cancelled if that process ends or does not answer soon.

use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, select_all, try_join_all};
use redis::{Cmd, Pipeline};
use tokio::time::{Instant, timeout};

use super::topology::resolve;
use super::view::{GossipView, handshakes};
use super::{LOOK_AGAIN, Redis};
use crate::link::command;
use crate::node::{NodeAccess, NodeError};
use crate::topology::{Role, Topology, TopologyNode};

/// How long a `CLUSTER MEET` handshake may take before it is cancelled. A new handshake starts when the topology is
/// next applied.
const HANDSHAKE: Duration = Duration::from_secs(2);

/// A `CLUSTER MEET` handshake that introduces a node to another node of its topology.
pub(super) struct Handshake {
    ip: String,
    port: u16,
    bus_port: Option<u16>,
    /// The provisional id under which `CLUSTER NODES` lists the handshake; `None` while it is not listed.
    id: Option<String>,
    /// Completes when the node that is being introduced with `CLUSTER MEET` closes the connection on which Portolan
    /// checked its id.
    member_ended: BoxFuture<'static, ()>,
}

impl Handshake {
    fn command(&self) -> Cmd {
        let mut meet = command(&["CLUSTER", "MEET", &self.ip]);
        meet.arg(self.port).arg(self.bus_port);
        meet
    }
}

impl Redis {
    /// Introduces a node to the nodes of the topology that it does not know, or knows under an old address. A node that
    /// does not answer is skipped: it introduces itself when it is back. Pass the result to
    /// [`Redis::watch_handshakes`].
    pub(super) async fn meet(
        &self,
        node: &NodeAccess,
        view: &GossipView,
        topology: &Topology,
    ) -> Result<Vec<Handshake>, NodeError> {
        self.set_first_epoch(node, view, topology).await?;
        let due = try_join_all(
            topology.members.iter().map(|it| self.due_handshake(node, view, it, topology)),
        );
        let mut due = Vec::from_iter(due.await?.into_iter().flatten());
        due.retain_mut(|it| (&mut it.member_ended).now_or_never().is_none());
        if !due.is_empty() {
            let mut commands = Pipeline::new();
            for handshake in &due {
                commands.add_command(handshake.command()).ignore();
            }
            commands.cmd("CLUSTER").arg("NODES");
            let (listed,): (String,) = self.links.ask_all(node, &commands).await?;
            note_ids(&mut due, &listed);
        }
        Ok(due)
    }

    /// Returns when each handshake is complete or was cancelled.
    pub(super) async fn watch_handshakes(
        &self,
        node: &NodeAccess,
        mut open: Vec<Handshake>,
    ) -> Result<(), NodeError> {
        let deadline = Instant::now() + HANDSHAKE;
        loop {
            open.retain(|it| it.id.is_some());
            if open.is_empty() {
                return Ok(());
            }
            let ended = select_all(open.iter_mut().map(|it| &mut it.member_ended));
            match timeout(LOOK_AGAIN, ended).await.map(|((), index, _)| index) {
                Ok(index) => self.call_off(node, vec![open.swap_remove(index)]).await?,
                Err(_) if Instant::now() > deadline => return self.call_off(node, open).await,
                Err(_) => {
                    note_ids(&mut open, &self.ask::<String>(node, &["CLUSTER", "NODES"]).await?)
                }
            }
        }
    }

    /// Introduces a node that was reset to all nodes of its topology.
    pub(super) async fn rejoin(
        &self,
        node: &NodeAccess,
        topology: &Topology,
    ) -> Result<(), NodeError> {
        let handshakes = self.meet(node, &self.view(node).await?, topology).await?;
        self.watch_handshakes(node, handshakes).await
    }

    async fn call_off(&self, node: &NodeAccess, open: Vec<Handshake>) -> Result<(), NodeError> {
        let ids = open.into_iter().filter_map(|it| it.id);
        let commands = Vec::from_iter(ids.map(|id| command(&["CLUSTER", "FORGET", &id])));
        match self.links.run(node, commands).await {
            // `CLUSTER FORGET` is refused if the handshake with the peer has completed meanwhile, because the peer's
            // temporary handshake id no longer exists. That is not an error.
            Err(NodeError::Refused(_)) => Ok(()),
            forgotten => forgotten,
        }
    }

    async fn due_handshake(
        &self,
        node: &NodeAccess,
        view: &GossipView,
        member: &TopologyNode,
        topology: &Topology,
    ) -> Result<Option<Handshake>, NodeError> {
        let entry = view.get(&member.id);
        if entry.is_some_and(|entry| entry.is_connected && entry.is_there()) {
            return Ok(None);
        }
        let Some(there) = self.view_beside(node, member).await else {
            return Ok(None);
        };
        let access = node.to(&member.addr);
        let member_ended = self.links.closed(&access).boxed();
        // Set the other node's initial configuration epoch before sending `CLUSTER MEET`. Redis refuses
        // `CLUSTER SET-CONFIG-EPOCH` once a node knows any other node.
        if self.set_first_epoch(&access, &there, topology).await.is_err() {
            return Ok(None);
        }
        let (ip, port) = (resolve(&member.addr).await?, member.addr.port());
        let known = entry.and_then(|entry| entry.addr.as_ref());
        let is_known = known.is_some_and(|addr| addr.host() == ip && addr.port() == port);
        Ok((!is_known).then(|| Handshake {
            ip,
            port,
            bus_port: there.me().bus_port,
            id: None,
            member_ended,
        }))
    }

    /// Gives a new node a unique configuration epoch, so that the masters need not resolve epoch collisions. Replicas
    /// get lower epochs than masters. Valkey would ignore a replica that once had a higher epoch than its master.
    async fn set_first_epoch(
        &self,
        node: &NodeAccess,
        view: &GossipView,
        topology: &Topology,
    ) -> Result<(), NodeError> {
        if view.entries.len() > 1 || view.me().epoch > 0 {
            return Ok(());
        }
        let of = |role| topology.members.iter().filter(move |it| it.role == role);
        let position = of(Role::Slave).chain(of(Role::Master)).position(|it| it.id == view.me().id);
        let epoch = (position.unwrap_or(0) + 1).to_string();
        match self.execute(node, &["CLUSTER", "SET-CONFIG-EPOCH", &epoch]).await {
            Err(error @ NodeError::Unreachable(_)) => Err(error),
            _ => Ok(()),
        }
    }
}

/// During a `CLUSTER MEET` handshake, Redis lists the peer under a temporary random id. This looks up each handshake in
/// `open` by its address in `listed`, the output of `CLUSTER NODES`, and stores that id.
fn note_ids(open: &mut [Handshake], listed: &str) {
    let listed = Vec::from_iter(handshakes(listed));
    for handshake in open {
        let found = listed
            .iter()
            .find(|(_, addr)| addr.host() == handshake.ip && addr.port() == handshake.port);
        handshake.id = found.map(|(id, _)| (*id).to_owned());
    }
}
