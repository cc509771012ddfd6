//! Sends topologies to the nodes of the in-memory Kvrocks test double, with injected faults.

use async_trait::async_trait;

use super::Twin;
use super::node::Lost;
use super::port::gone;
use crate::clusterx::{Applied, Clusterx, id_at};
use crate::engine::Engine;
use crate::names::NodeId;
use crate::node::{NodeAccess, NodeError};
use crate::permit::Permit;
use crate::topology::{PushMode, Pushed, Role, Topology};

/// How many no-op writes are added to a replica's log to force a full resync. Kvrocks does a full resync when a
/// replica's sequence number is ahead of its master's.
const LEAD: u64 = 100_000;

impl Twin {
    /// Forces a full resync by adding no-op writes to the replica's log until its sequence number is ahead of its
    /// master's. Returns the sequence number of the last such write.
    pub(super) async fn force_full_sync(
        &self,
        permit: &Permit,
        master: &NodeAccess,
        topology: &Topology,
    ) -> Result<u64, NodeError> {
        let replica = permit.server();
        let probe = self.probe(replica).await?;
        let id = id_at(&probe, topology)?;
        let mut apart = topology.clone();
        for me in apart.members.iter_mut().filter(|member| member.id == *id) {
            (me.role, me.master) = (Role::Master, None);
        }
        self.replace_topology(replica, id, &apart, Some(permit)).await?;
        let overtaken = async {
            let padded = self.on(replica, |node| {
                (!node.is_full).then(|| node.data.pad(node.data.sequence() + LEAD))?;
                Some(node.data.sequence())
            });
            let mark = padded.await?;
            self.probe(master).await?;
            mark.ok_or_else(|| NodeError::Refused("ERR IO error: No space left on device".into()))
        };
        let mark = overtaken.await;
        self.replace_topology(replica, id, topology, Some(permit)).await?;
        mark
    }
}

#[async_trait]
impl Clusterx for Twin {
    async fn replace_topology(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        topology: &Topology,
        permit: Option<&Permit>,
    ) -> Result<(), NodeError> {
        let force = true;
        let set = self.set_nodes(node, id, topology, PushMode { force, permit });
        set.await.map(drop)
    }

    async fn set_nodes(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        topology: &Topology,
        mode: PushMode<'_>,
    ) -> Result<Applied, NodeError> {
        let broken = || NodeError::unreachable("the connection broke".into());
        let (addr, version, is_held) = (&node.addr, topology.version, mode.holds(node));
        let set = self.at(node, |network| {
            let topology = network.shared(topology);
            let set = network.change(addr, |node| {
                let lost = node.losses.pop_front();
                if lost == Some(Lost::Request) {
                    return Err(broken());
                }
                let was_replica = node.role() == crate::topology::Role::Slave;
                let pushed = node.considers(id, &topology, mode.force)?;
                if pushed == Pushed::Changed {
                    node.apply(id, topology, is_held);
                    if let Some(simulation) = &self.simulation {
                        let (role, sequence) = (node.role(), node.data.sequence());
                        let held = ["", ", held"][usize::from(node.is_held)];
                        (simulation.log)(format!(
                            "{addr} applies version {version}: {role:?}{held} at {sequence}"
                        ));
                    }
                }
                match lost {
                    Some(_) => Err(broken()),
                    None => Ok((was_replica, node.probe(), node.busy_until())),
                }
            });
            set.ok_or_else(gone)?
        });
        let (was_replica, after, busy_until) = set.await?;
        if let Some(until) = busy_until {
            tokio::time::sleep_until(until).await;
        }
        Ok(Applied { was_replica, is_linked: after.is_linked, sequence: after.sequence })
    }
}
