//! Carries out the leader's decisions to block replication or writes on database nodes. Also remembers the blocks that
//! probing a node does not reveal.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use portolan_engine::{NodeError, NodeId};
use tokio::time::Instant;

use crate::model::{Cluster, Node};
use crate::nodes::{DesiredTopology, Nodes};
use crate::probed::ProbeResult;

/// The blocks on replication and writes that this leader has put on nodes. They are remembered because probes do not
/// always show them: a replica that may not reconnect looks normal while it is still connected.
#[derive(Debug, Clone, Default)]
pub(super) struct HoldState {
    /// The replicas that were told to stop replicating and have not confirmed it yet. Kvrocks answers nothing for up to
    /// a second meanwhile.
    pub(super) pending: BTreeSet<NodeId>,
    pub(super) held: BTreeSet<NodeId>,
    /// The masters that are fenced (kept from taking writes) until their data is checked, each with the topology
    /// version at which it was fenced.
    pub(super) fenced: BTreeMap<NodeId, u64>,
    /// The masters that were told to send no full copies, so that they cannot overwrite a replica that has more data.
    /// The value is the master's process id.
    pub(super) withholding: BTreeMap<NodeId, Option<String>>,
}

/// Keeps replicas from connecting to their masters, and lets them connect again. Clones share the same state.
#[derive(Clone)]
pub(super) struct ReplicaHolds {
    nodes: Nodes,
    holds: Arc<Mutex<HoldState>>,
    /// The nodes that were already asked whether an earlier Portolan leader stopped their replication and left it
    /// stopped. The answers are in `holds`.
    recalled: Arc<Mutex<BTreeSet<NodeId>>>,
    /// When each replica was last told to stop replicating.
    held_at: Arc<Mutex<BTreeMap<NodeId, Instant>>>,
}

impl ReplicaHolds {
    pub(super) fn new(nodes: Nodes) -> Self {
        Self { nodes, holds: Arc::default(), recalled: Arc::default(), held_at: Arc::default() }
    }

    pub(super) fn holds(&self) -> HoldState {
        self.holds.lock().clone()
    }

    /// Asks each node once whether Portolan has blocked its replication in a way that probes do not show. This lets the
    /// current leader lift blocks that a former leader has set.
    pub(super) async fn recall(&self, cluster: &Cluster, seen: &[ProbeResult]) {
        let asked = cluster.nodes().zip(seen).filter_map(|((_, node), seen)| {
            let probe = seen.as_ref().ok().filter(|it| it.lineage.is_some())?;
            (!self.recalled.lock().contains(&node.id)).then_some(())?;
            let (engine, access) = self.nodes.reach(cluster, node).ok()?;
            Some(async move {
                let found = self.nodes.in_time(cluster, engine.dormant_restraints(&access)).await;
                let (is_held, withholds) = found.ok()?;
                self.recalled.lock().insert(node.id.clone());
                let mut holds = self.holds.lock();
                holds.held.extend(is_held.then(|| node.id.clone()));
                holds
                    .withholding
                    .extend(withholds.then(|| (node.id.clone(), probe.process.clone())));
                Some(())
            })
        });
        join_all(Vec::from_iter(asked)).await;
    }

    /// Forgets which nodes have their replication or writes blocked by Portolan, so that every node is asked again.
    /// Used after code outside the probe rounds has lifted such blocks.
    pub(super) fn forget_all(&self) {
        *self.holds.lock() = HoldState::default();
        self.recalled.lock().clear();
    }

    /// Forgets whether Portolan has blocked a node's replication, after a command to the node has failed. A command
    /// whose reply was lost may still have been carried out.
    fn doubt(&self, node: &Node) {
        self.recalled.lock().remove(&node.id);
    }

    pub(super) async fn hold(&self, cluster: &Cluster, node: &Node) -> Result<(), NodeError> {
        self.held_at.lock().insert(node.id.clone(), Instant::now());
        if !self.holds.lock().pending.insert(node.id.clone()) {
            return Ok(());
        }
        let held = self.nodes.door(cluster).hold(node).await.inspect_err(|_| self.doubt(node));
        let mut holds = self.holds.lock();
        holds.pending.remove(&node.id);
        if held.is_ok() {
            holds.held.insert(node.id.clone());
        }
        held
    }

    pub(super) async fn fence(&self, cluster: &Cluster, node: &Node) -> Result<(), NodeError> {
        // Note the node as fenced (blocked from accepting writes) before sending the command. Even if the answer is
        // lost, the block must be lifted later.
        self.holds.lock().fenced.insert(node.id.clone(), cluster.version);
        self.nodes.door(cluster).fence(node).await
    }

    pub(super) async fn withhold(
        &self,
        desired: &DesiredTopology,
        node: &Node,
        withholds: bool,
    ) -> Result<(), NodeError> {
        let process = self.nodes.door_for(desired).withhold(node, withholds).await;
        let process = process.inspect_err(|_| self.doubt(node))?;
        let withholding = &mut self.holds.lock().withholding;
        match withholds {
            true => withholding.insert(node.id.clone(), process),
            false => withholding.remove(&node.id),
        };
        Ok(())
    }

    /// Forgets the write blocks that were put on masters before topology version `version`. A block ends when the
    /// master gets a newer version.
    pub(super) fn forget_fences(&self, version: u64) {
        self.holds.lock().fenced.retain(|_, at| *at >= version);
    }

    /// Lets a replica replicate from its master again, after a probe found the master healthy at `probed_at`. Does
    /// nothing if the replica's replication was stopped after that time. In that case the master has exited since the
    /// probe.
    pub(super) async fn release(
        &self,
        desired: &DesiredTopology,
        node: &Node,
        probed_at: Instant,
    ) -> Result<(), NodeError> {
        let is_outdated = || self.held_at.lock().get(&node.id).is_some_and(|at| *at >= probed_at);
        if is_outdated() {
            return Ok(());
        }
        let door = self.nodes.door_for(desired);
        door.release(node, &desired.topology).await?;
        if is_outdated() {
            return door.hold(node).await;
        }
        self.held_at.lock().remove(&node.id);
        self.holds.lock().held.remove(&node.id);
        Ok(())
    }
}
