//! Turns the probes of one observer (a member that probes from inside one ISP line) into its up or down vote for that
//! line, and into a latency. Pure: times are arguments.
//!
//! A failed probe is evidence against a target only if the probing member's own uplink works. So the member votes
//! "down" only if a probe of another site succeeded *between* two consecutive failures of this target. It is not enough
//! that another target is still marked up, because targets change state one after another when an uplink breaks or
//! returns.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::probe::{ProbeFailure, Probed};
use super::state::TargetState;

/// The weight of the newest probe in the smoothed latency, as for TCP's round-trip time (RFC 6298 §2).
const GAIN: f64 = 1.0 / 8.0;
/// A latency is reported and stored again only when it has changed by at least this many milliseconds, and by at least
/// 10 %.
const LEAST_CHANGE_MS: u32 = 2;

/// The vote of one observer, a member that probes from inside an ISP line, on whether a target is reachable from that
/// line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LineVote {
    /// The observer reaches the target.
    Up,
    /// The probing member cannot reach the target, but has reached another site meanwhile. So its own uplink works.
    Down,
    /// The probing member reaches neither the target nor any other site.
    Isolated,
    /// The probing member cannot reach the target. It does not know yet whether it can reach any other site.
    #[serde(other)]
    Suspect,
}

/// Whether the probing member could reach other sites before a probe began, which shows whether its own uplink works.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Elsewhere {
    /// This member can reach another site while its health check target fails: its latest probe of at least one other
    /// site succeeded. Holds the start time of the newest such probe.
    Reached(Instant),
    /// A health check target is failing, and this member reaches no other site either. Its latest probes of all other
    /// sites have failed, or there are no other sites.
    Unreached,
}

/// Derives a member's vote on one target for its ISP line, and the target's latency, from the member's probes. The up
/// or down state itself is counted in a [`Tally`](super::Tally).
#[derive(Debug, Clone, Default)]
pub struct LineTally {
    /// When the current series of failed probes began. This is the moment when the first of them failed. If that probe
    /// exceeded its expected duration before failing, that earlier moment counts.
    failing_since: Option<Instant>,
    vote: Option<LineVote>,
    smoothed_ms: Option<f64>,
    reported_ms: Option<u32>,
}

impl LineTally {
    /// This member's vote on whether the target is reachable from its ISP line. `None` while the target's state is
    /// unknown.
    pub fn vote(&self) -> Option<LineVote> {
        self.vote
    }

    /// The smoothed duration of successful probes, ignoring small changes. `None` unless the target is up.
    pub fn latency_ms(&self) -> Option<u32> {
        self.reported_ms.filter(|_| self.vote == Some(LineVote::Up))
    }

    /// Whether the next call of `record` needs its argument `elsewhere`. That argument says whether this member reaches
    /// any site besides the target. While probes fail, it tells a dead target from a broken local network.
    pub fn needs_elsewhere(&self) -> bool {
        self.failing_since.is_some() && self.vote != Some(LineVote::Down)
    }

    /// Updates this member's vote and the target's latency with one probe result. `state` is the target's state after
    /// the probe. `ended` is when the probe finished or became overdue, whichever came first.
    pub fn record(
        &mut self,
        result: &Result<Probed, ProbeFailure>,
        ended: Instant,
        state: TargetState,
        elsewhere: Option<Elsewhere>,
    ) {
        let failing_since = match result {
            Ok(probed) => {
                self.failing_since = None;
                self.measure(probed.took);
                None
            }
            Err(ProbeFailure::Down(_) | ProbeFailure::Silent(_)) => {
                Some(*self.failing_since.get_or_insert(ended))
            }
            Err(ProbeFailure::Unable(_)) => None,
        };
        self.vote = match (state, failing_since.zip(elsewhere)) {
            (TargetState::Unknown, _) => None,
            (TargetState::Up, _) => Some(LineVote::Up),
            // Keep a "down" vote even if the probing member's own uplink breaks later: the ISP line must not return to
            // a target that was unreachable from it.
            _ if self.vote == Some(LineVote::Down) => self.vote,
            (_, Some((since, Elsewhere::Reached(at)))) if at >= since => Some(LineVote::Down),
            (_, Some((_, Elsewhere::Unreached))) => Some(LineVote::Isolated),
            (_, None) if self.vote == Some(LineVote::Isolated) => self.vote,
            _ => Some(LineVote::Suspect),
        };
        if state == TargetState::Down && result.is_err() {
            // Forget the latency of a target that is down, because it may return over another network path.
            (self.smoothed_ms, self.reported_ms) = (None, None);
        }
    }

    fn measure(&mut self, took: Duration) {
        let took_ms = took.as_secs_f64() * 1_000.0;
        let smoothed_ms = self.smoothed_ms.map_or(took_ms, |before| {
            // Cap the latency sample: one lost packet costs a second, which must not look like a longer network path.
            let took_ms = took_ms.min(2.0 * before + f64::from(LEAST_CHANGE_MS));
            before + GAIN * (took_ms - before)
        });
        self.smoothed_ms = Some(smoothed_ms);
        let rounded_ms = Some(smoothed_ms.round() as u32);
        if latency_differs(self.reported_ms, rounded_ms) {
            self.reported_ms = rounded_ms;
        }
    }
}

/// Whether a latency has changed enough to be reported again.
pub fn latency_differs(before_ms: Option<u32>, now_ms: Option<u32>) -> bool {
    match before_ms.zip(now_ms) {
        Some((before, now)) => before.abs_diff(now) >= LEAST_CHANGE_MS.max(before / 10),
        None => before_ms != now_ms,
    }
}

#[cfg(test)]
mod tests {
    use portolan_types::Message;
    use std::ops::Range;

    use proptest::prelude::*;

    use super::*;
    use crate::{Pace, ProbeOutcome, Tally};

    fn took(ms: u64) -> Result<Probed, ProbeFailure> {
        let took = Duration::from_millis(ms);
        Ok(Probed::after(took))
    }

    /// Simulates a minute of probing two targets, and returns the votes on the first. `cuts` says when each target is
    /// unreachable, in milliseconds; probes then fail after `fails_ms`.
    fn votes(cuts: [Range<u64>; 2], fails_ms: u64, mut random: u64) -> Vec<LineVote> {
        let (pace, zero) = (Pace::default(), Instant::now());
        let at = |ms: u64| zero + Duration::from_millis(ms);
        let mut tallies = [0, 1].map(|_| (Tally::new(0), LineTally::default()));
        let mut reached = [Elsewhere::Unreached; 2];
        // For each target: when its probe next begins or ends, and the probe that is running, if any.
        let mut next = [(0, None), (random % 1_000, None)];
        let mut votes = Vec::new();
        loop {
            let which = usize::from(next[1].0 < next[0].0);
            let (now, (tally, line)) = (next[which].0, &mut tallies[which]);
            if now > 60_000 {
                votes.dedup();
                return votes;
            }
            let Some((began, elsewhere)) = next[which].1 else {
                let takes = [20, fails_ms][usize::from(cuts[which].contains(&now))];
                let elsewhere = line.needs_elsewhere().then_some(reached[1 - which]);
                next[which] = (now + takes, Some((now, elsewhere)));
                continue;
            };
            let (result, seen) = match cuts[which].contains(&began) {
                true => (Err(ProbeFailure::Down(Message::default())), Elsewhere::Unreached),
                false => (took(20), Elsewhere::Reached(at(began))),
            };
            reached[which] = seen;
            tally.record(now, ProbeOutcome::from(&result), &pace);
            line.record(&result, at(now), tally.state(), elsewhere);
            votes.extend(line.vote().filter(|_| which == 0));
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            next[which] = (tally.due_ms(&pace, random >> 32), None);
        }
    }

    proptest! {
        #[test]
        fn an_uplink_that_breaks_and_returns_never_votes_down(
            from in 0_u64..9_000, lasts in 0_u64..20_000, fails_ms in 1_u64..1_500, random: u64,
        ) {
            let votes = votes([from..from + lasts, from..from + lasts], fails_ms, random);
            prop_assert!(!votes.contains(&LineVote::Down), "{votes:?}");
            prop_assert!(lasts < 10_000 || votes.contains(&LineVote::Isolated), "{votes:?}");
            prop_assert_eq!(votes.last(), Some(&LineVote::Up));
        }

        #[test]
        fn a_target_that_alone_is_cut_off_is_down_even_if_the_uplink_breaks_later(
            from in 2_000_u64..9_000, fails_ms in 1_u64..1_500, random: u64,
        ) {
            let mut votes = votes([from..40_000, 20_000..30_000], fails_ms, random);
            votes.retain(|vote| *vote != LineVote::Suspect);
            prop_assert_eq!(votes, [LineVote::Up, LineVote::Down, LineVote::Up]);
        }
    }

    #[test]
    fn the_latency_follows_a_longer_path_but_neither_jitter_nor_a_lost_packet() {
        let mut tally = LineTally::default();
        let mut reported = |probes: &[u64]| {
            let after = probes.iter().map(|ms| {
                tally.record(&took(*ms), Instant::now(), TargetState::Up, None);
                tally.latency_ms().unwrap()
            });
            let mut reported: Vec<u32> = after.collect();
            reported.dedup();
            reported
        };
        assert_eq!(reported(&[40, 35, 45, 38, 47, 33].repeat(9)), [40]);
        assert!(reported(&[1_040])[0] < 47);
        assert!(reported(&[200; 40]).last() > Some(&180));
    }
}
