//! Forecasts how a site's loss, evacuation or return affects one cluster, and moves that cluster's masters.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::documents::until_settled;
use portolan_engine::{NodeError, NodeId, Role, Severity};
use portolan_types::message;
use tokio_util::sync::CancellationToken;

use super::Failovers;
use super::handover_batch::{HandoverReport, hand_over_all};
use crate::control::{Readings, SiteLoss};
use crate::error::ShardsError;
use crate::evacuation::{Relocation, RelocationStep};
use crate::group::DownVotes;
use crate::model::{Cluster, Node, Rival, Shard};
use crate::names::ClusterRef;
use crate::outlook::{Obstacle, ObstacleKind, ShardOutlook};
use crate::shards::Shards;
use crate::survey::Survey;
use crate::surveys::NodeAnswers;

/// Forecasts how a site's loss or evacuation affects one cluster, and moves its masters between sites. Masters are
/// moved only on the leader.
#[derive(Clone, Copy)]
pub struct ClusterAtSites<'a> {
    failovers: &'a Failovers,
    cluster_ref: &'a ClusterRef,
}

impl<'a> ClusterAtSites<'a> {
    /// Creates the handle for one cluster. Methods that take a [`Cluster`] expect that cluster's stored document.
    pub fn new(shards: &'a Shards, cluster_ref: &'a ClusterRef) -> Self {
        Self { failovers: &shards.failovers, cluster_ref }
    }

    /// Predicts how the failover controller would handle each shard if a site were lost. It uses the leader's latest
    /// probes of the nodes. It probes them again if `afresh` is set, or if there are no probes for the current
    /// topology.
    pub async fn forecast_loss(
        self,
        cluster: &Cluster,
        loss: SiteLoss<'_>,
        afresh: bool,
    ) -> Result<Vec<ShardOutlook>, ShardsError> {
        let answers = match afresh {
            true => Arc::new(Box::pin(self.ask(cluster)).await?),
            false => self.answers(cluster).await?,
        };
        self.after_loss(cluster, &answers, loss).await
    }

    /// Predicts, for each shard, where its master would move if a site were evacuated or restored, and what would
    /// prevent that. Changes nothing.
    pub async fn forecast(
        self,
        cluster: &Cluster,
        relocation: Relocation<'_>,
    ) -> Result<Vec<ShardOutlook>, ShardsError> {
        if cluster.is_watched {
            return Ok(staying(cluster, relocation));
        }
        if let Some(answers) = self.last_answers(cluster) {
            let outlooks = self.after_relocation(cluster, &answers, relocation).await?;
            // If the cached probe results show a reason why a master cannot move, probe again: the problem may have
            // been fixed since.
            if outlooks.iter().all(|it| it.obstacle.is_none()) {
                return Ok(outlooks);
            }
        }
        let answers = Box::pin(self.ask(cluster)).await?;
        self.after_relocation(cluster, &answers, relocation).await
    }

    /// Moves masters away from a site, or back to it, as far as is currently possible. The move is complete if no error
    /// is added to `report`. The future may be dropped at any point, and any leader may repeat the call. The move never
    /// discards a client's write. With `force`, masters that cannot move are left in place.
    pub async fn relocate(
        self,
        relocation: Relocation<'_>,
        force: bool,
        stop: &CancellationToken,
        report: &mut HandoverReport,
    ) -> Result<(), ShardsError> {
        let cluster = self.failovers.store.cluster(self.cluster_ref).await?.document;
        if cluster.is_watched {
            if let Relocation::Return(site) = relocation {
                let returned = self.failovers.store.update(self.cluster_ref, |cluster| {
                    cluster.forget_evacuation(site);
                    Ok(vec![])
                });
                return returned.await.map(drop);
            }
            return match force || staying(&cluster, relocation).is_empty() {
                true => Ok(()),
                false => cluster.check_managed(),
            };
        }
        let mut step = until_settled(|| self.take_step(relocation, force)).await?;
        if !step.successors.is_empty() {
            hand_over_all(self.failovers, self.cluster_ref, &step.successors, stop, report).await?;
            step = until_settled(|| self.take_step(relocation, force)).await?;
        }
        let waiting = step.cluster.nodes().filter(|(_, it)| step.successors.contains(&it.id));
        let waiting = waiting.map(|(index, it)| {
            (
                index,
                ShardsError::Unavailable(message!(
                    "cluster-not-taken-over-yet",
                    "{addr} has not taken over yet",
                    addr = it.addr
                )),
            )
        });
        for (index, error) in step.errors.into_iter().chain(waiting) {
            if report.errors.iter().all(|(known, _)| *known != index) {
                report.errors.push((index, error));
            }
        }
        Ok(())
    }

    /// Moves each reachable master at the sites `from` to one of the sites `to`. The master hands its role to a replica
    /// at the first such site that has a suitable one. Does nothing if automatic failover is off.
    pub async fn join(
        self,
        from: &BTreeSet<String>,
        to: &[String],
        report: &mut HandoverReport,
    ) -> Result<(), ShardsError> {
        let Failovers { store, nodes } = self.failovers;
        if let Some(cluster) = store.here(self.cluster_ref).await?.map(|it| it.document)
            && !cluster.is_watched
            && nodes.options.with(&cluster.settings).automatic_failover
            && cluster
                .shards
                .iter()
                .filter_map(Shard::master)
                .any(|it| from.iter().any(|site| it.is_at(site)))
        {
            let successors = self.answers(&cluster).await?.survey(&cluster).joining(from, to);
            hand_over_all(
                self.failovers,
                self.cluster_ref,
                &successors,
                &CancellationToken::new(),
                report,
            )
            .await?;
        }
        Ok(())
    }

    /// Stores the sites that failovers prefer, the best first.
    pub async fn prefer(self, sites: &[String]) -> Result<(), ShardsError> {
        let stored = self.failovers.store.update(self.cluster_ref, |cluster| {
            cluster.preferred_sites = sites.to_vec();
            Ok(vec![])
        });
        stored.await.map(drop)
    }

    /// Stores in each node's `found_at` the site that `site_of` derives from its address. That site applies if the
    /// operator has assigned none.
    pub async fn locate(
        self,
        site_of: impl Fn(&Node) -> Option<String> + Send + Sync,
    ) -> Result<(), ShardsError> {
        let stored = self.failovers.store.update(self.cluster_ref, |cluster| {
            for node in cluster.shards.iter_mut().flat_map(|it| &mut it.nodes) {
                node.found_at = site_of(node);
            }
            Ok(vec![])
        });
        stored.await.map(drop)
    }

    /// Whether a probe shows that a shard's master is ready for writes. No test write is sent: the leader checks a
    /// restarted master for data loss by its write counters, which a test write would distort.
    pub async fn is_writable(self, cluster: &Cluster, shard: &Shard) -> bool {
        let Some(master) = shard.master().filter(|_| !shard.is_handing_over()) else {
            return false;
        };
        self.failovers.nodes.probe(cluster, master).await.is_ok_and(|it| {
            it.role == Role::Master
                && it.write_refusal.is_none()
                && !it.is_fenced
                && !it.is_cluster_down
        })
    }

    /// Checks that the master of a shard takes a write. No data changes.
    pub async fn test_write(self, cluster: &Cluster, shard: &Shard) -> Result<(), ShardsError> {
        let nodes = &self.failovers.nodes;
        let (Some(master), Some(slots)) = (shard.master(), shard.slots.ranges().first()) else {
            return Ok(());
        };
        let tested = async {
            let probe = nodes.probe(cluster, master).await?;
            if probe.role != Role::Master {
                return Err(NodeError::Refused(message!(
                    "cluster-it-is-still-replica",
                    "it is still a replica"
                )));
            }
            // Also check whether the node's probe shows that it refuses writes. The test write below changes nothing,
            // so it may never reach the disk and reveal a storage error.
            if let Some(refusal) = probe.write_refusal {
                return Err(NodeError::Refused(refusal.reason));
            }
            nodes.door(cluster).test_write(master, *slots).await
        };
        tested.await.map_err(ShardsError::node(&master.addr))
    }

    fn last_answers(self, cluster: &Cluster) -> Option<Arc<NodeAnswers>> {
        self.failovers.nodes.last_answers.get(self.cluster_ref).filter(|it| it.are_of(cluster))
    }

    async fn answers(self, cluster: &Cluster) -> Result<Arc<NodeAnswers>, ShardsError> {
        match self.last_answers(cluster) {
            Some(answers) => Ok(answers),
            None => Box::pin(self.ask(cluster)).await.map(Arc::new),
        }
    }

    async fn ask(self, cluster: &Cluster) -> Result<NodeAnswers, ShardsError> {
        let Failovers { store, nodes } = self.failovers;
        let seen = nodes.probe_all(cluster).await;
        let settings = nodes.failover_settings(cluster, &seen).await;
        let stored = Readings::load(store, self.cluster_ref).await?.by_master();
        let last = nodes.last_answers.get(self.cluster_ref);
        Ok(NodeAnswers::new(cluster, seen, settings, |id| {
            let mut known = last.iter().flat_map(|it| &it.readings).chain(&stored);
            known.find(|(master, _)| master == id).map(|(_, it)| it.clone())
        }))
    }

    async fn after_loss(
        self,
        cluster: &Cluster,
        answers: &NodeAnswers,
        loss: SiteLoss<'_>,
    ) -> Result<Vec<ShardOutlook>, ShardsError> {
        let moving = self.failovers.store.under_way(self.cluster_ref).await?;
        let options = self.failovers.nodes.options.with(&cluster.settings);
        Ok(loss.forecast(answers.survey(cluster), &answers.readings, &moving, &options))
    }

    async fn after_relocation(
        self,
        cluster: &Cluster,
        answers: &NodeAnswers,
        relocation: Relocation<'_>,
    ) -> Result<Vec<ShardOutlook>, ShardsError> {
        let survey = answers.survey(cluster);
        let (site, mut outlooks) = match relocation {
            Relocation::Return(site) => return Ok(survey.returning(site)),
            Relocation::Evacuate { site, to } => (site, survey.leaving(site, to)),
        };
        // Skip a master that does not answer, because it cannot hand over. Automatic failover replaces it, if the
        // voters agree.
        let silent = survey
            .shards()
            .filter(|shard| matches!(shard.master(), Some((it, Err(_))) if it.is_at(site)));
        let silent: Vec<usize> = silent.map(|shard| shard.index).collect();
        if !silent.is_empty() {
            let loss = SiteLoss {
                site,
                votes: DownVotes { down: 1, voters: 1 },
                election: Duration::ZERO,
            };
            let lost = self.after_loss(cluster, answers, loss).await?.into_iter();
            outlooks.extend(lost.filter(|it| silent.contains(&it.index)));
            outlooks.sort_by_key(|it| it.index);
        }
        Ok(outlooks)
    }

    /// Takes one step of a site's evacuation, or of undoing it. It probes the cluster's nodes first. Then it stores
    /// which nodes are drained or resumed, and what must be undone later. Finally it tells the nodes.
    async fn take_step(
        self,
        relocation: Relocation<'_>,
        force: bool,
    ) -> Result<RelocationStep, ShardsError> {
        let store = &self.failovers.store;
        let probed = store.cluster(self.cluster_ref).await?;
        let mut answers = self.ask(&probed.document).await?;
        self.pass_over_cramped(&probed.document, &mut answers, relocation).await;
        // Use the latest stored cluster for this step of moving masters, if its topology version and nodes are
        // unchanged since the probes. An unrelated write by the leader then causes no conflict and no retry.
        let latest = store.here(self.cluster_ref).await?;
        let stored = latest.filter(|it| answers.are_of(&it.document)).unwrap_or(probed);
        let survey = answers.survey(&stored.document);
        self.end_pauses(survey).await;
        let outlooks = self.after_relocation(survey.cluster, &answers, relocation).await?;
        let step = RelocationStep::decide(survey, relocation, &outlooks, force);
        if step.cluster != stored.document {
            store.amend(self.cluster_ref, &stored, step.cluster.clone(), &step.events).await?;
            self.announce(survey, &step.cluster).await?;
        }
        Ok(step)
    }

    /// Finds replicas that could be promoted but have no room for the data, and replaces their probe results with
    /// errors. Such a replica then does not become the master, even in a forced move between sites.
    async fn pass_over_cramped(
        self,
        cluster: &Cluster,
        answers: &mut NodeAnswers,
        relocation: Relocation<'_>,
    ) {
        let mut asked = vec![];
        for ((index, node), seen) in cluster.nodes().zip(&mut answers.seen) {
            let Some(master) = cluster.shards[index].master().filter(|it| it.id != node.id) else {
                continue;
            };
            let could_succeed = match relocation {
                Relocation::Evacuate { site, .. } => master.is_at(site) && !node.is_at(site),
                Relocation::Return(site) => node.mark_of(site).is_some_and(|it| it.was_master),
            };
            if could_succeed && seen.is_ok() {
                asked.push(async move {
                    // Ignore an error from comparing the replica with its master here, because the failover itself
                    // reports that error.
                    let all = self.failovers.nodes.objections(cluster, master, node).await;
                    let mut all = all.into_iter().flatten();
                    if let Some(worst) = all.find(|it| it.severity == Severity::NoRoom) {
                        *seen = Err(NodeError::Unsupported(worst.text));
                    }
                });
            }
        }
        join_all(asked).await;
    }

    /// Resumes former masters that may still be paused. If a leader dies during a handover, the old master's clients
    /// would otherwise wait for seconds.
    async fn end_pauses(self, survey: Survey<'_>) {
        let mut resumed = vec![];
        for shard in survey.shards() {
            let is_moving = survey.cluster.mode.is_sharded()
                && shard.nodes().any(|(it, _)| it.evacuation.is_some());
            let former =
                shard.answering().find(|(it, _)| shard.shard.replaced.as_ref() == Some(&it.id));
            if let Some((node, _)) = former.filter(|_| is_moving) {
                resumed.push(self.failovers.nodes.door(survey.cluster).resume(node));
            }
        }
        // Failures are ignored, because a pause also expires by itself.
        join_all(resumed).await;
    }

    /// Updates the servers after nodes were taken out of service or put back. Masters get their new
    /// `min-replicas-to-write`, and the affected replicas have automatic failover disabled or enabled. The leader
    /// retries any that fail.
    async fn announce(self, before: Survey<'_>, after: &Cluster) -> Result<(), ShardsError> {
        let Failovers { store, nodes } = self.failovers;
        let differs =
            |index| after.required_replicas(index) != before.cluster.required_replicas(index);
        if (0..after.shards.len().min(before.cluster.shards.len())).any(differs) {
            nodes.push_to(self.cluster_ref, after, false, |it| it.role == Role::Master).await;
        }
        let mut told = vec![];
        for (((_, was), (_, node)), seen) in
            before.cluster.nodes().zip(after.nodes()).zip(before.seen)
        {
            if node.is_kept_from_elections && node.is_barred() != was.is_barred() && seen.is_ok() {
                told.push(self.bar(after, node));
            }
        }
        let admitted: Vec<NodeId> = join_all(told).await.into_iter().flatten().collect();
        if admitted.is_empty() {
            return Ok(());
        }
        let noted = store.update(self.cluster_ref, |cluster| {
            for id in &admitted {
                cluster.change_node(id, |node| node.is_kept_from_elections &= node.is_barred());
            }
            Ok(vec![])
        });
        noted.await.map(drop)
    }

    /// Bars `node` from electing itself master, or lifts that bar, according to its stored state. Returns the node's id
    /// if the bar was lifted, so that the caller can record that.
    async fn bar(self, cluster: &Cluster, node: &Node) -> Option<NodeId> {
        self.failovers.nodes.door(cluster).bar(node, node.is_barred()).await.ok()?;
        (!node.is_barred()).then(|| node.id.clone())
    }
}

/// For a cluster that Portolan only watches, the shards whose masters are at the evacuated site. Each is reported with
/// an obstacle, because Portolan may not move these masters.
fn staying(cluster: &Cluster, relocation: Relocation<'_>) -> Vec<ShardOutlook> {
    let Relocation::Evacuate { site, .. } = relocation else {
        return vec![];
    };
    let obstacle = Some(Obstacle::new(ObstacleKind::NoFailover, Rival::Incumbent.objection()));
    let masters = cluster.nodes().filter(|(_, it)| it.role == Role::Master && it.is_at(site));
    masters
        .map(|(index, _)| ShardOutlook { index, successor: None, obstacle: obstacle.clone() })
        .collect()
}
