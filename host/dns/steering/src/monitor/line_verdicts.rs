//! Decides which health check targets are reachable from each ISP line, and how fast, from the results of the members
//! on that line.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use portolan_consensus::documents::encode;
use portolan_dns::LineCode;
use portolan_health::{LineBasis, LineVerdict, LineVotes, TargetState, Verdict, latency_differs};
use portolan_lines::LineVerdicts;
use portolan_lines::targets::{Target, TargetId};
use portolan_steering_store::{EventKind, SteeringSnapshot, keys};
use portolan_types::{Joined as _, Message, Revision, message};

use crate::monitor::evaluator::Writes;
use crate::monitor::observations::Observations;
use crate::monitor::reports::Observers;

/// The time allowed for restarting a member that runs health checks from inside an ISP line. If too few of these
/// members report, the line keeps its last results. It keeps them for this long, plus the time that new checks take.
pub(crate) const RESTART_MS: u64 = 5_000;
/// The minimum interval between two store writes that update only measured latencies and no health verdict. Each such
/// write covers only the `LATENCIES_AT_ONCE` health check targets that have waited longest.
const LATENCY_INTERVAL_MS: u64 = 10_000;
const LATENCIES_AT_ONCE: usize = 200;

/// The state that the leader keeps between its decisions on which targets are up for each ISP line. A new leader starts
/// with an empty state.
#[derive(Default)]
pub(crate) struct LineJudge {
    /// For each health check target and ISP line: since when too few members on that line have reported on the target.
    /// An entry exists only while the target's last up or down state is still kept.
    lingering: HashMap<(TargetId, LineCode), u64>,
    /// When the up or down verdicts of health checks were last stored for a mere change in latency.
    latencies_stored_ms: Option<u64>,
    /// The earliest time at which a target's health verdict on an ISP line can change without new check results.
    again_ms: Option<u64>,
}

/// The inputs for deciding whether one health check target is up on each ISP line.
struct Case<'a> {
    id: &'a TargetId,
    target: &'a Target,
    purposes: &'a [Message],
    voters: Option<&'a Verdict>,
    needed: usize,
    now_ms: u64,
}

impl LineJudge {
    /// Whether the health verdicts of ISP lines must be recomputed because a timer has expired, even without new check
    /// results. One such timer is the grace period for members that stopped reporting.
    pub(crate) fn is_due(&self, now_ms: u64) -> bool {
        self.again_ms.is_some_and(|at_ms| at_ms <= now_ms)
    }

    /// Computes the store writes that update each health check target's up/down verdict for each ISP line. A verdict
    /// needs the agreement of `needed` members on that line. The writes also delete the verdicts of targets that are no
    /// longer checked.
    pub(crate) fn changes(
        &mut self,
        snapshot: &SteeringSnapshot,
        targets: &BTreeMap<TargetId, (Target, Vec<Message>)>,
        observers: &Observers<'_>,
        needed: usize,
        now_ms: u64,
    ) -> Writes {
        let (mut writes, mut latencies) = (Writes::default(), Vec::new());
        self.again_ms = None;
        if observers.is_empty() && snapshot.line_verdicts.is_empty() {
            return writes;
        }
        self.lingering.retain(|(id, _), _| targets.contains_key(id));
        let nothing = LineVerdicts::default();
        for (id, (target, purposes)) in targets {
            let case = Case { id, target, purposes, voters: snapshot.verdict(id), needed, now_ms };
            let stored = snapshot.line_verdicts.get(&id.0);
            let before = stored.map_or(&nothing, |it| &it.document);
            let after = self.judge(&case, before, observers, &mut writes);
            let list = match change(before, &after) {
                VerdictDifference::Verdict => &mut writes.documents,
                VerdictDifference::Latency => &mut latencies,
                VerdictDifference::None => continue,
            };
            let revision = stored.map_or(Revision::ZERO, |it| it.modified);
            let value = (!after.lines.is_empty()).then(|| encode(&after));
            list.push((keys::line_verdicts(&id.0), revision, value));
        }
        if !latencies.is_empty() {
            let rested = |at_ms: u64| at_ms.abs_diff(now_ms) >= LATENCY_INTERVAL_MS;
            if self.latencies_stored_ms.is_none_or(rested) {
                self.latencies_stored_ms = Some(now_ms);
                latencies.sort_by_key(|(_, revision, _)| *revision);
                latencies.truncate(LATENCIES_AT_ONCE);
                writes.documents.append(&mut latencies);
            }
            self.decide_again_at(self.latencies_stored_ms.unwrap_or(0) + LATENCY_INTERVAL_MS);
        }
        for (id, stored) in &snapshot.line_verdicts {
            if !targets.contains_key(&TargetId(id.clone())) {
                let key = keys::line_verdicts(id);
                writes.documents.push((key, stored.modified, None));
            }
        }
        writes
    }

    fn judge(
        &mut self,
        case: &Case<'_>,
        before: &LineVerdicts,
        observers: &Observers<'_>,
        writes: &mut Writes,
    ) -> LineVerdicts {
        let lines = before.lines.keys().chain(observers.keys().copied());
        let mut after = LineVerdicts::default();
        for line in BTreeSet::from_iter(lines) {
            let seen = observers.get(line).map_or(&[][..], Vec::as_slice);
            let (before, votes) = (before.lines.get(line), case.votes(seen));
            let judged = match self.lingers(case, line, before, &votes) {
                true => before.cloned(),
                false => LineVerdict::judge(before, &votes, case.needed, case.voters, case.now_ms),
            };
            let event = case.event(line, before, judged.as_ref(), seen);
            writes.events.extend(event);
            after.lines.extend(judged.map(|it| (line.clone(), it)));
        }
        after
    }

    fn lingers(
        &mut self,
        case: &Case<'_>,
        line: &LineCode,
        before: Option<&LineVerdict>,
        votes: &LineVotes,
    ) -> bool {
        let key = (case.id.clone(), line.clone());
        let grace_ms = RESTART_MS + case.target.first_verdict_ms();
        let recent_ms = case.now_ms.saturating_sub(grace_ms);
        if !before.is_some_and(|it| it.may_linger(votes, case.needed, case.voters, recent_ms)) {
            self.lingering.remove(&key);
            return false;
        }
        let until_ms = *self.lingering.entry(key).or_insert(case.now_ms) + grace_ms;
        self.decide_again_at(until_ms);
        case.now_ms < until_ms
    }

    fn decide_again_at(&mut self, at_ms: u64) {
        self.again_ms = Some(self.again_ms.map_or(at_ms, |it| it.min(at_ms)));
    }
}

/// The next time after `now_ms` at which an ISP line may fail back to a recovered site. The site's health check target
/// must first stay up on that line for long enough.
pub(crate) fn next_return_ms(
    snapshot: &SteeringSnapshot,
    targets: &BTreeMap<TargetId, (Target, Vec<Message>)>,
    now_ms: u64,
) -> u64 {
    let observed =
        targets.iter().filter_map(|(id, it)| Some((snapshot.observed(id)?, it.0.pace())));
    let returns = observed.flat_map(|(observed, pace)| {
        let verdicts = observed.lines.values().filter_map(LineVerdict::in_force);
        verdicts.filter_map(move |verdict| verdict.returns_at_ms(&pace))
    });
    returns.filter(|at_ms| *at_ms > now_ms).min().unwrap_or(u64::MAX)
}

enum VerdictDifference {
    None,
    Latency,
    Verdict,
}

fn change(before: &LineVerdicts, after: &LineVerdicts) -> VerdictDifference {
    let mut pairs = before.lines.values().zip(after.lines.values());
    let is_judged_alike = |(before, after): (&LineVerdict, &LineVerdict)| {
        (before.basis, before.in_force()) == (after.basis, after.in_force())
    };
    if !before.lines.keys().eq(after.lines.keys()) || !pairs.clone().all(is_judged_alike) {
        VerdictDifference::Verdict
    } else if pairs.any(|(before, after)| latency_differs(before.latency_ms, after.latency_ms)) {
        VerdictDifference::Latency
    } else {
        VerdictDifference::None
    }
}

impl Case<'_> {
    fn votes(&self, observers: &[&Observations]) -> LineVotes {
        let seen = observers.iter().map(|all| all.get(self.id));
        LineVotes {
            votes: seen.clone().map(|it| it?.vote).collect(),
            latencies_ms: seen.filter_map(|it| it?.latency_ms).collect(),
        }
    }

    /// Builds the log event for a change in a target's health as seen from one ISP line. `None` while the Raft voters
    /// see the target as down, because that outage has an event of its own.
    fn event(
        &self,
        line: &LineCode,
        before: Option<&LineVerdict>,
        after: Option<&LineVerdict>,
        observers: &[&Observations],
    ) -> Option<(EventKind, Message)> {
        let found = |it: Option<&LineVerdict>| {
            let basis = it.map_or(LineBasis::Voters, |it| it.basis);
            let is_down = it.and_then(LineVerdict::in_force).is_some_and(|it| !it.up);
            (basis, is_down)
        };
        let (before, after) = (found(before), found(after));
        if before == after || self.voters.is_some_and(|voters| !voters.up) {
            return None;
        }
        let (kind, what, decides) = match (before, after) {
            (_, (_, true)) => (EventKind::Down, Message::word("down"), Message::default()),
            (_, (LineBasis::Isolated, _)) => (
                EventKind::Down,
                Message::word("unreachable"),
                message!(
                    "dns-reach-no-other-site-either",
                    "; they reach no other site either, so the voters decide"
                ),
            ),
            ((_, true) | (LineBasis::Isolated, _), (LineBasis::Observers, _)) => {
                (EventKind::Up, message!("dns-up-again", "up again"), Message::default())
            }
            ((_, true), _) => (
                EventKind::Up,
                message!("dns-counts-up-again", "counts as up again"),
                message!(
                    "dns-too-few-agree-voters-decide",
                    "; too few agree, so the voters decide"
                ),
            ),
            _ => return None,
        };
        let seen = observers.iter().filter_map(|all| all.get(self.id));
        let mut failures = seen.filter(|it| it.state == TargetState::Down && !it.reason.is_empty());
        let reason = failures.next().map(|it| message!(": {reason}", reason = it.reason));
        let (purposes, target) =
            (self.purposes.first_few(super::verdicts::NAMED_PURPOSES, ", "), self.target);
        let (reason, votes) = (reason.unwrap_or_default(), self.votes(observers));
        let text =
            message!("dns-on", "{purposes}: {what} on {line} ({target}{reason}; {votes}{decides})");
        Some((kind, text))
    }
}
