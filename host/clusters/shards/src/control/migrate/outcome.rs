//! Applies what the leader has found to the stored migration and cluster. Nothing here does I/O.

use portolan_engine::{CONFLICT_PREFIX, DataUnit, EngineKind, SlotSet};
use portolan_types::{Message, message};

use super::next::NextStep;
use super::write_forbidden::{Detour, detour, write_forbidden_text};
use crate::events::{EventKind, NewEvent, writes_lost};
use crate::migration::{Amount, Job, JobState};
use crate::model::{Cluster, Loss};

/// How long a slot migration that cannot start is postponed, so that other queued migrations go first, in milliseconds.
const POSTPONE_MS: u64 = 1_000;

/// The message for a migration that takes very long. It names the Kvrocks settings that can make it finish.
fn slow() -> Message {
    message!(
        "cluster-source-still-sending",
        "its source is still sending: on Kvrocks that never ends if clients write more to these slots than \
         `migrate-batch-rate-limit-mb` (on old releases, `migrate-speed`) allows; raise that. Migrations between other \
         shards continue meanwhile"
    )
}

/// What has to be stored and done after a look at a migration.
#[derive(Default)]
pub(super) struct Outcome {
    pub(super) events: Vec<NewEvent>,
    /// The updated cluster, if anything in it has changed.
    pub(super) cluster: Option<Cluster>,
    /// Whether the nodes need the new topology. If slots move one by one, the nodes already know it.
    pub(super) needs_push: bool,
    pub(super) detour: Option<Detour>,
}

/// Keys that a migration has cost.
#[derive(Debug, Clone)]
pub(super) struct LostKeys {
    /// The index of the shard that lacks them.
    pub(super) shard: usize,
    /// A lower bound; 0 if the number is not known.
    pub(super) keys: u64,
    pub(super) cause: Message,
}

impl Outcome {
    /// Reports lost keys until an operator accepts the loss, and stops the migration that has cost them.
    pub(super) fn lose(&mut self, lost: LostKeys, entry: &mut Job, cluster: &Cluster) {
        let mut loss = Loss::new(lost.keys, DataUnit::Keys, lost.cause);
        let (kind, text) = writes_lost(lost.shard, &loss.amount(), &loss.reason);
        let recorded =
            &mut self.cluster.get_or_insert_with(|| cluster.clone()).shards[lost.shard].loss;
        let earlier = recorded.as_ref().filter(|it| !it.is_accepted && it.unit == DataUnit::Keys);
        loss.count += earlier.map_or(0, |it| it.count);
        // A loss whose writes a replica still has stays, because it keeps that replica from being overwritten.
        if recorded.as_ref().is_none_or(|it| it.kept_by.is_none()) {
            *recorded = Some(loss);
        }
        if !entry.state.is_over() && !entry.state.is_under_way() {
            entry.enter(JobState::Failed);
        }
        entry.reason = Some(text.clone());
        self.events.push((kind, text));
    }
}

/// Applies the next step of a slot migration to its stored state. `arrived` is what the slots of a
/// [`NextStep::Move`] held, if that is known.
pub(super) fn apply(
    next: NextStep,
    arrived: Option<Amount>,
    entry: &mut Job,
    cluster: &Cluster,
    now_ms: u64,
) -> Outcome {
    let mut outcome = Outcome::default();
    let mut add_event = |kind, text| outcome.events.push((kind, text));
    let is_stopping = matches!(entry.state, JobState::Pausing | JobState::Cancelling);
    match next {
        NextStep::Wait(reason) => entry.reason = Some(reason),
        NextStep::Postpone(reason) => {
            (entry.reason, entry.steps.goes_on) = (Some(reason), false);
            entry.not_before_ms = now_ms + POSTPONE_MS;
        }
        NextStep::Start(start) => {
            let mut started = cluster.clone();
            started.change_node(&start.source, |node| node.is_volatile |= start.persists);
            // Write the cluster's document even if it is unchanged. That causes a write conflict with a concurrently
            // requested failover, so that the failover and the start of this migration cannot both commit.
            outcome.cluster = Some(started);
            if entry.slots_done == 0 && !entry.steps.goes_on {
                let text = message!(
                    "cluster-slots-are-moving",
                    "slots {slots} are moving",
                    slots = entry.slots
                );
                add_event(EventKind::MigrationStarted, text);
            }
            if entry.slots_done == 0 || entry.started_at_ms.is_none() {
                entry.started_at_ms = Some(now_ms);
            }
            entry.reason.take_if(|_| entry.attempts == 0);
            (entry.source, entry.was_there, entry.receiver) =
                (Some(start.source), start.was_there, start.receiver);
            (entry.steps.current, entry.steps.unconfirmed) = (Some(start.step), start.unconfirmed);
            entry.enter(JobState::Starting);
        }
        NextStep::Accepted => {
            entry.steps.current.iter_mut().for_each(|step| step.is_accepted = true);
            if !is_stopping {
                entry.enter(JobState::Running);
            }
        }
        NextStep::Done => {
            entry.reason = None;
            entry.enter(JobState::Done);
        }
        NextStep::EndStep => outcome.events.extend(end_step(entry)),
        NextStep::WriteForbidden(slots) => {
            let detour = cluster
                .index_of(entry.target)
                .and_then(|to| detour(cluster, to, [slots, entry.slots]));
            let text = write_forbidden_text(entry, detour.as_ref());
            entry.reason = detour.is_none().then(|| text.clone());
            entry.enter(JobState::Done);
            add_event(EventKind::MigrationFailed, text);
            outcome.detour = detour;
        }
        NextStep::Progress(migration) => {
            entry.progressed(migration.keys, migration.bytes_left);
            entry.reason = entry.is_slow(now_ms).then(slow);
        }
        NextStep::Move { slots, from, to, keys } => {
            if cluster.shards[to].id == entry.target {
                entry.slots_done += slots.count();
                entry.progressed(keys, None);
                if let Some(arrived) = arrived {
                    entry.count_arrived(arrived);
                }
            }
            return move_slots(&slots, (from, to), entry, cluster, now_ms);
        }
        NextStep::Conflicts(keys) => {
            let cause = message!(
                "cluster-clients-wrote-anew-source-migration",
                "clients wrote them anew at the source of migration {id} after they had moved; the moved ones stay, and \
                 the others are at the target under names that match `*{CONFLICT_PREFIX}*`",
                id = entry.id
            );
            let from = entry.ends(cluster).map_or(0, |(from, _)| from);
            let (kind, text) =
                writes_lost(from, &message!("cluster-up-to-keys", "up to {keys} keys"), &cause);
            add_event(kind, text);
        }
        NextStep::Retry(_) if is_stopping => outcome.events.extend(stop(entry)),
        NextStep::RetryAfter(detour, _) if is_stopping => {
            outcome.events.extend(stop(entry));
            outcome.detour = Some(detour);
        }
        NextStep::Retry(reason) => {
            entry.failed(reason, now_ms);
            add_event(EventKind::MigrationFailed, failure(entry));
        }
        NextStep::RetryAfter(detour, reason) => {
            entry.failed(reason, now_ms);
            add_event(EventKind::MigrationFailed, failure(entry));
            outcome.detour = Some(detour);
        }
        NextStep::GiveUp(reason) => {
            entry.enter(JobState::Failed);
            entry.reason = Some(reason);
            add_event(EventKind::MigrationFailed, failure(entry));
        }
    }
    outcome
}

/// Gives slots their new owner.
fn move_slots(
    slots: &SlotSet,
    (from, to): (usize, usize),
    entry: &mut Job,
    cluster: &Cluster,
    now_ms: u64,
) -> Outcome {
    let mut moved = cluster.clone();
    moved.move_slots(slots, from, to);
    let done = |slots: SlotSet| {
        let text = message!(
            "cluster-slots-moved-shard-shard",
            "slots {slots} moved from shard {from} to shard {to}"
        );
        (EventKind::MigrationDone, text)
    };
    let mut outcome = Outcome { needs_push: true, ..Outcome::default() };
    let is_whole = moved.remaining_slots(entry.slots, to).is_empty();
    if moved.shards[to].id != entry.target {
        // The slots turned out to be at a third shard, neither the source nor the target. Queue the migration again, so
        // that it moves them on from there.
        outcome.events.push(done(slots.clone()));
        outcome.events.extend(end_step(entry));
    } else if let Some(step) =
        entry.steps.current.filter(|it| moved.remaining_slots(it.slots, to).is_empty())
    {
        let limited = entry.terms.least_ms(step.size.bytes).unwrap_or(0);
        entry.steps.active_ms += entry.step_age_ms(now_ms).max(limited);
        if is_whole {
            // There is nothing left to pause or to cancel.
            entry.state = JobState::Running;
            outcome.events.push(done(entry.slots.into()));
        }
        outcome.events.extend(end_step(entry));
        outcome.needs_push = is_whole || !cluster.uses_gossip();
    } else if is_whole {
        entry.reason = None;
        // On Kvrocks, do not mark the migration as done yet. The new owner may still refuse writes to the slots if it
        // once sent them away, and the next look at the migration fixes that.
        entry.enter(if cluster.engine == EngineKind::Redis {
            JobState::Done
        } else {
            JobState::Running
        });
        outcome.events.push(done(entry.slots.into()));
    } else {
        outcome.needs_push = !cluster.uses_gossip();
    }
    Outcome { cluster: Some(moved), ..outcome }
}

/// Ends a step of which no slot is in transit any more. The migration goes on, unless it was asked to stop.
fn end_step(entry: &mut Job) -> Option<NewEvent> {
    let had_step = entry.steps.current.take().is_some();
    if matches!(entry.state, JobState::Pausing | JobState::Cancelling) {
        return stop(entry);
    }
    entry.enter(JobState::Queued);
    (entry.reason, entry.steps.goes_on) = (None, had_step);
    None
}

fn stop(entry: &mut Job) -> Option<NewEvent> {
    let is_cancelled = entry.state == JobState::Cancelling;
    entry.enter(if is_cancelled { JobState::Cancelled } else { JobState::Paused });
    entry.reason = None;
    is_cancelled.then(|| (EventKind::MigrationFailed, cancelled(entry)))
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

fn failure(job: &Job) -> Message {
    let reason = job
        .reason
        .clone()
        .unwrap_or_else(|| message!("cluster-reason-is-unknown", "the reason is unknown"));
    match job.state {
        JobState::Failed => message!(
            "cluster-slots-not-moved",
            "slots {slots} are not moved: {reason}",
            slots = job.slots
        ),
        _ => message!(
            "cluster-slots-not-moved-attempt",
            "slots {slots} were not moved in attempt {attempts}: {reason}",
            slots = job.slots,
            attempts = job.attempts
        ),
    }
}

#[cfg(test)]
mod tests {
    use portolan_engine::{Migration, MigrationState};
    use portolan_types::now_ms;

    use super::*;
    use crate::migration::Migrations;
    use crate::model::samples::cluster;

    #[test]
    fn a_migration_that_takes_very_long_says_why_and_what_to_do() {
        const HOUR_MS: u64 = 3_600_000;
        let (cluster, mut queue) = (cluster(2, 1), Migrations::default());
        let id = queue.add("0-9".parse().unwrap(), 1, false);
        let job = queue.get_mut(id).unwrap();
        job.enter(JobState::Running);
        let target = cluster.shards[1].nodes[0].id.clone();
        let mut goes_on = |started_at_ms| {
            job.started_at_ms = Some(started_at_ms);
            let sends = Migration::new(job.slots, target.clone(), MigrationState::Running);
            apply(NextStep::Progress(sends), None, job, &cluster, now_ms());
            job.reason.clone()
        };
        assert_eq!(goes_on(now_ms()), None);
        let reason = goes_on(now_ms() - HOUR_MS).unwrap();
        assert!(reason.contains("raise that"), "{reason}");
    }
}
