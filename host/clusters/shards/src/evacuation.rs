//! Decides the next step for a cluster during the evacuation of a site, or the site's return.
//!
//! Each step depends only on the stored cluster and fresh probes, so any leader can take the next one. The site's
//! return must undo the evacuation's changes. Each change is noted in the affected node's stored entry, so the note
//! disappears when the node is removed.

use portolan_engine::{NodeId, Role};
use portolan_types::message;
use serde::{Deserialize, Serialize};

use crate::error::ShardsError;
use crate::events::{EventKind, NewEvent};
use crate::model::{Cluster, Node};
use crate::outlook::{ObstacleKind, ShardOutlook};
use crate::probed::{ProbeResult, ProbedShard};
use crate::survey::{Survey, failure};

/// What an evacuation has changed about a node, so that the site's return can undo it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EvacuationMark {
    /// The evacuated site. The node's evacuation is undone when this site returns to service, even if the node has been
    /// assigned to another site meanwhile.
    pub site: String,
    /// Whether the node was its shard's master before the evacuation.
    pub was_master: bool,
    /// Whether the evacuation, and not an operator, has drained the node.
    pub has_drained: bool,
}

/// A planned move of masters away from a site, or back to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Relocation<'a> {
    /// The masters leave a site, and the site's nodes are drained.
    Evacuate {
        site: &'a str,
        /// The site to which the masters should move.
        to: Option<&'a str>,
    },
    /// The evacuation of this site is undone.
    Return(&'a str),
}

impl Relocation<'_> {
    /// Whether this evacuation of a site, or the site's return to service, may affect any node of the cluster.
    pub fn concerns(self, cluster: &Cluster) -> bool {
        cluster.nodes().any(|(_, node)| match self {
            Self::Evacuate { site, .. } => node.is_at(site),
            Self::Return(site) => node.mark_of(site).is_some(),
        })
    }
}

impl Cluster {
    /// Marks the nodes that were drained for the evacuation of `site` as in service again. The masters stay where they
    /// are.
    pub(crate) fn forget_evacuation(&mut self, site: &str) {
        let nodes = self.shards.iter_mut().flat_map(|shard| &mut shard.nodes);
        for node in nodes.filter(|node| node.mark_of(site).is_some()) {
            node.is_drained &= !node.awaits_resume(site);
            node.evacuation = None;
        }
    }
}

impl Node {
    /// What the evacuation of `site` has changed about this node, if anything.
    pub fn mark_of(&self, site: &str) -> Option<&EvacuationMark> {
        self.evacuation.as_ref().filter(|it| it.site.eq_ignore_ascii_case(site))
    }

    pub(crate) fn awaits_resume(&self, site: &str) -> bool {
        self.mark_of(site).is_some_and(|it| it.has_drained)
    }

    /// Whether this node should become the master again when the evacuation of `site` is undone. It should not if an
    /// operator has since drained it or given it priority 0.
    pub(crate) fn awaits_role(&self, site: &str) -> bool {
        let is_barred =
            self.is_drained && !self.awaits_resume(site) || self.placement.priority == Some(0);
        !is_barred && self.mark_of(site).is_some_and(|it| it.was_master)
    }

    fn mark(&mut self, site: &str) -> &mut EvacuationMark {
        let mark = self.evacuation.get_or_insert_default();
        site.clone_into(&mut mark.site);
        mark
    }
}

/// The next step in moving a cluster's masters away from a site, or back to it. The move is done when a step has
/// neither successors nor errors.
#[derive(Debug)]
pub(crate) struct RelocationStep {
    /// The updated cluster topology. It is stored before any replica is promoted.
    pub cluster: Cluster,
    /// The events to store with the cluster.
    pub events: Vec<NewEvent>,
    /// The replicas that this step promotes. They become masters after the changed cluster is written to the store.
    pub successors: Vec<NodeId>,
    /// Why shards cannot move their master, by shard index. Waiting does not resolve a [`ShardsError::Conflict`].
    pub errors: Vec<(usize, ShardsError)>,
}

impl RelocationStep {
    /// Decides the next step of moving a cluster's masters between sites. `outlooks` predicts the outcome for each
    /// shard, from the same probes as `survey`. With `force`, masters that cannot move are left in place.
    pub(crate) fn decide(
        survey: Survey<'_>,
        relocation: Relocation<'_>,
        outlooks: &[ShardOutlook],
        force: bool,
    ) -> Self {
        let mut step = Self {
            cluster: survey.cluster.clone(),
            events: vec![],
            successors: vec![],
            errors: vec![],
        };
        for shard in survey.shards() {
            let outlook = outlooks.iter().find(|it| it.index == shard.index);
            let decided = match (outlook.and_then(|it| it.obstacle.as_ref()), relocation) {
                (Some(obstacle), _) if !force || is_in_doubt(shard) => Err(match obstacle.kind {
                    ObstacleKind::NoCopy if !force => {
                        ShardsError::Conflict(obstacle.reason.clone())
                    }
                    _ => ShardsError::Unavailable(obstacle.reason.clone()),
                }),
                (_, Relocation::Evacuate { site, .. }) => step.leave(survey, shard, site, outlook),
                (_, Relocation::Return(site)) => step.restore(shard, site),
            };
            step.errors.extend(decided.err().map(|error| (shard.index, error)));
        }
        step
    }

    fn leave(
        &mut self,
        survey: Survey<'_>,
        shard: ProbedShard<'_>,
        site: &str,
        outlook: Option<&ShardOutlook>,
    ) -> Result<(), ShardsError> {
        // If the shard's master cannot leave the evacuated site, do not drain the replicas there: the master still
        // needs them.
        let stays = outlook.is_some_and(|it| it.successor.is_none());
        if stays || !shard.nodes().any(|(node, _)| node.is_at(site)) {
            return Ok(());
        }
        check_settled(shard)?;
        let is_marked =
            shard.nodes().any(|(node, _)| node.mark_of(site).is_some_and(|it| it.was_master));
        let nodes = self.cluster.shards[shard.index].nodes.iter_mut();
        let mut has_drained = false;
        for (node, (_, seen)) in nodes.zip(shard.nodes()).filter(|(node, _)| node.is_at(site)) {
            if node.role == Role::Master && !is_marked {
                node.mark(site).was_master = true;
            }
            if node.role == Role::Slave && !node.is_drained {
                (node.is_drained, node.mark(site).has_drained) = (true, true);
                // A drained node must not elect itself master. Set that flag here already, so that the flags of all
                // nodes are stored in one write. Separate writes for each node would conflict.
                node.is_kept_from_elections |= survey.cluster.uses_gossip()
                    && seen.is_ok()
                    && !survey.settings_of(&node.id).abstains;
                self.events.push((
                    EventKind::NodeDrained,
                    message!("cluster-is-drained", "{addr} is drained", addr = node.addr),
                ));
                has_drained = true;
            }
        }
        if has_drained {
            self.cluster.fit_min_replicas(shard.index);
        }
        match outlook.and_then(|it| it.successor.as_ref()) {
            Some(successor) => self.hand_over(shard, &successor.node),
            None => Ok(()),
        }
    }

    /// Undoes the evacuation of `site` in one shard. With `force`, a node that does not answer is put back into service
    /// too, but stays a replica.
    fn restore(&mut self, shard: ProbedShard<'_>, site: &str) -> Result<(), ShardsError> {
        let mut result = Ok(());
        for (node, seen) in shard.nodes().filter(|(node, _)| node.mark_of(site).is_some()) {
            check_settled(shard)?;
            let is_given_up = failure(seen).is_some();
            if node.awaits_resume(site) {
                if !is_given_up && !has_caught_up(shard, node, seen) {
                    result = Err(ShardsError::Unavailable(message!(
                        "cluster-not-caught-up-master-yet",
                        "{addr} has not caught up with its master yet",
                        addr = node.addr
                    )));
                    continue;
                }
                self.cluster.change_node(&node.id, |node| node.set_drained(false));
                self.events.push((
                    EventKind::NodeResumed,
                    message!(
                        "cluster-is-in-service-again",
                        "{addr} is in service again",
                        addr = node.addr
                    ),
                ));
            }
            if node.role == Role::Slave && node.awaits_role(site) && !is_given_up {
                result = result.and(self.hand_over(shard, node));
            } else {
                self.cluster.change_node(&node.id, |node| node.evacuation = None);
            }
        }
        result
    }

    fn hand_over(&mut self, shard: ProbedShard<'_>, successor: &Node) -> Result<(), ShardsError> {
        if let Some((master, Err(error))) = shard.master() {
            return Err(ShardsError::Unavailable(message!(
                "cluster-waits-automatic-failover",
                "it waits for the automatic failover: its master {addr} {error}",
                addr = master.addr
            )));
        }
        self.successors.push(successor.id.clone());
        Ok(())
    }
}

/// Whether a replica of the shard has missed a probe but is not yet declared down. Evacuating a site and undoing that
/// both wait until the replica's state is clear, even when forced.
fn is_in_doubt(shard: ProbedShard<'_>) -> bool {
    shard
        .replicas()
        .any(|(node, seen)| node.outage.is_none() && seen.as_ref().is_err_and(|it| it.is_absence()))
}

/// Fails while a change of master is stored but not yet carried out. The leader's control loop will complete or revert
/// it.
fn check_settled(shard: ProbedShard<'_>) -> Result<(), ShardsError> {
    let is_appointed = matches!(shard.master(), Some((_, Ok(probe))) if probe.role != Role::Master);
    match is_appointed || shard.shard.is_handing_over() {
        true => Err(ShardsError::Unavailable(message!(
            "cluster-it-is-changing-its-master",
            "it is changing its master"
        ))),
        false => Ok(()),
    }
}

fn has_caught_up(shard: ProbedShard<'_>, node: &Node, seen: &ProbeResult) -> bool {
    // The replica of a dead master counts as caught up: it can get no further, and may be needed to replace the master.
    let is_orphaned = shard.master().is_some_and(|(it, seen)| seen.is_err() && it.outage.is_some());
    let follows = seen.as_ref().is_ok_and(|it| it.is_linked && shard.shard.is_followed_by(it));
    let has_data = node.has_synced && !node.needs_resync && node.outage.is_none();
    node.role == Role::Master || is_orphaned || follows && has_data
}
