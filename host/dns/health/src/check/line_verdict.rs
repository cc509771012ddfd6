//! Decides whether a target is up for one ISP line, from the votes of the line's observers: the members that probe from
//! inside that line. Pure: the time is an argument.
//!
//! Each observer votes "up" or "down" on the target. The answer with more votes wins, if it reaches the required
//! number. Observers that do not answer, or reach no site, abstain. Without a winner, the ISP line uses the Raft
//! voters' verdict on the target.

use portolan_types::{Message, ToMessage, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::line_tally::LineVote;
use super::verdict::{Verdict, Votes};

/// The votes on one target's health from the members that probe from inside one ISP line.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LineVotes {
    /// One entry for each member that probes from inside the ISP line and answers; `None` for a member that has no vote
    /// yet.
    pub votes: Vec<Option<LineVote>>,
    /// The target's latencies, as measured by the members that probe from inside the ISP line.
    pub latencies_ms: Vec<u32>,
}

impl LineVotes {
    fn count(&self, vote: LineVote) -> usize {
        self.votes.iter().filter(|it| **it == Some(vote)).count()
    }

    /// Whether the health check target is up, by a majority of the members that probe from inside the ISP line. `None`
    /// on a tie, or if the majority has fewer than `needed` votes.
    fn decision(&self, needed: usize) -> Option<bool> {
        let (up, down) = (self.count(LineVote::Up), self.count(LineVote::Down));
        (up != down && up.max(down) >= needed).then_some(up > down)
    }
}

/// Text such as `2 of 3 observers reach it`.
impl ToMessage for LineVotes {
    fn to_message(&self) -> Message {
        let (up, all) = (self.count(LineVote::Up), self.votes.len());
        message!("check-of-observers-reach-it", "{up} of {all} observers reach it")
    }
}

portolan_types::display_message!(LineVotes);

/// The median of some latencies. For an even number, the lower of the two middle values.
pub fn median_ms(mut latencies_ms: Vec<u32>) -> Option<u32> {
    latencies_ms.sort_unstable();
    let middle = latencies_ms.len().checked_sub(1)? / 2;
    Some(latencies_ms[middle])
}

/// Says which members decide whether a site is healthy for one ISP line, and why. It is either the members that probe
/// from inside that line (its observers), or the Raft voters.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum LineBasis {
    /// The voting members decide the site's health, because too few members that probe from inside the ISP line have a
    /// result.
    Voters,
    /// The members that probe from inside the ISP line decide the site's health.
    Observers,
    /// The voting members decide the site's health, because the members that probe from inside the ISP line disagree.
    Disputed,
    /// The members that probe from inside the ISP line reach no site at all, so their own network may be broken. The
    /// Raft voters' probes decide the site's health instead.
    Isolated,
}

/// The health and latency of one target, as seen from one ISP line.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LineVerdict {
    /// Who decides the target's health: the members that probe from inside the ISP line, or the Raft voters.
    pub basis: LineBasis,
    /// The last up or down decision by the members that probe from inside the ISP line. It stays stored while the Raft
    /// voters decide instead. That way, earlier outages still lengthen the wait before traffic returns to the site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    verdict: Option<Verdict>,
    /// The median of the smoothed latencies measured by the members that probe from inside the ISP line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latency_ms: Option<u32>,
}

impl LineVerdict {
    /// Whether the target is up or down, as decided by the members that probe it from inside the ISP line. `None` while
    /// the Raft voters decide for this line instead.
    pub fn in_force(&self) -> Option<&Verdict> {
        let decides = self.basis == LineBasis::Observers;
        self.verdict.as_ref().filter(|_| decides)
    }

    /// Decides whether a health check target is up for one ISP line. `votes` come from the members that probe from
    /// inside that line, at `at_ms`. At least `needed` of them must agree. `voters` is the Raft voters' verdict on the
    /// target. Returns `None` if there is nothing to store.
    pub fn judge(
        before: Option<&Self>,
        votes: &LineVotes,
        needed: usize,
        voters: Option<&Verdict>,
        at_ms: u64,
    ) -> Option<Self> {
        let last = before.and_then(|before| before.verdict.as_ref());
        let has = |vote| votes.count(vote) > 0;
        let (basis, verdict) = match votes.decision(needed) {
            Some(is_up) => {
                // The target has two health verdicts: one for this ISP line, and a general one from the Raft voters.
                // Start from the newer one. That way, even a failure that only the voters saw delays the return of this
                // line's clients to the recovered site.
                let newest = || last.into_iter().chain(voters).max_by_key(|it| it.since_ms);
                let standing = before.and_then(Self::in_force).or_else(newest);
                let standing = standing.map_or_else(|| Verdict::presumed_up(at_ms), Clone::clone);
                let decision =
                    Votes { up: is_up.into(), down: (!is_up).into(), ..Votes::default() };
                let verdict = standing.judge(at_ms, &decision).unwrap_or(standing);
                (LineBasis::Observers, Some(verdict))
            }
            None => {
                let basis = match (has(LineVote::Up), has(LineVote::Down)) {
                    (true, true) => LineBasis::Disputed,
                    (false, false) if has(LineVote::Isolated) => LineBasis::Isolated,
                    _ => LineBasis::Voters,
                };
                (basis, last.cloned())
            }
        };
        let latency_ms = median_ms(votes.latencies_ms.clone());
        let is_empty = basis == LineBasis::Voters && verdict.is_none() && latency_ms.is_none();
        (!is_empty && !votes.votes.is_empty()).then_some(Self { basis, verdict, latency_ms })
    }

    /// Whether this verdict (a site is up or down for one ISP line) may be kept for a while. It matters when the probes
    /// from inside that line are inconclusive. Keeping it prevents a needless failover after a lost answer, a restart
    /// or a change of leader. An "up" verdict is dropped if a probe from inside the line fails. It is also dropped if
    /// the Raft voters have judged the site down since `recent_ms`.
    pub fn may_linger(
        &self,
        votes: &LineVotes,
        needed: usize,
        voters: Option<&Verdict>,
        recent_ms: u64,
    ) -> bool {
        let Some(verdict) = self.in_force() else {
            return votes.votes.is_empty();
        };
        let is_doubted = votes.votes.iter().flatten().any(|it| *it != LineVote::Up)
            || voters.is_some_and(|it| !it.up && it.since_ms >= recent_ms);
        votes.decision(needed).is_none() && !(verdict.up && is_doubted)
    }
}

#[cfg(test)]
mod tests {
    use LineVote::{Down, Isolated, Suspect, Up};

    use super::*;
    use crate::Pace;

    fn of(votes: &[LineVote]) -> LineVotes {
        LineVotes { votes: votes.iter().copied().map(Some).collect(), latencies_ms: vec![30] }
    }

    fn fallen(at_ms: u64) -> Verdict {
        let down = Votes::count([Some(crate::TargetState::Down)]);
        Verdict::presumed_up(0).judge(at_ms, &down).unwrap()
    }

    #[test]
    fn observers_decide_if_enough_of_them_outnumber_the_others() {
        let cases: [(&[LineVote], usize, LineBasis, Option<bool>); 9] = [
            (&[Down], 1, LineBasis::Observers, Some(false)),
            (&[Down], 2, LineBasis::Voters, None),
            (&[Down, Down, Up], 2, LineBasis::Observers, Some(false)),
            (&[Down, Up, Up], 1, LineBasis::Observers, Some(true)),
            (&[Down, Up], 1, LineBasis::Disputed, None),
            (&[Isolated], 1, LineBasis::Isolated, None),
            (&[Isolated, Isolated, Up], 1, LineBasis::Observers, Some(true)),
            (&[Isolated, Down], 1, LineBasis::Observers, Some(false)),
            (&[Suspect], 1, LineBasis::Voters, None),
        ];
        for (votes, needed, basis, is_up) in cases {
            let judged = LineVerdict::judge(None, &of(votes), needed, None, 7).unwrap();
            let found = (judged.basis, judged.in_force().map(|it| it.up));
            assert_eq!(found, (basis, is_up), "{votes:?} of {needed}");
            let again = LineVerdict::judge(Some(&judged), &of(votes), needed, None, 9);
            assert_eq!(again, Some(judged.clone()), "the same votes write nothing");
            assert_eq!(LineVerdict::judge(Some(&judged), &of(&[]), needed, None, 9), None);
        }
    }

    #[test]
    fn line_waits_before_returning_to_a_site_that_the_voters_saw_down() {
        let voters = fallen(2_000);
        let up = LineVerdict::judge(None, &of(&[Up]), 1, None, 1_000);
        let dead = LineVerdict::judge(up.as_ref(), &of(&[Isolated]), 1, Some(&voters), 2_000);
        let back = LineVerdict::judge(dead.as_ref(), &of(&[Up]), 1, Some(&voters), 3_000).unwrap();
        let returns = back.in_force().unwrap().returns_at_ms(&Pace::default());
        assert_eq!(returns, Some(63_000));
    }

    #[test]
    fn a_verdict_lingers_unless_it_hides_a_new_failure() {
        let lingers = |was: LineVote, votes: &[LineVote], voters: Option<Verdict>| {
            let before = LineVerdict::judge(None, &of(&[was]), 1, None, 0).unwrap();
            before.may_linger(&of(votes), 1, voters.as_ref(), 500)
        };
        assert!(lingers(Down, &[], None) && lingers(Down, &[Up, Down], None));
        assert!(!lingers(Down, &[Up], None));
        assert!(lingers(Up, &[], None) && lingers(Up, &[], Some(fallen(100))));
        assert!(!lingers(Up, &[], Some(fallen(900))) && !lingers(Up, &[Suspect], None));
    }
}
