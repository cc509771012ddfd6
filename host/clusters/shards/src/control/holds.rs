//! Imposes the restraints of a round, and remembers those that a probe does not show.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use portolan_engine::{NodeError, NodeId};
use tokio::time::Instant;

use crate::model::{Cluster, Node};
use crate::nodes::{DesiredTopology, Nodes};
use crate::probed::ProbeResult;

/// The restraints that this leader has imposed. They must be remembered, because a probe does not show a hold while the
/// replica is linked or once it is a master.
#[derive(Debug, Clone, Default)]
pub(super) struct HoldState {
    /// The replicas whose hold is requested and not confirmed yet. Kvrocks answers nothing for up to a second
    /// meanwhile.
    pub(super) pending: BTreeSet<NodeId>,
    pub(super) held: BTreeSet<NodeId>,
    /// The masters that are fenced until their data is checked, each with the topology version at which it was fenced.
    pub(super) fenced: BTreeMap<NodeId, u64>,
    /// The masters that withhold full copies from their replicas, each with its process id.
    pub(super) withholding: BTreeMap<NodeId, Option<String>>,
}

/// Holds and releases replicas. Clones share the same state.
#[derive(Clone)]
pub(super) struct ReplicaHolds {
    nodes: Nodes,
    holds: Arc<Mutex<HoldState>>,
    /// The nodes that were asked for their restraints, so that `holds` lists all of them.
    recalled: Arc<Mutex<BTreeSet<NodeId>>>,
    /// When the last hold of each replica was requested.
    held_at: Arc<Mutex<BTreeMap<NodeId, Instant>>>,
}

impl ReplicaHolds {
    pub(super) fn new(nodes: Nodes) -> Self {
        Self { nodes, holds: Arc::default(), recalled: Arc::default(), held_at: Arc::default() }
    }

    pub(super) fn holds(&self) -> HoldState {
        self.holds.lock().clone()
    }

    /// Asks each node once for the restraints that its probe does not show, so that the rounds lift those of a former leader.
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

    /// Forgets all restraints, so that every node is asked for them again. Used after restraints were lifted outside
    /// the rounds.
    pub(super) fn forget_all(&self) {
        *self.holds.lock() = HoldState::default();
        self.recalled.lock().clear();
    }

    /// Marks a node's restraints as unknown after a failed command: a command whose answer is lost may have been
    /// carried out.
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
        // Record the fence before sending it: a fence whose answer is lost must also be lifted later.
        self.holds.lock().fenced.insert(node.id.clone(), cluster.version);
        self.nodes.door(cluster).fence(node).await
    }

    pub(super) async fn withhold(
        &self,
        cluster: &Cluster,
        node: &Node,
        withholds: bool,
    ) -> Result<(), NodeError> {
        let process = self.nodes.door(cluster).withhold(node, withholds).await;
        let process = process.inspect_err(|_| self.doubt(node))?;
        let withholding = &mut self.holds.lock().withholding;
        match withholds {
            true => withholding.insert(node.id.clone(), process),
            false => withholding.remove(&node.id),
        };
        Ok(())
    }

    /// Forgets the fences that a later version of the topology lifts.
    pub(super) fn forget_fences(&self, version: u64) {
        self.holds.lock().fenced.retain(|_, at| *at >= version);
    }

    /// Releases a replica whose master was healthy at `probed_at`. A hold that was requested after that time stays,
    /// because it means that the master has exited since.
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
        let door = self.nodes.door(&desired.cluster);
        door.release(node, &desired.topology).await?;
        if is_outdated() {
            return door.hold(node).await;
        }
        self.held_at.lock().remove(&node.id);
        self.holds.lock().held.remove(&node.id);
        Ok(())
    }
}
