//! Combines the states that all Raft voters report for a target into one up or down verdict, and decides when a
//! recovered target may serve its lines again. Pure: the time is an argument.
//!
//! # Down, and up again
//! A target goes **down** when more than half of all voters see it down. Voters that do not answer and voters
//! that cannot tell count as if they saw it up. Taking a site out moves everybody's traffic, so it needs
//! positive evidence from a majority. A leader that is cut off with a minority can never have that.
//!
//! A target comes **up** again when more voters see it up than see it down *or do not answer*. Voters that answer but
//! cannot probe it (no IPv6 there, a command that is not enabled) abstain:
//!
//! * A return does not need a majority of all voters, so that voters that cannot probe do not keep a healthy site out
//!   of service until somebody repairs their configuration.
//! * Silent voters count against the return, because nobody knows what they see. This ensures that a majority has
//!   answered (up > silent, so answered > silent), so a minority cannot bring a site back either. Silent voters never
//!   block a return for ever: a leader hears from a majority, so if all answering voters see the target up, they
//!   outnumber the silent ones.
//! * Voters that see the target down do not prevent the return if they are fewer than a majority. But they must be
//!   outnumbered: at a tie the target stays as it is.
//!
//! With three voters, one voter alone can never mark a target down, because it is not a majority. It can mark a target
//! up alone only if *both* others answer that they cannot probe it. Waiting for those two would never end. If another
//! voter disagrees or does not answer, the vote is a tie.
//!
//! # Flap damping
//! Lines return when the target has been up for `stable_ms` without a break. The time is doubled if the
//! target went down twice within an hour, doubled again if it went down three times, and so on, up to an
//! hour. After an hour of quiet, earlier failures are forgotten. A short silence doubles nothing.

use portolan_types::{Document, Joined as _, Message, ToMessage, message};
use serde::{Deserialize, Serialize};

use super::pace::{HOUR_MS, Pace};
use super::state::TargetState;

/// How many recent outages of a health check target are stored. Each outage doubles the wait before traffic returns to
/// the target. This many doublings raise even a wait of 1 ms to the one-hour limit.
const MAX_FLAPS: usize = 24;

/// How many voters see a target in which state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Votes {
    /// The voters that see the target up.
    pub up: usize,
    /// The voters that see the target down.
    pub down: usize,
    /// The voters that answered, but do not know the target's state.
    pub unable: usize,
    /// The voters that did not answer, or answered only with outdated data.
    pub silent: usize,
}

impl Votes {
    /// Counts the votes. `states` must have one entry for every voter, with `None` for a voter that did not answer;
    /// otherwise a minority could look like a majority.
    pub fn count(states: impl IntoIterator<Item = Option<TargetState>>) -> Self {
        let mut votes = Self::default();
        for state in states {
            let kind = match state {
                Some(TargetState::Up) => &mut votes.up,
                Some(TargetState::Down) => &mut votes.down,
                Some(TargetState::Unknown) => &mut votes.unable,
                None => &mut votes.silent,
            };
            *kind += 1;
        }
        votes
    }

    /// The number of voters in the group.
    pub fn all(&self) -> usize {
        self.up + self.down + self.unable + self.silent
    }

    fn take_down(&self) -> bool {
        self.down > self.all() / 2
    }

    fn bring_up(&self) -> bool {
        self.up > self.down + self.silent
    }
}

/// Text such as `2 of 3 voters see it down, 1 silent`, as a reason in logs and histories.
impl ToMessage for Votes {
    fn to_message(&self) -> Message {
        let all = self.all();
        let (down, up) = ((self.down, "down"), (self.up, "up"));
        let ((most, seen), fewer) = match self.down >= self.up {
            true => (down, up),
            false => (up, down),
        };
        let mut parts = vec![message!(
            "check-of-voters-see-it",
            "{most} of {all} voters see it {seen}",
            seen = Message::word(seen)
        )];
        let (fewer, unable, silent) = (fewer.0, self.unable, self.silent);
        parts.extend((fewer > 0).then(|| match seen {
            "down" => message!("check-up", "{count} up", count = fewer),
            _ => message!("check-down", "{count} down", count = fewer),
        }));
        parts.extend((unable > 0).then(|| {
            message!("check-unable-to-look-count", "{count} unable to look", count = unable)
        }));
        parts.extend(
            (silent > 0).then(|| message!("check-silent", "{count} silent", count = silent)),
        );
        parts.joined(", ")
    }
}

portolan_types::display_message!(Votes);

/// The group's decision on whether a target is up. Times are milliseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Verdict {
    /// Whether the target is up.
    pub up: bool,
    /// When the target last went up or down.
    pub since_ms: u64,
    /// When the target went down: the last time, and the times within an hour before that.
    pub flaps: Vec<u64>,
    /// How many seconds the target's current or last outage is known to have lasted. Set only for a short outage in
    /// which probes merely timed out. Each DNS service waits its own time before failing over in such an outage. This
    /// value is rounded down to one of those waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silent_s: Option<u32>,
}

impl Document for Verdict {}

impl Verdict {
    /// The verdict on a target that was never judged: up, because a target stays in use until it is seen to fail.
    pub fn presumed_up(at_ms: u64) -> Self {
        Self { up: true, since_ms: at_ms, flaps: Vec::new(), silent_s: None }
    }

    /// Decides whether the checked server is up or down, given the members' `votes` at the time `at_ms`. Returns the
    /// new verdict, or `None` if it does not change.
    pub fn judge(&self, at_ms: u64, votes: &Votes) -> Option<Self> {
        match self.up {
            true if votes.take_down() => Some(Self {
                up: false,
                since_ms: at_ms,
                flaps: self.flaps_with(at_ms),
                silent_s: None,
            }),
            false if votes.bring_up() => Some(Self { up: true, since_ms: at_ms, ..self.clone() }),
            _ => None,
        }
    }

    /// Whether the checked server is down only because it does not answer, and this has lasted less than `patience_s`
    /// seconds. A service that is set to wait that long does not fail over yet.
    pub fn is_excused_by(&self, patience_s: u32) -> bool {
        !self.up && self.silent_s.is_some_and(|it| it < patience_s)
    }

    /// When the target may serve its ISP lines again if it stays up. `None` while it is down. A target that was never
    /// down does not wait.
    pub fn returns_at_ms(&self, pace: &Pace) -> Option<u64> {
        let further = match (self.up, self.flaps.len()) {
            (false, _) => return None,
            (true, 0) => return Some(self.since_ms),
            (true, flaps) => (flaps - 1).saturating_sub(self.silent_s.is_some().into()),
        };
        let doubling = u32::try_from(further)
            .ok()
            .and_then(|further| 2_u64.checked_pow(further))
            .unwrap_or(u64::MAX);
        let wait = pace.stable_ms.saturating_mul(doubling).min(HOUR_MS);
        Some(self.since_ms.saturating_add(wait))
    }

    /// Returns the list of recent times at which the target went down, with `at_ms` added, for flap damping. Drops
    /// times that are an hour or more away from `at_ms` in either direction, because an earlier leader's clock may have
    /// been ahead.
    fn flaps_with(&self, at_ms: u64) -> Vec<u64> {
        let recent = |flap: &u64| flap.abs_diff(at_ms) < HOUR_MS;
        let counted = self.flaps.len().saturating_sub(self.silent_s.is_some().into());
        let mut flaps: Vec<u64> = self.flaps[..counted].iter().copied().filter(recent).collect();
        flaps.push(at_ms);
        flaps.split_off(flaps.len().saturating_sub(MAX_FLAPS))
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::TargetState::{Down, Unknown, Up};
    use super::*;

    const NOW: u64 = 1_000_000_000;
    const MINUTE_MS: u64 = 60_000;

    fn verdict(up: bool) -> Verdict {
        Verdict { up, ..Verdict::presumed_up(0) }
    }

    /// Applies the members' votes (`states`) to a target that starts as `up`, and returns whether the target is then
    /// judged up.
    fn judged(up: bool, states: &[Option<TargetState>]) -> bool {
        let votes = Votes::count(states.iter().copied());
        let new = verdict(up).judge(NOW, &votes);
        if let Some(new) = &new {
            assert_eq!((new.up, new.since_ms), (!up, NOW), "a change is a change");
        }
        new.map_or(up, |new| new.up)
    }

    #[test]
    fn a_majority_of_all_takes_a_target_down() {
        let cases: [(&[Option<TargetState>], bool); 8] = [
            (&[Some(Down)], false),
            (&[Some(Down), Some(Up)], true),
            (&[Some(Down), None], true),
            (&[Some(Down), Some(Down)], false),
            (&[Some(Down), Some(Down), Some(Up)], false),
            (&[Some(Down), None, None], true),
            (&[Some(Down), Some(Unknown), Some(Unknown)], true),
            (&[Some(Down), Some(Down), None, None, Some(Unknown)], true),
        ];
        for (states, up) in cases {
            assert_eq!(judged(true, states), up, "{states:?}");
        }
        assert!(judged(true, &[]), "of nobody nothing follows");
        assert!(!judged(false, &[]), "of nobody nothing follows");
    }

    #[test]
    fn target_comes_up_when_up_votes_outnumber_down_and_silent_ones() {
        let cases: [(&[Option<TargetState>], bool); 10] = [
            (&[Some(Up)], true),
            (&[Some(Up), Some(Up), Some(Up)], true),
            (&[Some(Up), Some(Up), Some(Down)], true),
            (&[Some(Up), Some(Up), None], true),
            (&[Some(Up), Some(Down), Some(Unknown)], false),
            (&[Some(Up), None, Some(Unknown)], false),
            (&[Some(Up), None, None], false),
            // One "up" vote is enough if all other voters report "unknown", because waiting for them would never end.
            (&[Some(Up), Some(Unknown), Some(Unknown)], true),
            (&[Some(Unknown), Some(Unknown), Some(Unknown)], false),
            (&[Some(Up), Some(Up), None, None, Some(Unknown)], false),
        ];
        for (states, up) in cases {
            assert_eq!(judged(false, states), up, "{states:?}");
        }
    }

    #[test]
    fn each_further_fall_within_an_hour_doubles_the_wait_up_to_an_hour() {
        let (down, up) = (Votes::count([Some(Down); 3]), Votes::count([Some(Up); 3]));
        let mut now = NOW;
        let mut standing = Verdict::presumed_up(now);
        assert_eq!(standing.returns_at_ms(&Pace::default()), Some(now));
        for wait_minutes in [1, 2, 4, 8, 16, 32, 60, 60, 60] {
            now += MINUTE_MS;
            standing = standing.judge(now, &down).unwrap();
            assert_eq!(standing.returns_at_ms(&Pace::default()), None, "down");
            now += MINUTE_MS;
            standing = standing.judge(now, &up).unwrap();
            let wait = standing.returns_at_ms(&Pace::default()).unwrap() - now;
            assert_eq!(wait, wait_minutes * MINUTE_MS);
        }
        now += HOUR_MS;
        standing = standing.judge(now, &down).unwrap();
        standing = standing.judge(now, &up).unwrap();
        let returns = standing.returns_at_ms(&Pace::default());
        assert_eq!(returns, Some(now + MINUTE_MS), "old falls are forgotten");
    }

    #[test]
    fn smallest_stable_ms_doubles_up_to_an_hour_and_zero_stays_zero() {
        let fallen =
            |times: usize| Verdict { flaps: vec![NOW; times], ..Verdict::presumed_up(NOW) };
        let pace = |stable_ms: u64| Pace { stable_ms, ..Pace::default() };
        let most = fallen(MAX_FLAPS).returns_at_ms(&pace(1));
        assert_eq!(most, Some(NOW + HOUR_MS));
        let stored = fallen(1_000).returns_at_ms(&pace(1));
        assert_eq!(stored, Some(NOW + HOUR_MS), "whatever stands in the store");
        assert_eq!(fallen(9).returns_at_ms(&pace(0)), Some(NOW));
    }

    #[test]
    fn flap_from_a_clock_far_ahead_is_forgotten() {
        let ahead = Verdict { flaps: vec![NOW + 24 * HOUR_MS], ..Verdict::presumed_up(0) };
        let down = ahead.judge(NOW, &Votes::count([Some(Down)])).unwrap();
        assert_eq!(down.flaps, [NOW]);
    }

    #[test]
    fn votes_display_as_a_sentence() {
        let cases: [(&[Option<TargetState>], &str); 3] = [
            (&[Some(Down), Some(Down), None], "2 of 3 voters see it down, 1 silent"),
            (
                &[Some(Up), Some(Up), Some(Down), Some(Unknown)],
                "2 of 4 voters see it up, 1 down, 1 unable to look",
            ),
            (&[Some(Up)], "1 of 1 voters see it up"),
        ];
        for (states, words) in cases {
            assert_eq!(Votes::count(states.iter().copied()).to_string(), words);
        }
    }

    #[test]
    fn verdict_round_trips_through_json() {
        let json = r#"{"up":false,"since_ms":7,"flaps":[3,7]}"#;
        let verdict: Verdict = serde_json::from_str(json).unwrap();
        assert_eq!(serde_json::to_string(&verdict).unwrap(), json);
    }

    fn state() -> impl Strategy<Value = Option<TargetState>> {
        prop_oneof![Just(Some(Up)), Just(Some(Down)), Just(Some(Unknown)), Just(None)]
    }

    proptest! {
        /// Among three or more voters, one voter alone can change a target's health verdict only if all others report
        /// "unknown", and even then only from down to up.
        #[test]
        fn single_voter_cannot_change_the_verdict(up: bool, one in state(), others in vec(state(), 2..6)) {
            prop_assume!(others.iter().any(|state| *state != Some(Unknown)));
            let agrees = if up { Some(Down) } else { Some(Up) };
            prop_assume!(!others.contains(&agrees));
            let all = [vec![one], others].concat();
            prop_assert_eq!(judged(up, &all), up, "{:?}", all);
        }

        #[test]
        fn single_voter_cannot_take_a_target_down(others in vec(state(), 2..6)) {
            prop_assume!(!others.contains(&Some(Down)));
            prop_assert!(judged(true, &[vec![Some(Down)], others].concat()));
        }

        /// A leader that is cut off, and hears from only half of the voters or fewer, must not change a health verdict.
        #[test]
        fn a_minority_changes_nothing(up: bool, heard in vec(state(), 1..6), more in 0_usize..3) {
            let silent = vec![None; heard.len() + more];
            prop_assert_eq!(judged(up, &[heard, silent].concat()), up);
        }

        /// A target that is down becomes up again even if some voters cannot probe it, or a minority of voters does not
        /// answer.
        #[test]
        fn target_returns_when_all_voters_that_can_probe_see_it_up(
            up in 1_usize..6, unable in 0_usize..6, silent in 0_usize..6,
        ) {
            prop_assume!(silent < up);
            let states = [
                vec![Some(Up); up], vec![Some(Unknown); unable], vec![None; silent],
            ].concat();
            prop_assert!(judged(false, &states));
        }

        /// Repeating the same votes never flips the verdict back and forth.
        #[test]
        fn the_same_votes_have_one_outcome(up: bool, states in vec(state(), 0..8)) {
            let once = judged(up, &states);
            prop_assert_eq!(judged(once, &states), once);
        }

        /// Changing "down" votes to "up" never turns the verdict from up to down.
        #[test]
        fn verdict_is_monotonic_in_the_votes(up: bool, states in vec(state(), 1..8)) {
            let better: Vec<_> = states.iter().map(|state| match state {
                Some(Down) => Some(Up),
                other => *other,
            }).collect();
            prop_assert!(judged(up, &better) >= judged(up, &states));
        }

        #[test]
        fn lines_never_wait_less_than_asked_nor_more_than_an_hour(
            stable_ms in 0_u64..=HOUR_MS, falls in vec(0_u64..3 * HOUR_MS, 1..60),
        ) {
            let pace = Pace { stable_ms, ..Pace::default() };
            let mut standing = Verdict::presumed_up(NOW);
            for fall in falls {
                standing = standing.judge(NOW + fall, &Votes::count([Some(Down)])).unwrap();
                standing = standing.judge(NOW + fall, &Votes::count([Some(Up)])).unwrap();
                prop_assert!(standing.flaps.len() <= MAX_FLAPS);
                let wait = standing.returns_at_ms(&pace).unwrap() - standing.since_ms;
                prop_assert!(wait >= stable_ms && wait <= HOUR_MS);
            }
        }
    }

    #[test]
    fn a_short_silence_does_not_double_the_wait() {
        let [down, up] = [TargetState::Down, TargetState::Up].map(|it| Votes::count([Some(it)]));
        let mut verdict = Verdict::presumed_up(0);
        for (silent_s, minutes) in [(Some(0), 1), (Some(6), 1), (None, 1), (Some(0), 1), (None, 2)]
        {
            verdict =
                Verdict { silent_s, ..verdict.judge(NOW, &down).unwrap() }.judge(NOW, &up).unwrap();
            assert_eq!(verdict.returns_at_ms(&Pace::default()), Some(NOW + minutes * 60_000));
        }
    }
}
