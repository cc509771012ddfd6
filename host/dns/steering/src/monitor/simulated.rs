//! A simulated group on virtual time, for tests. It uses the daemon's real code to count probe results and to make the
//! leader's decisions, and leaves out only the network and the store. Probes never overlap here, which is the slowest
//! case.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use portolan_dns::LineCode;
use portolan_health::{ProbeFailure, Probed};
use portolan_lines::targets::{Target, TargetId};
use portolan_steering_store::{SnapshotHealth, SteeringOptions, SteeringSnapshot};
use portolan_types::{MemberId, Message};
use rand::RngExt;
use tokio::time::Instant;

use crate::monitor::assignment::changed_owners;
use crate::monitor::evaluator::Writes;
use crate::monitor::line_verdicts::LineJudge;
use crate::monitor::observations::{MemberView, OwnObservations};
use crate::monitor::reports::{MemberReport, MemberReports};
use crate::monitor::target_watch::{Attempt, TargetWatch};
use crate::monitor::vantage::Vantage;
use crate::monitor::verdicts::changed_verdicts;
use crate::policies::Advices;

/// The result of a simulated probe. The simulation treats every failed probe as lasting until its timeout.
pub type ProbeResult = Result<Probed, ProbeFailure>;

/// The members of a simulated group, and its stored state.
pub struct SimulatedGroup<'a> {
    /// The group's stored state. Its health check targets must not change.
    pub snapshot: SteeringSnapshot,
    /// The reports that the leader collected last.
    pub reports: MemberReports,
    /// The members that neither probe nor answer.
    pub dead: BTreeSet<MemberId>,
    /// The virtual time.
    pub now_ms: u64,
    options: &'a SteeringOptions,
    targets: &'a BTreeMap<TargetId, (Target, Vec<Message>)>,
    /// The members, in the same order as in `reports`.
    members: Vec<SimulatedMember<'a>>,
    judge: LineJudge,
    /// The snapshot after the last assignment of lines to sites.
    decided: SteeringSnapshot,
    /// The `Instant` that stands for virtual time 0.
    epoch: Instant,
}

struct SimulatedMember<'a> {
    observations: OwnObservations,
    vantage: Option<Vantage>,
    /// The state of each target, with its running probe and that probe's result.
    watches: Vec<(TargetWatch<'a>, Option<(Attempt, ProbeResult)>)>,
    /// When each target's probe next starts or ends, with the target's index in `watches`.
    due: BTreeSet<(u64, usize)>,
}

impl<'a> SimulatedGroup<'a> {
    /// Creates a group without members. `targets` must be the snapshot's health check targets.
    pub fn new(
        snapshot: SteeringSnapshot,
        targets: &'a BTreeMap<TargetId, (Target, Vec<Message>)>,
        options: &'a SteeringOptions,
    ) -> Self {
        Self {
            snapshot,
            reports: MemberReports::default(),
            dead: BTreeSet::new(),
            now_ms: 0,
            options,
            targets,
            members: Vec::new(),
            judge: LineJudge::default(),
            decided: SteeringSnapshot::default(),
            epoch: Instant::now(),
        }
    }

    /// Adds a member, which runs its checks from the ISP line `line`.
    pub fn join(&mut self, id: MemberId, is_voter: bool, line: Option<LineCode>) {
        let vantage = line.is_some().then(Vantage::default);
        let watches =
            self.targets.iter().map(|(id, it)| (TargetWatch::new(id, &it.0, self.now_ms), None));
        self.members.push(SimulatedMember {
            observations: OwnObservations::on(line),
            vantage: vantage.inspect(|it| it.follow(&self.snapshot, id)),
            watches: watches.collect(),
            due: (0..self.targets.len()).map(|index| (self.now_ms, index)).collect(),
        });
        self.reports.0.push(MemberReport { id, is_voter, view: MemberView::default() });
    }

    /// Lets time pass, in which the members probe and the leader decides at its interval.
    pub fn pass(
        &mut self,
        time_ms: u64,
        random: &mut impl RngExt,
        probe: impl Fn(MemberId, &Target) -> ProbeResult,
    ) {
        let end_ms = self.now_ms + time_ms;
        while self.now_ms < end_ms {
            self.now_ms += self.options.judge_interval_ms;
            let mut votes_changed = false;
            for (member, MemberReport { id, view, .. }) in
                self.members.iter_mut().zip(&mut self.reports.0)
            {
                let report = (!self.dead.contains(id)).then(|| {
                    member.probe_until(self.now_ms, self.epoch, random, |it| probe(*id, it));
                    member.observations.report(&view.question())
                });
                votes_changed |= view.update(report);
            }
            self.decide(votes_changed);
        }
    }

    /// Advances the time without probing, so that no vote changes.
    pub fn skip(&mut self, time_ms: u64) {
        self.now_ms += time_ms;
        for member in &mut self.members {
            member.due =
                member.due.iter().map(|(at_ms, index)| (at_ms + time_ms, *index)).collect();
        }
        self.decided = SteeringSnapshot::default();
        self.decide(false);
    }

    fn decide(&mut self, votes_changed: bool) {
        let answering = self.reports.voters().filter(|it| it.has_answered).count();
        if answering * 2 <= self.reports.voters().count() {
            return;
        }
        if votes_changed || self.judge.is_due(self.now_ms) {
            self.store(changed_verdicts(&self.snapshot, self.targets, &self.reports, self.now_ms));
            let (observers, needed) = (self.reports.observers(), self.options.min_observers.get());
            let verdicts =
                self.judge.changes(&self.snapshot, self.targets, &observers, needed, self.now_ms);
            self.store(verdicts);
        }
        if !self.snapshot.has_same_decisions(&self.decided) {
            let addresses = self.snapshot.addresses();
            let health = SnapshotHealth::new(&self.snapshot, &addresses, self.now_ms);
            self.store(changed_owners(
                health.snapshot.services.values(),
                &health,
                None,
                &Advices::default(),
            ));
            self.decided = self.snapshot.clone();
        }
    }

    fn store(&mut self, writes: Writes) {
        for (key, _, value) in writes.documents {
            self.snapshot.assume(&key, value);
        }
    }
}

impl SimulatedMember<'_> {
    fn probe_until(
        &mut self,
        end_ms: u64,
        epoch: Instant,
        random: &mut impl RngExt,
        probe: impl Fn(&Target) -> ProbeResult,
    ) {
        while let Some(&(at_ms, index)) = self.due.first().filter(|it| it.0 <= end_ms) {
            self.due.pop_first();
            let ((watch, under_way), vantage) = (&mut self.watches[index], self.vantage.as_ref());
            let now = epoch + Duration::from_millis(at_ms);
            let next_ms = if let Some((attempt, result)) = under_way.take() {
                let seen = watch.record((attempt, &result), vantage, at_ms, now);
                self.observations.set(watch.id, seen);
                watch.due_ms(random.random())
            } else {
                let attempt = watch.begin(vantage, now, false);
                let (_, result) = under_way.insert((attempt, probe(watch.target)));
                at_ms + result.as_ref().map_or(attempt.timeout, |it| it.took).as_millis() as u64
            };
            self.due.insert((next_ms, index));
        }
    }
}
