//! Gathers the facts from which the leader decides what to do with a cluster after probing its nodes. If a shard's
//! state is in doubt, the leader also questions the database nodes and the Raft voters. It does so for all such shards
//! concurrently.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::{OptionFuture, join_all};
use portolan_engine::{
    ClusterState, KeyComparison, LogComparison, NodeId, Peer, Probe, Role, SinceStart,
};
use portolan_types::Message;
use tokio::sync::OnceCell;
use tokio::time::{Instant, sleep, timeout};

use super::confirmations::Confirmations;
use super::decide::{awaits_replica, heard_for_s};
use super::health::ProbeHistory;
use super::holds::{HoldState, ReplicaHolds};
use super::pings;
use super::sentinel_watch::SentinelVerdict;
use super::votes::VoteRequests;
use crate::group::DownVotes;
use crate::model::{Cluster, Node};
use crate::moves::Job;
use crate::names::ClusterRef;
use crate::nodes::{Nodes, has_timed_out};
use crate::options::ShardsOptions;
use crate::patience::Patience;
use crate::probed::{ProbeResult, ProbedShard};

/// How long one round compares the keys of a restarted master with its replicas'. The other shards wait meanwhile.
const KEY_COMPARISON: Duration = Duration::from_secs(2);
/// The timeout for asking a replica for its replication sequence number, just before it is promoted to master.
const LAST_LOOK: Duration = Duration::from_millis(200);
/// The `(interval, count)` of extra probes of Kvrocks replicas while their master does not answer. A failover waits
/// until the replicas have lost contact with the master too. The extra probes notice that sooner.
const LOOK_AGAIN: (Duration, u32) = (Duration::from_millis(100), 10);
/// How long the logs of a replica and its restarted master may take to be compared.
pub(crate) const COMPARE: Duration = Duration::from_secs(3);
/// A restarted master that has lost writes has its replication log compared with a replica's. The comparison starts
/// this many writes before the end of the shorter log.
const OVERLAP: u64 = 1_000;

/// What one probe round has found out about a cluster.
#[derive(Debug, Default)]
pub(super) struct RoundProbes {
    /// The probes, in the order of [`Cluster::nodes`].
    pub(super) seen: Vec<ProbeResult>,
    /// What the leader knows about each shard besides its nodes' answers to probes, by shard index.
    pub(super) evidence: Vec<Evidence>,
    /// The migrations that are under way.
    pub(super) moving: Vec<Job>,
    pub(super) holds: HoldState,
    pub(super) sentinels: SentinelVerdict,
    /// Whether the cluster's stored state did not change while the nodes were probed. If it changed, nodes may have a
    /// newer topology than their probes show.
    pub(super) is_settled: bool,
}

/// What the leader knows about a shard besides its nodes' answers to probes, such as whether the master's port is still
/// open.
#[derive(Debug, Default)]
pub(super) struct Evidence {
    /// Whether the shard's master or slots changed while it was probed, so that the probes may be outdated.
    pub(super) is_outdated: bool,
    /// Whether nothing listens at the address of the shard's master.
    pub(super) has_ended: bool,
    /// Whether the master is down and connection attempts to its address also go unanswered.
    pub(super) is_silent: bool,
    /// Whether the master still accepts TCP connections although it answers no probes. That suggests a hung process on
    /// a live machine.
    pub(super) has_accepted: bool,
    /// For how long a master that is down has certainly not answered.
    pub(super) silence: Duration,
    /// Whether the shard's master is down together with the whole site that hosts it.
    pub(super) is_site_lost: bool,
    /// Whether a master that does not answer may only be busy transferring a batch of keys for a slot migration.
    pub(super) is_moving_keys: bool,
    /// Whether a Kvrocks master may be refusing writes only because a slot migration has just finished and the slots'
    /// new owner is not stored yet.
    pub(super) awaits_new_owners: bool,
    /// For a master that does not answer Portolan's probes: whether it also fails to answer the pings of the other
    /// nodes.
    pub(super) is_silent_for_peers: bool,
    /// For each replica of a replica set whose master may have failed, why it could not take over. Replicas that could
    /// are not listed.
    pub(super) blockers: BTreeMap<NodeId, Message>,
    /// Whether the master is a cache that writes no files, so that its data ends with its process.
    pub(super) keeps_nothing: bool,
    /// Whether a restarted master has started from other files than it had written.
    pub(super) is_restored: bool,
    /// Counts of the commands that a restarted master has executed since its start.
    pub(super) since_start: Option<SinceStart>,
    /// How each replica's keys compare with those of the restarted master. Keys are compared only if the master has
    /// accepted writes since its restart. Its sequence number then no longer shows whether it has lost data.
    pub(super) compared_keys: BTreeMap<NodeId, KeyComparison>,
    /// Whether the leader must still check a restarted master for lost data, by comparing its keys with a replica's
    /// or by reading its mark. A node has not answered, or the comparison needs more time.
    pub(super) is_comparison_due: bool,
    /// The voters' verdicts on a master that the leader finds down.
    pub(super) votes: Option<DownVotes>,
    /// The gossip view of each node of the shard: what it reports about itself and its peers.
    pub(super) views: BTreeMap<NodeId, Vec<Peer>>,
    /// How each replica's log compares with that of its restarted master. `None` if the logs are inconclusive.
    pub(super) comparisons: BTreeMap<NodeId, Option<LogComparison>>,
    /// The replicas whose resynchronisation is complete.
    pub(super) resynced: BTreeSet<NodeId>,
}

impl Evidence {
    pub(super) fn comparison(&self, replica: &Node) -> Option<LogComparison> {
        self.comparisons.get(&replica.id).copied().flatten()
    }
}

/// Gathers the evidence that failover decisions need beyond the nodes' probes.
#[derive(Clone, Copy)]
pub(super) struct Observer<'a> {
    pub(super) nodes: &'a Nodes,
    pub(super) cluster_ref: &'a ClusterRef,
    pub(super) cluster: &'a Cluster,
    pub(super) health: &'a ProbeHistory,
    pub(super) holder: &'a ReplicaHolds,
    pub(super) options: &'a ShardsOptions,
    pub(super) vote_requests: &'a VoteRequests,
    pub(super) confirmations: &'a Confirmations,
    /// The nodes that have not answered gossip pings from other nodes. Fetched at most once per round, on first use.
    pub(super) unanswered: &'a OnceCell<BTreeSet<NodeId>>,
}

impl Observer<'_> {
    /// Gathers the evidence for each shard. Also updates `seen` with fresh probes of the replicas whose master is down.
    pub(super) async fn gather(self, seen: &mut [ProbeResult]) -> Vec<Evidence> {
        let shards: Vec<ProbedShard<'_>> = self.cluster.probed(seen).collect();
        let found = join_all(shards.into_iter().map(|shard| self.about(shard))).await;
        let (evidence, latest): (Vec<_>, Vec<_>) = found.into_iter().unzip();
        let mut latest: BTreeMap<NodeId, Probe> = latest.into_iter().flatten().collect();
        for ((_, node), seen) in self.cluster.nodes().zip(seen) {
            if let Some(probe) = latest.remove(&node.id) {
                *seen = Ok(probe);
            }
        }
        evidence
    }

    async fn about(self, shard: ProbedShard<'_>) -> (Evidence, Vec<(NodeId, Probe)>) {
        let (mut evidence, mut latest) = (Evidence::default(), vec![]);
        let Some((master, seen)) = shard.master() else {
            return (evidence, latest);
        };
        let has_replica = shard.answering().next().is_some();
        // In a sharded cluster, a master without replicas is not treated as down, since no failover is possible. In a
        // replica set, such a master is treated as down, because Portolan reports its state to Sentinel clients.
        let is_down =
            self.health.is_down(&master.id) && (has_replica || !self.cluster.mode.is_sharded());
        let restarted = seen.as_ref().ok().filter(|it| !self.health.is_trusted(&master.id, it));
        let is_contested = shard.replicas().any(|(_, seen)| is_master(seen));
        let refuses = self.health.refusals(&master.id) > 0;
        // Skip the check for an exited process if the probe timed out. After an exit, connections are refused at once
        // instead of timing out.
        let is_absent =
            seen.as_ref().is_err_and(|error| error.is_absence()) && !has_timed_out(seen);
        let engine = self.nodes.engine(self.cluster);
        let ended = async {
            is_absent && (has_replica || is_contested) && engine.has_ended(&master.addr).await
        };
        let votes = async {
            match is_down {
                true => Some(self.vote_requests.count(&master.id).await),
                false => None,
            }
        };
        evidence.silence = self.health.silence_until(&master.id, Instant::now());
        let silent = async { is_down && self.is_silent(master, seen, evidence.silence).await };
        let is_new = restarted.is_some() && self.health.reading(&master.id).is_some();
        let blockers =
            self.blockers(shard, (is_down || refuses || is_new) && !self.cluster.is_watched);
        let found = tokio::join!(ended, votes, silent, blockers);
        (evidence.has_ended, evidence.votes, evidence.is_silent, evidence.blockers) = found;
        evidence.has_accepted = is_down && !evidence.is_silent;
        evidence.is_moving_keys = is_down && engine.is_moving_keys(&master.addr);
        evidence.awaits_new_owners = refuses && Box::pin(self.awaits_new_owners(master)).await;
        evidence.is_site_lost =
            evidence.is_silent && !evidence.has_ended && self.is_site_lost(master).await;
        if evidence.is_silent && !evidence.has_ended && self.cluster.uses_gossip() {
            let asked = || Box::pin(pings::unanswered(self.nodes, self.cluster, self.health));
            let unanswered = self.unanswered.get_or_init(asked).await;
            evidence.is_silent_for_peers = unanswered.contains(&master.id);
        }
        evidence.keeps_nothing =
            self.nodes.files.get(&master.id).is_some_and(|it| it.keeps_nothing);
        if let Some(probe) = restarted.filter(|_| is_new) {
            Box::pin(self.examine_restart(shard, &mut evidence)).await;
            match Box::pin(self.nodes.is_restored(self.cluster, master, probe)).await {
                Ok(is_restored) => evidence.is_restored = is_restored,
                Err(_) => evidence.is_comparison_due = true,
            }
        }
        if is_down || is_contested || refuses || restarted.is_some() {
            evidence.views = self.views(shard).await;
        }
        if is_down {
            latest = self.settled_look(shard, (master, seen), evidence.is_silent).await;
        }
        if let Some(probe) = restarted {
            evidence.comparisons = self.compare_restarted(shard, master, probe).await;
        } else if let Ok(probe) = seen {
            let from = |node: &Node, _: &Probe| node.compare_from;
            evidence.comparisons = self.compare(shard, (master, probe), from).await;
        }
        evidence.resynced = self.resynced(shard).await;
        (evidence, latest)
    }

    /// Collects evidence of data loss from a restarted Redis or Valkey master. It reads the master's command counters.
    /// If the other evidence is inconclusive, it also compares the master's keys with the replicas'.
    async fn examine_restart(self, shard: ProbedShard<'_>, evidence: &mut Evidence) -> Option<()> {
        let (master, seen) = shard.master()?;
        let probe = seen.as_ref().ok()?;
        let now = probe.lineage.as_ref()?;
        let (engine, access) = self.nodes.reach(self.cluster, master).ok()?;
        let count = || self.nodes.in_time(self.cluster, engine.since_start(&access));
        let since_start = *evidence.since_start.insert(count().await.ok()?);
        let was = self.health.reading(&master.id)?.lineage.as_ref()?;
        let is_cut = now.log_growth(was).is_some_and(|it| it < 0);
        let is_kept = shard.shard.loss.as_ref().is_some_and(|it| it.kept_by.is_some());
        if since_start.writes == 0 || !now.is_logged || is_cut || is_kept {
            return None;
        }
        evidence.is_comparison_due = awaits_replica(self.health, shard, probe);
        if evidence.is_comparison_due {
            return None;
        }
        let (deadline, known) = (Instant::now() + KEY_COMPARISON, &self.nodes.known_processes);
        let access = &access;
        let parted = shard.answering().filter(|(_, it)| !it.is_linked);
        let compared = Vec::from_iter(parted.map(|(node, theirs)| async move {
            let (_, replica) = self.nodes.reach(self.cluster, node).ok()?;
            // Stop the replica's replication, so that it cannot copy its master during the comparison.
            if !theirs.is_held && theirs.role == Role::Slave && node.has_synced {
                let _ = self.holder.hold(self.cluster, node).await;
            }
            let earlier = known.take_comparison(&node.id, [probe, theirs]);
            Some((&node.id, theirs, engine.compare_keys(access, &replica, earlier, deadline).await))
        }));
        let compared = Vec::from_iter(join_all(compared).await.into_iter().flatten());
        // A part of the keys proves nothing, and a master that is trusted overwrites its replicas.
        evidence.is_comparison_due = compared.iter().any(|(_, _, it)| it.can_go_on());
        if evidence.is_comparison_due {
            for (id, theirs, it) in compared {
                known.keep_comparison(id, [probe, theirs], it);
            }
            return None;
        }
        // Read the master's write counters again. Writes made while its keys were compared with the replicas' can
        // explain keys that differ.
        evidence.since_start = Some(count().await.ok()?);
        evidence.compared_keys = compared.into_iter().map(|(id, _, it)| (id.clone(), it)).collect();
        Some(())
    }

    async fn awaits_new_owners(self, master: &Node) -> bool {
        let asked = self.nodes.unsettled_slots(self.cluster_ref, self.cluster, master);
        !matches!(timeout(self.options.probe_timeout(), asked).await, Ok(Ok(None)))
    }

    /// Whether the master's whole site is lost. Every node at the site must have missed its latest probe. Also, those
    /// nodes must span several hosts, or the site's health checks must report it down.
    async fn is_site_lost(self, master: &Node) -> bool {
        let Some(site) = master.site() else {
            return false;
        };
        let beside = || self.cluster.nodes().map(|(_, node)| node).filter(|node| node.is_at(site));
        if beside().any(|node| self.health.misses(&node.id) == 0) {
            return false;
        }
        beside().any(|node| node.addr.host() != master.addr.host())
            || OptionFuture::from(self.nodes.site_health.get().map(|it| it.is_lost(site))).await
                == Some(true)
    }

    async fn is_silent(self, master: &Node, seen: &ProbeResult, silence: Duration) -> bool {
        // The leader waits a while before it replaces a master that does not answer. If that wait ran out during this
        // probe round, try to connect again, because a network outage may have ended since the earlier attempt.
        let patience = Patience::of(self.options, &self.cluster.settings).silent;
        let has_just_ended = self.health.silence(&master.id) < patience && silence >= patience;
        if has_timed_out(seen)
            && !has_just_ended
            && let Some(is_silent) = self.confirmations.is_silent(&master.id).await
        {
            return is_silent;
        }
        self.nodes.engine(self.cluster).is_silent(&master.addr).await
    }

    /// Why each responding replica could not be promoted. This is checked only if the master may have failed, and only
    /// in replica sets (no cluster mode). There, a promotion needs a new connection, which the replica might refuse.
    async fn blockers(
        self,
        shard: ProbedShard<'_>,
        is_in_doubt: bool,
    ) -> BTreeMap<NodeId, Message> {
        let mut asked = vec![];
        for (node, _) in
            shard.answering().filter(|_| is_in_doubt && !self.cluster.mode.is_sharded())
        {
            asked.push(async move {
                Some((node.id.clone(), self.nodes.blocker(self.cluster, node).await?))
            });
        }
        join_all(asked).await.into_iter().flatten().collect()
    }

    async fn views(self, shard: ProbedShard<'_>) -> BTreeMap<NodeId, Vec<Peer>> {
        let mut asked = vec![];
        for (node, seen) in shard.nodes() {
            if seen.as_ref().is_ok_and(|it| it.cluster_state == ClusterState::Gossip) {
                asked.push(
                    async move { (node.id.clone(), self.nodes.peers(self.cluster, node).await) },
                );
            }
        }
        join_all(asked).await.into_iter().collect()
    }

    /// Probes the shard's replicas again, because they may have received more writes since their first probe. In that
    /// time, the leader waited for the master's answer and for the members' votes on its reachability.
    async fn last_look(self, shard: ProbedShard<'_>) -> Vec<(NodeId, Probe)> {
        let mut asked = vec![];
        for (node, _) in shard.answering() {
            asked.push(async move {
                let now = timeout(LAST_LOOK, self.nodes.probe(self.cluster, node)).await;
                Some((node.id.clone(), now.ok()?.ok()?))
            });
        }
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Probes the replicas of a master that is down. A failover must wait while any replica has recently heard from
    /// that master. If this wait is about to end, keeps probing for up to a second.
    async fn settled_look(
        self,
        shard: ProbedShard<'_>,
        (master, seen): (&Node, &ProbeResult),
        is_silent: bool,
    ) -> Vec<(NodeId, Probe)> {
        let mut latest = self.last_look(shard).await;
        // Do not poll the replicas in the round that first finds the master down, so that the outage is reported
        // without delay.
        let was_down = self.health.misses(&master.id) > self.options.failover_after;
        for _ in (0..LOOK_AGAIN.1).filter(|_| was_down && has_timed_out(seen)) {
            if !latest.iter().any(|(_, it)| is_about_to_lose(it, is_silent)) {
                break;
            }
            sleep(LOOK_AGAIN.0).await;
            latest = self.last_look(shard).await;
        }
        latest
    }

    /// Compares the replicas' logs with the log of a master that has restarted. `probe` is the master's probe.
    async fn compare_restarted(
        self,
        shard: ProbedShard<'_>,
        master: &Node,
        probe: &Probe,
    ) -> BTreeMap<NodeId, Option<LogComparison>> {
        let taken_over_at =
            shard.shard.replaced.as_ref().map(|_| shard.shard.forks.taken_over_at());
        let known = self.health.reading(&master.id).map(|known| known.sequence).or(taken_over_at);
        let from = |_: &Node, replica: &Probe| match (known, replica.is_linked) {
            // The master has lost writes, so start comparing its log with the replica's well before the end of the
            // shorter log. If the replica reconnected briefly, the latest entries may match even though earlier ones
            // differ.
            (Some(known), _) if known > probe.sequence => {
                Some(probe.sequence.min(replica.sequence).saturating_sub(OVERLAP))
            }
            // Compare a connected replica's log with the master's at the master's last position before its restart. The
            // replica copied later entries from the restarted master, so those would always match. Skip connected
            // replicas if that position is unknown.
            (known, true) => known,
            (_, false) => Some(u64::MAX),
        };
        self.compare(shard, (master, probe), from).await
    }

    /// Compares each replica's log with its master's. `from` returns the sequence number to start at for a replica, or
    /// `None` to skip it.
    async fn compare(
        self,
        shard: ProbedShard<'_>,
        (master, now): (&Node, &Probe),
        from: impl Fn(&Node, &Probe) -> Option<u64>,
    ) -> BTreeMap<NodeId, Option<LogComparison>> {
        let mut asked = vec![];
        for (node, probe) in shard.answering() {
            let Some(from) = from(node, probe) else {
                continue;
            };
            let from = from.min(probe.sequence).min(now.sequence).max(1);
            asked.push(async move {
                let (engine, replica) = self.nodes.reach(self.cluster, node).ok()?;
                let (_, master) = self.nodes.reach(self.cluster, master).ok()?;
                let compared = timeout(COMPARE, engine.compare(&master, &replica, from));
                Some((node.id.clone(), compared.await.ok()?.ok()?))
            });
        }
        join_all(asked).await.into_iter().flatten().collect()
    }

    async fn resynced(self, shard: ProbedShard<'_>) -> BTreeSet<NodeId> {
        let mut resynced = BTreeSet::new();
        for (node, seen) in shard.nodes() {
            if let Some((_, Some(mark))) = self.health.resync(&node.id)
                && seen.as_ref().is_ok_and(|probe| probe.is_linked)
                && let Ok((engine, access)) = self.nodes.reach(self.cluster, node)
                && self.nodes.in_time(self.cluster, engine.has_resynced(&access, mark)).await
                    == Ok(true)
            {
                resynced.insert(node.id.clone());
            }
        }
        resynced
    }
}

/// Whether a Kvrocks replica is within one second of counting as cut off from its master. Failover cannot start before
/// that moment, and the regular probes would notice it late.
fn is_about_to_lose(replica: &Probe, is_silent: bool) -> bool {
    let is_last_second = replica.last_contact_s == Some(heard_for_s(replica, is_silent));
    replica.lineage.is_none() && replica.is_linked && is_last_second
}

fn is_master(seen: &ProbeResult) -> bool {
    seen.as_ref().is_ok_and(|probe| probe.role == Role::Master)
}
