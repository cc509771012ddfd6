//! Decides which time a member uses, from its own clock and those of the other voters. Does no I/O. All readings are in
//! milliseconds ahead of the time that the member currently uses.

use std::time::Duration;

use portolan_store::MemberId;

/// Clocks agree if they differ by no more than this.
pub(super) const TOLERANCE_MS: u64 = 5_000;
/// How long a jump of the system clocks must last before a member adopts the new time. This wait applies only if no
/// other member has adopted it yet.
const STEP_LASTS: Duration = Duration::from_secs(60);

/// The two times that another voter reports: its raw system clock, and that clock corrected to agree with the majority
/// of voters.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reading {
    pub(super) id: MemberId,
    pub(super) system_ms: i64,
    /// The voter's time after correcting it to agree with most voters' clocks. `None` if the voter has never agreed
    /// with such a majority.
    pub(super) confirmed_ms: Option<i64>,
}

/// A member's readings of its own system clock and the other voters' clocks.
pub(super) struct Comparison {
    pub(super) own_ms: i64,
    pub(super) is_voter: bool,
    pub(super) voters: usize,
    pub(super) others: Vec<Reading>,
}

pub(super) fn agree(one: i64, other: i64) -> bool {
    one.abs_diff(other) <= TOLERANCE_MS
}

impl Comparison {
    /// The reading of a system clock that agrees with those of most voters, if there is one. The member's own is
    /// preferred, because it is read without network delay.
    pub(super) fn majority_ms(&self) -> Option<i64> {
        let others = || self.others.iter().map(|it| it.system_ms);
        let votes = |time| {
            others()
                .chain(self.is_voter.then_some(self.own_ms))
                .filter(|it| agree(*it, time))
                .count()
        };
        [self.own_ms].into_iter().chain(others()).find(|time| 2 * votes(*time) > self.voters)
    }
}

/// The state that a member keeps between comparisons of its clock with the voters' clocks.
#[derive(Default)]
pub(super) struct Timekeeper {
    /// Whether the member's time has agreed with a majority since its start.
    pub(super) is_confirmed: bool,
    /// A clock jump that this member has seen but not yet applied to its own time. Holds its size in milliseconds, and
    /// the member's uptime when it was first seen.
    step: Option<(i64, Duration)>,
}

impl Timekeeper {
    /// Compares this member's clock with the clocks of the Raft voters, and returns the correction, in milliseconds, to
    /// add to the time that this member currently uses.
    pub(super) fn decide(&mut self, clocks: &Comparison, uptime: Duration) -> i64 {
        let mut confirmed = clocks.others.iter().filter_map(|it| it.confirmed_ms);
        let (majority, step) = (clocks.majority_ms(), self.step.take());
        if !self.is_confirmed
            && let Some(time) = confirmed.next().or(majority)
        {
            self.is_confirmed = true;
            return if agree(time, clocks.own_ms) { clocks.own_ms } else { time };
        }
        let target = majority.unwrap_or(clocks.own_ms);
        if agree(target, 0) || majority.is_some() && confirmed.any(|it| agree(it, target)) {
            return target;
        }
        if majority.is_none() && self.is_confirmed {
            return 0;
        }
        let since = step.filter(|(seen, _)| agree(*seen, target)).map_or(uptime, |it| it.1);
        if uptime - since >= STEP_LASTS {
            return target;
        }
        self.step = Some((target, since));
        0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400_000;

    /// Returns a member's clock correction in milliseconds: at once, and after a minute. `others` has one pair of times
    /// for each other voter. The first is that voter's system clock. The second is its time as confirmed by a majority,
    /// if any.
    fn shifts(
        is_confirmed: bool,
        voters: usize,
        own_ms: i64,
        others: &[(i64, Option<i64>)],
    ) -> [i64; 2] {
        let others = others
            .iter()
            .map(|&(system_ms, confirmed_ms)| Reading { id: 2, system_ms, confirmed_ms })
            .collect();
        let (clocks, mut keeper) = (
            Comparison { own_ms, is_voter: true, voters, others },
            Timekeeper { is_confirmed, step: None },
        );
        match keeper.decide(&clocks, Duration::ZERO) {
            0 => [0, keeper.decide(&clocks, STEP_LASTS)],
            shift => [shift, 0],
        }
    }

    #[test]
    fn a_clock_jump_of_a_minority_shifts_no_member() {
        let right = (0, Some(0));
        assert_eq!(shifts(true, 3, DAY, &[right, right]), [0, 0]);
        assert_eq!(shifts(true, 3, 0, &[(DAY, Some(0)), right]), [0, 0]);
        assert_eq!(shifts(true, 2, -DAY, &[right]), [0, 0]);
        assert_eq!(shifts(true, 3, DAY, &[]), [0, 0], "it is cut off");
    }

    #[test]
    fn a_clock_jump_of_a_majority_is_followed_if_it_lasts() {
        assert_eq!(shifts(true, 1, DAY, &[]), [0, DAY]);
        assert_eq!(shifts(true, 3, 0, &[(DAY, Some(0)), (DAY, Some(0))]), [0, DAY]);
        assert_eq!(shifts(true, 1, 900, &[]), [900, 0], "a small correction");
    }

    #[test]
    fn a_member_that_starts_or_wakes_up_takes_the_time_of_the_others_at_once() {
        assert_eq!(shifts(false, 2, 0, &[(-DAY, Some(-DAY))]), [-DAY, 0]);
        assert_eq!(shifts(false, 3, 0, &[(-DAY, None), (-DAY, None)]), [-DAY, 0]);
        assert_eq!(shifts(true, 3, DAY, &[(DAY, Some(DAY))]), [DAY, 0]);
        assert_eq!(shifts(false, 2, 0, &[(DAY, None)]), [0, 0], "nothing says who is right");
        assert_eq!(
            shifts(false, 3, DAY, &[]),
            [0, DAY],
            "its clock is set while TLS keeps it from the others"
        );
    }
}
