//! Decides what to do for all shards of a cluster at once. It is a pure function of the stored cluster, what a round
//! has observed, and what the leader remembers: no I/O, no clock, no randomness.
//!
//! **The rules:** no action destroys the last copy of an acknowledged write while a live node holds it. When
//! asynchronous replication loses writes, an event counts them. Nothing changes without evidence that clients gain from
//! the change.
//!
//! First, `authority` decides whether another controller is in charge of the cluster. Then these steps run for each
//! shard, in order:
//! 1. `shortfall` reports the writes that the last promoted replica turned out to lack.
//! 2. `follow` accepts a master that the nodes have elected themselves, and `promoted` does the same for replica sets.
//!    `appointment` reverts a failover whose successor does not take over.
//! 3. `deposed` counts the writes that a former master loses. `data` decides which nodes have the shard's data.
//!    `stray_loss` follows a former master that keeps such writes.
//! 4. `restart` checks whether a restarted master still has its data. `latecomer` repeats that check when a silent
//!    replica answers again.
//! 5. `handover` replaces a fenced master, or gives it its slots back.
//! 6. `failover` replaces a master that is down or refuses writes, unless there is an `objection`.
//! 7. `outage` decides which nodes clients should avoid.
//!
//! Last, each node is assigned one `state`. The tables in `treatment` define how a node in each state is treated, and
//! `repair` picks the next command for the node. Debug builds check each plan against the `invariants`.
//!
//! In a cluster that Portolan only watches and does not manage, the `watch` module decides instead of the regular
//! steps.

mod appointment;
mod authority;
mod data;
mod deposed;
mod failover;
mod follow;
mod handover;
mod invariants;
mod latecomer;
mod objection;
mod outage;
mod promoted;
mod repair;
mod restart;
mod shortfall;
mod state;
mod stray_loss;
#[cfg(test)]
mod tests;
mod treatment;
pub(super) mod watch;

use portolan_engine::{MasterData, NodeId};
use portolan_types::{Message, message};

pub(crate) use self::data::note_versions;
pub(crate) use self::failover::{AWAIT_MASTER, candidate, given_up, is_barred, shortest_write};
pub(crate) use self::handover::complete_handover;
pub(super) use self::objection::heard_for_s;
pub(crate) use self::objection::peers_object;
pub(super) use self::repair::Repair;
pub(super) use self::restart::awaits_replica;
pub(crate) use self::restart::{Restarted, taken_since_start};
use super::health::{DataReading, ProbeHistory};
use super::observe::{Evidence, RoundProbes};
use crate::events::{EventKind, NewEvent};
use crate::model::{Cluster, Node, Rival};
use crate::options::ShardsOptions;
use crate::probed::ProbedShard;

/// The inputs from which the leader decides, after one round of probes, on a cluster's failovers and repairs.
pub(super) struct RoundInputs<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) observation: &'a RoundProbes,
    pub(super) health: &'a ProbeHistory,
    /// The options, with the cluster's own settings applied.
    pub(super) options: &'a ShardsOptions,
    /// Whether to compare a node's full topology with the stored one even if the node reports the current topology
    /// version.
    pub(super) compares: bool,
    /// One message for each node that reported a different cluster topology than the stored one, when the two were last
    /// compared in full.
    pub(super) differing: &'a [Message],
}

impl RoundInputs<'_> {
    fn evidence(&self, shard: ProbedShard<'_>) -> &Evidence {
        &self.observation.evidence[shard.index]
    }

    /// Whether slots are moving to a shard.
    fn imports(&self, shard: ProbedShard<'_>) -> bool {
        let mut moving = self.observation.moving.iter();
        moving.any(|job| job.ends(self.cluster).is_some_and(|(_, to)| to == shard.index))
    }

    /// Whether a replica is known to refuse a takeover, or has just failed at one.
    fn is_unfit(&self, shard: ProbedShard<'_>, replica: &Node) -> bool {
        self.evidence(shard).blockers.contains_key(&replica.id)
            || self.health.has_failed_takeover(&replica.id)
    }

    /// Whether a replica of the shard was told to stop replicating and has not confirmed that yet. Kvrocks answers no
    /// probes while it stops.
    fn is_holding(&self, shard: ProbedShard<'_>) -> bool {
        let pending = &self.observation.holds.pending;
        shard.replicas().any(|(node, _)| pending.contains(&node.id))
    }
}

/// One step of the leader's decision about a shard. It reads the probe results and adds to the `RoundPlan`: what to
/// store, report and send to the nodes.
type Step = fn(&RoundInputs<'_>, ProbedShard<'_>, &mut RoundPlan);

/// What the leader has decided after one round of probes: what to store, report and send to the nodes.
#[derive(Debug)]
pub(super) struct RoundPlan {
    /// The updated cluster topology. It is stored before any command is sent to a node.
    pub(super) cluster: Cluster,
    /// The events to store with the cluster.
    pub(super) events: Vec<NewEvent>,
    /// Problems to report once, however many probe rounds they last.
    pub(super) notices: Vec<NewEvent>,
    /// Why each master that is down or refuses writes is not replaced, with the index of its shard.
    pub(super) refusals: Vec<(usize, Message)>,
    /// Restarted masters whose data the leader trusts from this probe round on.
    pub(super) trusted: Vec<(NodeId, DataReading)>,
    /// What is known about the data of each master. The permits of the repairs rest on that.
    pub(super) masters: Vec<(NodeId, MasterData)>,
    /// Masters that were restarted, and whose replicas cannot be compared with them yet.
    unchecked: Vec<NodeId>,
    /// Replicas that were promoted outside Portolan. They are not demoted until it is known whether their master is
    /// down.
    undecided: Vec<NodeId>,
    /// The replicas that were chosen to become their shard's master, but have failed to take over that role.
    failed_successors: Vec<NodeId>,
    /// Replicas that may have made a full copy of their master after that master lost data.
    spoilt_copies: Vec<NodeId>,
    /// The restarted masters of Redis or Valkey clusters that this plan replaces, each with its shard's index and the
    /// writes that it has accepted so far. They have to be fenced, and those writes reported as lost.
    pub(super) uncounted: Vec<(usize, Node, u64)>,
    pub(super) repairs: Vec<(Node, Repair)>,
    /// Whether a shard is changing its master, so that the next probe rounds should come quickly.
    pub(super) is_urgent: bool,
}

impl RoundPlan {
    /// A decision that leaves the cluster as it is, with no events and no node commands.
    fn new(cluster: Cluster) -> Self {
        Self {
            cluster,
            events: vec![],
            notices: vec![],
            refusals: vec![],
            trusted: vec![],
            masters: vec![],
            unchecked: vec![],
            undecided: vec![],
            failed_successors: vec![],
            spoilt_copies: vec![],
            uncounted: vec![],
            repairs: vec![],
            is_urgent: false,
        }
    }

    /// Runs the decision steps for a shard in order, and stops once a step gives the shard a new master.
    fn take(&mut self, steps: &[Step], inputs: &RoundInputs<'_>, shard: ProbedShard<'_>) {
        for step in steps {
            if !self.has_new_master(shard) {
                step(inputs, shard, self);
            }
        }
    }

    /// Records in the probe history which masters are trusted or may have lost data, which replicas may have copied bad
    /// data, and which failed to take over.
    pub(super) fn record_in(&self, health: &mut ProbeHistory) {
        for (master, reading) in &self.trusted {
            health.trust(master, reading.clone());
        }
        for replica in &self.spoilt_copies {
            health.forget_resync(replica);
        }
        for (master, _) in self.masters.iter().filter(|(_, it)| *it == MasterData::InDoubt) {
            health.suspect(master);
        }
        for replica in &self.failed_successors {
            health.record_failed_takeover(replica);
        }
    }

    /// Called when the updated cluster could not be stored. Drops the planned node commands that are unsafe without
    /// that update. Commands that stop replication or block writes are always kept: they do not depend on the store.
    pub(super) fn fall_back(&mut self, stored: &Cluster) {
        let is_same = self.cluster.version == stored.version;
        self.trusted.clear();
        self.repairs.retain(|(node, repair)| match repair {
            Repair::Hold | Repair::Fence => true,
            Repair::Withhold(withholds) => *withholds,
            Repair::Release | Repair::Resync | Repair::Quarantine(_) => false,
            Repair::Push(_) | Repair::Compare(_) => {
                is_same && stored.nodes().any(|(_, unchanged)| unchanged == node)
            }
        });
    }

    /// Why automatic failover is not allowed: another controller is in charge, or the option is switched off.
    fn veto(&self, options: &ShardsOptions) -> Option<Message> {
        let switched_off = message!(
            "cluster-automatic-failover-switched-off",
            "automatic failover is switched off; replace it with `portolan failover`"
        );
        self.cluster
            .rival()
            .map(Rival::objection)
            .or((!options.automatic_failover).then_some(switched_off))
    }

    fn has_new_master(&self, shard: ProbedShard<'_>) -> bool {
        let masters = [shard.shard, &self.cluster.shards[shard.index]];
        let [old, new] = masters.map(|shard| shard.master().map(|master| &master.id));
        old != new
    }

    /// Makes a replica the master. `sequence` is its sequence number.
    fn promote(&mut self, index: usize, replica: &Node, sequence: u64, text: Message) {
        if self.cluster.promote(index, &replica.id, Some(sequence)).is_ok() {
            self.events.push((EventKind::Failover, text));
            self.is_urgent = true;
        }
    }
}

pub(super) fn decide(inputs: &RoundInputs<'_>) -> RoundPlan {
    let (cluster, seen) = (inputs.cluster, &inputs.observation.seen);
    let mut plan = RoundPlan::new(cluster.clone());
    note_versions(&mut plan.cluster, seen);
    authority::decide(inputs, &mut plan);
    let current = cluster.probed(seen).filter(|it| !inputs.evidence(*it).is_outdated);
    for shard in current {
        let steps = [
            shortfall::decide,
            stray_loss::decide,
            follow::decide,
            promoted::decide,
            appointment::decide,
            deposed::decide,
            data::decide,
            latecomer::decide,
            restart::decide,
            handover::decide,
            failover::decide,
            outage::decide,
        ];
        plan.take(&steps, inputs, shard);
    }
    repair::decide(inputs, &mut plan);
    debug_assert_eq!(invariants::check(inputs, &plan), Ok(()));
    plan
}
