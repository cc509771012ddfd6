//! Releases the servers of a cluster from Portolan's control: when the cluster is deleted or set to watch-only, and
//! when the last member stops.

use futures_util::future::join_all;
use portolan_engine::{
    ClusterState, EngineKind, MARK_LIBRARY, MasterData, NodeError, NodeId, Probe, Role,
};
use portolan_types::{Message, message};

use super::last_copy::{Copies, Danger};
use super::{DesiredTopology, Nodes};
use crate::control::Readings;
use crate::error::ShardsError;
use crate::model::{Cluster, Node, Shard};
use crate::names::ClusterRef;
use crate::probed::{ProbeResult, ProbedShard};

/// The replication blocks that Portolan leaves in place when it stops managing a node. A block stays if lifting it
/// would let replication overwrite the last copy of some data.
#[derive(Default)]
struct Remaining {
    is_held: bool,
    is_withholding: bool,
}

impl Nodes {
    /// Ends all pending failovers, so that no shard is left between two masters. An unfinished handover is aborted. A
    /// replica that was already chosen as the new master takes over. This needs a Raft quorum, because another member
    /// may have completed the handover.
    pub(crate) async fn conclude_failovers(
        &self,
        cluster_ref: &ClusterRef,
        known: &Cluster,
    ) -> Result<(), ShardsError> {
        if !known.is_failing_over() {
            return Ok(());
        }
        let aborted = self.store.update(cluster_ref, |cluster| {
            while let Some(index) = cluster.shards.iter().position(Shard::is_handing_over) {
                cluster.abort_handover(index);
            }
            Ok(vec![])
        });
        let cluster = aborted.await?;
        let is_due = |node: &Node| {
            node.role == Role::Master
                && known.shard_of(&node.id).is_some_and(|it| known.is_changing_master(it))
        };
        self.push_to(cluster_ref, &cluster, false, is_due).await;
        Ok(())
    }

    /// Portolan blocks replication on some database nodes to protect their data. This lifts the block wherever that is
    /// safe. It runs when the last Portolan member shuts down, because nobody would lift the block afterwards.
    pub(crate) async fn lift_precautions(&self, desired: &DesiredTopology, readings: &Readings) {
        let seen = self.probe_all(&desired.cluster).await;
        // Leave replication blocked if a node has a newer topology than this member knows. A newer topology shows that
        // other members are still managing the cluster, and that this member is only cut off from them.
        let is_newer = |it: &Probe| matches!(it.cluster_state, ClusterState::At(at) if at > desired.cluster.version);
        let is_outdated = seen.iter().flatten().any(is_newer);
        let mut lifted = Vec::new();
        for shard in desired.cluster.probed(&seen) {
            // Skip a shard that has had a failover unknown to this member. Redis and Valkey cluster nodes report no
            // topology version, so detect such a failover from the roles that they report.
            let leads = |(_, seen): (&Node, &ProbeResult)| {
                seen.as_ref().is_ok_and(|it| {
                    it.cluster_state == ClusterState::Gossip && it.role == Role::Master
                })
            };
            if is_outdated || shard.replicas().any(leads) && !shard.master().is_some_and(leads) {
                for (node, _) in shard.answering().filter(|(_, probe)| probe.is_held) {
                    let (addr, command) = (&node.addr, release_command(shard, node));
                    tracing::warn!(%addr, lifted_by = command, "a hold stays, because the nodes know a later topology");
                }
                continue;
            }
            let copies = Copies { nodes: self, shard, readings };
            for (node, seen) in shard.nodes() {
                let Ok(probe) = seen else { continue };
                lifted.push(async move {
                    let (addr, command) = (&node.addr, release_command(shard, node));
                    match self.lift_below(Danger::Evident, desired, copies, node, probe).await {
                        Ok(Remaining { is_held: false, is_withholding: false }) => {}
                        Ok(_) => tracing::warn!(%addr, lifted_by = command, "a restraint stays to protect data"),
                        Err(error) => tracing::warn!(%addr, %error, lifted_by = command, "a restraint may stay"),
                    }
                });
            }
        }
        join_all(lifted).await;
    }

    /// Undoes Portolan's settings on the nodes of a cluster that it no longer manages, and returns messages about what
    /// could not be undone. Roles and data are not changed.
    pub(crate) async fn release_all(&self, cluster: &Cluster, readings: &Readings) -> Vec<Message> {
        if cluster.is_watched {
            return vec![];
        }
        let seen = self.probe_all(cluster).await;
        let desired = DesiredTopology::new(cluster.clone(), vec![]);
        let (desired, mut released) = (&desired, Vec::new());
        for shard in cluster.probed(&seen) {
            let copies = Copies { nodes: self, shard, readings };
            for (node, seen) in shard.nodes() {
                released.push(async move {
                    match cluster.is_restored {
                        true => self.left_to_old_group(shard, node, seen).await,
                        false => self.release(desired, copies, node, seen).await,
                    }
                });
            }
        }
        let mut remains = join_all(released).await.concat();
        for text in &remains {
            tracing::warn!(%text, "a node that is no longer managed is not as it was");
        }
        if cluster.engine == EngineKind::Redis && !cluster.mode.is_sharded() {
            remains.push(message!(
                "cluster-left-user-line",
                "if a node has rewritten its configuration file, that has a line `user default`, which overrides \
                 `requirepass`; delete the line before you change the password there"
            ));
        }
        remains
    }

    /// Tells the operator how to undo Portolan's settings on a node. Used for clusters that were restored from a
    /// backup. The Raft group that made the backup may still be managing the node, so Portolan does not undo the
    /// settings itself.
    async fn left_to_old_group(
        &self,
        shard: ProbedShard<'_>,
        node: &Node,
        seen: &ProbeResult,
    ) -> Vec<Message> {
        let (addr, command) = (&node.addr, release_command(shard, node));
        let text = match seen {
            Err(NodeError::Stranger(_)) => return vec![],
            Ok(it) if !it.is_held && !it.is_fenced && !it.is_withholding => message!(
                "cluster-restored-settings-stay",
                "{addr} keeps Portolan's settings; if the group that made the backup is gone, run `{command}`"
            ),
            _ => message!(
                "cluster-restored-restraint-stays",
                "{addr} may stay held or fenced; if the group that made the backup is gone, check the shard's data and run `{command}`"
            ),
        };
        let mut remains = self.with_originals(node, text);
        if seen.is_ok() {
            remains.extend(self.half_moved(shard.cluster, node).await);
        }
        remains
    }

    /// Undoes Portolan's changes to a node that it stops managing. Returns messages about what could not be undone.
    async fn release(
        &self,
        desired: &DesiredTopology,
        copies: Copies<'_>,
        node: &Node,
        seen: &ProbeResult,
    ) -> Vec<Message> {
        let shard = copies.shard;
        let released = match seen {
            Ok(probe) => self.release_answering(desired, copies, node, probe).await,
            // Lift the write pause even on a master that is still loading its data. Portolan paused it after its
            // restart, and it would otherwise stay paused after loading.
            Err(NodeError::Loading)
                if node.role == Role::Master && !shard.cluster.mode.is_sharded() =>
            {
                let _ = self.door(shard.cluster).resume(node).await;
                Err(NodeError::Loading)
            }
            Err(NodeError::Stranger(_)) => {
                let addr = &node.addr;
                let text = match shard.cluster.mode.is_sharded() {
                    true => message!(
                        "cluster-left-without-slots",
                        "{addr} keeps its own data, and serves no slots"
                    ),
                    false => message!(
                        "cluster-left-writable-again",
                        "{addr} was read-only, and takes writes again with its own data; keep the clients of the master away from it"
                    ),
                };
                let lifted = self.lift_quarantine(shard.cluster, node).await;
                lifted.map(|was_read_only| Vec::from_iter(was_read_only.then_some(text)))
            }
            Err(error) => Err(error.clone()),
        };
        match released {
            Ok(remains) => remains,
            Err(NodeError::Stranger(_)) => vec![],
            Err(error) => {
                let (addr, command) = (&node.addr, release_command(shard, node));
                let text = message!(
                    "cluster-left-unreached",
                    "{addr} was not released, because it {error}; run `{command}` later"
                );
                let is_deposed = shard.shard.replaced.as_ref() == Some(&node.id)
                    && !node.has_synced
                    && !shard.cluster.uses_gossip();
                let deposed = message!(
                    "cluster-left-deposed",
                    "{addr} does not know that it was replaced as the master; make it a replica before clients reach it again"
                );
                is_deposed
                    .then_some(deposed)
                    .into_iter()
                    .chain(self.with_originals(node, text))
                    .collect()
            }
        }
    }

    async fn release_answering(
        &self,
        desired: &DesiredTopology,
        copies: Copies<'_>,
        node: &Node,
        probe: &Probe,
    ) -> Result<Vec<Message>, NodeError> {
        let judged = judged_master(copies.shard);
        let (cluster, door) = (&desired.cluster, self.door(&desired.cluster).knowing(&judged));
        let (addr, command) = (&node.addr, release_command(copies.shard, node));
        self.lift_stored_restraints(cluster, node).await?;
        let is_deposed = node.role == Role::Slave && probe.role == Role::Master;
        if is_deposed && (probe.is_fenced || cluster.uses_gossip()) {
            let text = message!(
                "cluster-left-fenced",
                "{addr} was replaced as the master, and keeps its fence; make it a replica, and then run `{command}`"
            );
            return Ok(self.with_originals(node, text));
        }
        let remaining = self.lift_below(Danger::Possible, desired, copies, node, probe).await?;
        if remaining.is_held {
            // This replica stays disconnected, because it may have the last copy of some data. Do not restore its
            // settings: that would also save the disconnected state in its configuration file.
            let text = message!(
                "cluster-left-held",
                "{addr} may have the last copy of data, and stays held so that its master cannot overwrite it; promote it or \
                 check the master's data, and then run `{command}`"
            );
            return Ok(self.with_originals(node, text));
        }
        // In cluster mode, a former master may still be blocking writes, so lift that block.
        if cluster.uses_gossip() && probe.role == Role::Slave {
            door.release(node, &desired.topology).await?;
        }
        if cluster.min_replicas > Some(0) && node.role == Role::Master {
            door.lower_write_quorum(node, &desired.topology).await?;
        }

        if !cluster.mode.is_sharded() {
            door.reset(node).await?;
        }
        self.restore_originals(cluster, node, &[]).await?;
        let mut remains = vec![];
        if probe.role == Role::Master
            && let Err(error) = self.remove_mark(cluster, node).await
        {
            remains.push(message!(
                "cluster-left-marked",
                "{addr} keeps the function library `{MARK_LIBRARY}`, because it {error}; run `{command}` later"
            ));
        }
        let withholds = message!(
            "cluster-left-withholding",
            "{addr} still sends no full copy, because a replica may have data that it has lost; compare them, and then run \
             `{command}`"
        );
        remains.extend(remaining.is_withholding.then_some(withholds));
        remains.extend(self.half_moved(cluster, node).await);
        Ok(remains)
    }

    /// Names the slots that a migration has left MIGRATING or IMPORTING at a master.
    async fn half_moved(&self, cluster: &Cluster, node: &Node) -> Option<Message> {
        if !cluster.uses_gossip() || node.role != Role::Master {
            return None;
        }
        let (addr, slots) = (&node.addr, self.open_slots(cluster, node).await);
        let text = message!(
            "cluster-left-open-slots",
            "the slots {slots} stay half moved at {addr}; finish that with `redis-cli --cluster fix {addr}`"
        );
        (!slots.is_empty()).then_some(text)
    }

    /// Lifts the blocks that keep a node from replicating and from sending its full data set to replicas. Lifting a
    /// block can overwrite data that only a replica has. This risk is rated as a `Danger`, and the block stays if the
    /// rating is `least` or higher.
    async fn lift_below(
        &self,
        least: Danger,
        desired: &DesiredTopology,
        copies: Copies<'_>,
        node: &Node,
        probe: &Probe,
    ) -> Result<Remaining, NodeError> {
        let judged = judged_master(copies.shard);
        let (cluster, door) = (&desired.cluster, self.door(&desired.cluster).knowing(&judged));
        let (engine, access) = self.reach(cluster, node)?;
        let (is_held, is_withholding) = engine.dormant_restraints(&access).await?;
        let mut remaining = Remaining::default();
        // Do not unblock replication on a replaced master that still acts as a master. The block has no effect on a
        // master. Lifting it would also let the node accept writes again.
        if (is_held || probe.is_held) && (probe.role == Role::Slave || node.role == Role::Master) {
            remaining.is_held =
                node.role == Role::Slave && copies.danger_to(node, probe).await >= least;
            if !remaining.is_held {
                door.release(node, &desired.topology).await?;
            }
        }
        if is_withholding {
            remaining.is_withholding =
                node.role == Role::Master && copies.danger_from(probe).await >= least;
            if !remaining.is_withholding {
                door.withhold(node, false).await?;
            }
        }
        Ok(remaining)
    }

    /// Returns the warning `text`, plus a message that lists the node's settings from before Portolan changed them. The
    /// operator must restore them by hand, because Portolan is about to delete its record of them.
    fn with_originals(&self, node: &Node, text: Message) -> Vec<Message> {
        let mut values = self.originals(node, &[]).unwrap_or_default();
        if node.is_kept_from_elections {
            values.insert("cluster-replica-no-failover".into(), "no".into());
        }
        let settings =
            Vec::from_iter(values.iter().map(|(name, value)| format!("`{name} {value}`")))
                .join(", ");
        let rest = message!(
            "cluster-left-settings",
            "after that, give {addr} its own settings back: {settings}",
            addr = node.addr
        );
        [text].into_iter().chain((!values.is_empty()).then_some(rest)).collect()
    }
}

/// The evidence for the permits of a shard whose [`Danger`] is low enough.
fn judged_master(shard: ProbedShard<'_>) -> Vec<(NodeId, MasterData)> {
    let data =
        |seen: &ProbeResult| if seen.is_ok() { MasterData::Sound } else { MasterData::Elsewhere };
    Vec::from_iter(shard.master().map(|(master, seen)| (master.id.clone(), data(seen))))
}

/// The command with which an operator lets a stopped replica replicate again. For Kvrocks it names the master, because
/// a stopped Kvrocks replica does not know its master.
fn release_command(shard: ProbedShard<'_>, node: &Node) -> String {
    let master = shard
        .shard
        .master()
        .filter(|it| it.id != node.id && shard.cluster.engine == EngineKind::Kvrocks);
    let flag = master.map(|it| format!(" --master {}", it.addr)).unwrap_or_default();
    format!("portolan node release {}{flag}", node.addr)
}
