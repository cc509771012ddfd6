//! Decides which nodes have their shard's data. The result is stored, so the next leader knows it too.
//!
//! A replica can become the master only after it was seen with all data of its master. One that was added
//! while the master was down has nothing, and looks like the replica of an empty master.
//!
//! A node may have writes that no other node has. `Nodes::push` detects them when it tells the node which master to
//! follow. They count as discarded once a resynchronisation started by the leader is complete. They also count as
//! discarded if the node's sequence number falls below its value at detection. Only a flush or a full copy makes that
//! number fall.

use portolan_engine::{ClusterState, NodeError, NodeId, Probe, Role};
use portolan_types::message;

use super::{RoundInputs, RoundPlan, deposed, restart};
use crate::events::EventKind;
use crate::model::{Cluster, Loss, Node};
use crate::probed::{ProbeResult, ProbedShard, copies_another};

/// While a master imports slots, its replica may be disconnected. After this many probes in that state, the replica is
/// assumed to lack the imported keys. A single probe could mislead, because the master may have just died.
const APART: u32 = 2;

/// How many probes may show a connected replica's data differing from its master's before the replica gets a full copy.
/// Normal replication will not repair such a difference.
const UNLIKE_MASTER: u32 = 3;

/// What a round of probes says about a node's data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DataFinding {
    /// The node has all data that its master had at the last probe, or is the master.
    CaughtUp,
    /// The node has lost all its data and starts empty.
    Fresh,
    /// The node had writes that its master lacks, and has since lost part of its data. It still needs a full
    /// resynchronisation from the master, because those writes may be in the part that it kept.
    Shortened,
    /// The node had writes that its master lacks, and has since replaced its data with a copy of the master's.
    Copied,
    /// The replica's data was overwritten: it has copied an unrelated server that runs at its master's address.
    Overwritten,
    /// The node is not replicating while its master imports slots.
    MissesImport,
    /// The replica is connected to its master, but has far fewer keys or an unrelated replication history.
    UnlikeMaster,
    /// The replica has come back with less data, or was pointed at another master outside Portolan.
    WentBack,
}

pub(super) fn decide(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, plan: &mut RoundPlan) {
    let RoundInputs { cluster, health, .. } = inputs;
    let before = |id: &NodeId| health.sequence_before(id);
    let master = shard.master().and_then(|(master, seen)| {
        let probe = seen.as_ref().ok().filter(|it| health.is_trusted(&master.id, it))?;
        Some((master, probe.sequence))
    });
    let goal = master.map(|(master, at)| health.goal(&master.id).unwrap_or(at).min(at));
    for (node, seen) in shard.nodes() {
        let finding = if inputs.evidence(shard).resynced.contains(&node.id) {
            Some(DataFinding::Copied)
        } else if node.has_synced
            && seen.as_ref().is_ok_and(|it| has_copied_stranger(inputs, shard, it))
        {
            Some(DataFinding::Overwritten)
        } else if node.has_synced && health.apart(&node.id) >= APART && inputs.imports(shard) {
            Some(DataFinding::MissesImport)
        } else if !node.needs_resync && health.unlike_master(&node.id) >= UNLIKE_MASTER {
            Some(DataFinding::UnlikeMaster)
        } else if has_overtaken_copies(inputs, shard, node) {
            Some(DataFinding::CaughtUp)
        } else {
            let goal = goal.filter(|_| health.unlike_master(&node.id) == 0);
            finding(cluster.version, shard, (node, seen), before(&node.id), goal)
        };
        if seen.as_ref().is_ok_and(|probe| shard.shard.is_followed_by(probe))
            && !deposed::is_undecided(inputs, shard)
        {
            plan.cluster.change_node(&node.id, |node| node.shared_up_to = None);
        }
        let Some(finding) = finding else {
            continue;
        };
        plan.cluster.change_node(&node.id, |node| match finding {
            DataFinding::CaughtUp => (node.has_synced, node.synced_at) = (true, cluster.version),
            // The master has lost all its data, but keep its `synced_at`. After a failover, a node's unreplicated
            // writes are reported as lost only if that field is set.
            DataFinding::Fresh if node.role == Role::Master => node.has_synced = false,
            DataFinding::Fresh => {
                (node.has_synced, node.synced_at, node.needs_resync) = (false, 0, false);
            }
            DataFinding::UnlikeMaster => {
                node.has_synced = false;
                node.require_resync();
            }
            DataFinding::Shortened => {
                (node.has_synced, node.synced_at) = (false, 0);
                node.require_resync();
            }
            DataFinding::Copied => (node.has_synced, node.needs_resync) = (false, false),
            DataFinding::Overwritten | DataFinding::MissesImport | DataFinding::WentBack => {
                node.has_synced = false
            }
        });
        if finding == DataFinding::UnlikeMaster {
            let text = match seen.as_ref().is_ok_and(copies_another) {
                true => message!(
                    "cluster-replica-copies-another",
                    "{addr} is linked to another server than its master: it cannot become the master until it has a full copy",
                    addr = node.addr
                ),
                false => message!(
                    "cluster-replica-lacks-keys",
                    "{addr} follows its master and has far fewer keys: it cannot become the master until it has a full copy",
                    addr = node.addr
                ),
            };
            plan.events.push((EventKind::NeedsResync, text));
        }
        if finding == DataFinding::Overwritten {
            let text = message!(
                "cluster-copied-server-runs-master-place",
                "{addr} has copied the server that runs in its master's place, and its own data is gone: \
                 restore the shard from a backup, or make this node the master as it is with \
                 `portolan failover NS/NAME {index} --force --to {addr}`",
                index = shard.index,
                addr = node.addr
            );
            plan.events.push((EventKind::NeedsResync, text));
            if shard.copies().all(|(_, probe)| probe.is_linked) {
                let reason = message!(
                    "cluster-replicas-copied-server-master-place",
                    "its replicas have copied the server in its master's place"
                );
                let had = before(&node.id).unwrap_or(0);
                let loss = Loss::new(had, cluster.engine.unit_of_lag(), reason);
                restart::record(shard.index, loss, plan);
            }
        }
        if node.needs_resync && matches!(finding, DataFinding::Fresh | DataFinding::Copied) {
            let text = message!(
                "cluster-resynchronised-can-become-master-again",
                "{addr} was resynchronised, and can become the master again",
                addr = node.addr
            );
            plan.events.push((EventKind::Resynced, text));
        }
    }
}

/// Whether a new replica got more writes from its dead master than any synced replica did. It is then the best one to
/// promote, although it is not marked as synced yet. Redis and Valkey prove that by their replication id. For Kvrocks,
/// it is false if the node's sequence number already exceeded the others' at the previous probe.
pub(super) fn has_overtaken_copies(
    inputs: &RoundInputs<'_>,
    shard: ProbedShard<'_>,
    node: &Node,
) -> bool {
    if !matches!(shard.master(), Some((_, Err(_)))) {
        return false;
    }
    let furthest = shard.copies().map(|(_, probe)| probe).max_by_key(|it| it.sequence);
    if let Some(furthest) = furthest.filter(|it| it.lineage.is_some()) {
        let is_ahead =
            |it: &Probe| it.shares_history_with(furthest) && it.sequence > furthest.sequence;
        return shard.followers().any(|(it, probe)| it.id == node.id && is_ahead(probe));
    }
    if node.synced_at > 0 || node.strayed_at > 0 {
        return false;
    }
    let best = shard.copies().map(|(_, probe)| probe.sequence).max();
    let Some((before, best)) = inputs.health.sequence_before(&node.id).zip(best) else {
        return false;
    };
    shard.followers().any(|(it, probe)| {
        it.id == node.id
            && probe.is_held
            && probe.lineage.is_none()
            && (before..probe.sequence).contains(&best)
    })
}

/// Whether a Redis or Valkey replica is copying from an unrelated server that now answers at its master's address. The
/// replica's replication id reveals this.
fn has_copied_stranger(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, replica: &Probe) -> bool {
    let Some((master, Err(NodeError::Stranger(_)))) = shard.master() else {
        return false;
    };
    let is_foreign = inputs.health.reading(&master.id).is_none_or(|it| !it.is_related_to(replica));
    replica.is_linked && replica.lineage.is_some() && is_foreign
}

/// Records which nodes report a higher topology version than the stored one, so that the next change gets a version
/// above theirs. `seen` is in the order of [`Cluster::nodes`].
pub(crate) fn note_versions(cluster: &mut Cluster, seen: &[ProbeResult]) {
    let current = cluster.version;
    let nodes = cluster.shards.iter_mut().flat_map(|shard| &mut shard.nodes);
    for (node, seen) in nodes.zip(seen) {
        if let Ok(probe) = seen {
            node.version_ahead = match probe.cluster_state {
                ClusterState::At(version) if version > current => Some(version),
                _ => None,
            };
        }
    }
}

/// Whether a node has lost its extra writes, meaning those that its master lacks. That happens when its data is flushed
/// or overwritten by a full copy.
pub(super) fn was_replaced(node: &Node, probe: &Probe) -> bool {
    node.needs_resync && probe.sequence < node.strayed_at
}

/// What a probe newly shows about a database node's data. `before` is the node's sequence number (replication position)
/// at the previous probe. `goal` is the number that a replica must reach to have caught up: the lower of the master's
/// last two numbers.
fn finding(
    version: u64,
    probed: ProbedShard<'_>,
    (node, seen): (&Node, &ProbeResult),
    before: Option<u64>,
    goal: Option<u64>,
) -> Option<DataFinding> {
    let (shard, probe) = (probed.shard, seen.as_ref().ok()?);
    let goes_back = before.is_some_and(|before| probe.sequence < before);
    let is_replaced = matches!(probed.master(), Some((_, Err(NodeError::Stranger(_)))));
    if node.has_synced && probe.is_linked && goes_back && is_replaced {
        return Some(DataFinding::Overwritten);
    }
    if probe.cluster_state == ClusterState::At(version)
        && probe.is_linked
        && shard.is_left_by(probe)
    {
        return node.has_synced.then_some(DataFinding::WentBack);
    }
    if let (ClusterState::Outside, Some(lineage)) = (probe.cluster_state, &probe.lineage) {
        return (node.has_synced && lineage.keys == 0).then_some(DataFinding::WentBack);
    }
    if probe.cluster_state == ClusterState::Outside {
        let has_less = probe.sequence == 0 || goes_back || was_replaced(node, probe);
        // Treat sequence number 1 as empty: some Kvrocks servers write one log entry of their own at start.
        if node.needs_resync && node.role == Role::Slave && probe.sequence > 1 {
            return has_less.then_some(DataFinding::Shortened);
        }
        let is_news = node.needs_resync || node.has_synced;
        return (has_less && is_news).then_some(DataFinding::Fresh);
    }
    if node.needs_resync {
        // A node that has not learnt of the last failover has made its copy from a former master.
        let is_outdated =
            matches!(probe.cluster_state, ClusterState::At(at) if at < shard.forks.newest());
        if was_replaced(node, probe) && is_outdated && probe.role == Role::Slave {
            return Some(DataFinding::Shortened);
        }
        let is_copy = was_replaced(node, probe) && shard.is_followed_by(probe);
        return is_copy.then_some(DataFinding::Copied);
    }
    // A replication offset that has decreased counts as data loss only on Kvrocks. A Redis or Valkey replica restarts
    // its offset at 0 after loading an append-only file.
    let is_apart = node.role == Role::Slave && !probe.is_linked && probe.lineage.is_none();
    if node.has_synced && goes_back && is_apart {
        return Some(DataFinding::WentBack);
    }
    if node.has_synced && node.synced_at >= shard.forks.newest() {
        return None;
    }
    let has_all = match node.role {
        Role::Master => {
            probe.role == Role::Master && probe.cluster_state == ClusterState::At(version)
        }
        Role::Slave => shard.is_followed_by(probe) && probe.is_linked && probe.sequence >= goal?,
    };
    has_all.then_some(DataFinding::CaughtUp)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::samples::cluster;

    fn says(cluster_state: ClusterState, role: Role, sequence: u64) -> ProbeResult {
        Ok(Probe::new(cluster_state, role, sequence))
    }

    /// Returns what the probes show about the data of each node in the first shard. `before` gives a node's sequence
    /// number at the previous probe.
    fn findings<'a>(
        cluster: &'a Cluster,
        seen: &'a [ProbeResult],
        before: impl Fn(&NodeId) -> Option<u64>,
    ) -> Vec<(&'a Node, DataFinding)> {
        let shard = cluster.probed(seen).next().unwrap();
        let (master, now) = shard.master().unwrap();
        let goal =
            now.as_ref().ok().map(|now| before(&master.id).unwrap_or(u64::MAX).min(now.sequence));
        let about = |(node, seen): (&'a Node, _)| {
            Some((node, finding(cluster.version, shard, (node, seen), before(&node.id), goal)?))
        };
        shard.nodes().filter_map(about).collect()
    }

    /// Returns the finding for the first node of a two-node shard, given that node's probe result `old`. The second
    /// node answers as the master, at topology version 2.
    fn found(cluster: &Cluster, old: ProbeResult, before: Option<u64>) -> Option<DataFinding> {
        let master = says(ClusterState::At(2), Role::Master, 150);
        let first = &cluster.shards[0].nodes[0].id;
        let before = |id: &NodeId| before.filter(|_| id == first);
        let seen = [old, master];
        let found = findings(cluster, &seen, before);
        let mut found = found.into_iter().filter(|(node, _)| node.id == *first);
        found.next().map(|(_, finding)| finding)
    }

    #[test]
    fn a_node_with_stray_writes_is_synced_again_once_its_data_was_replaced() {
        let mut cluster = cluster(1, 2);
        let replica = cluster.shards[0].nodes[1].id.clone();
        cluster.promote(0, &replica, Some(100)).unwrap();
        let id = cluster.shards[0].nodes[0].id.clone();
        cluster.change_node(&id, |node| {
            (node.needs_resync, node.strayed_at) = (true, 130);
        });
        let follows = |sequence| says(ClusterState::At(2), Role::Slave, sequence);
        assert_eq!(found(&cluster, follows(150), None), None, "that is the trap");
        assert_eq!(found(&cluster, follows(130), None), None);
        assert_eq!(found(&cluster, follows(120), None), Some(DataFinding::Copied));
        let outside = |sequence| says(ClusterState::Outside, Role::Master, sequence);
        for emptied in [0, 1] {
            assert_eq!(found(&cluster, outside(emptied), None), Some(DataFinding::Fresh));
        }
        let forgot = found(&cluster, outside(140), None);
        assert_eq!(forgot, None, "it has lost its topology, not its data");
        for (now, before) in [(130, Some(3_000)), (120, None)] {
            assert_eq!(
                found(&cluster, outside(now), before),
                Some(DataFinding::Shortened),
                "less data is not none"
            );
        }
    }

    #[test]
    fn an_emptied_replica_is_unsynced_until_it_has_caught_up() {
        let mut cluster = cluster(1, 2);
        let replica = cluster.shards[0].nodes[1].id.clone();
        cluster.promote(0, &replica, Some(100)).unwrap();
        let id = cluster.shards[0].nodes[0].id.clone();
        cluster.change_node(&id, |node| node.has_synced = true);
        let outside = |sequence| says(ClusterState::Outside, Role::Master, sequence);
        assert_eq!(found(&cluster, outside(1), Some(150)), Some(DataFinding::Fresh));
        assert_eq!(found(&cluster, outside(150), Some(150)), None);
        let follows = says(ClusterState::At(2), Role::Slave, 150);
        assert_eq!(
            found(&cluster, follows, Some(150)),
            Some(DataFinding::CaughtUp),
            "at a newer version than it was last seen at"
        );
        let gone = Err(NodeError::unreachable("gone".into()));
        assert_eq!(found(&cluster, gone, None), None);
    }

    #[test]
    fn a_replica_that_goes_back_under_a_foreign_master_counts_as_overwritten() {
        let cluster = cluster(1, 2);
        let stranger = || Err(NodeError::stranger("another".into()));
        let found = |master: ProbeResult, sequence: u64| {
            let seen = [master, says(ClusterState::Gossip, Role::Slave, sequence)];
            let found = findings(&cluster, &seen, |_| Some(4_411));
            found.into_iter().next().map(|(_, finding)| finding)
        };
        assert_eq!(found(stranger(), 14), Some(DataFinding::Overwritten));
        assert_eq!(found(stranger(), 4_411), None, "it still has its own");
        let master = says(ClusterState::Gossip, Role::Master, 14);
        assert_eq!(found(master, 14), Some(DataFinding::CaughtUp), "it follows who it should");
    }

    #[test]
    fn a_replica_is_synced_once_it_reaches_its_masters_previous_sequence() {
        let mut cluster = cluster(1, 2);
        cluster.shards[0].nodes[1].has_synced = false;
        let seen = |sequence| {
            [
                says(ClusterState::At(1), Role::Master, 100),
                says(ClusterState::At(1), Role::Slave, sequence),
            ]
        };
        let found =
            |seen: &[ProbeResult], before: Option<u64>| findings(&cluster, seen, |_| before).len();
        assert_eq!(found(&seen(90), Some(90)), 1);
        assert_eq!(found(&seen(89), Some(90)), 0);
        assert_eq!(found(&seen(0), Some(0)), 1, "there is nothing to have");
        assert_eq!(found(&seen(99), None), 0);
        assert_eq!(found(&seen(100), None), 1, "as much as it has now");
        let alone = [
            Err(NodeError::unreachable("gone".into())),
            says(ClusterState::At(1), Role::Slave, 100),
        ];
        assert_eq!(found(&alone, None), 0, "nobody knows what the master had");
        let elsewhere = [
            says(ClusterState::At(1), Role::Master, 100),
            says(ClusterState::Outside, Role::Master, 100),
        ];
        assert_eq!(found(&elsewhere, Some(90)), 0);
    }

    #[test]
    fn the_next_version_exceeds_the_version_of_every_node() {
        let mut cluster = cluster(1, 2);
        let replica = cluster.shards[0].nodes[1].id.clone();
        let seen = |version| {
            [
                Err(NodeError::unreachable("gone".into())),
                says(ClusterState::At(version), Role::Slave, 5),
            ]
        };
        note_versions(&mut cluster, &seen(9));
        assert_eq!(cluster.version, 1, "nobody is told anything yet");
        cluster.promote(0, &replica, Some(5)).unwrap();
        assert_eq!(cluster.version, 10);
        note_versions(&mut cluster, &seen(10));
        cluster.bump_version();
        assert_eq!(cluster.version, 11);
    }
}
