//! What the reports of a step's two ends mean. Nothing here does I/O.
//!
//! Redis and Valkey decide among themselves who owns a slot, so a slot has arrived when both ends say so. Kvrocks leaves
//! that to Portolan, and only its running processes know what has been sent.

use portolan_engine::{
    Arrival, Claim, ClusterState, Method, Migration, MigrationState, NodeError, Report, SlotSet,
};
use portolan_types::{Message, message};

use super::memory::Memory;
use super::observation::{Holder, Route, Transit};
use super::outset::{changing_master, untrusted};
use crate::model::Cluster;
use crate::moves::{Job, Phase, Step};

/// How long a stopping Kvrocks step waits for its target to end the import, or to say whether the slots have arrived, in
/// milliseconds. Meanwhile a restarted or replaced source gets no topology, so that the two never both serve the slots.
const PATIENCE_MS: u64 = 30_000;

/// What the servers are doing about a step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Activity {
    /// Nothing can be concluded, and nothing may be sent.
    Unknown(Message),
    /// The source is doing nothing, and the target does not answer.
    TargetSilent(Message),
    /// The servers are moving the slots, or wait for this reason.
    Running(Option<Message>),
    /// The step cannot succeed, and has to be called off at a server.
    Failing(Message),
    /// The servers are doing nothing. If they were meant to move the slots themselves, this is why they have not.
    Quiet(Message),
}

#[derive(Debug, Clone)]
pub(super) struct Progress {
    pub(super) method: Method,
    pub(super) activity: Activity,
    /// The slots whose new owner is not stored yet, and the index of that shard.
    pub(super) arrived: (SlotSet, usize),
    /// The slots that may have keys at both ends.
    pub(super) open: SlotSet,
}

/// A step, and what its reports are read against.
#[derive(Clone, Copy)]
pub(super) struct Reading<'a> {
    pub(super) job: &'a Job,
    pub(super) step: &'a Step,
    pub(super) cluster: &'a Cluster,
    pub(super) route: Route<'a>,
    pub(super) memory: &'a Memory,
    pub(super) now_ms: u64,
}

impl Reading<'_> {
    pub(super) fn progress(self, seen: &Transit) -> Progress {
        match self.cluster.uses_gossip() {
            true => self.by_gossip(seen),
            false => self.of_kvrocks(seen),
        }
    }

    /// Whether the source's master is the one that was asked for the step.
    pub(super) fn has_same_source(self) -> bool {
        self.job.source.as_ref().is_none_or(|id| *id == self.route.source.id)
    }

    /// Whether both masters were replaced, so that neither may know which slots are open.
    pub(super) fn has_lost_marks(self) -> bool {
        self.step.method != Some(Method::Atomic)
            && !self.has_same_source()
            && self.step.target.as_ref() != Some(&self.route.target.id)
    }

    fn by_gossip(self, seen: &Transit) -> Progress {
        let Self { step, cluster, route, .. } = self;
        let task = seen.report.task.as_ref();
        let is_active = task.is_some_and(|it| {
            matches!(it.state, MigrationState::Running | MigrationState::Retrying)
        });
        let method =
            step.method.unwrap_or(if is_active { Method::Atomic } else { Method::KeyByKey });
        let mut found = nothing(method, route);
        let distrust = untrusted(cluster, route.from, &seen.source)
            .or_else(|| untrusted(cluster, route.to, &seen.target));
        let source = match (&seen.report.source, distrust) {
            (_, Some(reason)) => return Progress { activity: Activity::Unknown(reason), ..found },
            (Err(error), None) => {
                return Progress { activity: Activity::Unknown(at_source(route, error)), ..found };
            }
            (Ok(source), None) => source,
        };
        // A source gives a slot up only after its last key, so its word suffices if the target is silent.
        let silent = Claim { moved: source.moved.clone(), open: SlotSet::default() };
        let target = seen.report.target.as_ref().unwrap_or(&silent);
        let agreed = source.moved.common(&target.moved).without(&step.returning);
        let disputed = source.disputed(target).union(&source.moved.common(&step.returning));
        let stored = &cluster.shards[route.to].slots;
        found.open = source.open.union(&target.open);
        if method == Method::KeyByKey || !step.returning.is_empty() {
            found.open = found.open.union(&disputed);
        }
        found.open = found.open.without(stored);
        found.arrived.0 = agreed.without(&source.open).common(&cluster.shards[route.from].slots);
        found.open = found.open.without(&found.arrived.0);
        let is_heard = self.memory.stop.as_ref().is_some_and(|it| it.is_heard);
        let is_sending = matches!(self.job.phase, Phase::Asked(_) | Phase::Sending(_));
        found.activity = match (task.map(|it| (it.state, it)), &seen.report.target) {
            // Slots still arrive from a replica, because a master that gives its last slot away becomes one.
            _ if seen.source.is_replica() => Activity::Unknown(changing_master(route.from)),
            _ if seen.target.is_replica() => Activity::Unknown(changing_master(route.to)),
            (Some((MigrationState::Running, task)), _) => Activity::Running(task.reason.clone()),
            (Some((MigrationState::Retrying, _)), _) => Activity::Failing(failure(route, task)),
            (_, Err(error)) => Activity::TargetSilent(at_target(route, error)),
            // The higher epoch settles who has won a handover.
            _ if method == Method::Atomic && !disputed.is_empty() => Activity::Running(None),
            // Only calling the step off shows the keys of slots that have no marks.
            _ if self.has_lost_marks() && !is_sending && !is_heard => {
                Activity::Failing(failure(route, None))
            }
            _ => Activity::Quiet(failure(route, task)),
        };
        found
    }

    fn of_kvrocks(self, seen: &Transit) -> Progress {
        let Self { job, step, route, .. } = self;
        let Report { source, target, task, .. } = &seen.report;
        let ours = task.as_ref().filter(|it| {
            it.slots == step.slots && self.has_same_source() && self.is_at_target(it, seen)
        });
        let (state, arrival) = (ours.map(|it| it.state), seen.report.arrival(step.slots));
        let is_proven = match (state, arrival) {
            (Some(MigrationState::Running), _) => false,
            (_, Arrival::Served) => true,
            // Until the source has accepted the request, its "success" may be that of an earlier migration.
            (Some(MigrationState::Succeeded), _) if matches!(job.phase, Phase::Sending(_)) => true,
            _ if step.was_there => false,
            (Some(MigrationState::Succeeded), _) if job.phase.is_in_transit() => true,
            // Once the step is closed, the source may have newer writes, unless it still forbids them.
            (_, Arrival::Remembered) => {
                job.phase.is_in_transit() || seen.report.was_sent(step.slots)
            }
            _ => false,
        };
        let mut found = nothing(Method::Kvrocks, route);
        let is_patient = self
            .memory
            .stop
            .as_ref()
            .is_none_or(|it| self.now_ms.saturating_sub(it.since_ms) < PATIENCE_MS);
        found.activity = match (&seen.holder, task, source, target) {
            _ if is_proven => return Progress { arrived: (step.slots.into(), route.to), ..found },
            // Somebody has sent the slots by hand. The migration goes on from the shard that serves them.
            (Some(Holder::Elsewhere(at, Ok(true))), Some(task), ..) => {
                let slots = self.cluster.shards[route.from].slots.common(&task.slots.into());
                return Progress { arrived: (slots, *at), ..found };
            }
            (Some(Holder::Elsewhere(at, Err(error))), ..) => Activity::Unknown(message!(
                "cluster-shard-error",
                "the master of shard {at} {error}"
            )),
            _ if state == Some(MigrationState::Running) => Activity::Running(None),
            (_, _, Err(error), _) => Activity::Unknown(at_source(route, error)),
            _ if arrival == Arrival::Open && is_patient => Activity::Failing(failure(route, ours)),
            (_, _, _, Err(error))
                if is_patient
                    && !seen.target.has_ended
                    && self.is_withheld(seen)
                    && matches!(job.phase, Phase::Stopping(_)) =>
            {
                Activity::Unknown(message!(
                    "cluster-source-restarted-replaced-target",
                    "its source was restarted or replaced, and its target {target} {error}",
                    target = route.target.addr
                ))
            }
            _ => Activity::Quiet(failure(route, ours)),
        };
        found
    }

    /// Whether the target's present master has what the source has sent. It has not if the receiver has restarted since,
    /// because the last keys may not have reached its disk. Nor has it if the receiver had been replaced by then.
    fn is_at_target(self, task: &Migration, seen: &Transit) -> bool {
        let shard = &self.cluster.shards[self.route.to];
        let Some(node) = shard.nodes.iter().find(|it| it.id == task.destination) else {
            return false;
        };
        let is_master = node.id == self.route.target.id;
        let probe = match &seen.holder {
            Some(Holder::Replaced(probe)) => &**probe,
            _ => &seen.target.probe,
        };
        let Ok(probe) = probe else { return is_master };
        let shared = match probe.cluster_state {
            ClusterState::At(version) => shard.forks.shared_since(version),
            _ => Some(0),
        };
        self.step.receiver.as_ref().is_none_or(|it| it.id != node.id || it.process == probe.process)
            && (is_master || !node.needs_resync && shared.is_none_or(|it| probe.sequence <= it))
    }

    /// Whether the Kvrocks source was restarted or replaced. It then gets no topology until the step has ended.
    pub(super) fn is_withheld(self, seen: &Transit) -> bool {
        let has_no_topology =
            |it: &portolan_engine::Probe| it.cluster_state == ClusterState::Outside;
        !self.has_same_source()
            || seen.source.probe.as_ref().map_or(self.route.source.is_volatile, has_no_topology)
    }
}

fn nothing(method: Method, route: Route<'_>) -> Progress {
    let (arrived, open) = ((SlotSet::default(), route.to), SlotSet::default());
    Progress { method, activity: Activity::Running(None), arrived, open }
}

fn at_source(route: Route<'_>, error: &NodeError) -> Message {
    message!("{addr} {error}", addr = route.source.addr)
}

fn at_target(route: Route<'_>, error: &NodeError) -> Message {
    message!("{addr} {error}", addr = route.target.addr)
}

fn failure(route: Route<'_>, task: Option<&Migration>) -> Message {
    let source = &route.source.addr;
    match task.filter(|it| it.state != MigrationState::Succeeded).map(|it| &it.reason) {
        Some(Some(reason)) => message!(
            "cluster-says-that-the-migration-has-failed",
            "{source} says that the migration has failed: {reason}"
        ),
        Some(None) => {
            message!("cluster-says-migration-failed", "{source} says that the migration has failed")
        }
        None => message!(
            "cluster-no-longer-knows-migration",
            "{source} no longer knows of the migration: it or the target was restarted or replaced"
        ),
    }
}
