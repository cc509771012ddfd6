//! Migrations as users see them.

use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Amount, Job, JobState, Scheduled, Terms};

/// A migration as users see it, with values derived from the job and the time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct JobView {
    /// The stored figures of the migration.
    #[serde(flatten)]
    pub job: Job,
    /// The state of the migration.
    pub state: JobState,
    /// Whether, before the present step began, a Kvrocks end already remembered an earlier migration of its slots.
    #[serde(default)]
    pub was_there: bool,
    /// The number of slots in the migration.
    pub slots_total: u16,
    /// Milliseconds from when keys began to move until the present, or until the migration ended.
    pub elapsed_ms: Option<u64>,
    /// The average number of slots moved per second since the migration began.
    pub rate_slots_per_s: Option<f64>,
    /// When the migration would end at its average rate, in milliseconds since 1970.
    pub expected_end_ms: Option<u64>,
}

impl JobView {
    /// The view of a migration at the time `now_ms`.
    pub fn of(job: Job, now_ms: u64) -> Self {
        let (total, done) = (job.slots.count(), job.slots_done);
        let until = job.ended_at_ms.unwrap_or(now_ms);
        let ms = job.started_at_ms.map(|started| until.saturating_sub(started));
        let rate =
            ms.filter(|ms| *ms > 0 && done > 0).map(|ms| f64::from(done) * 1_000.0 / ms as f64);
        let by_slots =
            rate.map(|rate| (f64::from(total.saturating_sub(done)) * 1_000.0 / rate) as u64);
        let by_bytes = job.size.and_then(|size| {
            time_left(size.without(job.moved()), job.moved(), job.active_ms, &job.terms)
        });
        let left = by_bytes.or(by_slots).filter(|_| job.is_running() && done < total);
        let bytes_left = job
            .size
            .map(|size| size.bytes.saturating_sub(job.bytes_moved))
            .filter(|_| job.is_running());
        Self {
            state: if job.has_turn { JobState::Running } else { job.state() },
            was_there: job.step().is_some_and(|it| it.was_there),
            slots_total: total,
            elapsed_ms: ms,
            rate_slots_per_s: rate,
            expected_end_ms: left.map(|ms| now_ms.saturating_add(ms)),
            job: Job {
                reason: job.shown_reason(),
                bytes_left: bytes_left.or(job.bytes_left),
                ..job
            },
        }
    }
}

impl Job {
    /// Why the migration has failed, waits or is paused.
    pub(crate) fn shown_reason(&self) -> Option<Message> {
        match (self.schedule, self.state()) {
            (Some(Scheduled::AwaitingHours), JobState::Paused) => Some(message!(
                "cluster-awaits-hours",
                "it goes on when the hours of its schedule begin"
            )),
            _ => self.reason.clone(),
        }
    }
}

/// The milliseconds that `left` will take, at the pace at which `moved` has moved in `active_ms`. The pace
/// is no faster than the rate limit. `None` while neither is known.
pub(crate) fn time_left(left: Amount, moved: Amount, active_ms: u64, terms: &Terms) -> Option<u64> {
    let (done, rest) = match moved.bytes.max(left.bytes) {
        0 => (moved.slots.into(), left.slots.into()),
        _ => (moved.bytes, left.bytes),
    };
    let measured =
        (done > 0 && active_ms > 0).then(|| (active_ms as f64 * rest as f64 / done as f64) as u64);
    let limited = terms.least_ms(left.bytes);
    measured.max(limited)
}
