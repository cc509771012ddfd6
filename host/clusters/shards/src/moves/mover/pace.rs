//! How big the next step of a migration is, and by which method it is tried.
//!
//! The first step is small. Each atomic step forks its source, and each Kvrocks step ends with a topology for all nodes, so
//! steps grow while they succeed and clients hardly stall.

use std::time::Duration;

use portolan_engine::{Capacity, Depth, Method};

use super::memory::Cause;
use super::observation::Facts;
use crate::moves::{Amount, FillRule, Job};

/// The first step holds this part of its source's data, within these bounds of keys and of bytes.
const FIRST_STEPS_IN_A_SHARD: u64 = 50;
const KEYS: (u64, u64) = (1_000, 50_000);
const BYTES: (u64, u64) = (1 << 20, 64 << 20);
/// The most bytes that a shard with replicas has unconfirmed, unless they are those of a single slot.
const UNCONFIRMED_BYTES: u64 = 64 << 20;
/// The stall of clients that a step may grow to cause. Valkey deletes all keys of a step at once.
const STALL: Duration = Duration::from_millis(150);
const MOST_GROWTH: f64 = 8.0;
/// How steps grow once one has outlasted a TTL.
const WARY_GROWTH: f64 = 1.25;
/// How often the atomic migration of a step may fail before that step moves key by key.
const ATOMIC_ATTEMPTS: u32 = 3;

/// How the last step has gone.
#[derive(Debug, Clone, Default)]
pub(super) struct Pace {
    /// Its size, and whether it has succeeded.
    last: Option<(Amount, bool)>,
    /// The shortest and the longest time that its two ends took to answer.
    answers: Option<(Duration, Duration)>,
    is_wary: bool,
    atomic_failures: u32,
}

/// The size of the next step.
pub(super) struct Bounds {
    /// Where measuring ends. The last slot may go beyond it.
    pub(super) depth: Depth,
    /// What only a step of a single slot may exceed.
    pub(super) most_bytes: u64,
}

impl Pace {
    pub(super) fn has_atomic_failed(&self) -> bool {
        self.atomic_failures >= ATOMIC_ATTEMPTS
    }

    pub(super) fn begin(&mut self) {
        self.answers = None;
    }

    /// Notes how long the two ends have taken to answer a look.
    pub(super) fn answered(&mut self, time: Duration) {
        let (shortest, longest) = self.answers.unwrap_or((time, time));
        self.answers = Some((shortest.min(time), longest.max(time)));
    }

    pub(super) fn succeeded(&mut self, size: Amount) {
        self.last = Some((size, true));
        // After a step that had to move key by key, one more failure suffices.
        self.atomic_failures = if self.has_atomic_failed() { ATOMIC_ATTEMPTS - 1 } else { 0 };
    }

    pub(super) fn stopped(&mut self, size: Amount, method: Option<Method>, cause: &Cause) {
        if matches!(cause, Cause::Deadline | Cause::Failure(_)) {
            self.last = Some((size, false));
            self.is_wary |= *cause == Cause::Deadline;
            self.atomic_failures += u32::from(method == Some(Method::Atomic));
        }
    }

    /// `sharers` is the number of sources that may send to the target at once, if that has replicas.
    pub(super) fn bounds(
        &self,
        job: &Job,
        facts: &Facts,
        rule: FillRule,
        sharers: Option<u64>,
    ) -> Bounds {
        let source = facts.source.master().cloned().unwrap_or_default();
        let first = first_step(&source);
        let (keys, bytes) = match facts.choice.method {
            Method::KeyByKey => {
                let sharers = sharers.unwrap_or(1).max(1);
                (first.keys / sharers, first.bytes / sharers)
            }
            Method::Atomic | Method::Kvrocks => self.grown(job, first, &source),
        };
        let buffer = facts.choice.replica_buffer.map_or(u64::MAX, |it| it / 2);
        let unconfirmed = sharers.map_or(u64::MAX, |_| buffer.min(UNCONFIRMED_BYTES));
        let most_bytes = facts.target.room(rule).map_or(u64::MAX, |it| it / 2).min(unconfirmed);
        // Under a rate limit, a step is half a second's worth.
        let rated = job.terms.max_bytes_per_s.map_or(u64::MAX, |rate| rate.div_ceil(2));
        let (keys, bytes) = (keys.max(1), bytes.min(most_bytes).min(rated).max(1));
        let needs_no_sizes = facts.choice.method == Method::Atomic
            && job.terms.max_bytes_per_s.is_none()
            && source.data_bytes <= unconfirmed
            && facts.target.needs_no_sizes(&source, &facts.choice, rule);
        let depth =
            if needs_no_sizes { Depth::Count { keys, bytes } } else { Depth::Step { keys, bytes } };
        Bounds { depth, most_bytes }
    }

    fn grown(&self, job: &Job, first: Amount, source: &Capacity) -> (u64, u64) {
        let Some((last, has_succeeded)) = self.last else { return (first.keys, first.bytes) };
        // A fork stalls the source whatever the step's size, and more steps would only add forks.
        let stall = self.answers.map_or(Duration::ZERO, |(shortest, longest)| longest - shortest);
        let stall = stall.saturating_sub(source.fork_time).max(Duration::from_millis(1));
        let growth = match (has_succeeded, self.is_wary) {
            (false, _) => 0.25,
            (true, true) => WARY_GROWTH,
            (true, false) => STALL.div_duration_f64(stall).min(MOST_GROWTH),
        };
        let times =
            |growth: f64| [last.keys, last.bytes].map(|it| (it as f64 * growth).ceil() as u64);
        // A small rest is not worth a step of its own.
        let takes_rest = job
            .size
            .map(|it| it.without(job.moved()).keys)
            .is_some_and(|rest| has_succeeded && !self.is_wary && rest <= times(growth * 1.5)[0]);
        let [keys, bytes] = times(if takes_rest { growth * 2.0 } else { growth });
        if self.is_wary { (keys, bytes) } else { (keys.max(first.keys), bytes.max(first.bytes)) }
    }
}

fn first_step(source: &Capacity) -> Amount {
    Amount {
        slots: 0,
        keys: (source.keys / FIRST_STEPS_IN_A_SHARD).clamp(KEYS.0, KEYS.1),
        bytes: (source.data_bytes / FIRST_STEPS_IN_A_SHARD).clamp(BYTES.0, BYTES.1),
    }
}

#[cfg(test)]
mod tests {
    use portolan_engine::{Choice, Limit, LimitKind};

    use super::*;
    use crate::moves::ShardFill;

    const MIB: u64 = 1 << 20;
    const RULE: FillRule = FillRule { max_percent: 100, accepts_evictions: false };

    /// A source of a million keys and 500 MiB, and a target with this much room.
    fn facts(method: Method, room: Option<u64>) -> Facts {
        let shard = |it| ShardFill(vec![("node:1".parse().unwrap(), it)]);
        let limits =
            Vec::from_iter(room.map(|total| Limit { kind: LimitKind::Memory, used: 0, total }));
        Facts {
            choice: Choice { replica_buffer: Some(64 * MIB), ..Choice::of(method) },
            source: shard(Capacity {
                keys: 1_000_000,
                data_bytes: 500 * MIB,
                ..Capacity::default()
            }),
            target: shard(Capacity { limits, ..Capacity::default() }),
            report: None,
            persists: false,
            is_log_unnoted: false,
        }
    }

    /// The MiB of the next step, and whether its keys are measured.
    fn next(pace: &Pace, facts: &Facts, sharers: Option<u64>) -> (u64, bool) {
        let job = Job::new(0, "0-9999".parse().unwrap(), 1, false);
        match pace.bounds(&job, facts, RULE, sharers).depth {
            Depth::Step { bytes, .. } => (bytes / MIB, true),
            Depth::Count { bytes, .. } => (bytes / MIB, false),
            Depth::Until(_) | Depth::Survey(_) => panic!("a step has no deadline"),
        }
    }

    fn after(mib: u64, stall_ms: u64) -> Pace {
        let mut pace = Pace::default();
        [0, stall_ms].into_iter().for_each(|ms| pace.answered(Duration::from_millis(ms + 5)));
        pace.succeeded(Amount { slots: 1, keys: mib * 2_000, bytes: mib * MIB });
        pace
    }

    #[test]
    fn steps_grow_while_clients_hardly_stall_and_shrink_after_a_failure() {
        let atomic = facts(Method::Atomic, None);
        assert_eq!(next(&Pace::default(), &atomic, None), (10, false));
        assert_eq!(next(&after(10, 2), &atomic, None).0, 80);
        assert_eq!(next(&after(80, 75), &atomic, None).0, 160);
        assert_eq!(next(&after(80, 300), &atomic, None).0, 40);
        assert_eq!(next(&after(10, 900), &atomic, None).0, 10, "never less than the first");
        let mut pace = after(80, 2);
        pace.stopped(
            Amount { slots: 1, keys: 1, bytes: 8 * MIB },
            Some(Method::Kvrocks),
            &Cause::Deadline,
        );
        assert_eq!(next(&pace, &facts(Method::Kvrocks, None), None), (2, true));
    }

    #[test]
    fn the_first_step_has_bounds_and_a_rate_limit_allows_half_a_second() {
        let first = |keys, data_bytes, rate| {
            let mut facts = facts(Method::KeyByKey, None);
            facts.source.0[0].1 = Capacity { keys, data_bytes, ..Capacity::default() };
            let mut job = Job::new(0, "0-9999".parse().unwrap(), 1, false);
            job.terms.max_bytes_per_s = rate;
            match Pace::default().bounds(&job, &facts, RULE, None).depth {
                Depth::Step { keys, bytes } => (keys, bytes),
                _ => panic!("key by key, a step is measured"),
            }
        };
        assert_eq!(first(10, 100, None), (1_000, MIB));
        assert_eq!(first(100_000_000, 50_000 * MIB, None), (50_000, 64 * MIB));
        assert_eq!(first(100_000_000, 50_000 * MIB, Some(4 * MIB)).1, 2 * MIB);
    }

    #[test]
    fn room_and_replicas_bound_a_step_and_call_for_sizes() {
        let grown = after(80, 2);
        assert_eq!(next(&grown, &facts(Method::Atomic, Some(100 * MIB)), None), (50, true));
        assert_eq!(next(&grown, &facts(Method::Atomic, Some(1_300 * MIB)), None), (640, false));
        assert_eq!(next(&grown, &facts(Method::Atomic, None), Some(1)), (32, true));
        assert_eq!(next(&grown, &facts(Method::KeyByKey, None), None), (10, true));
        assert_eq!(next(&grown, &facts(Method::KeyByKey, None), Some(5)), (2, true));
    }

    #[test]
    fn failures_belong_to_their_step() {
        let (mut pace, failure) = (Pace::default(), Cause::Failure("no luck".into()));
        for _ in 0..3 {
            (0..2).for_each(|_| pace.stopped(Amount::default(), Some(Method::Atomic), &failure));
            assert!(!pace.has_atomic_failed());
            pace.succeeded(Amount::default());
        }
        (0..3).for_each(|_| pace.stopped(Amount::default(), Some(Method::Atomic), &failure));
        assert!(pace.has_atomic_failed());
        pace.succeeded(Amount::default());
        assert!(!pace.has_atomic_failed(), "the next step is atomic again");
    }
}
