//! Delays DNS failovers that would cost more than the outage. Each DNS name has a "patience": how long it waits for a
//! server that does not answer. The patience depends on the name's TTL. Does no I/O.
//!
//! * A target that stops answering is voted down only after one of the names that depend on it has run out of patience.
//! * A member that reaches no server at all may have lost its own link, so its votes wait for the longest patience.
//! * A line is not moved while a pending change of a health verdict would lead to a different move.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use portolan_health::{LineVote, TargetState, Votes};
use portolan_lines::targets::{self, Target, TargetId};
use portolan_lines::{Owners, Service, Site};
use portolan_steering_store::SteeringSnapshot;
use portolan_types::Message;

use super::observations::TargetObservation;
use super::reports::{MemberReport, MemberReports};

/// For each health check target, how many seconds it may go without answering before the DNS services that depend on it
/// fail over. Services can differ in this, so a target has a set of values.
pub(super) struct Patience(HashMap<TargetId, BTreeSet<u32>>);

impl Patience {
    pub(super) fn of(snapshot: &SteeringSnapshot) -> Self {
        let mut alike: BTreeMap<u32, Vec<&Service>> = BTreeMap::new();
        for service in snapshot.services.values().map(|it| &it.document) {
            alike.entry(snapshot.patience_s(service)).or_default().push(service);
        }
        let (mut all, addresses) = (Self(HashMap::new()), snapshot.addresses());
        for (seconds, services) in alike {
            let used = services.iter().try_fold(BTreeSet::new(), |mut used, service| {
                used.extend(service.own_sites()?.into_iter().filter(|code| service.runs_at(code)));
                Some(used)
            });
            let is_used = |site: &&Site| used.as_ref().is_none_or(|it| it.contains(&site.code));
            let sites =
                Vec::from_iter(snapshot.sites.values().map(|it| &it.document).filter(is_used));
            for id in targets::all(&sites, services.into_iter(), &addresses).into_keys() {
                all.0.entry(id).or_default().insert(seconds);
            }
        }
        all
    }

    /// Adjusts the members' health reports for services that tolerate short outages. This happens before the vote on
    /// each health check target. A target whose probes time out still counts as up while all its services tolerate that
    /// outage. Once one does not, the outage's length is rounded down to the longest tolerance that it has reached.
    pub(super) fn apply(
        &self,
        mut reports: MemberReports,
        snapshot: &SteeringSnapshot,
        targets: &BTreeMap<TargetId, (Target, Vec<Message>)>,
    ) -> MemberReports {
        for member in &mut reports.0 {
            let (is_blind, line) = (is_blind(member, targets), member.view.line().cloned());
            for (id, seen) in &member.view.observations.clone() {
                let Some(silent_s) = seen.silent_s else { continue };
                let outlasted = self
                    .0
                    .get(id)
                    .map_or(Some(0), |it| it.range(..=silent_s).next_back().copied())
                    .filter(|_| !is_blind);
                let mut counted =
                    TargetObservation { silent_s: Some(outlasted.unwrap_or(0)), ..seen.clone() };
                let is_excused = |line| {
                    outlasted.is_none() && snapshot.verdict_on(line, id).is_some_and(|it| it.up)
                };
                if is_excused(None) {
                    counted.state = TargetState::Up;
                }
                if seen.vote == Some(LineVote::Down) && is_excused(line.as_ref()) {
                    counted.vote = Some(LineVote::Up);
                }
                member.view.observations.insert(id.clone(), counted);
            }
        }
        reports
    }
}

/// Whether a member checks several addresses and gets no answer from any, which suggests that its own link is down.
fn is_blind(member: &MemberReport, targets: &BTreeMap<TargetId, (Target, Vec<Message>)>) -> bool {
    let mut addresses = BTreeSet::new();
    for (id, seen) in
        member.view.observations.iter().filter(|it| it.1.state != TargetState::Unknown)
    {
        match targets.get(id).map(|it| &it.0) {
            Some(Target::Member(id)) if *id == member.id => {}
            _ if !seen.is_missed => return false,
            Some(Target::Server { address, .. })
                if seen.silent_s.is_some() || seen.state == TargetState::Up =>
            {
                addresses.insert(address);
            }
            _ => {}
        }
    }
    addresses.len() > 1
}

/// Predicts the DNS steering state once each health check target's latest probe result is confirmed. `None` if no
/// target would change between up and down.
pub(super) fn foreseen(
    snapshot: &SteeringSnapshot,
    reports: &MemberReports,
    now_ms: u64,
) -> Option<SteeringSnapshot> {
    let mut foreseen = None;
    for (key, stored) in &snapshot.verdicts {
        let (id, verdict) = (TargetId(key.clone()), &stored.document);
        let trend = |seen: &TargetObservation| match (seen.state, verdict.up) {
            (TargetState::Unknown, _) => TargetState::Unknown,
            (_, true) if seen.is_missed => TargetState::Down,
            (_, true) if seen.silent_s.is_some() => TargetState::Up,
            (_, false) if seen.reason.is_empty() => TargetState::Up,
            (state, _) => state,
        };
        let votes = reports
            .voters()
            .map(|it| Some(it.observations()?.get(&id).map_or(TargetState::Unknown, trend)));
        if let Some(turned) = verdict.judge(now_ms, &Votes::count(votes)) {
            foreseen.get_or_insert_with(|| snapshot.clone()).verdicts[key].document = turned;
        }
    }
    foreseen
}

/// Postpones moves of ISP lines between sites if the moves would soon be revised. `after` is the proposed assignment of
/// lines to sites. `foreseen` is the one expected once the latest probe results are confirmed. Where they differ, a
/// line keeps its sites from `before`. Returns whether any move was postponed.
pub(super) fn postpone(before: &Owners, after: &mut Owners, foreseen: &Owners) -> bool {
    let mut is_postponed = false;
    for (line, families) in before.lines.iter() {
        for (family, owner) in families {
            let [was, is, will_be] = [before, &*after, foreseen]
                .map(|it| it.of(line, *family).map(|it| (&it.sites, &it.left_out)));
            if is != was && is != will_be {
                after.lines_mut().entry(line.clone()).or_default().insert(*family, owner.clone());
                is_postponed = true;
            }
        }
    }
    is_postponed
}
