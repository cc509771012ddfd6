//! Predicts which failovers the leader would make if a site were lost.
//!
//! The forecast changes the last probes as the site's loss would, and runs [`decide`] on them round after round until
//! nothing more changes. This module models only what the nodes do by themselves: their elections, and when they refuse
//! writes.

use std::collections::BTreeMap;
use std::time::Duration;

use portolan_engine::{ClusterState, NodeError, NodeId, Role};
use portolan_types::{Message, message};
use tokio::time::Instant;

use super::decide::{
    AWAIT_MASTER, Repair, RoundInputs, candidate, decide, heard_for_s, shortest_write,
};
use super::health::{DataReading, ProbeHistory, RECHECK};
use super::observe::{Evidence, RoundProbes};
use super::votes::WAY;
use crate::group::DownVotes;
use crate::model::{Cluster, Node, Shard};
use crate::moves::Job;
use crate::options::ShardsOptions;
use crate::outlook::{Obstacle, ObstacleKind, ShardOutlook, Successor};
use crate::patience::Patience;
use crate::probed::{ProbeResult, ProbedShard};
use crate::survey::Survey;

/// When the loss of a site is simulated, `failover_after` (the number of missed probes before a failover) is capped at
/// this value. A higher number would only delay the failover, not change its outcome.
const MAX_FAILOVER_AFTER: u32 = 3;
/// The most probe rounds that the forecast of a site's loss simulates. A failover settles within half as many, but a
/// master at another site that refuses writes may never settle.
const MAX_ROUNDS: u32 = 12;

/// The loss of a site with all its nodes and members.
#[derive(Debug, Clone, Copy)]
pub struct SiteLoss<'a> {
    pub site: &'a str,
    /// How the Raft voters that survive the site's loss would vote on its nodes. All of them would report those nodes
    /// as down.
    pub votes: DownVotes,
    /// How long the Raft group has no leader after the loss.
    pub election: Duration,
}

impl SiteLoss<'_> {
    /// Forecasts which shards lose their master or accept no writes after the site is lost. `readings` are the last
    /// stored probe results of masters that do not answer.
    pub(crate) fn forecast(
        self,
        before: Survey<'_>,
        readings: &[(NodeId, DataReading)],
        moving: &[Job],
        options: &ShardsOptions,
    ) -> Vec<ShardOutlook> {
        let mut aftermath = Aftermath::new(self, before, readings, options);
        if self.votes.is_majority() {
            aftermath.run_rounds(moving);
        }
        aftermath.hold_elections();
        let cluster_down = aftermath.why_cluster_is_down();
        let shards = before.shards().zip(aftermath.cluster.probed(&aftermath.seen));
        shards.filter_map(|(was, is)| aftermath.outlook(was, is, cluster_down.as_ref())).collect()
    }

    fn takes_master_of(self, shard: &Shard) -> bool {
        shard.master().is_some_and(|it| it.is_at(self.site))
    }
}

/// The simulated state of a cluster after the loss of a site.
struct Aftermath<'a> {
    loss: SiteLoss<'a>,
    before: Survey<'a>,
    options: &'a ShardsOptions,
    cluster: Cluster,
    seen: Vec<ProbeResult>,
    health: ProbeHistory,
    now: Instant,
    /// Why the last simulated probe round refused a failover, for each shard index.
    refusals: Vec<(usize, Message)>,
}

impl<'a> Aftermath<'a> {
    fn new(
        loss: SiteLoss<'a>,
        before: Survey<'a>,
        readings: &[(NodeId, DataReading)],
        options: &'a ShardsOptions,
    ) -> Self {
        let (cluster, now) = (before.cluster, Instant::now());
        let mut health = ProbeHistory::new(now);
        for (master, reading) in readings {
            health.trust(master, reading.clone());
        }
        let mut seen = before.seen.to_vec();
        for (((index, node), seen), settings) in cluster.nodes().zip(&mut seen).zip(before.settings)
        {
            if let Ok(probe) = seen {
                health.trust(&node.id, DataReading::from(&*probe));
                probe.is_linked &= !loss.takes_master_of(&cluster.shards[index]);
                probe.is_barred |= settings.abstains;
            }
            if node.is_at(loss.site) {
                *seen = Err(NodeError::unreachable(Message::default()));
            }
        }
        Self {
            loss,
            before,
            options,
            cluster: cluster.clone(),
            seen,
            health,
            now,
            refusals: vec![],
        }
    }

    fn run_rounds(&mut self, moving: &[Job]) {
        let options = ShardsOptions {
            failover_after: self.options.failover_after.min(MAX_FAILOVER_AFTER),
            ..self.options.clone()
        };
        for round in 1..=MAX_ROUNDS {
            if !self.round(&options, moving) && round >= options.failover_after {
                return;
            }
        }
    }

    /// Simulates one probe round. Returns whether the cluster or a node has changed.
    fn round(&mut self, options: &ShardsOptions, moving: &[Job]) -> bool {
        self.now += options.probe_interval();
        self.health.record_probes(&self.cluster, &self.seen, |_| false, options, self.now);
        let evidence = self.cluster.shards.iter().map(|shard| Evidence {
            votes: shard.master().filter(|it| self.health.is_down(&it.id)).map(|_| self.loss.votes),
            // For the forecast, pretend that the lost master's process has exited. The failover logic then decides at
            // once, instead of waiting to see whether the master is only stalled.
            has_ended: self.loss.takes_master_of(shard),
            ..Evidence::default()
        });
        let observation = RoundProbes {
            evidence: evidence.collect(),
            seen: std::mem::take(&mut self.seen),
            moving: moving.to_vec(),
            is_settled: true,
            ..RoundProbes::default()
        };
        let plan = decide(&RoundInputs {
            cluster: &self.cluster,
            observation: &observation,
            health: &self.health,
            options,
            compares: false,
            differing: &[],
        });
        let mut has_changed = plan.cluster != self.cluster;
        (self.cluster, self.seen, self.refusals) = (plan.cluster, observation.seen, plan.refusals);
        for (node, repair) in plan.repairs {
            if matches!(repair, Repair::Push(_))
                && !self.health.was_pushed(&node.id, self.cluster.version)
            {
                self.push(&node);
                has_changed = true;
            }
        }
        has_changed
    }

    /// Simulates sending the current topology to a node, by changing its probe to what the node would then report.
    fn push(&mut self, node: &Node) {
        let cluster = &self.cluster;
        self.health.record_push(&node.id, cluster.version);
        let mut all = cluster.nodes().zip(&mut self.seen);
        let Some(((index, _), Ok(probe))) = all.find(|((_, it), _)| it.id == node.id) else {
            return;
        };
        let shard = &cluster.shards[index];
        let master = shard.master().filter(|_| node.role == Role::Slave);
        probe.role = node.role;
        probe.follows = master.filter(|_| !cluster.mode.is_sharded()).map(|it| it.addr.clone());
        probe.is_linked = master.is_some() && !self.loss.takes_master_of(shard);
        if probe.cluster_state != ClusterState::Gossip {
            probe.cluster_state = ClusterState::At(cluster.version);
        }
    }

    /// How many masters have slots, and how many of them answer.
    fn masters(&self) -> (usize, usize) {
        let serving = || self.cluster.probed(&self.seen).filter(|it| !it.shard.slots.is_empty());
        (serving().count(), serving().filter(|it| matches!(it.master(), Some((_, Ok(_))))).count())
    }

    /// Simulates the elections of a Redis or Valkey cluster: a surviving majority of masters replaces the lost ones,
    /// whatever Portolan decides.
    fn hold_elections(&mut self) {
        let (all, alive) = self.masters();
        if !self.cluster.uses_gossip() || alive <= all / 2 {
            return;
        }
        let orphans = self
            .cluster
            .probed(&self.seen)
            .filter(|it| self.loss.takes_master_of(it.shard) && !it.shard.slots.is_empty());
        let elected = orphans.filter_map(|shard| {
            let (node, _) = candidate(shard, &BTreeMap::new(), None).ok()?;
            Some((shard.index, node.id.clone()))
        });
        for (index, id) in elected.collect::<Vec<_>>() {
            // Ignore the result: `promote` fails only if the node belongs to another shard.
            let _ = self.cluster.promote(index, &id, None);
        }
    }

    /// Why the surviving masters would answer `CLUSTERDOWN`, if they would.
    fn why_cluster_is_down(&self) -> Option<Message> {
        let (all, alive) = self.masters();
        let mut shards = self.cluster.shards.iter();
        if !self.cluster.uses_gossip() || !shards.any(|it| self.loss.takes_master_of(it)) {
            None
        } else if alive <= all / 2 {
            Some(message!(
                "cluster-left-without-majority-masters",
                "the cluster would be left without a majority of its masters"
            ))
        } else {
            let needs_all = self.before.settings.iter().any(|it| it.needs_all_slots);
            (needs_all && alive < all).then_some(message!(
                "cluster-another-shard-no-master-require",
                "another shard would have no master, and `cluster-require-full-coverage` is on"
            ))
        }
    }

    fn outlook(
        &self,
        was: ProbedShard<'_>,
        is: ProbedShard<'_>,
        cluster_down: Option<&Message>,
    ) -> Option<ShardOutlook> {
        let (index, (master, seen)) = (is.index, is.master()?);
        if master.is_at(self.loss.site) {
            return Some(ShardOutlook {
                index,
                successor: None,
                obstacle: Some(self.why_it_stays(is, master)),
            });
        }
        let probe = seen.as_ref().ok()?;
        let lost = was.shard.master().filter(|it| it.is_at(self.loss.site));
        let successor = lost.map(|lost| {
            let had = self.health.reading(&lost.id).map_or(0, |it| it.sequence);
            let had = was.copies().map(|(_, it)| it.sequence).fold(had, u64::max);
            // A node marks a peer as failed when a ping stays unanswered for the node timeout. The ping is sent within
            // half a timeout, which makes 1.5 timeouts in all.
            let objects_ms = match self.before.settings_of(&master.id).node_timeout_ms {
                0 => (heard_for_s(probe, false) + 1) * 1_000,
                timeout_ms => u64::from(timeout_ms) * 3 / 2,
            };
            let lag = had.saturating_sub(probe.sequence);
            Successor {
                node: master.clone(),
                lag,
                detection_ms: self.detection_ms(Duration::from_millis(objects_ms), lag),
            }
        });
        let required = self
            .cluster
            .required_replicas(index)
            .unwrap_or(self.before.settings_of(&master.id).min_replicas);
        let left = is.replicas().filter(|(_, seen)| seen.is_ok()).count();
        let is_short =
            left < required as usize && is.nodes().any(|(it, _)| it.is_at(self.loss.site));
        let refusal = cluster_down
            .cloned()
            .or_else(|| {
                is_short.then(|| {
                    message!(
                        "cluster-fewer-replicas-than-min-replicas",
                        "it would have fewer replicas than `min-replicas-to-write`"
                    )
                })
            })
            .or(lost.and(probe.write_refusal.as_ref()).map(|it| it.reason.clone()));
        let obstacle = refusal.map(|reason| {
            Obstacle::new(
                ObstacleKind::NoWrites,
                message!(
                    "cluster-would-refuse-writes",
                    "{addr} would refuse writes: {reason}",
                    addr = master.addr
                ),
            )
        });
        (successor.is_some() || obstacle.is_some()).then_some(ShardOutlook {
            index,
            successor,
            obstacle,
        })
    }

    fn why_it_stays(&self, shard: ProbedShard<'_>, master: &Node) -> Obstacle {
        if shard.nodes().all(|(node, _)| node.is_at(self.loss.site)) {
            return Obstacle::no_copy(self.loss.site);
        }
        let refusal = self.refusals.iter().find(|(index, _)| *index == shard.index);
        let reason = refusal.map_or(
            message!("cluster-group-no-quorum", "the group would have no quorum"),
            |(_, reason)| reason.clone(),
        );
        Obstacle::new(
            ObstacleKind::NoFailover,
            message!(
                "cluster-master-not-replaced",
                "its master {addr} would not be replaced: {reason}",
                addr = master.addr
            ),
        )
    }

    /// The worst-case time from a site's loss to the failover, in milliseconds. It assumes that every probe and vote
    /// times out. `objection` is how long replicas delay the failover by still reporting their master as alive.
    /// A successor with a `lag` may have to await its master.
    fn detection_ms(&self, objection: Duration, lag: u64) -> u64 {
        let (interval, timeout) = (self.options.probe_interval(), self.options.probe_timeout());
        let vote = timeout + WAY;
        let misses = interval.mul_f64(RECHECK).max(timeout) * self.options.failover_after;
        // Assume that no health check reports the lost site as down. The leader then waits at least its usual time
        // before it replaces a master that does not answer.
        let misses = misses.max(Patience::of(self.options, &self.cluster.settings).silent);
        let is_awaited = lag >= shortest_write(self.cluster.engine)
            && self.options.failover_max_lag.of(self.cluster.engine).is_some();
        let misses =
            if is_awaited { misses.max(AWAIT_MASTER + interval + timeout) } else { misses };
        let probed = self.loss.election + interval + misses + vote;
        let unopposed = objection + interval.max(timeout + vote);
        // Add the time that it takes to store the failover decision and send it to the database nodes.
        u64::try_from((probed.max(unopposed) + WAY).as_millis()).unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use portolan_engine::{ClusterMode, EngineKind, FailoverSettings, Probe};

    use super::*;
    use crate::model::samples::cluster;
    use crate::outlook::ObstacleKind::{NoFailover, NoWrites};

    const MOVES: (bool, Option<ObstacleKind>) = (true, None);
    const STAYS: (bool, Option<ObstacleKind>) = (false, Some(NoFailover));
    const REFUSES: (bool, Option<ObstacleKind>) = (false, Some(NoWrites));

    /// A Redis cluster whose shards have a master and a replica each. Each letter of `sites` is the site of one node.
    fn placed(mode: ClusterMode, sites: &str) -> Cluster {
        let mut cluster =
            Cluster { engine: EngineKind::Redis, mode, ..cluster(sites.len() / 2, 2) };
        let nodes = cluster.shards.iter_mut().flat_map(|it| &mut it.nodes);
        for (node, site) in nodes.zip(sites.chars()) {
            (node.placement.site, node.synced_at) = (Some(site.into()), 1);
        }
        cluster
    }

    /// Forecasts the loss of the site `a`. Returns, for each affected shard, whether a replica would become its master,
    /// and what kind of obstacle, if any, would hinder its recovery.
    fn without_a(
        cluster: &Cluster,
        settings: FailoverSettings,
        voters_left: usize,
    ) -> Vec<(bool, Option<ObstacleKind>)> {
        let state = if cluster.uses_gossip() {
            ClusterState::Gossip
        } else {
            ClusterState::At(cluster.version)
        };
        let seen: Vec<_> =
            cluster.nodes().map(|(_, it)| Ok(Probe::new(state, it.role, 100))).collect();
        let survey = Survey { cluster, seen: &seen, settings: &vec![settings; seen.len()] };
        let loss = SiteLoss {
            site: "a",
            votes: DownVotes { down: voters_left, voters: 3 },
            election: Duration::ZERO,
        };
        let outlooks = loss.forecast(survey, &[], &[], &ShardsOptions::default());
        outlooks
            .into_iter()
            .map(|it| (it.successor.is_some(), it.obstacle.map(|it| it.kind)))
            .collect()
    }

    #[test]
    fn nodes_that_gossip_recover_with_a_majority_of_voters_or_of_masters() {
        let [most, few] = ["ababba", "abbaba"].map(|it| placed(ClusterMode::Sharded, it));
        let mut settings = FailoverSettings::default();
        assert_eq!(without_a(&most, settings, 2), [MOVES, MOVES]);
        assert_eq!(without_a(&most, settings, 1), [STAYS, STAYS, REFUSES]);
        assert_eq!(without_a(&few, settings, 1), [MOVES]);
        settings.abstains = true;
        assert_eq!(without_a(&few, settings, 2), [STAYS]);
        settings.needs_all_slots = true;
        assert_eq!(without_a(&few, settings, 2), [STAYS, REFUSES, REFUSES]);
    }

    #[test]
    fn min_replicas_is_lowered_only_with_a_quorum_and_only_if_portolan_set_it() {
        let [master_lost, mut replica_lost] =
            ["ab", "ba"].map(|it| placed(ClusterMode::ReplicaSet, it));
        let none = FailoverSettings::default();
        let own = FailoverSettings { min_replicas: 1, ..none };
        assert_eq!(without_a(&master_lost, own, 2), [(true, Some(NoWrites))]);
        assert_eq!(without_a(&replica_lost, own, 2), [REFUSES]);
        (replica_lost.settings.min_replicas_to_write, replica_lost.min_replicas) =
            (Some(1), Some(1));
        assert_eq!(without_a(&replica_lost, none, 2), []);
        assert_eq!(without_a(&replica_lost, none, 1), [REFUSES]);
    }
}
