//! Pausing, resuming and cancelling migrations, by an operator or by the hours of a schedule.

use portolan_engine::SlotSet;
use portolan_types::{Message, message};

use super::{Job, JobState, Migrations, Scheduled};

/// An operator's change to a migration or a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobAction {
    /// Cancels the migration.
    Cancel,
    /// Pauses the migration.
    Pause,
    /// Resumes a migration that was paused or has failed.
    Resume,
}

/// The facts about a cluster that decide what an action does to a migration.
#[derive(Debug, Default)]
pub(crate) struct Circumstances {
    /// Whether Portolan only watches the cluster. Its migrations then come from a restored backup, and nothing runs them.
    pub(crate) is_watched: bool,
    /// Whether the engine can stop a migration that does not move in steps.
    pub(crate) can_stop: bool,
    /// The slots that a failed attempt has left half moved. They are completed before their migration stops.
    pub(crate) open_slots: SlotSet,
    /// Whether the cluster's schedule lets no slot move at this hour.
    pub(crate) is_after_hours: bool,
}

impl Job {
    /// Applies an action. The error says why it is too late for it.
    pub(crate) fn obey(
        &mut self,
        action: JobAction,
        around: &Circumstances,
    ) -> Result<(), Message> {
        use JobState::{Cancelled, Cancelling, Failed, Paused, Pausing, Queued};
        let id = self.id;
        let is_moving = !around.is_watched
            && (self.state.is_under_way()
                || self.state == Queued
                    && self.steps.current.is_some_and(|it| around.open_slots.overlaps(it.slots)));
        if is_moving && !around.can_stop && self.steps.current.is_none() {
            return Err(message!(
                "cluster-migration-under-way-kvrocks-cannot",
                "migration {id} is under way, and Kvrocks cannot stop one: it ends by itself"
            ));
        }
        let state = match (action, self.state) {
            (JobAction::Cancel, _) if is_moving => Cancelling,
            (JobAction::Cancel, state)
                if !state.is_over() || state == Cancelled && self.plan.is_some() =>
            {
                Cancelled
            }
            (JobAction::Pause, state) if is_moving && state != Cancelling => Pausing,
            (JobAction::Pause, state) if !is_moving && !state.is_over() && state != Failed => {
                Paused
            }
            (JobAction::Resume, Paused | Failed | Queued) => {
                (self.attempts, self.not_before_ms, self.reason) = (0, 0, None);
                Queued
            }
            (JobAction::Resume, Pausing) if self.steps.current.is_some() => self.state_of_step(),
            (_, state) => {
                return Err(message!(
                    "cluster-migration-cannot-changed-any-more",
                    "migration {id} is {value}: that cannot be changed any more",
                    value = Message::word(format!("{state:?}").to_lowercase())
                ));
            }
        };
        if self.steps.schedule == Some(Scheduled::AwaitingHours) {
            self.reason = None;
        }
        // An operator who resumes a schedule's migration outside its hours takes the migration over.
        let is_taken_over = action == JobAction::Resume && around.is_after_hours;
        self.steps.schedule =
            self.steps.schedule.and(Some(Scheduled::WithinHours)).filter(|_| !is_taken_over);
        if state != self.state {
            self.enter(state);
        }
        Ok(())
    }
}

impl Migrations {
    /// The migrations on which an action on the migration `id` acts. The migration that has its plan's turn stands for
    /// the whole plan, because stopping it alone would start the next one.
    pub(crate) fn acted_on_with(&self, id: u64) -> Option<Vec<u64>> {
        let plan = self.jobs.iter().find(|job| job.id == id)?.plan?;
        let all = self.jobs.iter().filter(|job| job.plan == Some(plan));
        let mut open =
            all.clone().filter(|job| !job.state.is_over() && job.state != JobState::Failed);
        let current = open.clone().find(|job| job.is_running()).or_else(|| open.next())?;
        (current.id == id).then(|| all.map(|job| job.id).collect())
    }

    /// Applies an action to those of the migrations `ids` that are not over. A pause leaves failed ones as they are.
    pub(crate) fn obey_all(
        &mut self,
        ids: &[u64],
        action: JobAction,
        around: &Circumstances,
    ) -> Result<(), Message> {
        for job in self.jobs.iter_mut().filter(|job| ids.contains(&job.id)) {
            let is_unaffected = matches!(
                (action, job.state),
                (_, JobState::Done | JobState::Cancelled | JobState::Cancelling)
                    | (JobAction::Pause, JobState::Failed)
                    | (JobAction::Resume, JobState::Starting | JobState::Running)
            );
            if !is_unaffected {
                job.obey(action, around)?;
            }
        }
        Ok(())
    }

    /// Pauses a schedule's migrations outside its hours, and resumes them within. Returns whether any has changed.
    pub(crate) fn follow_hours(&mut self, is_within: bool) -> bool {
        let mut has_changed = false;
        for job in &mut self.jobs {
            let (state, schedule) = match (job.steps.schedule, job.state) {
                (Some(Scheduled::AwaitingHours), JobState::Paused) if is_within => {
                    (JobState::Queued, Scheduled::WithinHours)
                }
                // A failed attempt may have left a slot open, so its step is taken up again before the pause.
                (Some(Scheduled::WithinHours), JobState::Queued)
                    if !is_within && job.steps.current.is_none() =>
                {
                    (JobState::Paused, Scheduled::AwaitingHours)
                }
                (Some(Scheduled::WithinHours), JobState::Starting | JobState::Running)
                    if !is_within =>
                {
                    (JobState::Pausing, Scheduled::AwaitingHours)
                }
                _ => continue,
            };
            job.enter(state);
            job.steps.schedule = Some(schedule);
            job.reason = None;
            has_changed = true;
        }
        has_changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::migration::{Amount, Step};

    /// A plan of three migrations, of which the second is in the middle of a step.
    fn running_plan(schedule: Option<Scheduled>) -> Migrations {
        let mut queue = Migrations::default();
        for (slot, state) in
            [("1", JobState::Done), ("2", JobState::Running), ("3", JobState::Queued)]
        {
            let id = queue.add(slot.parse().unwrap(), 1, false);
            let job = queue.get_mut(id).unwrap();
            (job.plan, job.steps.schedule, job.state) = (Some(7), schedule, state);
        }
        let job = queue.get_mut(1).unwrap();
        job.steps.current = Some(Step {
            slots: job.slots,
            size: Amount::default(),
            started_at_ms: 0,
            version: 1,
            is_accepted: true,
            keys_ahead: 0,
            has_collections: false,
        });
        queue
    }

    fn states(queue: &Migrations) -> Vec<JobState> {
        queue.jobs.iter().map(|job| job.state).collect()
    }

    #[test]
    fn an_action_on_the_running_migration_reaches_its_whole_plan() {
        use JobState::{Cancelled, Cancelling, Done, Paused, Pausing, Queued, Running};
        let mut queue = running_plan(None);
        assert_eq!(queue.acted_on_with(2), None, "a later move can be dropped alone");
        let ids = queue.acted_on_with(1).unwrap();
        for (action, expected) in [
            (JobAction::Pause, [Done, Pausing, Paused]),
            (JobAction::Resume, [Done, Running, Queued]),
            (JobAction::Cancel, [Done, Cancelling, Cancelled]),
            (JobAction::Resume, [Done, Cancelling, Cancelled]),
        ] {
            queue.obey_all(&ids, action, &Circumstances::default()).unwrap();
            assert_eq!(states(&queue), expected, "{action:?}");
        }
    }

    #[test]
    fn the_end_of_the_hours_leaves_no_failed_step_half_done() {
        let mut queue = running_plan(Some(Scheduled::WithinHours));
        queue.get_mut(1).unwrap().failed(Message::verbatim("timed out"), 0);
        queue.follow_hours(false);
        assert_eq!(states(&queue), [JobState::Done, JobState::Queued, JobState::Paused]);
    }

    #[test]
    fn the_hours_resume_only_what_they_have_paused() {
        use JobState::{Done, Paused, Pausing, Queued};
        let mut queue = running_plan(Some(Scheduled::WithinHours));
        assert!(!queue.follow_hours(true));
        assert!(queue.follow_hours(false));
        assert_eq!(states(&queue), [Done, Pausing, Paused]);
        queue.get_mut(1).unwrap().enter(Paused);
        let night = Circumstances { is_after_hours: true, ..Circumstances::default() };
        queue.get_mut(2).unwrap().obey(JobAction::Pause, &night).unwrap();
        queue.follow_hours(true);
        assert_eq!(states(&queue), [Done, Queued, Paused]);

        queue.obey_all(&[1, 2], JobAction::Resume, &night).unwrap();
        assert!(!queue.follow_hours(false), "the operator has taken the plan over");
    }
}
