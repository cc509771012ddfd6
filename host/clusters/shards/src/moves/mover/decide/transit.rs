//! The decisions about a step that the servers may be working on.

use std::time::Duration;

use portolan_engine::{
    CONFLICT_PREFIX, Carried, Emptied, Method, MigrationState, NodeError, Sent, SlotSet,
};
use portolan_types::{Message, message};

use super::{Decision, Look};
use crate::events::{EventKind, writes_lost};
use crate::model::Node;
use crate::moves::mover::kvrocks::Detour;
use crate::moves::mover::losses::{LostKeys, alarm, discarded, emptied, source_must_keep};
use crate::moves::mover::memory::{Cause, Stop};
use crate::moves::mover::observation::{Command, Copies, Landing, Reply, Route, Transit};
use crate::moves::mover::outset::is_outdated;
use crate::moves::mover::progress::{Activity, Progress, Reading};
use crate::moves::{Amount, Outcome, Phase, Risk, Step, Wish};

/// The bounds of the pause between two looks at a running step, in milliseconds. Within them, the pause is an eighth of the
/// step's age. An oversized step overshoots by about 20 MB in the longer one.
const POLL_MS: (u64, u64) = (2, 50);
/// The pause while an end does not answer, or is busy.
const WAIT: Duration = Duration::from_millis(100);
/// The pause before a half-moved slot is tried again, in milliseconds. A source serves nobody while it waits for its target.
const STUCK_MS: u64 = 2_000;
/// How long a step may take before it is called off for a pause, a cancel or a new topology, in milliseconds. Most steps
/// end sooner by themselves.
const SHORT_MS: u64 = 1_000;

impl Decision {
    pub(super) fn in_transit(&mut self, look: Look<'_>, route: Route<'_>, seen: &Transit) {
        use Activity::{Failing, Quiet, Running, TargetSilent, Unknown};
        use Phase::{Asked, Closed, Sending, Stopping, Undoing};
        let Look { job, cluster, now_ms, .. } = look;
        let Some(mut step) = job.step().cloned() else { return };
        if let (Asked(_), Some(Reply::Sent(Sent::Begun))) = (&job.phase, look.reply) {
            return self.job.phase = Sending(step);
        }
        if let Some(Reply::Sent(Sent::Carried(carried))) = look.reply {
            self.count(look, route, &mut step, *carried);
        }
        let memory = self.memory.clone();
        let reading = Reading { job, step: &step.clone(), cluster, route, memory: &memory, now_ms };
        let progress = reading.progress(seen);
        let Progress { method, activity, open, .. } = progress.clone();
        if let Some(landing) = seen.landing.as_ref().filter(|_| !progress.arrived.0.is_empty())
            && !self.land(look, reading, &mut step, (seen, landing), &progress)
        {
            return;
        }
        // A request that got no answer may have been carried out, which the next reports show.
        let refusal = match look.reply {
            Some(Reply::Failed(error)) if !error.is_absence() => Some(error),
            _ => None,
        };
        let is_idle = open.is_empty();
        self.job.phase.step_mut().into_iter().for_each(|it| it.clone_from(&step));
        match (&job.phase, activity) {
            (Closed(_), Unknown(reason) | TargetSilent(reason)) if is_idle => {
                self.postpone(look, reason)
            }
            (Closed(_), Quiet(reason)) if seen.report.target.is_err() => {
                self.postpone(look, reason)
            }
            (Closed(_), Quiet(_)) if is_idle => self.job.phase = Phase::Idle,
            (Closed(_), _) if step.returning.is_empty() => self.stop(look, step, Cause::InTheWay),
            (Closed(_), _) => self.job.phase = Undoing(step),
            (_, Unknown(reason)) => self.wait(reason),

            (Asked(_) | Sending(_), _)
                if let Some(cause) = must_stop(look, reading, seen, refusal) =>
            {
                self.stop(look, step, cause);
            }
            (Asked(_) | Sending(_), TargetSilent(reason)) => self.wait(reason),
            (Asked(_), Running(_)) => self.job.phase = Sending(step),
            (Asked(_), _) => match (look.reply, &seen.source.unchecked) {
                (_, Some(reason)) => self.wait(reason.clone()),
                (Some(Reply::Failed(error)), _) => self.wait(route.at_either(error)),
                (Some(Reply::Sent(Sent::Busy)), _) => self.wait(message!(
                    "cluster-busy-another-migration",
                    "{source} is busy with another migration",
                    source = route.source.addr
                )),
                _ => self.command = Some(Command::Begin(method)),
            },
            (Sending(_), Running(reason)) => {
                self.job.bytes_left = seen
                    .report
                    .task
                    .as_ref()
                    .and_then(|it| it.bytes_left)
                    .filter(|_| job.size.is_none());
                self.job.reason = reason.or_else(|| job.is_slow(now_ms).then(slow));
                self.pause = poll(&step, now_ms);
            }
            (Sending(_), Quiet(_)) if method == Method::KeyByKey => match look.reply {
                Some(Reply::Failed(error)) => self.wait(route.at_either(error)),
                _ => {
                    let left = self
                        .cluster
                        .as_ref()
                        .unwrap_or(cluster)
                        .remaining_slots(step.slots, route.to);
                    self.command = left.ranges().first().copied().map(Command::Send);
                }
            },
            (Sending(_), Quiet(reason) | Failing(reason)) => {
                self.stop(look, step, Cause::Failure(reason))
            }

            (Stopping(_), Running(_) | Failing(_)) => {
                self.command = Some(Command::CallOff(method));
                self.pause =
                    if look.reply.is_some() { poll(&step, now_ms) } else { Duration::ZERO };
            }
            (Stopping(_) | Undoing(_), Quiet(_) | TargetSilent(_)) if is_idle => {
                self.close(look, reading, step, seen)
            }
            (_, TargetSilent(reason)) => self.stick(look, route, &open, &reason),
            (Undoing(_), _) if open.common(&step.returning).is_empty() => {
                self.job.phase = Stopping(Step { returning: SlotSet::default(), ..step });
            }
            (Undoing(_), _) if let Some(error) = refusal => {
                let claims = [&seen.report.source, &seen.report.target];
                if claims
                    .into_iter()
                    .flatten()
                    .all(|it| it.moved.common(&step.returning).is_empty())
                {
                    // The source still owns the slots, so they may yet be finished.
                    self.job.phase = Stopping(Step { returning: SlotSet::default(), ..step });
                }
                self.stick(look, route, &open, &route.at_either(error));
            }
            (Undoing(_), _) => self.command = Some(Command::TakeBack(step.returning)),
            _ if refusal.is_some() && seen.may_undo => {
                self.command = Some(Command::TakeBack(open.clone()));
                self.job.phase = Undoing(Step { returning: open, ..step });
            }
            _ if let Some(error) = refusal => {
                self.stick(look, route, &open, &route.at_either(error))
            }
            _ => self.command = Some(Command::CallOff(Method::KeyByKey)),
        }
    }

    /// Counts the keys that the last command has moved.
    fn count(
        &mut self,
        look: Look<'_>,
        route: Route<'_>,
        step: &mut Step,
        Carried { keys, conflicts }: Carried,
    ) {
        self.memory.stop.iter_mut().for_each(|stop| stop.is_heard = true);
        if keys > 0 {
            self.job.keys_moved = Some(self.job.keys_moved.unwrap_or(0) + keys);
            (step.keys_ahead, step.is_stuck) = (step.keys_ahead + keys, false);
            self.job.reason = None;
        }
        if conflicts > 0 {
            let cause = message!(
                "cluster-clients-wrote-anew-source-migration",
                "clients wrote them anew at the source of migration {id} after they had moved; the moved ones stay, and \
                 the others are at the target under names that match `*{CONFLICT_PREFIX}*`",
                id = look.job.id
            );
            let amount = message!("cluster-up-to-keys", "up to {keys} keys", keys = conflicts);
            self.events.push(writes_lost(route.from, &amount, &cause));
        }
    }

    /// Stores the new owner of slots that have arrived, after which their source has no copy. Returns whether the step goes on.
    fn land(
        &mut self,
        look: Look<'_>,
        reading: Reading<'_>,
        step: &mut Step,
        (seen, landing): (&Transit, &Landing),
        Progress { method, arrived: (slots, at), .. }: &Progress,
    ) -> bool {
        let (Look { job, cluster, .. }, route) = (look, reading.route);
        let mut lost = None;
        if *method == Method::Kvrocks && *at == route.to {
            if let Some(reason) = source_must_keep(cluster, route, &seen.target, landing) {
                self.wait(reason);
                return false;
            }
            match look.reply {
                Some(Reply::Kept(kept)) => {
                    lost = Some(emptied((job, step), route, &landing.emptied, kept))
                }
                _ if landing.emptied == Ok(Emptied::default()) => {}
                _ => {
                    self.command = Some(Command::KeepSentKeys);
                    return false;
                }
            }
            if !seen.report.was_sent(step.slots) && !reading.is_withheld(seen) {
                self.events.push((EventKind::Conflict, not_sent(route, step)));
            }
        }
        self.move_slots(look, slots, (route.from, *at));
        let after = self.cluster_mut(look);
        // A replica without the keys cannot become the master until it has caught up.
        for (id, copies) in &landing.replicas {
            after.change_node(id, |node| node.has_synced = *copies == Copies::Confirmed);
        }
        // A Kvrocks sender deletes the keys when it gets its next topology. As a replica, it would then skip as many writes.
        if let Some(sender) = job.source.as_ref().filter(|_| landing.is_sender_demoted) {
            after.change_node(sender, Node::require_resync);
        }
        let is_complete = after.shards[route.to].slots.contains(step.slots);
        if *at != route.to {
            self.job.reason = None;
            self.end_step(Step { receiver: None, unconfirmed: None, ..step.clone() }, true);
            return false;
        }
        let arrived: Amount = match &look.memory.flight {
            Some(flight) => slots.ranges().iter().map(|it| Amount::of(*it, &flight.filled)).sum(),
            None => step.size.share(slots.count()),
        };
        // Only key by key are keys counted as they move, and a count is lost with its leader.
        self.job.keys_moved =
            Some(self.job.keys_moved.unwrap_or(0) + arrived.keys.saturating_sub(step.keys_ahead));
        step.keys_ahead = step.keys_ahead.saturating_sub(arrived.keys);
        self.job.bytes_moved += arrived.bytes;
        if !is_complete {
            return true;
        }
        let is_confirmed = landing.replicas.iter().any(|(_, it)| *it == Copies::Confirmed);
        step.unconfirmed.take_if(|it| is_confirmed && it.is_held_by(&seen.target));
        self.job.active_ms +=
            step.age_ms(look.now_ms).max(job.terms.least_ms(step.size.bytes).unwrap_or(0));
        (self.job.attempts, self.job.not_before_ms, self.job.reason) = (0, 0, None);
        self.memory.pace.succeeded(step.size);
        self.frees_clients = cluster.uses_gossip()
            || look
                .memory
                .flight
                .as_ref()
                .is_none_or(|it| it.filled.iter().any(|it| it.has_stream));
        self.end_step(Step { receiver: None, ..step.clone() }, true);
        lost.or_else(|| discarded_in(look, reading, seen, *method == Method::Atomic))
            .into_iter()
            .for_each(|lost| self.lose(look, route.to, lost));
        // Only a Kvrocks target has to be looked at once more.
        let is_whole = self.cluster_mut(look).remaining_slots(job.slots, route.to).is_empty();
        if is_whole && cluster.uses_gossip() && self.job.phase == Phase::Idle {
            self.job.outcome.get_or_insert(Outcome::Done);
        }
        false
    }

    fn wait(&mut self, reason: Message) {
        (self.job.reason, self.pause) = (Some(reason), WAIT);
    }

    /// Waits with slots that can be neither finished nor undone. Other migrations may make room meanwhile.
    fn stick(&mut self, look: Look<'_>, route: Route<'_>, slots: &SlotSet, cause: &Message) {
        self.job.reason = Some(message!(
            "cluster-slots-are-stuck",
            "the slots {slots} are half moved to shard {to}, and can be neither finished nor undone yet: {cause}",
            to = route.to
        ));
        self.job.phase.step_mut().into_iter().for_each(|step| step.is_stuck = true);
        self.memory.wait(look.now_ms, STUCK_MS);
    }

    fn stop(&mut self, look: Look<'_>, step: Step, cause: Cause) {
        if let Cause::Failure(reason) | Cause::Forbidden(reason) = &cause
            && look.job.wish == Wish::Run
        {
            self.count_failure(look, reason.clone());
        }
        self.memory.pace.stopped(step.size, step.method, &cause);
        self.memory.stop = Some(Stop { cause, since_ms: look.now_ms, is_heard: false });
        self.job.phase = Phase::Stopping(Step { is_stuck: false, ..step });
    }

    /// Ends a step of which nothing is in transit any more, although slots are left.
    fn close(&mut self, look: Look<'_>, reading: Reading<'_>, mut step: Step, seen: &Transit) {
        let (Look { job, cluster, .. }, route) = (look, reading.route);
        let cause = look.memory.stop.as_ref().map(|it| &it.cause);
        let task = seen.report.task.as_ref().filter(|it| it.slots.overlaps(step.slots));
        if !cluster.uses_gossip() {
            if task.is_some_and(|it| it.slots == step.slots && it.state == MigrationState::Failed)
                && reading.has_same_source()
            {
                step.receiver = None;
            } else {
                // The source may treat the slots as gone, and the target may serve them. A newer topology corrects both.
                self.cluster_mut(look).bump_version();
                self.needs_push = true;
            }
            // A source forbids writes to the slots that it has sent last, and does not send them again.
            if task.is_some_and(|it| it.state == MigrationState::Succeeded)
                && (!step.was_there && seen.report.was_sent(step.slots)
                    || matches!(cause, Some(Cause::Forbidden(_))))
            {
                self.detour = Detour::from(
                    cluster,
                    route.from,
                    [job.slots].into_iter().chain(task.map(|it| it.slots)),
                );
            }
        }
        let has_left_keys =
            self.cluster.as_ref().unwrap_or(cluster).shards[route.to].slots.overlaps(step.slots);
        let is_key_by_key = cluster.uses_gossip() && step.method != Some(Method::Atomic);
        step.unconfirmed
            .take_if(|it| !has_left_keys && (!is_key_by_key || it.is_held_by(&seen.target)));
        if seen.report.target.is_ok() {
            step.returning = SlotSet::default();
        }
        let undone = std::mem::take(&mut step.keys_ahead);
        self.job.keys_moved = Some(self.job.moved().keys.saturating_sub(undone));
        self.frees_clients = cluster.uses_gossip();
        self.memory.stop_waiting();
        self.end_step(step, false);
        let only = look
            .memory
            .flight
            .as_ref()
            .and_then(|it| it.filled.first().filter(|_| it.filled.len() == 1));
        match (cause, only) {
            _ if job.wish != Wish::Run || job.outcome.is_some() => {
                self.job.reason.take_if(|_| job.outcome.is_none()).map_or((), drop)
            }
            (Some(Cause::Deadline), Some(only)) => self.give_up(too_slow(only.slot)),
            (Some(Cause::Failure(reason) | Cause::Forbidden(reason)), _) => {
                self.job.reason = Some(reason.clone());
                self.give_up_if_exhausted(reason.clone());
            }
            _ => {
                let reason = self.job.reason.take();
                self.give_up_if_exhausted(reason.unwrap_or_else(|| {
                    message!("cluster-reason-is-unknown", "the reason is unknown")
                }));
            }
        }
        discarded_in(look, reading, seen, false)
            .into_iter()
            .for_each(|lost| self.lose(look, route.to, lost));
    }
}

/// Why a step that was asked for has to end early. `refusal` is a server's answer to the last command.
fn must_stop(
    look: Look<'_>,
    reading: Reading<'_>,
    seen: &Transit,
    refusal: Option<&NodeError>,
) -> Option<Cause> {
    let (Look { job, cluster, memory, .. }, Reading { step, route, .. }) = (look, reading);
    let source = &route.source.addr;
    let before = memory.flight.as_ref().and_then(|it| it.target.as_ref());
    let accepts_emptied = job.terms.accept.contains(&Risk::EmptiedKeys);
    let is_sending = matches!(job.phase, Phase::Sending(_));
    let is_awaited = job.wish != Wish::Run
        || is_outdated(cluster, &seen.source)
        || is_outdated(cluster, &seen.target);
    let has_ended = seen.report.task.as_ref().is_none_or(|it| it.state != MigrationState::Running)
        && !cluster.uses_gossip();
    match look.reply {
        _ if let Some(error) = refusal => Some(Cause::Failure(route.at_either(error))),
        Some(Reply::Sent(Sent::Forbidden)) => Some(Cause::Forbidden(message!(
            "cluster-source-has-sent-slots",
            "{source} has sent some of these slots to a node that does not serve them, and sends them again only after \
             another slot"
        ))),
        _ if let Some(reason) = before.and_then(|it| alarm(route, seen, it, look.rule)) => {
            Some(Cause::Failure(reason))
        }
        // A step that has ended by itself has a reason of its own.
        _ if is_sending && has_ended => None,
        _ if is_awaited && (!is_sending || step.age_ms(look.now_ms) >= SHORT_MS) => {
            Some(Cause::InTheWay)
        }
        // Only the leader that has begun a step knows the TTLs of its collections.
        _ if memory.flight.is_none()
            && step.has_collections
            && !cluster.uses_gossip()
            && !accepts_emptied =>
        {
            Some(Cause::InTheWay)
        }
        _ => (seen.is_ttl_extended
            && (!accepts_emptied || memory.flight.as_ref()?.filled.len() > 1))
            .then_some(Cause::Deadline),
    }
}

fn discarded_in(
    look: Look<'_>,
    reading: Reading<'_>,
    seen: &Transit,
    was_atomic: bool,
) -> Option<LostKeys> {
    let both = look.memory.flight.as_ref()?.target.as_ref().zip(seen.capacity.as_ref())?;
    discarded((look.job, reading.step), reading.route, both, (look.rule, was_atomic))
}

fn poll(step: &Step, now_ms: u64) -> Duration {
    Duration::from_millis((step.age_ms(now_ms) / 8).clamp(POLL_MS.0, POLL_MS.1))
}

fn slow() -> Message {
    message!(
        "cluster-source-still-sending",
        "its source is still sending: on Kvrocks that never ends if clients write more to these slots than \
         `migrate-batch-rate-limit-mb` (on old releases, `migrate-speed`) allows; raise that. Migrations between other \
         shards continue meanwhile"
    )
}

fn too_slow(slot: u16) -> Message {
    message!(
        "cluster-slot-outlasts-ttl",
        "slot {slot} takes longer to move than the TTL of a key that a client extends, and Kvrocks would empty that \
         key. Nothing is lost: raise `migrate-batch-rate-limit-mb` at the source or lengthen the TTL, or migrate the \
         slot with `--accept emptied-keys`"
    )
}

fn not_sent(route: Route<'_>, step: &Step) -> Message {
    message!(
        "cluster-not-confirm-sent-slots-writes",
        "{addr} does not confirm that it has sent the slots {slots}: writes to them that it has accepted since their \
         keys left are missing at {target_addr}",
        addr = route.source.addr,
        slots = step.slots,
        target_addr = route.target.addr
    )
}
