//! Sends the stored topology to nodes, which this crate calls a *push*. All of them go through [`Nodes::push`].

use std::time::Duration;

use futures_util::future::join_all;
use portolan_engine::{
    ClusterState, EngineKind, NodeAddr, NodeError, Pushed, Role, SHORTEST_WRITE, StrayWrites,
    Topology,
};
use portolan_types::{Message, ToMessage as _, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::{DesiredTopology, Nodes};
use crate::error::ShardsError;
use crate::events::{EventKind, recounted_strays, writes_lost};
use crate::model::{Cluster, Node, Shard};
use crate::names::ClusterRef;

/// The retry interval and the time limit for sending the topology to a new replica that is still loading its first full
/// copy of the data.
const FIRST_COPY: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(3));

/// The result of sending a topology to nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Push")]
pub struct PushReport {
    /// The topology version that was sent.
    pub version: u64,
    /// The nodes that have the topology that was sent.
    pub reached: Vec<NodeAddr>,
    /// The nodes that did not get the topology, and why.
    pub failed: Vec<Unreached>,
    /// Warnings about settings of new nodes that risk data loss, or in which a new master differs from the old one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Message>,
    /// Advice that calls for no action in most setups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<Message>,
}

/// A node that did not get the topology.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Unreached {
    /// The address of the node.
    pub addr: NodeAddr,
    /// Why the topology could not be sent to the node.
    pub reason: Message,
}

impl PushReport {
    /// Adds the result of a later attempt to send the topology.
    pub(crate) fn and(mut self, later: Self) -> Self {
        self.reached.extend(later.reached);
        self.failed.extend(later.failed);
        self.notes.extend(later.notes);
        self
    }
}

impl Unreached {
    pub(crate) fn new(node: &Node, error: ShardsError) -> Self {
        let unreached = Self {
            addr: node.addr.clone(),
            reason: match error {
                // Drop the address from the message: `addr` already has it.
                ShardsError::Node { error, .. } => error.to_message(),
                error => error.to_message(),
            },
        };
        tracing::warn!(addr = %unreached.addr, reason = %unreached.reason, "a node did not get its topology");
        unreached
    }
}

fn set_recorded(topology: &mut Topology, node: &Node, is_recorded: bool) {
    for history in topology.histories.iter_mut().filter(|it| it.id == node.id) {
        history.is_recorded = is_recorded;
    }
}

fn is_loading_first_copy(node: &Node, error: &ShardsError) -> bool {
    let is_new = node.role == Role::Slave && node.synced_at == 0;
    is_new && matches!(error, ShardsError::Node { error: NodeError::Loading, .. })
}

impl Nodes {
    /// The desired topologies of a cluster's nodes, taking its migrations into account.
    pub(crate) async fn desired(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
    ) -> Result<DesiredTopology, ShardsError> {
        Ok(DesiredTopology::new(cluster.clone(), self.store.jobs(cluster_ref).await?))
    }

    /// Sends the topology to all nodes in parallel, so an unreachable node does not delay the others.
    pub(crate) async fn push_to_all(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        force: bool,
    ) -> PushReport {
        self.push_to(cluster_ref, cluster, force, |_| true).await
    }

    /// Sends the topology in parallel to the nodes that `is_selected` accepts. A newly chosen master of a replica set
    /// gets it first.
    pub(crate) async fn push_to(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        force: bool,
        is_selected: impl Fn(&Node) -> bool + Send,
    ) -> PushReport {
        let nodes = cluster.nodes().map(|(_, node)| node);
        let nodes = nodes.filter(|node| is_selected(node) && !cluster.is_watched);
        let desired = &match self.desired(cluster_ref, cluster).await {
            Ok(desired) => desired,
            Err(error) => {
                let failed = nodes.map(|node| Unreached::new(node, error.clone())).collect();
                return PushReport { version: cluster.version, failed, ..PushReport::default() };
            }
        };
        let (appointed, others): (Vec<&Node>, Vec<&Node>) = nodes.partition(|it| it.is_appointed());
        let first = self.push_each(cluster_ref, desired, appointed, force).await;
        first.and(self.push_each(cluster_ref, desired, others, force).await)
    }

    /// Sends the topology to a node. Retries for a while if the node is a new replica that is still loading its first
    /// copy of the data. That is normal: the leader may configure the replica before the request that adds it does.
    async fn push_after_first_copy(
        &self,
        cluster_ref: &ClusterRef,
        desired: &DesiredTopology,
        node: &Node,
        force: bool,
    ) -> Result<Pushed, ShardsError> {
        let deadline = Instant::now() + FIRST_COPY.1;
        loop {
            match self.push(cluster_ref, desired, node, force).await {
                Err(error) if is_loading_first_copy(node, &error) && Instant::now() < deadline => {
                    sleep(FIRST_COPY.0).await
                }
                pushed => return pushed,
            }
        }
    }

    async fn push_each(
        &self,
        cluster_ref: &ClusterRef,
        desired: &DesiredTopology,
        nodes: Vec<&Node>,
        force: bool,
    ) -> PushReport {
        let pushes = nodes.iter().map(|node| {
            async move {
                if node.needs_resync && !force {
                    // Skip a node that is marked as needing a full resync. The leader must first probe the node to see
                    // whether the resync has happened, and sending a new topology would erase the signs of it.
                    let text = message!(
                        "cluster-node-has-to-be-resynchronised",
                        "node {addr} has to be resynchronised",
                        addr = node.addr
                    );
                    return Err(ShardsError::Conflict(text));
                }
                self.push_after_first_copy(cluster_ref, desired, node, force).await
            }
        });
        let mut report = PushReport { version: desired.cluster.version, ..PushReport::default() };
        for (node, pushed) in nodes.iter().zip(join_all(pushes).await) {
            match pushed {
                Ok(_) => report.reached.push(node.addr.clone()),
                Err(error) if is_loading_first_copy(node, &error) => report.notes.push(message!(
                    "cluster-loading-first-copy",
                    "{addr} is still loading its first copy; the leader completes its set-up afterwards",
                    addr = node.addr
                )),
                Err(error) => report.failed.push(Unreached::new(node, error)),
            }
        }
        report
    }

    /// Sends a topology to one node.
    pub(crate) async fn push(
        &self,
        cluster_ref: &ClusterRef,
        desired: &DesiredTopology,
        node: &Node,
        force: bool,
    ) -> Result<Pushed, ShardsError> {
        let cluster = &desired.cluster;
        if node.role == Role::Slave {
            self.await_successor(cluster_ref, cluster).await?;
        }
        if cluster.uses_gossip() && node.shared_up_to.is_some() {
            self.depose(cluster_ref, cluster, node).await;
        }
        // If this topology completes a failover, skip storing the node's original settings, so that the failover does
        // not wait for another write to the store.
        let is_urgent = node.is_appointed()
            || cluster.uses_gossip() && desired.topology.appointed.contains(&node.id);
        if !is_urgent {
            self.record_originals(cluster_ref, cluster, node).await?;
        }
        let pushed = self.give_topology(cluster_ref, desired, node, force).await?;
        if pushed == Pushed::MasterIsBack {
            let reason = self.keep_returned_master(cluster_ref, cluster, node).await?;
            return Err(ShardsError::Unavailable(reason));
        }
        self.restore_unneeded(cluster_ref, cluster, node).await?;
        if node.is_appointed() {
            self.confirm_successor(cluster_ref, node).await?;
        }
        Ok(pushed)
    }

    /// Blocks the writes of a replaced master in Redis or Valkey cluster mode. It would otherwise accept writes until
    /// it learns of the failover. If it has accepted none, this records in the store that nothing was lost. That must
    /// be done now, because a full resync of the node destroys the evidence.
    async fn depose(&self, cluster_ref: &ClusterRef, cluster: &Cluster, node: &Node) {
        let Some(successor) = cluster.shard_of(&node.id).and_then(Shard::master) else {
            return;
        };
        let theirs = self.probe(cluster, successor).await.ok();
        // Do not fence the old master while its successor still replicates from it: the successor needs that
        // replication link to catch up before it takes over. If the old master has restarted, there is no such link.
        let is_followed = match theirs.as_ref().filter(|it| it.is_linked) {
            Some(theirs) => {
                self.probe(cluster, node).await.ok().is_none_or(|it| it.shares_history_with(theirs))
            }
            None => false,
        };
        if is_followed || self.door(cluster).fence(node).await.is_err() {
            return;
        }
        let ours = self.probe(cluster, node).await.ok();
        let has_no_writes = ours.zip(theirs).is_some_and(|(ours, theirs)| {
            let histories = ours.lineage.as_ref().zip(theirs.lineage.as_ref());
            let passed_on = histories.map_or(0, |(ours, theirs)| theirs.continues_up_to(ours));
            passed_on > 0 && ours.written() < passed_on + SHORTEST_WRITE
        });
        if has_no_writes {
            let cleared = self.store.update(cluster_ref, |cluster| {
                cluster.change_node(&node.id, |node| node.shared_up_to = None);
                Ok(vec![])
            });
            // Ignore a failure to store that the old master lost no writes. At worst, the leader later warns needlessly
            // that writes may be lost.
            let _ = cleared.await;
        }
    }

    /// Reverts the failover to `successor`, because the old master has restarted and accepted writes in the meantime.
    /// The leader then checks that master's data as after any restart. Returns the reason.
    async fn keep_returned_master(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        successor: &Node,
    ) -> Result<Message, ShardsError> {
        let reason = message!(
            "cluster-old-master-is-back",
            "the old master has restarted, and has accepted writes that the failover would lose"
        );
        let index = cluster.find_node(successor.id.as_str())?.0;
        let reverted = self.store.update(cluster_ref, |stored| {
            // Undo the failover only if the topology version is unchanged. Otherwise a later failover may have chosen
            // the same replica as the new master again.
            let is_current = stored.version == cluster.version;
            let old = is_current.then(|| stored.revert_failover(index, &successor.id)).flatten();
            let event = |old: Node| {
                let text = message!(
                    "cluster-not-taken-over-shard-still-master",
                    "{addr} has not taken over shard {index}, and {master_addr} is still its master: {reason}",
                    addr = successor.addr,
                    master_addr = old.addr
                );
                (EventKind::FailoverRefused, text)
            };
            Ok(Vec::from_iter(old.map(event)))
        });
        reverted.await?;
        Ok(reason)
    }

    /// Fails while the node chosen as a replica set's new master has not yet taken that role. The other replicas must
    /// not follow it before then, because the failover may still be reverted.
    async fn await_successor(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
    ) -> Result<(), ShardsError> {
        let Some((_, successor)) = cluster.nodes().find(|(_, it)| it.is_appointed()) else {
            return Ok(());
        };
        match self.probe(cluster, successor).await {
            Ok(probe) if probe.is_unfenced_master() => {
                self.confirm_successor(cluster_ref, successor).await
            }
            _ => Err(ShardsError::Unavailable(message!(
                "cluster-not-taken-over-yet",
                "{addr} has not taken over yet",
                addr = successor.addr
            ))),
        }
    }

    /// Records in the store that a newly chosen master has taken over. Fails if the failover was reverted meanwhile.
    /// Confirming and reverting both write the stored cluster, so only the first of them succeeds.
    pub(crate) async fn confirm_successor(
        &self,
        cluster_ref: &ClusterRef,
        successor: &Node,
    ) -> Result<(), ShardsError> {
        let confirmed = self.store.update(cluster_ref, |cluster| {
            cluster.confirm_master(&successor.id);
            cluster.has_master(&successor.id).then(Vec::new).ok_or_else(|| {
                ShardsError::Conflict(message!(
                    "cluster-failover-taken-back",
                    "{addr} has answered too late, and its failover was taken back",
                    addr = successor.addr
                ))
            })
        });
        confirmed.await.map(drop)
    }

    /// Sends a topology to a node. If the node has writes that its master lacks, that fact is stored first. Detecting
    /// such writes needs the node's old topology version, which the new topology overwrites.
    async fn give_topology(
        &self,
        cluster_ref: &ClusterRef,
        desired: &DesiredTopology,
        node: &Node,
        force: bool,
    ) -> Result<Pushed, ShardsError> {
        if let Some(job) = desired.sent_by(&node.id)
            && (job.source.as_ref().is_some_and(|source| *source != node.id)
                || self.has_no_topology(&desired.cluster, node).await?)
        {
            return Err(ShardsError::Unavailable(message!(
                "cluster-gets-topology-when-target-migration",
                "it gets its topology when the target of migration {id} has said whether the slots {slots} have \
                 arrived",
                id = job.id,
                slots = job.in_flight()
            )));
        }
        if desired.may_end_step(&node.id)
            && !self.await_end_of_step(cluster_ref, &desired.cluster, node, force).await?
        {
            // Whoever has stored the newer topology sends it to all nodes.
            return Ok(Pushed::Unchanged);
        }
        let door = self.door_for(desired);
        // Keep automatic failover disabled on the replicas of a migration's source until the migration ends, because a
        // new master would not know which slots are half moved.
        let is_barred =
            node.is_barred() || node.is_kept_from_elections && desired.is_at_source(&node.id);
        let barred = self.keep_from_elections(cluster_ref, &desired.cluster, node, is_barred).await;
        let push = async |topology: &Topology| {
            door.push(cluster_ref, node, topology, force)
                .await
                .map_err(ShardsError::node(&node.addr))
        };
        let mut topology = desired.of(&node.id);
        if self.is_uncounted_master(&desired.cluster, node).await {
            set_recorded(topology.to_mut(), node, false);
        }
        let mut strayed = match push(&topology).await? {
            Pushed::Strayed(strayed) => strayed,
            pushed => return barred.map(|()| pushed),
        };
        let kind = desired.cluster.engine;
        let drops_them = self.drops_writes(&desired.cluster, node).await;
        if strayed.has_topology {
            self.note_strayed(cluster_ref, node, strayed, drops_them, kind).await?;
            return Ok(Pushed::Changed);
        }
        // Block the former master's writes until it gets the new cluster topology. Skip this if the node's topology
        // version is newer than Portolan's. Such a node may refuse the new topology, and must keep serving.
        if node.version_ahead.is_none() {
            // A failure to block the former master's writes is ignored: the writes that it accepts meanwhile are
            // counted afterwards.
            let _ = door.fence(node).await;
            match push(&topology).await? {
                Pushed::Strayed(last) => strayed = last,
                pushed => return Ok(pushed),
            }
        }
        self.note_strayed(cluster_ref, node, strayed, drops_them, kind).await?;
        set_recorded(topology.to_mut(), node, true);
        let Pushed::Strayed(last) = push(&topology).await? else {
            return Ok(Pushed::Changed);
        };
        let taken = last.sequence.saturating_sub(strayed.sequence);
        if taken > 0 {
            self.note_strayed(
                cluster_ref,
                node,
                StrayWrites { writes: taken, ..last },
                drops_them,
                kind,
            )
            .await?;
        }
        // This former master may have more unreplicated writes than were reported before. Its log may not have been
        // compared with the new master's until now. Record an event if the count has grown.
        let index = desired.cluster.find_node(node.id.as_str())?.0;
        if let Some(event) =
            recounted_strays(index, &node.addr, last.writes, strayed.writes + taken)
        {
            self.store.record(cluster_ref, &[event]).await?;
        }
        Ok(Pushed::Changed)
    }

    /// Whether a node was marked for a full copy while it was away, and has returned as the master that it was before a
    /// failover. Nobody has counted its own writes then.
    async fn is_uncounted_master(&self, cluster: &Cluster, node: &Node) -> bool {
        let newest = cluster.shard_of(&node.id).map_or(0, |it| it.forks.newest());
        node.needs_resync
            && node.strayed_at == 0
            && self.probe(cluster, node).await.is_ok_and(|it| {
                it.role == Role::Master
                    && matches!(it.cluster_state, ClusterState::At(at) if at < newest)
            })
    }

    /// Bars a node from the elections of a Redis or Valkey cluster if `is_barred`, and otherwise lifts a bar that
    /// Portolan has set.
    pub(crate) async fn keep_from_elections(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        node: &Node,
        is_barred: bool,
    ) -> Result<(), ShardsError> {
        if !cluster.uses_gossip() || !is_barred && !node.is_kept_from_elections {
            return Ok(());
        }
        self.probe(cluster, node).await.map_err(ShardsError::node(&node.addr))?;
        let note = || {
            self.store.update(cluster_ref, |cluster| {
                cluster.change_node(&node.id, |node| node.is_kept_from_elections = is_barred);
                Ok(vec![])
            })
        };
        if !node.is_kept_from_elections {
            let peers = self.peers(cluster, node).await;
            // If the operator has already excluded the node from failover elections in the node's own configuration,
            // leave that setting alone.
            if !peers.iter().any(|peer| peer.id == node.id && !peer.is_barred) {
                return Ok(());
            }
            note().await?;
        }
        // The order matters: disable the node's elections before storing `is_kept_from_elections`, and enable them
        // again after clearing that flag. Then a race between two tasks cannot leave elections disabled without the
        // flag.
        let bar = async || {
            self.door(cluster).bar(node, is_barred).await.map_err(ShardsError::node(&node.addr))
        };
        bar().await?;
        note().await?;
        if !is_barred {
            bar().await?;
        }
        Ok(())
    }

    async fn has_no_topology(&self, cluster: &Cluster, node: &Node) -> Result<bool, ShardsError> {
        let probe = self.probe(cluster, node).await;
        Ok(probe.map_err(ShardsError::node(&node.addr))?.cluster_state == ClusterState::Outside)
    }

    /// Reports the writes that a node has and the rest of its shard lacks. Unless the node discards those writes by
    /// itself, the node is marked as needing a full resync.
    async fn note_strayed(
        &self,
        cluster_ref: &ClusterRef,
        node: &Node,
        strayed: StrayWrites,
        drops_them: bool,
        kind: EngineKind,
    ) -> Result<(), ShardsError> {
        let (addr, writes) = (&node.addr, strayed.writes);
        let has_started =
            strayed.sequence == 1 || node.synced_at == 0 || node.shared_up_to.is_some();
        if drops_them && writes == 1 && has_started && kind == EngineKind::Kvrocks {
            // Do not report a node that is only one log entry ahead of its master. Some Kvrocks servers write one entry
            // of their own at each start.
            return Ok(());
        }
        let what = match node.synced_at {
            0 => message!(
                "cluster-counts-writes-before-joined-shard",
                "{addr} counts {writes} writes from before it joined its shard"
            ),
            _ => message!(
                "cluster-up-writes-shard-not",
                "{addr} has up to {writes} writes that its shard does not have"
            ),
        };
        let text = match drops_them {
            true => message!(
                "cluster-drops-becomes-replica",
                "{what}: it drops them as it becomes a replica"
            ),
            false => message!(
                "cluster-keep-miss-many-writes-master",
                "{what}, and would keep them and miss as many writes of its master: it cannot become the \
                 master until it is resynchronised, which follows when its master is stable"
            ),
        };
        let is_cache = self.files.get(&node.id).is_some_and(|it| it.keeps_nothing);
        let noted = self.store.update(cluster_ref, |cluster| {
            let Some((index, now)) = cluster.nodes().find(|(_, other)| other.id == node.id) else {
                return Ok(vec![]);
            };
            // Do not report the node's unreplicated writes again if they are already recorded. An API request and the
            // leader may both detect them at the same time.
            if now.strayed_at == strayed.sequence && (drops_them || now.needs_resync) {
                return Ok(vec![]);
            }
            let mut events = vec![(EventKind::NeedsResync, text.clone())];
            // Writes that only this node has are normally reported as lost. There are two exceptions. The first is a
            // node that never had the shard's data. The second is a former Kvrocks master after a planned failover. Its
            // extra log entries come from an interrupted slot import, and are not acknowledged writes.
            let is_import =
                kind == EngineKind::Kvrocks && cluster.shards[index].has_handed_over(now);
            if node.synced_at > 0 && !is_import {
                let cause = message!(
                    "cluster-only-another-node-master",
                    "only {addr} has them, and another node is the master"
                );
                let lost = writes_lost(
                    index,
                    &message!("cluster-up-to-writes", "up to {writes} writes"),
                    &cause,
                );
                events.push(cluster.shards[index].lose_strays(lost, is_cache));
            }
            cluster.change_node(&node.id, |node| {
                node.needs_resync |= !drops_them;
                node.strayed_at = strayed.sequence;
            });
            Ok(events)
        });
        noted.await.map(drop)
    }

    /// Whether a node that becomes a replica automatically discards the writes that its master lacks. It does if both
    /// it and the master check replication ids when they connect. False if either does not answer.
    async fn drops_writes(&self, cluster: &Cluster, node: &Node) -> bool {
        let compares = async |node: &Node| match self.reach(cluster, node) {
            Ok((engine, access)) => engine.compares_histories(&access).await == Ok(true),
            Err(_) => false,
        };
        let found = cluster.nodes().find(|(_, other)| other.id == node.id);
        match found.and_then(|(index, _)| cluster.shards[index].master()) {
            Some(master) => compares(node).await && compares(master).await,
            None => false,
        }
    }
}
