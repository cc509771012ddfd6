//! The format of a migration in the store. It has the state that users see, from which the wish follows, and marks on the
//! step for its phase.

use std::collections::VecDeque;
use std::ops::Not;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::job::is_zero;
use super::{ImportProcess, Job, JobState, Outcome, Phase, Scheduled, Step, Unconfirmed, Wish};

#[derive(Serialize, Deserialize)]
struct StoredJob {
    #[serde(flatten)]
    job: Job,
    state: JobState,
    #[serde(default)]
    was_there: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    receiver: Option<ImportProcess>,
    #[serde(default)]
    steps: Steps,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Steps {
    #[serde(skip_serializing_if = "Option::is_none")]
    current: Option<StoredStep>,
    #[serde(skip_serializing_if = "Option::is_none")]
    unconfirmed: Option<Unconfirmed>,
    goes_on: bool,
    #[serde(skip_serializing_if = "is_zero")]
    active_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    schedule: Option<Scheduled>,
}

#[derive(Serialize, Deserialize)]
struct StoredStep {
    #[serde(flatten)]
    step: Step,
    is_accepted: bool,
    #[serde(default, skip_serializing_if = "Not::not")]
    is_stopping: bool,
}

impl From<&Job> for StoredJob {
    fn from(job: &Job) -> Self {
        let step = job.step();
        Self {
            state: job.state(),
            was_there: step.is_some_and(|it| it.was_there),
            receiver: step.and_then(|it| it.receiver.clone()),
            steps: Steps {
                current: step.map(|step| StoredStep {
                    step: step.clone(),
                    is_accepted: !matches!(job.phase, Phase::Asked(_)),
                    is_stopping: matches!(job.phase, Phase::Stopping(_) | Phase::Undoing(_)),
                }),
                unconfirmed: step.and_then(|it| it.unconfirmed.clone()),
                goes_on: job.has_turn,
                active_ms: job.active_ms,
                schedule: job.schedule,
            },
            job: job.clone(),
        }
    }
}

impl From<StoredJob> for Job {
    fn from(StoredJob { job, state, was_there, receiver, steps }: StoredJob) -> Self {
        let Steps { current, unconfirmed, goes_on, active_ms, schedule } = steps;
        let has_step = current.is_some();
        // Before 0.5.0, all slots moved as one step. In 0.5.0, a step that was complete had only its `unconfirmed`.
        let StoredStep { step, is_accepted, is_stopping } = current.unwrap_or_else(|| StoredStep {
            step: Step::of(
                unconfirmed.as_ref().map_or(job.slots, |it| it.slots),
                job.started_at_ms.unwrap_or(job.created_at_ms),
            ),
            is_accepted: state != JobState::Starting,
            is_stopping: false,
        });
        let step = Step { was_there, receiver, unconfirmed, ..step };
        let phase = match state.is_under_way() {
            true if !step.returning.is_empty() => Phase::Undoing(step),
            true if is_stopping => Phase::Stopping(step),
            true if is_accepted => Phase::Sending(step),
            true => Phase::Asked(step),
            false if step.is_in_doubt() => Phase::Unconfirmed(step),
            false if has_step => Phase::Closed(step),
            false => Phase::Idle,
        };
        let (wish, outcome) = match state {
            JobState::Queued | JobState::Starting | JobState::Running => (Wish::Run, None),
            JobState::Pausing | JobState::Paused => (Wish::Pause, None),
            JobState::Cancelling | JobState::Cancelled => (Wish::Cancel, None),
            JobState::Failed => (Wish::Run, Some(Outcome::Failed)),
            JobState::Done => (Wish::Run, Some(Outcome::Done)),
        };
        Self { phase, wish, outcome, has_turn: goes_on, active_ms, schedule, ..job }
    }
}

pub(super) fn serialize<S: Serializer>(jobs: &VecDeque<Job>, to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(jobs.iter().map(StoredJob::from))
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<VecDeque<Job>, D::Error> {
    Ok(Vec::<StoredJob>::deserialize(from)?.into_iter().map(Job::from).collect())
}

/// A migration as it would be read if it had this state and no step.
#[cfg(test)]
pub(super) fn in_state(job: Job, state: JobState) -> Job {
    let steps = Steps { schedule: job.schedule, ..Steps::default() };
    StoredJob { job, state, was_there: false, receiver: None, steps }.into()
}
