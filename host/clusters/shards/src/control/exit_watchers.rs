//! Keeps an idle connection to each master, to react faster than probes can when a master exits or is replaced during a
//! stall.
//!
//! **The process ends.** A master can be back within milliseconds, with less data, and its replicas copy it within a
//! second. The idle connection closes with the process, so the leader can stop the replicas' replication at once. In a
//! replica set, the leader also blocks writes on the returning master. New writes would hide what it has lost.
//!
//! **The master is replaced during a stall.** A command that blocks writes (the *early fence*) is sent on the idle
//! connection. It waits in the master's socket and takes effect when the master resumes.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use portolan_engine::{NodeAddr, NodeError, NodeId, Role, StandingConnection};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::health::ProbeHistory;
use super::holds::ReplicaHolds;
use crate::model::{Cluster, Node, Shard};
use crate::names::ClusterRef;
use crate::nodes::{FenceOrder, Nodes};
use crate::probed::ProbeResult;

/// The idle connection to a master is replaced after this long, before a firewall forgets it without telling either
/// end.
const RENEW: Duration = Duration::from_secs(60);
/// How many times the task that watches for a master's exit connects to a live master that keeps closing the
/// connection. After that the task ends, and the next probe round starts a new one.
const CLOSES: u32 = 4;
/// The `(interval, duration)` of polling for a master to come back after its process has exited. Polling stops after
/// that duration, because by then a failover has replaced the master.
const RETURN: (Duration, Duration) = (Duration::from_millis(2), Duration::from_secs(5));

/// One task for each master that has replicas, which watches for the exit of the master's process. Dropping this value
/// ends all the tasks.
pub(super) struct ExitWatchers {
    context: Context,
    watchers: BTreeMap<NodeId, Watcher>,
}

struct Watcher {
    addr: NodeAddr,
    process: Option<String>,
    order: FenceOrder,
    task: AbortOnDropHandle<()>,
}

/// The state shared by all tasks that watch for exits of a cluster's masters.
#[derive(Clone)]
struct Context {
    nodes: Nodes,
    cluster_ref: ClusterRef,
    holder: ReplicaHolds,
    /// Makes the leader probe the cluster's nodes at once. It is signalled when a master exits, and again when its
    /// replicas have stopped replicating.
    wake_up: Arc<Notify>,
    /// The tasks that react when a master's process exits: they stop replication at its replicas and block its writes.
    /// They outlive the task that watches the master, which ends when the master is replaced.
    reactions: Arc<Mutex<JoinSet<()>>>,
}

impl ExitWatchers {
    pub(super) fn new(
        nodes: Nodes,
        cluster_ref: ClusterRef,
        holder: ReplicaHolds,
        wake_up: Arc<Notify>,
    ) -> Self {
        let context = Context { nodes, cluster_ref, holder, wake_up, reactions: Arc::default() };
        Self { context, watchers: BTreeMap::new() }
    }

    pub(super) fn clear(&mut self) {
        self.watchers.clear();
    }

    /// Starts watching for the exit of masters that are new to this leader. It runs before the probes, which may wait
    /// seconds for other nodes.
    pub(super) fn watch_new_masters(
        &mut self,
        cluster: &Cluster,
        known: &[NodeId],
        health: &ProbeHistory,
    ) {
        let masters =
            cluster.shards.iter().filter(|it| it.nodes.len() > 1).filter_map(Shard::master);
        for master in masters.filter(|it| !known.contains(&it.id)) {
            if let Some(reading) = health.reading(&master.id)
                && !self.watchers.contains_key(&master.id)
            {
                let watcher =
                    self.context.spawn_watcher(cluster, master, reading.process.clone(), false);
                self.watchers.insert(master.id.clone(), watcher);
            }
        }
    }

    /// Starts a task that watches for the exit of each responsive master, unless it already has one. If a master was
    /// replaced while it was down, tells its watcher to block writes on it.
    pub(super) async fn watch(
        &mut self,
        cluster: &Cluster,
        seen: &[ProbeResult],
        health: &ProbeHistory,
    ) {
        let mut former = std::mem::take(&mut self.watchers);
        for shard in cluster.probed(seen).filter(|it| it.shard.nodes.len() > 1) {
            for (node, seen) in shard.nodes() {
                let watcher = former
                    .remove(&node.id)
                    .filter(|it| it.addr == node.addr && !it.task.is_finished());
                let watcher = match (node.role, seen) {
                    // The leader may have ordered this node's watcher task to block the node's writes. The node is the
                    // master again, so that order no longer applies. Cancel it by replacing the task.
                    (Role::Master, Ok(probe)) => watcher
                        .filter(|it| it.process == probe.process && !it.order.initialized())
                        .or_else(|| {
                            Some(self.context.spawn_watcher(
                                cluster,
                                node,
                                probe.process.clone(),
                                true,
                            ))
                        }),
                    (Role::Master, Err(_)) => watcher,
                    // Keep watching a replaced master that still reports the master role. If it hangs before it learns
                    // of the failover, the watcher's connection is needed to block its writes.
                    (Role::Slave, Ok(probe))
                        if probe.role == Role::Master && cluster.uses_gossip() =>
                    {
                        watcher.filter(|it| it.process == probe.process && !it.order.initialized())
                    }
                    (Role::Slave, Ok(_) | Err(NodeError::Stranger(_))) => None,
                    (Role::Slave, Err(_)) => {
                        if watcher.is_some()
                            && health.is_down(&node.id)
                            && !shard.shard.has_handed_over(node)
                        {
                            let Context { nodes, cluster_ref, .. } = &self.context;
                            nodes.order_early_fence(cluster_ref, cluster, &node.id).await;
                        }
                        watcher
                    }
                };
                self.watchers.extend(watcher.map(|it| (node.id.clone(), it)));
            }
        }
    }
}

impl Context {
    fn spawn_watcher(
        &self,
        cluster: &Cluster,
        master: &Node,
        process: Option<String>,
        has_answered: bool,
    ) -> Watcher {
        let order = self.nodes.early_fences.register(&master.id);
        // Each master has a task that watches for its exit. Give that task only the master's shard, so that a large
        // cluster is not copied once for each master.
        let shards = Vec::from_iter(cluster.shard_of(&master.id).cloned());
        let own = Cluster { shards, ..cluster.clone() };
        let (context, node, expected, ordered) =
            (self.clone(), master.clone(), process.clone(), Arc::clone(&order));
        let watch = async move {
            // Watch a master for an exit only if it has just answered a probe. Only then does a failed connection show
            // that its process has exited.
            if has_answered
                || Box::pin(context.nodes.probe(&own, &node))
                    .await
                    .is_ok_and(|it| it.process == expected)
            {
                context.watch(own, node, expected, ordered).await;
            }
        };
        Watcher {
            addr: master.addr.clone(),
            process,
            order,
            task: AbortOnDropHandle::new(tokio::spawn(watch)),
        }
    }

    async fn watch(
        self,
        mut cluster: Cluster,
        master: Node,
        process: Option<String>,
        order: FenceOrder,
    ) {
        for _ in 0..CLOSES {
            if !self.until_closed(&cluster, &master, process.as_deref(), &order).await {
                return;
            }
            let Ok(Some(stored)) = self.nodes.store.here(&self.cluster_ref).await else {
                return;
            };
            cluster = stored.document;
            // A closed connection does not prove an exit. A server also closes idle or excess connections, and all
            // connections when its role changes.
            if !self.nodes.probe(&cluster, &master).await.is_ok_and(|now| now.process == process) {
                let mut reactions = self.reactions.lock();
                while reactions.try_join_next().is_some() {}
                let (nodes, holder, wake_up) =
                    (self.nodes.clone(), self.holder.clone(), Arc::clone(&self.wake_up));
                reactions.spawn(react_to_exit(
                    nodes,
                    holder,
                    wake_up,
                    self.cluster_ref.clone(),
                    cluster,
                    master,
                    process,
                ));
                return;
            }
        }
    }

    /// Keeps an idle connection to the master open. Returns true if the master closes it, which suggests an exit.
    /// Returns false if the leader instead orders the master's writes to be blocked.
    async fn until_closed(
        &self,
        cluster: &Cluster,
        master: &Node,
        process: Option<&str>,
        order: &FenceOrder,
    ) -> bool {
        let connect = || Box::pin(self.nodes.door(cluster).stand_by(master, process));
        let mut connection = connect().await.ok().flatten();
        loop {
            let closed = async {
                match (&connection, self.nodes.reach(cluster, master)) {
                    (Some(connection), _) => connection.closed().await,
                    // Without an authenticated connection, wait on a plain one: it too closes when the server's process
                    // exits.
                    (None, Ok((engine, access))) => engine.wait_for_close(&access).await,
                    (None, Err(_)) => pending().await,
                }
            };
            let renewed = async {
                sleep(RENEW).await;
                // The idle connection to the master is replaced periodically. Keep the old one if the new one cannot be
                // opened. Also keep it if it has already carried the command that blocks the master's writes.
                let renewed = connect().await.ok().flatten();
                if order.initialized() { pending().await } else { renewed }
            };
            tokio::select! {
                biased;
                () = closed => return true,
                () = self.fence_on_order(master, connection.as_ref(), order) => return false,
                renewed = renewed => connection = renewed.or(connection),
            }
        }
    }

    async fn fence_on_order(
        &self,
        master: &Node,
        connection: Option<&StandingConnection>,
        order: &FenceOrder,
    ) {
        let desired = order.wait().await;
        let Some(connection) = connection else {
            return;
        };
        let fenced =
            self.nodes.door(&desired.cluster).fence_early(master, connection, &desired.topology);
        if let Err(error) = fenced.await {
            tracing::info!(addr = %master.addr, %error, "a replaced master did not get its early fence");
        }
    }
}

async fn react_to_exit(
    nodes: Nodes,
    holder: ReplicaHolds,
    wake_up: Arc<Notify>,
    cluster_ref: ClusterRef,
    cluster: Cluster,
    master: Node,
    process: Option<String>,
) {
    wake_up.notify_one();
    let shard =
        cluster.shard_of(&master.id).filter(|it| it.master().is_some_and(|it| it.id == master.id));
    let replicas =
        shard.into_iter().flat_map(|shard| &shard.nodes).filter(|it| it.role == Role::Slave);
    let replicas = Vec::from_iter(replicas);
    // A failure to stop a replica's replication is ignored here: the next probe round retries and reports it.
    let held = async {
        join_all(replicas.into_iter().map(|node| holder.hold(&cluster, node))).await;
        wake_up.notify_one();
    };
    // Block the master's writes as soon as it has restarted. Otherwise its new writes could hide a data loss, or be
    // lost in the failover.
    let fenced = async {
        let mut checked_at = None;
        while let Err(NodeError::Unreachable(_) | NodeError::Loading) =
            nodes.door(&cluster).fence_restarted(&master, process.as_deref()).await
        {
            let turn = nodes.pace.lock().await;
            sleep(RETURN.0).await;
            drop(turn);
            // Stop if Portolan no longer manages the cluster. That check decodes the cluster's document, so make it
            // only when the revision has changed.
            let revision = nodes.store.revision(&cluster_ref).await.ok();
            if std::mem::replace(&mut checked_at, revision) != revision
                && nodes.store.is_let_go(&cluster_ref).await
            {
                break;
            }
        }
    };
    let _ = tokio::join!(timeout(RETURN.1, fenced), held);
}
