//! The twin as an [`Engine`](crate::Engine).

use std::time::Duration;

use async_trait::async_trait;
use tokio::time::{Instant, timeout_at};

use super::Twin;
use super::node::{Mood, Node};
use super::world::World;
use crate::engine::Engine;
use crate::migration::{Arrival, Migration, Started, Stopped, Transfer};
use crate::names::{NodeAddr, NodeId};
use crate::node::{Access, Fitness, NodeError, Probe, Statistics};
use crate::slots::SlotSet;
use crate::topology::{Pushed, Role, Topology};

impl Twin {
    /// Runs an action that concerns one node alone.
    async fn on<T>(&self, node: &Access, act: impl FnOnce(&mut Node) -> T) -> Result<T, NodeError> {
        self.at(node, |world| {
            world.node_mut(&node.addr).map(act).ok_or_else(gone)
        })
        .await
    }

    /// Runs an action at a node, as soon as the node answers.
    async fn at<T>(
        &self,
        node: &Access,
        act: impl FnOnce(&mut World) -> Result<T, NodeError>,
    ) -> Result<T, NodeError> {
        {
            let mut world = self.world.lock();
            if world.asked(node)?.is_some() {
                return act(&mut world);
            }
        }
        let give_up = Instant::now() + self.patience;
        loop {
            // This comes before the check, so that no release is missed.
            let released = self.released.notified();
            tokio::pin!(released);
            released.as_mut().enable();
            {
                let mut world = self.world.lock();
                if world.asked(node)?.is_some() {
                    return act(&mut world);
                }
            }
            if timeout_at(give_up, released).await.is_err() {
                return Err(NodeError::Unreachable("no answer in time".into()));
            }
        }
    }
}

#[async_trait]
impl Engine for Twin {
    async fn inspect(&self, node: &Access) -> Result<Fitness, NodeError> {
        self.at(node, |world| {
            let node = world.nodes.get(&node.addr).ok_or_else(gone)?;
            Ok(Fitness {
                id: None,
                in_cluster: node.membership.is_some(),
                is_empty: node.data.is_empty(),
            })
        })
        .await
    }

    async fn probe(&self, node: &Access) -> Result<Probe, NodeError> {
        self.at(node, |world| {
            world.catch_up(&node.addr);
            let node = world.nodes.get(&node.addr).ok_or_else(gone)?;
            let master = node.run.link.as_ref();
            let master = master.and_then(|link| world.nodes.get(&link.master));
            let mut probe = node.probe();
            probe.is_linked &= master.is_some_and(|it| matches!(it.mood, Mood::Up | Mood::Hung));
            Ok(probe)
        })
        .await
    }

    async fn has_ended(&self, addr: &NodeAddr) -> bool {
        let world = self.world.lock();
        world
            .nodes
            .get(addr)
            .is_some_and(|it| it.mood == Mood::Down)
    }

    async fn hangs_up(&self, addr: &NodeAddr) {
        let process = || {
            let world = self.world.lock();
            let running = world.nodes.get(addr).filter(|it| it.mood != Mood::Down);
            running.and_then(|node| node.probe().process)
        };
        let connected = process();
        loop {
            let released = self.released.notified();
            if connected.is_none() || process() != connected {
                return;
            }
            released.await;
        }
    }

    async fn hold(&self, node: &Access) -> Result<(), NodeError> {
        self.on(node, |node| node.is_held = node.role() == Role::Slave)
            .await
    }

    async fn release(&self, node: &Access, _: &Topology) -> Result<(), NodeError> {
        self.on(node, |node| node.is_held = false).await
    }

    async fn persists_topology(&self, node: &Access) -> Result<bool, NodeError> {
        self.on(node, |node| !node.run.is_volatile).await
    }

    async fn persist_topology(&self, node: &Access, persist: bool) -> Result<(), NodeError> {
        self.on(node, |node| node.run.is_volatile = !persist).await
    }

    async fn topology(&self, node: &Access) -> Result<Option<Topology>, NodeError> {
        self.at(node, |world| {
            let node = world.nodes.get(&node.addr).ok_or_else(gone)?;
            Ok(node.membership.as_ref().map(|membership| Topology {
                version: membership.topology.version,
                members: membership.topology.members.clone(),
                removed: vec![],
                in_motion: SlotSet::default(),
                appointed: vec![],
                pasts: vec![],
            }))
        })
        .await
    }

    async fn compares_histories(&self, node: &Access) -> Result<bool, NodeError> {
        self.at(node, |_| Ok(true)).await
    }

    async fn push(
        &self,
        node: &Access,
        id: &NodeId,
        topology: &Topology,
        force: bool,
    ) -> Result<Pushed, NodeError> {
        self.at(node, |world| world.push(&node.addr, id, topology, force))
            .await
    }

    async fn migrate(&self, transfer: &Transfer) -> Result<Started, NodeError> {
        self.at(&transfer.source, |world| world.migrate(transfer))
            .await
    }

    async fn carry_on(&self, transfer: &Transfer) -> Result<Option<Migration>, NodeError> {
        let source = &transfer.source;
        self.at(source, |world| Ok(world.carry_on(&source.addr)))
            .await
    }

    async fn arrival(&self, transfer: &Transfer) -> Result<Arrival, NodeError> {
        self.at(&transfer.target, |world| Ok(world.arrival(transfer)))
            .await
    }

    async fn was_sent(&self, transfer: &Transfer) -> Result<bool, NodeError> {
        self.at(&transfer.source, |world| Ok(world.was_sent(transfer)))
            .await
    }

    async fn stop(&self, transfer: &Transfer) -> Result<Stopped, NodeError> {
        self.at(&transfer.source, |world| Ok(world.stop(transfer)))
            .await
    }

    async fn statistics(&self, node: &Access, slots: &SlotSet) -> Result<Statistics, NodeError> {
        self.at(node, |world| {
            world.catch_up(&node.addr);
            let node = world.nodes.get(&node.addr).ok_or_else(gone)?;
            Ok(Statistics {
                keys: Some(node.data.of(slots).len() as u64),
                ..Statistics::default()
            })
        })
        .await
    }

    async fn pause(&self, node: &Access, time: Duration) -> Result<(), NodeError> {
        self.at(node, |world| {
            let node = world.node_mut(&node.addr).ok_or_else(gone)?;
            node.run.paused_until = Some(Instant::now() + time);
            Ok(())
        })
        .await
    }

    async fn resume(&self, node: &Access) -> Result<(), NodeError> {
        self.at(node, |world| {
            world
                .node_mut(&node.addr)
                .ok_or_else(gone)?
                .run
                .paused_until = None;
            Ok(())
        })
        .await
    }

    async fn reset(&self, node: &Access) -> Result<(), NodeError> {
        self.at(node, |world| {
            world.deliver_from(&node.addr);
            world.node_mut(&node.addr).ok_or_else(gone)?.reset();
            Ok(())
        })
        .await
    }
}

/// Nodes are never taken out of the network.
fn gone() -> NodeError {
    NodeError::Unreachable("no route to host".into())
}
