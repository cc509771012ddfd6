//! Decides from the votes of all Raft voters which health check targets are up.

use std::collections::BTreeMap;

use portolan_consensus::documents::encode;
use portolan_health::{TargetState, Verdict, Votes};
use portolan_lines::targets::{Target, TargetId};
use portolan_steering_store::{EventKind, SteeringSnapshot, keys};
use portolan_types::{Joined as _, Message, Revision, message};

use crate::monitor::evaluator::Writes;
use crate::monitor::observations::{MemberView, Observations, TargetObservation};
use crate::monitor::reports::MemberReports;

/// An event about a health check target lists at most this many of the sites and services that use it. The limit is
/// needed because thousands of services can share a target, and all events are stored as one value.
pub(super) const NAMED_PURPOSES: usize = 20;

/// Computes the store writes that update each health check target's up/down verdict from the members' reports. The
/// writes also delete the verdicts of targets that are no longer checked.
pub(crate) fn changed_verdicts(
    snapshot: &SteeringSnapshot,
    targets: &BTreeMap<TargetId, (Target, Vec<Message>)>,
    observations: &MemberReports,
    at_ms: u64,
) -> Writes {
    let mut writes = Writes::default();
    for (id, (target, purposes)) in targets {
        let stored = snapshot.verdicts.get(&id.0);
        // A voter that answers but does not mention the target has not probed it yet.
        let state =
            |all: &Observations| all.get(id).map_or(TargetState::Unknown, |seen| seen.state);
        let votes = Votes::count(observations.voters().map(|it| it.observations().map(state)));
        let before = stored.map(|it| &it.document);
        let turned = next_verdict(before, at_ms, &votes);
        let Some(after) = with_silence(before, turned, || silence(id, observations)) else {
            if let Some(stored) = stored.filter(|it| is_unfounded(&it.document, &votes)) {
                let key = keys::verdict(&id.0);
                writes.documents.push((key, stored.modified, None));
            }
            continue;
        };
        if let Some(event) = event(before, &after, target, purposes, &votes, id, observations) {
            writes.events.push(event);
        }
        let revision = stored.map_or(Revision::ZERO, |stored| stored.modified);
        let key = keys::verdict(&id.0);
        writes.documents.push((key, revision, Some(encode(&after))));
    }
    let gone = snapshot.verdicts.iter();
    for (id, stored) in gone.filter(|(id, _)| !targets.contains_key(&TargetId((*id).clone()))) {
        let key = keys::verdict(id);
        writes.documents.push((key, stored.modified, None));
    }
    writes
}

/// For how many seconds a majority of the voters has had no answer from a health check target. Some services tolerate a
/// short time without answers. [`u32::MAX`] means that even they must fail over at once.
fn silence(id: &TargetId, reports: &MemberReports) -> u32 {
    let mut all = Vec::from_iter(reports.voters().map(|voter| {
        let down = voter
            .observations()
            .and_then(|it| it.get(id))
            .filter(|it| it.state == TargetState::Down);
        down.map_or(0, |it| it.silent_s.unwrap_or(u32::MAX))
    }));
    all.sort_unstable();
    all.iter().rev().nth(all.len() / 2).copied().unwrap_or(0)
}

/// Records in a "down" verdict how many seconds its health check target has not answered. Returns `None` if the stored
/// verdict does not change.
fn with_silence(
    before: Option<&Verdict>,
    turned: Option<Verdict>,
    seconds: impl Fn() -> u32,
) -> Option<Verdict> {
    let noted =
        |it: Verdict| Verdict { silent_s: Some(seconds()).filter(|it| *it < u32::MAX), ..it };
    match (before, turned) {
        (Some(_), Some(down)) if !down.up => Some(noted(down)),
        (Some(down), None) if !down.up && down.is_excused_by(seconds()) => {
            Some(noted(down.clone()))
        }
        (_, turned) => turned,
    }
}

/// Returns the new verdict if the votes change it. A target without a verdict gets one, up or down, only when there are
/// enough votes.
fn next_verdict(before: Option<&Verdict>, at_ms: u64, votes: &Votes) -> Option<Verdict> {
    match before {
        Some(before) => before.judge(at_ms, votes),
        None => {
            let presumed = Verdict::presumed_up(at_ms);
            let down = Verdict { up: false, ..presumed.clone() };
            presumed.judge(at_ms, votes).or(down.judge(at_ms, votes))
        }
    }
}

/// Whether a health check target is stored as "up", although every voting member that can probe it sees it down. This
/// happens when the other members cannot probe it, so "down" gets too few votes. The caller deletes the stale "up", so
/// that a dead site does not count as up forever.
fn is_unfounded(verdict: &Verdict, votes: &Votes) -> bool {
    verdict.up && votes.up == 0 && votes.down > 0 && votes.unable > 0
}

/// The event for a new up/down verdict on a health check target. None if a target is found up for the first time.
fn event(
    before: Option<&Verdict>,
    after: &Verdict,
    target: &Target,
    purposes: &[Message],
    votes: &Votes,
    id: &TargetId,
    observations: &MemberReports,
) -> Option<(EventKind, Message)> {
    let what = purposes.first_few(NAMED_PURPOSES, ", ");
    match (before, after.up) {
        (None, true) => None,
        (Some(before), up) if before.up == up => None,
        (_, true) => Some((
            EventKind::Up,
            message!("dns-up-again-what-target", "{what}: up again ({target}; {votes})"),
        )),
        (_, false) => {
            let down = |seen: &&TargetObservation| seen.state == TargetState::Down;
            let seen = observations
                .voters()
                .filter_map(MemberView::observations)
                .filter_map(|it| it.get(id));
            let reason = seen.filter(down).map(|seen| seen.reason.clone()).next();
            let reason = reason.unwrap_or_else(|| message!("dns-no-answer", "no answer"));
            let text = message!("dns-down", "{what}: down ({target}: {reason}; {votes})");
            Some((EventKind::Down, text))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_that_too_few_can_check_does_not_stay_up_when_it_dies() {
        use TargetState::{Down, Unknown, Up};
        let verdict = Verdict::presumed_up(0);
        let lapses =
            |states: [TargetState; 3]| is_unfounded(&verdict, &Votes::count(states.map(Some)));
        assert!(lapses([Down, Unknown, Unknown]));
        assert!(!lapses([Down, Up, Unknown]));
        assert!(!lapses([Unknown; 3]), "all voters have just started");
    }
}
