//! Notices at once that the process of a master has ended, and holds its replicas.
//!
//! A master can be back within milliseconds, with less data, and its replicas copy it within a second. Probes are too
//! slow for that. So the leader keeps an idle connection to each master, which closes with the process. The master of a
//! replica set is also fenced as it returns: its own new writes would hide what it has lost.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use portolan_engine::{NodeAddr, NodeError, NodeId, Probe, Role};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::model::{Cluster, Node};
use crate::names::ClusterRef;
use crate::nodes::Nodes;
use crate::probed::ProbeResult;
use crate::store::ClusterStore;

/// A connection is replaced after this long, before a firewall forgets it without telling either end.
const RENEW: Duration = Duration::from_secs(60);
/// After a living master has closed so many connections, the next one waits for the next round.
const CLOSES: u32 = 4;
/// How often the leader looks whether a master is back, and for how long. After that, it has been replaced.
const RETURN: (Duration, Duration) = (Duration::from_millis(2), Duration::from_secs(5));

/// The replicas that this leader holds. A node does not show its hold while it is linked, or once it is a master.
#[derive(Debug, Clone, Default)]
pub(super) struct HoldState {
    /// The replicas whose hold is requested and not confirmed yet. Kvrocks answers nothing for up to a second
    /// meanwhile.
    pub(super) pending: BTreeSet<NodeId>,
    pub(super) held: BTreeSet<NodeId>,
    /// Masters that take no writes until their data is checked, with the version of their topology.
    pub(super) fenced: BTreeMap<NodeId, u64>,
    /// Masters that send no copy of their data, with their process.
    pub(super) withholding: BTreeMap<NodeId, Option<String>>,
}

/// Holds and releases replicas. Clones share what is known.
#[derive(Clone)]
pub(super) struct ReplicaHolds {
    nodes: Nodes,
    holds: Arc<Mutex<HoldState>>,
}

impl ReplicaHolds {
    pub(super) fn new(nodes: Nodes) -> Self {
        Self { nodes, holds: Arc::default() }
    }

    pub(super) fn holds(&self) -> HoldState {
        self.holds.lock().clone()
    }

    pub(super) async fn hold(&self, cluster: &Cluster, node: &Node) -> Result<(), NodeError> {
        let (engine, access) = self.nodes.reach(cluster, node)?;
        // Portolan sends no commands to an unknown server.
        if let Err(error @ NodeError::Stranger(_)) = self.nodes.probe(cluster, node).await {
            return Err(error);
        }
        if !self.holds.lock().pending.insert(node.id.clone()) {
            return Ok(());
        }
        let held = engine.hold(&access).await;
        let mut holds = self.holds.lock();
        holds.pending.remove(&node.id);
        if held.is_ok() {
            holds.held.insert(node.id.clone());
        }
        held
    }

    pub(super) async fn fence(&self, cluster: &Cluster, node: &Node) -> Result<(), NodeError> {
        let (engine, access) = self.nodes.reach(cluster, node)?;
        // First: a fence whose answer is lost must be lifted, too.
        self.holds.lock().fenced.insert(node.id.clone(), cluster.version);
        engine.fence(&access).await
    }

    pub(super) async fn withhold(
        &self,
        cluster: &Cluster,
        node: &Node,
        withholds: bool,
    ) -> Result<(), NodeError> {
        let (engine, access) = self.nodes.reach(cluster, node)?;
        let process = self.nodes.probe(cluster, node).await?.process;
        engine.withhold(&access, withholds).await?;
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

    pub(super) fn released(&self, id: &NodeId) {
        self.holds.lock().held.remove(id);
    }
}

/// One task for each master that has replicas.
pub(super) struct ExitWatchers {
    store: ClusterStore,
    cluster_ref: ClusterRef,
    holder: ReplicaHolds,
    watchers: BTreeMap<(NodeId, NodeAddr), AbortOnDropHandle<()>>,
    /// Rings when a master has ended, and again when its replicas are held.
    wake_up: Arc<Notify>,
}

impl ExitWatchers {
    pub(super) fn new(
        store: ClusterStore,
        cluster_ref: ClusterRef,
        holder: ReplicaHolds,
        wake_up: Arc<Notify>,
    ) -> Self {
        Self { store, cluster_ref, holder, watchers: BTreeMap::new(), wake_up }
    }

    /// Starts a watcher for each master that answers and has none.
    pub(super) fn watch(&mut self, cluster: &Cluster, seen: &[ProbeResult]) {
        let mut former = std::mem::take(&mut self.watchers);
        for shard in cluster.probed(seen).filter(|it| it.shard.nodes.len() > 1) {
            let Some((master, seen)) = shard.master() else {
                continue;
            };
            let key = (master.id.clone(), master.addr.clone());
            let watch = match (former.remove(&key).filter(|it| !it.is_finished()), seen) {
                (Some(watch), _) => watch,
                (None, Ok(probe)) => self.spawn_watcher(cluster, master, probe),
                (None, Err(_)) => continue,
            };
            self.watchers.insert(key, watch);
        }
    }

    fn spawn_watcher(
        &self,
        cluster: &Cluster,
        master: &Node,
        probe: &Probe,
    ) -> AbortOnDropHandle<()> {
        let (store, cluster_ref) = (self.store.clone(), self.cluster_ref.clone());
        let (holder, wake_up) = (self.holder.clone(), Arc::clone(&self.wake_up));
        let (master, process) = (master.clone(), probe.process.clone());
        let (kind, mode, access) =
            (cluster.engine, cluster.mode, holder.nodes.secrets.access(cluster, &master));
        AbortOnDropHandle::new(tokio::spawn(async move {
            let Ok(access) = access else {
                return;
            };
            let engine = holder.nodes.engines.of(kind, mode);
            let mut closes = 0;
            let cluster = loop {
                while timeout(RENEW, engine.wait_for_close(&access)).await.is_err() {}
                let Ok(Some(stored)) = store.here(&cluster_ref).await else {
                    return;
                };
                let seen = holder.nodes.probe(&stored.document, &master).await;
                closes += 1;
                // A server also closes connections that are idle or too many, and all when its role changes.
                match seen {
                    Ok(probe) if probe.process == process && closes < CLOSES => {}
                    Ok(probe) if probe.process == process => return,
                    _ => break stored.document,
                }
            };
            // In a task of its own, which ends its holds even if the master is replaced meanwhile.
            tokio::spawn(async move {
                let cluster = &cluster;
                wake_up.notify_one();
                let mut shards = cluster.shards.iter();
                let shard = shards.find(|it| it.master().is_some_and(|it| it.id == master.id));
                let nodes = shard.into_iter().flat_map(|shard| &shard.nodes);
                let replicas: Vec<&Node> = nodes.filter(|it| it.role == Role::Slave).collect();
                // The next round tries again where this fails, and reports it.
                let held = async {
                    join_all(replicas.into_iter().map(|node| holder.hold(cluster, node))).await;
                    wake_up.notify_one();
                };
                let fenced = fence_on_return(&holder.nodes, cluster, &master, process.as_deref());
                let _ = tokio::join!(timeout(RETURN.1, fenced), held);
            });
        }))
    }
}

/// Without this fence, a master that has taken writes is replaced, and they are counted.
async fn fence_on_return(nodes: &Nodes, cluster: &Cluster, master: &Node, process: Option<&str>) {
    let Ok((engine, access)) = nodes.reach(cluster, master) else {
        return;
    };
    while let Err(NodeError::Unreachable(_) | NodeError::Loading) =
        engine.fence_restarted(&access, &master.id, process).await
    {
        let _turn = nodes.pace.lock().await;
        sleep(RETURN.0).await;
    }
}
