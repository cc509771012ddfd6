//! Pausing, resuming and cancelling migrations, by an operator or by the hours of a schedule.

use portolan_types::{Message, message};

use super::{Job, JobState, Migrations, Phase, Scheduled, Wish};
use crate::model::Cluster;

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
    is_watched: bool,
    /// Whether the cluster's schedule lets no slot move at this hour.
    is_after_hours: bool,
    now_ms: u64,
}

impl Circumstances {
    pub(crate) fn of(cluster: &Cluster, now_ms: u64) -> Self {
        let is_after_hours =
            cluster.automatic.as_ref().is_some_and(|it| !it.is_within_hours(now_ms));
        Self { is_watched: cluster.is_watched, is_after_hours, now_ms }
    }
}

impl Job {
    /// Applies an action. The error says why it is too late for it.
    pub(crate) fn obey(
        &mut self,
        action: JobAction,
        around: &Circumstances,
    ) -> Result<(), Message> {
        use JobState::{Cancelled, Cancelling, Failed, Paused, Pausing, Queued};
        self.wish = match (action, self.state()) {
            (JobAction::Cancel, state)
                if !state.is_over() || state == Cancelled && self.plan.is_some() =>
            {
                Wish::Cancel
            }
            (JobAction::Pause, state)
                if !state.is_over() && state != Failed && state != Cancelling =>
            {
                Wish::Pause
            }
            (JobAction::Resume, Paused | Failed | Queued) => {
                (self.attempts, self.not_before_ms, self.reason, self.outcome) = (0, 0, None, None);
                Wish::Run
            }
            (JobAction::Resume, Pausing) => Wish::Run,
            (_, state) => {
                return Err(message!(
                    "cluster-migration-cannot-changed-any-more",
                    "migration {id} is {value}: that cannot be changed any more",
                    id = self.id,
                    value = Message::word(format!("{state:?}").to_lowercase())
                ));
            }
        };
        if let Some(step) = self.step().filter(|_| around.is_watched) {
            self.phase = Phase::Closed(step.clone());
        }
        // An operator who resumes a schedule's migration outside its hours takes the migration over.
        let is_taken_over = action == JobAction::Resume && around.is_after_hours;
        self.schedule = self.schedule.and(Some(Scheduled::WithinHours)).filter(|_| !is_taken_over);
        self.settle(around.now_ms);
        Ok(())
    }
}

impl Migrations {
    /// The migrations on which an action on the migration `id` acts. A migration that is running, or else the first
    /// open one, stands for its whole plan, because stopping it alone would start the next one.
    pub(crate) fn acted_on_with(&self, id: u64) -> Option<Vec<u64>> {
        let plan = self.jobs.iter().find(|job| job.id == id)?.plan?;
        let all = self.jobs.iter().filter(|job| job.plan == Some(plan));
        let mut open =
            all.clone().filter(|job| !job.state().is_over() && job.state() != JobState::Failed);
        let running = Vec::from_iter(open.clone().filter(|job| job.is_running()).map(|job| job.id));
        let has_turn = running.contains(&id) || running.is_empty() && open.next()?.id == id;
        has_turn.then(|| all.map(|job| job.id).collect())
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
                (action, job.state()),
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
        for job in self.jobs.iter_mut().filter(|job| job.outcome.is_none()) {
            (job.wish, job.schedule) = match (job.schedule, job.wish, is_within) {
                (Some(Scheduled::AwaitingHours), Wish::Pause, true) => {
                    (Wish::Run, Some(Scheduled::WithinHours))
                }
                (Some(Scheduled::WithinHours), Wish::Run, false) => {
                    (Wish::Pause, Some(Scheduled::AwaitingHours))
                }
                _ => continue,
            };
            (job.reason, job.has_turn, has_changed) = (None, false, true);
        }
        has_changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A plan of three migrations, of which the second is in the middle of a step.
    fn running_plan(schedule: Option<Scheduled>) -> Migrations {
        let mut queue = Migrations::default();
        for (slot, state) in
            [("1", JobState::Done), ("2", JobState::Running), ("3", JobState::Queued)]
        {
            let id = queue.add(slot.parse().unwrap(), 1, false);
            let job = queue.get_mut(id).unwrap();
            (job.plan, job.schedule) = (Some(7), schedule);
            job.enter(state);
        }
        queue
    }

    fn states(queue: &Migrations) -> Vec<JobState> {
        queue.jobs.iter().map(|job| job.state()).collect()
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
        let job = queue.get_mut(1).unwrap();
        job.phase = Phase::Stopping(job.step().unwrap().clone());
        job.count_failure(Message::verbatim("timed out"), 0);
        queue.follow_hours(false);
        assert_eq!(states(&queue), [JobState::Done, JobState::Pausing, JobState::Paused]);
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
