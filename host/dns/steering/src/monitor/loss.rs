//! Predicts which health check targets would count as up or down after a site dies. It runs the leader's real
//! evaluation on modified copies of the members' check results. Does no I/O.

use std::cell::LazyCell;
use std::collections::{BTreeSet, HashSet};

use portolan_health::{Check, Elsewhere, LineVote, Pace, Tally, TargetState};
use portolan_lines::targets::{self, Target, TargetId, Targets};
use portolan_lines::{Service, Site, uplinks};
use portolan_steering_store::{SteeringOptions, SteeringSnapshot};
use portolan_types::{MemberId, Message};
use tokio::time::Instant;

use crate::monitor::evaluator::Writes;
use crate::monitor::line_verdicts::{LineJudge, RESTART_MS};
use crate::monitor::observations::TargetObservation;
use crate::monitor::peers::ANSWER_WITHIN;
use crate::monitor::reports::{MemberReport, MemberReports};
use crate::monitor::vantage::Vantage;
use crate::monitor::verdicts::changed_verdicts;

/// A hypothetical death of a site.
pub struct SiteLoss<'a> {
    pub site: &'a Site,
    /// The members that die with the site.
    pub lost: &'a BTreeSet<MemberId>,
    /// The voters that still answer after the site has died.
    pub left: &'a BTreeSet<MemberId>,
    /// Whether the remaining voters are a majority. If not, each relies on its own health checks, as sites do when they
    /// fail over without a quorum.
    pub has_quorum: bool,
    /// The leader's steering options.
    pub options: &'a SteeringOptions,
    /// When the site dies. Milliseconds since 1970.
    pub now_ms: u64,
}

/// A simulation of one site's outage. It holds the health check results that the members are expected to agree on at
/// each stage.
pub struct LossVerdicts {
    /// The predicted state of the store right after a site dies, before any health check has failed. It lacks only the
    /// latencies that the site's own members measured. `None` if none of those members runs checks from an ISP line.
    pub undetected: Option<SteeringSnapshot>,
    /// The predicted state once the health checks of the dead site have failed.
    pub detected: SteeringSnapshot,
    /// The predicted state in the last stage of a site's outage. By then, the members at that site are dead. The health
    /// check results that they reported for their ISP lines have expired. `None` if none of them runs health checks for
    /// an ISP line.
    pub lapsed: Option<SteeringSnapshot>,
    /// The longest time, in milliseconds, from detecting a site's outage until the health verdicts from its Raft
    /// members expire. Those members run health checks on behalf of their ISP lines, and stop reporting when the site
    /// dies.
    pub lapse_ms: u64,
    /// The health checks that would fail to declare an address of the dead site down. Too few voting Raft members can
    /// run these checks to reach a majority.
    outvoted: HashSet<Check>,
    /// Whether the site is detected as down only because its member stops answering: the site has no health check, and
    /// the member dies with it.
    misses_member: bool,
    /// The time from the failure of a site's uplink until it counts as down. `None` unless the site's member watches
    /// the uplink and stays alive in the simulated outage.
    uplink_ms: Option<u64>,
    /// How long the leader takes to collect the votes.
    voting_ms: u64,
}

impl LossVerdicts {
    /// The longest time until the site counts as down for a service, assuming that the leader does not change.
    pub fn detection_ms(&self, site: &Site, service: &Service) -> u64 {
        let checks = || site.check.iter().chain(service.check_at(&site.code));
        let patience_s = self.detected.patience_s(service);
        let time = |check: &Check| Tally::detection_ms(&check.pace, patience_s);
        let of_member = (self.misses_member && checks().next().is_none())
            .then(|| Tally::detection_ms(&Pace::default(), patience_s));
        let decisive = checks().filter(|it| !self.outvoted.contains(it)).map(time);
        // Normally the Raft voters decide whether a site is down. If too few of them can run any health check, the
        // members that probe from inside the ISP lines decide. They take twice as long, because they must first rule
        // out a failure of their own uplink.
        let fastest = decisive
            .chain(of_member)
            .chain(self.uplink_ms)
            .min()
            .or_else(|| checks().map(|it| 2 * time(it)).max());
        fastest.unwrap_or(0) + self.voting_ms
    }
}

impl SiteLoss<'_> {
    /// Predicts which health check targets would count as up or down once the site is lost. Assumes that the members'
    /// results for targets at other sites stay as in `reports`.
    pub fn verdicts(&self, before: &SteeringSnapshot, reports: &MemberReports) -> LossVerdicts {
        let dead = self.dead_targets(before);
        let (mut after, mut reports) = (before.clone(), reports.clone());
        let is_observer = |it: &MemberReport| it.view.line().is_some();
        let loses_observer =
            reports.0.iter().any(|it| self.lost.contains(&it.id) && is_observer(it));
        // When predicting a site's loss, usually only that site's health check targets need a new up/down verdict. But
        // the members lost with the site also vote on other targets. Their votes may matter if one of them probes from
        // an ISP line. They may also matter if any member already sees a target as down. In both cases, re-evaluate all
        // targets.
        let all = before.purposes();
        let sees_down = |member: &MemberReport| {
            let mut seen = all.keys().filter_map(|id| member.view.observations.get(id));
            seen.any(|it| it.state == TargetState::Down)
        };
        let judged = if loses_observer || reports.0.iter().any(sees_down) { &*all } else { &dead };
        let undetected = loses_observer.then(|| self.without_observers(before, &reports, judged));
        reports.0.iter_mut().for_each(|it| self.see_down(it, &dead));
        reports.0.retain(|it| self.has_quorum || it.view.has_answered);
        let verdicts = changed_verdicts(before, judged, &reports, self.now_ms);
        assume(&mut after, verdicts, judged);
        let outvoted =
            Vec::from_iter(dead.keys().filter(|id| after.verdict(id).is_none_or(|it| it.up)));
        for observer in reports.0.iter_mut().filter(|it| is_observer(it)) {
            doubt_uplink(observer, before, &outvoted, self.now_ms);
        }
        let outvoted = outvoted.into_iter().filter_map(|id| match &dead[id].0 {
            Target::Server { check, .. } => Some((**check).clone()),
            Target::Member(_) => None,
        });
        let outvoted = outvoted.collect();
        let uplink_ms = self.lose_uplinks(&mut after);

        let (mut judge, observers) = (LineJudge::default(), reports.observers());
        let mut judge_at = |mut snapshot: SteeringSnapshot, at_ms| {
            let needed = self.options.min_observers.get();
            let verdicts = judge.changes(&snapshot, judged, &observers, needed, at_ms);
            assume(&mut snapshot, verdicts, judged);
            snapshot
        };
        let detected = judge_at(after, self.now_ms);
        let grace_ms = judged.values().map(|it| RESTART_MS + it.0.first_verdict_ms()).max();
        // If any members die with the site, add one request timeout to the predicted time. The leader waits that long
        // for the dead members' answers, and waits for all of them at once.
        let waits_ms = u64::from(!self.lost.is_empty()) * ANSWER_WITHIN.as_millis() as u64;
        LossVerdicts {
            lapsed: grace_ms
                .filter(|_| loses_observer)
                .map(|ms| judge_at(detected.clone(), self.now_ms + ms)),
            undetected,
            lapse_ms: grace_ms.unwrap_or(0),
            detected,
            outvoted,
            misses_member: self.site.check.is_none()
                && self.site.member.is_some_and(|it| self.lost.contains(&it)),
            uplink_ms,
            voting_ms: self.options.judge_interval_ms + waits_ms,
        }
    }

    fn without_observers(
        &self,
        before: &SteeringSnapshot,
        reports: &MemberReports,
        judged: &Targets,
    ) -> SteeringSnapshot {
        let (mut after, mut left) = (before.clone(), reports.clone());
        left.0.retain(|it| !self.lost.contains(&it.id));
        let needed = self.options.min_observers.get();
        let verdicts =
            LineJudge::default().changes(before, judged, &left.observers(), needed, self.now_ms);
        assume(&mut after, verdicts, judged);
        after
    }

    /// The targets that die with the site: the servers that are checked there, and the lost members.
    fn dead_targets(&self, snapshot: &SteeringSnapshot) -> Targets {
        let services = snapshot.services.values().map(|it| &it.document);
        let mut dead = targets::all(&[self.site], services, &snapshot.addresses());
        dead.retain(|_, (target, _)| matches!(target, Target::Server { .. }));
        let members = self.lost.iter().map(|id| Target::Member(*id));
        dead.extend(members.map(|it| (it.id(), (it, Vec::new()))));
        dead
    }

    /// Rewrites a member's health check report to predict what it would say after the site fails. Checks that the
    /// member cannot run still have no result.
    fn see_down(&self, member: &mut MemberReport, dead: &Targets) {
        let view = &mut member.view;
        view.has_answered = match member.is_voter {
            true => self.left.contains(&member.id),
            false => view.has_answered && !self.lost.contains(&member.id),
        };
        for id in dead.keys().filter(|_| view.has_answered) {
            let seen = view.observations.get(id);
            if seen.is_none_or(|it| it.state == TargetState::Up || it.silent_s.is_some()) {
                let down = TargetObservation {
                    state: TargetState::Down,
                    since_ms: self.now_ms,
                    last_up_ms: self.now_ms,
                    reason: Message::default(),
                    vote: seen.and_then(|it| it.vote).map(|_| LineVote::Down),
                    latency_ms: None,
                    silent_s: None,
                    is_missed: true,
                };
                view.observations.insert(id.clone(), down);
            }
        }
    }

    /// Simulates the failure of a site's uplinks while its member stays alive. Marks the uplinks as down in the
    /// snapshot `after`, and returns how long the member takes to notice. `None` if the member dies too.
    fn lose_uplinks(&self, after: &mut SteeringSnapshot) -> Option<u64> {
        let site = self.site;
        if self.lost.contains(&site.member?) {
            return None;
        }
        let stored = after.detected.get_mut(&site.code.as_str().to_ascii_lowercase())?;
        let mut uplink_ms = None;
        for (family, _) in uplinks::detected_by_member(site) {
            if let Some(known) = stored.document.known.get_mut(&family) {
                known.uplink_down_ms = Some(self.now_ms);
                uplink_ms = Some(self.options.address_interval_ms);
            }
        }
        uplink_ms
    }
}

/// Simulates a member that reaches no other site and so suspects its own uplink. Its health votes for its ISP line
/// change from "down" to "isolated". Only the votes on the health check targets in `outvoted` change. Too few Raft
/// voters are left to declare those targets down.
fn doubt_uplink(
    observer: &mut MemberReport,
    snapshot: &SteeringSnapshot,
    outvoted: &[&TargetId],
    died_ms: u64,
) {
    let all = observer.view.observations.clone();
    let vantage = LazyCell::new(|| {
        let vantage = Vantage::default();
        vantage.follow(snapshot, observer.id);
        for (id, seen) in &all {
            vantage.record(id, (seen.state == TargetState::Up).then(Instant::now));
        }
        vantage
    });
    for id in outvoted {
        if let Some(seen) = observer.view.observations.get_mut(*id)
            && seen.vote.is_some()
            && seen.since_ms == died_ms
            && vantage.elsewhere(id) == Elsewhere::Unreached
        {
            seen.vote = Some(LineVote::Isolated);
        }
    }
}

/// Applies simulated health verdicts to the snapshot, but only for the health check targets in `judged`. The simulation
/// saw no other targets, so `writes` would wrongly delete their verdicts as obsolete.
fn assume(snapshot: &mut SteeringSnapshot, writes: Writes, judged: &Targets) {
    for (key, _, value) in writes.documents {
        let id = key.rsplit('/').next().unwrap_or_default();
        if judged.contains_key(&TargetId(id.to_owned())) {
            snapshot.assume(&key, value);
        }
    }
}
