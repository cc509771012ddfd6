//! The one function that changes the [`Phase`] of a migration. Nothing here does I/O.
//!
//! This file has the phases outside a transit, and `transit` has the others.

mod transit;

use std::time::Duration;

use portolan_engine::{DataUnit, NodeError, SlotSet};
use portolan_types::{Message, message};

use super::kvrocks::{Detour, forbids_moved_slots};
use super::losses::{LostKeys, forgotten_writes};
use super::memory::Memory;
use super::observation::{Aftermath, Command, Copies, Observation, Outset, Reply, Route};
use super::outset::{Admission, admit, unconfirmed};
use crate::events::{EventKind, NewEvent, writes_lost};
use crate::model::{Cluster, Loss};
use crate::moves::{FillRule, Job, JobState, Migrations, Outcome, Phase, Step, Wish};

/// What a decision depends on, apart from the observation.
#[derive(Clone, Copy)]
pub(super) struct Look<'a> {
    pub(super) job: &'a Job,
    pub(super) cluster: &'a Cluster,
    pub(super) queue: &'a Migrations,
    pub(super) rule: FillRule,
    pub(super) memory: &'a Memory,
    pub(super) reply: Option<&'a Reply>,
    pub(super) now_ms: u64,
}

/// What is stored in one transaction, and what is done after that.
#[derive(Debug)]
pub(super) struct Decision {
    pub(super) job: Job,
    /// The cluster, if it has to be written.
    pub(super) cluster: Option<Cluster>,
    pub(super) events: Vec<NewEvent>,
    pub(super) detour: Option<Detour>,
    pub(super) memory: Memory,
    /// Whether the nodes get the new topology.
    pub(super) needs_push: bool,
    /// Whether the source may have left clients without an answer.
    pub(super) frees_clients: bool,
    pub(super) command: Option<Command>,
    pub(super) pause: Duration,
}

pub(super) fn decide(look: Look<'_>, seen: &Observation) -> Decision {
    let Look { job, cluster, .. } = look;
    let mut next = Decision {
        job: job.clone(),
        cluster: None,
        events: vec![],
        detour: None,
        memory: look.memory.clone(),
        needs_push: false,
        frees_clients: false,
        command: None,
        pause: Duration::ZERO,
    };
    match (&job.phase, Route::of(job, cluster), seen) {
        (_, Err(reason), _) => {
            next.job.phase = Phase::Idle;
            next.give_up(reason);
        }
        (Phase::Idle, ..) if job.state() != JobState::Queued => {}
        (Phase::Idle | Phase::Unconfirmed(_), _, Observation::Aftermath(seen)) => {
            next.after_step(look, seen)
        }
        (Phase::Idle, Ok(Some(route)), _) if job.slot_only => {
            next.move_slots(look, &route.rest.into(), (route.from, route.to))
        }
        (Phase::Idle, Ok(Some(route)), Observation::Outset(seen)) => {
            next.before_step(look, route, seen)
        }
        (_, Ok(Some(route)), Observation::Transit(seen)) => next.in_transit(look, route, seen),
        // The slots of the step have got their new owner in another way.
        (
            Phase::Asked(step)
            | Phase::Sending(step)
            | Phase::Stopping(step)
            | Phase::Undoing(step)
            | Phase::Closed(step),
            Ok(None),
            _,
        ) => {
            next.end_step(Step { receiver: None, ..step.clone() }, true);
        }
        // Another migration has moved slots of this one since the observation.
        _ => {}
    }
    if job.state() == JobState::Cancelling && next.job.state() == JobState::Cancelled {
        next.events.push((EventKind::MigrationFailed, cancelled(&next.job)));
    }
    next.job.settle(look.now_ms);
    next
}

impl Decision {
    fn before_step(&mut self, look: Look<'_>, route: Route<'_>, seen: &Outset) {
        let (step, flight, persists) = match admit(look, route, seen) {
            Admission::Wait(reason) => return self.postpone(look, reason),
            Admission::Refusal(_)
                if let Some(Reply::Measured { .. }) = look.reply
                    && let Some(slot) = Detour::slot_after(look.job, look.cluster, look.queue) =>
            {
                return self.job.slots = slot;
            }
            Admission::Refusal(reason) => return self.give_up(reason),
            Admission::Failure(reason) => {
                self.count_failure(look, reason.clone());
                return self.give_up_if_exhausted(reason);
            }
            Admission::Prepare(command) => return self.command = Some(command),
            Admission::Begin(begun) => *begun,
        };
        // The cluster is written even if it is unchanged, so that a failover and this step cannot both begin.
        self.cluster_mut(look).change_node(&route.source.id, |node| node.is_volatile |= persists);
        let job = &mut self.job;
        if job.slots_done == 0 && !job.has_turn {
            let text =
                message!("cluster-slots-are-moving", "slots {slots} are moving", slots = job.slots);
            self.events.push((EventKind::MigrationStarted, text));
        }
        if job.slots_done == 0 || job.started_at_ms.is_none() {
            job.started_at_ms = Some(look.now_ms);
        }
        job.reason.take_if(|_| job.attempts == 0);
        self.command = step.method.map(Command::Begin);
        (job.source, job.phase) = (Some(route.source.id.clone()), Phase::Asked(step));
        (self.memory.flight, self.memory.stop) = (Some(flight), None);
        self.memory.pace.begin();
        self.memory.stop_waiting();
    }

    /// Waits for the target to confirm a step, and ends a migration whose slots have all moved.
    fn after_step(&mut self, look: Look<'_>, seen: &Aftermath) {
        let Look { job, cluster, .. } = look;
        let Some(to) = cluster.index_of(job.target) else { return };
        let doubt =
            job.step().and_then(|step| self.resolve_doubts(look, step.clone(), to, seen).err());
        // Replicas that are down are a trouble of their own, and cannot replace their master. The step stays unconfirmed.
        let is_held = job
            .step()
            .and_then(|it| it.unconfirmed.as_ref())
            .is_some_and(|it| it.is_held_by(&seen.target));
        let may_end = doubt.is_none() || is_held && seen.copies == Copies::Silent;
        if let Some(reason) = doubt {
            self.postpone(look, reason);
        }
        if !may_end
            || self.job.state() != JobState::Queued
            || !cluster.remaining_slots(job.slots, to).is_empty()
        {
            return;
        }
        self.job.reason = None;
        match &seen.forbidden {
            // Kvrocks forgets which writes it forbids when it restarts.
            Ok(None) | Err(NodeError::Unreachable(_)) => {}
            Err(error) => {
                return self.postpone(
                    look,
                    message!("cluster-shard-error", "the master of shard {at} {error}", at = to),
                );
            }
            Ok(Some(slots)) => {
                self.detour = Detour::from(cluster, to, [*slots, job.slots]);
                let text = forbids_moved_slots(job, self.detour);
                self.job.reason = self.detour.is_none().then(|| text.clone());
                self.events.push((EventKind::MigrationFailed, text));
            }
        }
        self.job.outcome = Some(Outcome::Done);
    }

    /// Leaves the phase `Unconfirmed` if it can. The error says what it waits for.
    fn resolve_doubts(
        &mut self,
        look: Look<'_>,
        mut step: Step,
        to: usize,
        seen: &Aftermath,
    ) -> Result<(), Message> {
        let Look { job, cluster, .. } = look;
        let shard = &cluster.shards[to];
        let Some(addr) = shard.master().map(|it| &it.addr) else { return Ok(()) };
        let probe = seen.target.probe.as_ref().map_err(|error| message!("{addr} {error}"))?;
        // If a restarted master has come back empty, a replica that has its writes may yet replace it.
        seen.target.unchecked.clone().map_or(Ok(()), Err)?;
        self.events.extend(forgotten_writes((job, &step), cluster, to, probe));
        step.receiver = None;
        self.job.phase = Phase::Unconfirmed(step.clone());
        match step.unconfirmed.take() {
            Some(keys) if !keys.is_held_by(&seen.target) => {
                keys.lost(job, cluster, to, seen)?
                    .into_iter()
                    .for_each(|lost| self.lose(look, to, lost));
            }
            Some(_) if seen.copies != Copies::Confirmed => return Err(unconfirmed(to, addr)),
            _ => {}
        }
        self.job.phase =
            if shard.slots.contains(step.slots) { Phase::Idle } else { Phase::Closed(step) };
        self.memory.stop_waiting();
        Ok(())
    }

    /// Takes a step out of transit.
    fn end_step(&mut self, step: Step, is_complete: bool) {
        self.job.has_turn = self.job.not_before_ms <= step.started_at_ms || is_complete;
        self.job.phase = match (step.is_in_doubt(), is_complete) {
            (true, _) => Phase::Unconfirmed(step),
            (false, true) => Phase::Idle,
            (false, false) => Phase::Closed(step),
        };
        self.memory.flight = None;
    }

    /// Gives slots their new owner.
    fn move_slots(&mut self, look: Look<'_>, slots: &SlotSet, (from, to): (usize, usize)) {
        let cluster = self.cluster.get_or_insert_with(|| look.cluster.clone());
        cluster.move_slots(slots, from, to);
        let is_target = cluster.shards[to].id == self.job.target;
        let is_whole = is_target && cluster.remaining_slots(self.job.slots, to).is_empty();
        // Redis and Valkey know the new owner. Their replicas need a topology only to take part in elections again.
        self.needs_push = is_whole || !cluster.uses_gossip();
        self.job.slots_done += if is_target { slots.count() } else { 0 };
        if is_whole || !is_target {
            let slots = if is_whole { self.job.slots.into() } else { slots.clone() };
            let text = message!(
                "cluster-slots-moved-shard-shard",
                "slots {slots} moved from shard {from} to shard {to}"
            );
            self.events.push((EventKind::MigrationDone, text));
        }
        if is_whole && self.job.ended_at_ms.is_none() {
            // There is nothing left to pause or to cancel.
            (self.job.wish, self.job.outcome, self.job.not_before_ms) = (Wish::Run, None, 0);
        }
    }

    fn cluster_mut(&mut self, look: Look<'_>) -> &mut Cluster {
        self.cluster.get_or_insert_with(|| look.cluster.clone())
    }

    /// Lets other migrations go first.
    fn postpone(&mut self, look: Look<'_>, reason: Message) {
        if self.job.is_pending() {
            (self.job.reason, self.job.has_turn) = (Some(reason), false);
        }
        self.memory.wait(look.now_ms, 0);
    }

    fn count_failure(&mut self, look: Look<'_>, reason: Message) {
        self.job.count_failure(reason.clone(), look.now_ms);
        if self.job.has_attempts_left() {
            let text = message!(
                "cluster-slots-not-moved-attempt",
                "slots {slots} were not moved in attempt {attempts}: {reason}",
                slots = self.job.slots,
                attempts = self.job.attempts
            );
            self.events.push((EventKind::MigrationFailed, text));
        }
    }

    fn give_up_if_exhausted(&mut self, reason: Message) {
        if !self.job.has_attempts_left() {
            self.give_up(reason);
        }
    }

    fn give_up(&mut self, reason: Message) {
        if self.job.state() == JobState::Queued {
            let text = message!(
                "cluster-slots-not-moved",
                "slots {slots} are not moved: {reason}",
                slots = self.job.slots
            );
            self.events.push((EventKind::MigrationFailed, text));
            (self.job.outcome, self.job.reason) = (Some(Outcome::Failed), Some(reason));
        }
    }

    /// Reports lost keys until an operator accepts the loss, and stops the migration that has cost them.
    fn lose(&mut self, look: Look<'_>, shard: usize, lost: LostKeys) {
        let mut loss = Loss::new(lost.keys, DataUnit::Keys, lost.cause);
        let (kind, text) = writes_lost(shard, &loss.amount(), &loss.reason);
        let recorded = &mut self.cluster_mut(look).shards[shard].loss;
        let earlier = recorded.as_ref().filter(|it| !it.is_accepted && it.unit == DataUnit::Keys);
        loss.count += earlier.map_or(0, |it| it.count);
        // A loss whose writes a replica still has stays, because it keeps that replica from being overwritten.
        if recorded.as_ref().is_none_or(|it| it.kept_by.is_none()) {
            *recorded = Some(loss);
        }
        self.job.outcome.get_or_insert(Outcome::Failed);
        self.job.reason = Some(text.clone());
        self.events.push((kind, text));
    }
}

fn cancelled(job: &Job) -> Message {
    match job.slots_done {
        0 => message!(
            "cluster-migration-slots-cancelled",
            "the migration of slots {slots} was cancelled",
            slots = job.slots
        ),
        done => message!(
            "cluster-migration-slots-cancelled-after-moved",
            "the migration of slots {slots} was cancelled after {done} of them had moved; those stay where \
             they are",
            slots = job.slots
        ),
    }
}
