//! Turns one member's probe results for a target into its state. Pure: times and randomness are arguments.

use super::pace::Pace;
use super::probe::{ProbeFailure, Probed};
use super::state::TargetState;

/// Regular probes are due at multiples of this many milliseconds. Thousands of targets then wake the member a hundred
/// times a second, and not once for each probe.
const BATCH_MS: u64 = 10;

/// The result of one probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbeOutcome {
    /// The answer was good.
    Success,
    /// There was no answer, or a bad one.
    Failure,
    /// The member could not run the probe.
    Inability,
}

impl From<&Result<Probed, ProbeFailure>> for ProbeOutcome {
    fn from(result: &Result<Probed, ProbeFailure>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(ProbeFailure::Down(_) | ProbeFailure::Silent(_)) => Self::Failure,
            Err(ProbeFailure::Unable(_)) => Self::Inability,
        }
    }
}

/// Counts one member's probe results for one target.
///
/// * The target is up after the first success, so that a new daemon need not wait. It is down after `down_after`
///   failures in a row, and up again after `up_after` successes in a row.
/// * Probes that could not run are no evidence: they neither count as failures nor interrupt a series of failures. But
///   after `down_after` such probes in a row, the earlier results are too old. Then the state is unknown, and the
///   counts start again.
/// * A target that was down still needs `up_after` successes after its state was unknown.
///
/// A tally belongs to one address and one check. If either changes, start a new tally.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tally {
    state: TargetState,
    since_ms: u64,
    /// When the last result came.
    heard_ms: Option<u64>,
    /// The counts of consecutive successes, failures, and probes that could not run. At most one of `successes` and
    /// `failures` is above 0.
    successes: u32,
    failures: u32,
    inabilities: u32,
    /// Whether the last state other than unknown was down.
    was_down: bool,
}

impl Tally {
    /// A tally without any results.
    pub fn new(at_ms: u64) -> Self {
        Self {
            state: TargetState::Unknown,
            since_ms: at_ms,
            heard_ms: None,
            successes: 0,
            failures: 0,
            inabilities: 0,
            was_down: false,
        }
    }

    /// Marks a newly added address that has no known state yet as down, because its site is down. One successful probe
    /// is still enough to mark the address as up.
    pub fn presume_down(&mut self, at_ms: u64) {
        if self.state == TargetState::Unknown && self.inabilities == 0 {
            (self.state, self.since_ms) = (TargetState::Down, at_ms);
        }
    }

    /// The state in which this member sees the target.
    pub fn state(&self) -> TargetState {
        self.state
    }

    /// When the target entered its current state, in milliseconds since 1970.
    pub fn since_ms(&self) -> u64 {
        self.since_ms
    }

    /// Records the result of a probe that ended at `at_ms`. Returns whether the state changed.
    pub fn record(&mut self, at_ms: u64, finding: ProbeOutcome, pace: &Pace) -> bool {
        self.heard_ms = Some(at_ms);
        self.count(finding);
        let state = self.conclude(pace);
        if state == self.state {
            return false;
        }
        if state == TargetState::Unknown {
            (self.successes, self.failures) = (0, 0);
        } else {
            self.was_down = state == TargetState::Down;
        }
        (self.state, self.since_ms) = (state, at_ms);
        true
    }

    /// When the next probe is due: normally one interval after the last result. `random` (any number) adds up to 10 %
    /// jitter, so that members and targets do not synchronize. The first probe is due at once. If a target that is up
    /// has begun to fail, the wait is only two fifths of the interval.
    pub fn due_ms(&self, pace: &Pace, random: u64) -> u64 {
        self.due_in_doubt_ms(pace, random, self.state == TargetState::Up)
    }

    /// When the next probe is due: one interval, with jitter, after the last result. If `is_in_doubt` is set and the
    /// last probe failed, the wait is cut to two fifths, to confirm the failure sooner.
    pub fn due_in_doubt_ms(&self, pace: &Pace, random: u64, is_in_doubt: bool) -> u64 {
        let Some(heard_ms) = self.heard_ms else {
            return self.since_ms;
        };
        let permille = 900 + random % 201;
        let pause = pace.interval_ms(self.state).saturating_mul(permille) / 1_000;
        if is_in_doubt && self.failures > 0 {
            return heard_ms.saturating_add(pause / 5 * 2);
        }
        // Round towards the plain interval, so that the pause stays within its 10 %.
        let due_ms = heard_ms.saturating_add(pause);
        let due_ms = if permille < 1_000 { due_ms.saturating_add(BATCH_MS - 1) } else { due_ms };
        due_ms - due_ms % BATCH_MS
    }

    /// The worst-case time to detect that a target has died, in milliseconds: it dies right after a probe, and all
    /// further probes time out one after another. Overlapping probes would be quicker, but the concurrency limit may
    /// prevent them.
    pub fn detection_ms(pace: &Pace, patience_s: u32) -> u64 {
        let (pause, failures) = (pace.interval_ms * 11 / 10, u64::from(pace.down_after.max(1)));
        let silence = if pace.is_patient() {
            2 * pause + u64::from(patience_s) * 1_000 + pace.timeout_ms
        } else {
            0
        };
        silence.max(pause + failures * pace.timeout_ms + (failures - 1) * (pause / 5 * 2))
    }

    fn count(&mut self, finding: ProbeOutcome) {
        let one_more = |count: u32| count.saturating_add(1);
        (self.successes, self.failures, self.inabilities) = match finding {
            ProbeOutcome::Success => (one_more(self.successes), 0, 0),
            ProbeOutcome::Failure => (0, one_more(self.failures), 0),
            ProbeOutcome::Inability => (self.successes, self.failures, one_more(self.inabilities)),
        };
    }

    fn conclude(&self, pace: &Pace) -> TargetState {
        let successes_wanted = match self.was_down {
            true => pace.up_after.max(1),
            false => 1,
        };
        let failures_wanted = pace.down_after.max(1);
        if self.inabilities >= failures_wanted {
            TargetState::Unknown
        } else if self.failures >= failures_wanted {
            TargetState::Down
        } else if self.successes >= successes_wanted {
            TargetState::Up
        } else {
            self.state
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::ProbeOutcome::{Failure, Inability, Success};
    use super::TargetState::{Down, Unknown, Up};
    use super::*;

    fn pace(down_after: u32, up_after: u32) -> Pace {
        Pace { down_after, up_after, ..Pace::default() }
    }

    /// Records these probe results, one per second, and returns the target's state after each.
    fn states(findings: &[ProbeOutcome], pace: &Pace) -> Vec<TargetState> {
        let mut tally = Tally::new(0);
        let record = |(second, finding): (usize, &ProbeOutcome)| {
            let before = tally.state();
            let changed = tally.record(second as u64 * 1_000, *finding, pace);
            assert_eq!(changed, tally.state() != before);
            tally.state()
        };
        findings.iter().enumerate().map(record).collect()
    }

    #[test]
    fn first_success_is_up_and_later_changes_need_results_in_a_row() {
        let story = [
            (Success, Up),
            (Failure, Up),
            (Success, Up),
            (Failure, Up),
            (Failure, Up),
            (Failure, Down),
            (Success, Down),
            (Failure, Down),
            (Success, Down),
            (Success, Up),
        ];
        let (findings, expected): (Vec<_>, Vec<_>) = story.into_iter().unzip();
        assert_eq!(states(&findings, &pace(3, 2)), expected);
    }

    #[test]
    fn a_target_that_never_answered_is_unknown_before_it_is_down() {
        let found = states(&[Failure, Failure, Failure], &pace(3, 5));
        assert_eq!(found, [Unknown, Unknown, Down]);
    }

    #[test]
    fn probes_that_cannot_run_keep_the_failure_count_until_state_is_unknown() {
        let p = pace(2, 2);
        let found = states(&[Success, Failure, Inability, Failure], &p);
        assert_eq!(found, [Up, Up, Up, Down]);
        let found = states(&[Success, Failure, Inability, Inability, Failure, Failure], &p);
        assert_eq!(found, [Up, Up, Up, Unknown, Unknown, Down]);
    }

    #[test]
    fn down_target_needs_up_after_successes_even_after_being_unknown() {
        let p = pace(2, 3);
        let down = [Failure, Failure, Inability, Inability];
        let found = states(&[&down[..], &[Success, Success, Success]].concat(), &p);
        assert_eq!(found[3..], [Unknown, Unknown, Unknown, Up]);
        let up = [Success, Inability, Inability, Success];
        assert_eq!(states(&up, &p), [Up, Up, Unknown, Up]);
    }

    #[test]
    fn since_ms_is_the_time_of_the_last_state_change() {
        let p = pace(2, 2);
        let mut tally = Tally::new(5);
        assert_eq!(tally.since_ms(), 5);
        for (at, finding, since) in
            [(10, Success, 10), (20, Success, 10), (30, Failure, 10), (40, Failure, 40)]
        {
            tally.record(at, finding, &p);
            assert_eq!(tally.since_ms(), since, "at {at}");
        }
    }

    #[test]
    fn first_probe_is_due_at_once_and_later_ones_by_the_states_interval() {
        let p = Pace {
            interval_ms: 1_000,
            down_interval_ms: Some(10_000),
            down_after: 1,
            ..Pace::default()
        };
        let mut tally = Tally::new(50);
        assert_eq!(tally.due_ms(&p, 7), 50);
        tally.record(100, Success, &p);
        assert_eq!(tally.due_ms(&p, 100), 1_100);
        tally.record(2_000, Failure, &p);
        assert_eq!(tally.due_ms(&p, 100), 12_000);
    }

    #[test]
    fn a_failure_is_confirmed_or_refuted_early() {
        let (pace, mut tally) = (Pace::default(), Tally::new(0));
        let pauses = [Success, Failure, Success, Failure, Failure, Failure].map(|finding| {
            tally.record(0, finding, &pace);
            tally.due_ms(&pace, 100)
        });
        assert_eq!(pauses, [1_000, 400, 1_000, 400, 400, 1_000]);
    }

    fn finding() -> impl Strategy<Value = ProbeOutcome> {
        prop_oneof![Just(Success), Just(Failure), Just(Inability)]
    }

    /// The probe outcomes from index `at` back to the start of `all`, without the probes that could not be run.
    fn evidence(all: &[ProbeOutcome], at: usize) -> impl Iterator<Item = ProbeOutcome> {
        let seen = all[..=at].iter().rev().copied();
        seen.filter(|finding| *finding != Inability)
    }

    proptest! {
        /// For any sequence of results, the state changes only after as many matching results in a row as its
        /// threshold.
        #[test]
        fn state_never_changes_below_its_threshold(
            findings in vec(finding(), 1..60), down_after in 1_u32..5, up_after in 1_u32..5,
        ) {
            let found = states(&findings, &pace(down_after, up_after));
            let (mut state, mut last_known) = (Unknown, Unknown);
            for (at, new) in found.into_iter().enumerate() {
                if new == state {
                    continue;
                }
                let wanted = match (new, last_known) {
                    (Up, Down) => (Success, up_after),
                    (Up, _) => (Success, 1),
                    (Down, _) => (Failure, down_after),
                    (Unknown, _) => (Inability, down_after),
                };
                let (kind, count) = (wanted.0, wanted.1 as usize);
                let in_a_row = match kind {
                    Inability => findings[..=at].iter().rev().take_while(|it| **it == kind).count(),
                    _ => evidence(&findings, at).take_while(|it| *it == kind).count(),
                };
                prop_assert!(in_a_row >= count, "{new:?} at {at} of {findings:?}");
                state = new;
                if new != Unknown {
                    last_known = new;
                }
            }
        }

        /// The state always changes once the threshold of matching results in a row is reached.
        #[test]
        fn state_always_changes_at_its_threshold(
            findings in vec(finding(), 0..30), last in finding(),
            down_after in 1_u32..5, up_after in 1_u32..5,
        ) {
            let enough = down_after.max(up_after) as usize;
            let all = [findings, vec![last; enough]].concat();
            let expected = match last { Success => Up, Failure => Down, Inability => Unknown };
            let end = states(&all, &pace(down_after, up_after)).pop();
            prop_assert_eq!(end, Some(expected));
        }

        #[test]
        fn alternating_results_never_change_the_state(first_up: bool, length in 1_usize..50) {
            let begin: &[ProbeOutcome] = if first_up { &[Success] } else { &[Failure, Failure] };
            let alternating = (0..length).map(|i| if i % 2 == 0 { Failure } else { Success });
            let flaky: Vec<ProbeOutcome> = match first_up {
                true => alternating.collect(),
                false => alternating.skip(1).collect(),
            };
            let all = [begin, &flaky].concat();
            let expected = if first_up { Up } else { Down };
            let found = states(&all, &pace(2, 2));
            prop_assert!(found[begin.len() - 1..].iter().all(|state| *state == expected));
        }

        #[test]
        fn jitter_moves_the_next_probe_by_a_tenth_at_most(
            interval_ms in 200_u64..=3_600_000, random: u64,
        ) {
            let p = Pace { interval_ms, ..Pace::default() };
            let mut tally = Tally::new(0);
            tally.record(1_000_000, Success, &p);
            let pause = tally.due_ms(&p, random) - 1_000_000;
            prop_assert!(pause >= interval_ms * 9 / 10 && pause <= interval_ms * 11 / 10);
        }
    }
}
