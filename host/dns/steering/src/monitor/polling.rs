//! Polls all members for their health check results, without letting a slow or silent member hold up a decision.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_types::MemberId;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use crate::monitor::health_monitor::{HealthMonitor, OBSERVATIONS};
use crate::monitor::observations::{MemberView, Report};
use crate::monitor::peers;
use crate::monitor::reports::{MemberReport, MemberReports};

/// How long a poll waits for a learner. A later answer counts in the next poll.
const LEARNER_WAIT: Duration = Duration::from_millis(200);

/// The health check results that all members have reported.
#[derive(Default)]
pub(crate) struct MemberViews(BTreeMap<MemberId, Polled>);

#[derive(Default)]
struct Polled {
    view: MemberView,
    is_voter: bool,
    /// Whether the member did not answer the last poll.
    is_silent: bool,
    /// The request to the member that is still in flight.
    asking: Option<AbortOnDropHandle<Option<Report>>>,
}

impl MemberViews {
    /// Asks every member which of its health check results have changed. Returns whether an up/down vote may have
    /// changed.
    pub(crate) async fn poll(&mut self, monitor: &HealthMonitor) -> bool {
        let member = &monitor.store.member;
        let (ids, voters) = (member.addresses(), member.voters());
        let known = self.0.len();
        self.0.retain(|id, _| ids.contains_key(id));
        let mut are_others = self.0.len() != known;
        for id in ids.into_keys() {
            let is_voter = voters.contains(&id);
            let polled = self.0.entry(id).or_default();
            are_others |= std::mem::replace(&mut polled.is_voter, is_voter) != is_voter;
        }
        let asked = self.0.iter_mut().map(|(id, it)| it.poll(*id, monitor));
        join_all(asked).await.contains(&true) || are_others
    }

    /// The members whose health checks count: the Raft voters, and the learners that check from an ISP line.
    pub(crate) fn checking(&self) -> impl Iterator<Item = (MemberId, &MemberView)> {
        let all = self.0.iter();
        let checking = all.filter(|(_, it)| it.is_voter || it.view.line().is_some());
        checking.map(|(id, it)| (*id, &it.view))
    }

    pub(crate) fn reports(&self) -> MemberReports {
        let each = self.0.iter().map(|(id, it)| MemberReport {
            id: *id,
            is_voter: it.is_voter,
            view: it.view.clone(),
        });
        MemberReports(each.collect())
    }
}

impl Polled {
    async fn poll(&mut self, id: MemberId, monitor: &HealthMonitor) -> bool {
        let (member, question) = (&monitor.store.member, self.view.question());
        if id == member.id() {
            let report = monitor.observations.report(&question);
            return self.view.update(Some(report));
        }
        let asking = self.asking.get_or_insert_with(|| {
            let member = member.clone();
            AbortOnDropHandle::new(tokio::spawn(async move {
                let answer = peers::ask(&member, id, OBSERVATIONS, question).await;
                answer.ok().flatten()
            }))
        });
        // Waiting without a limit is safe here, because the request has its own timeout.
        let wait = match (self.is_silent, self.is_voter || self.view.is_blank()) {
            (true, _) => Duration::ZERO,
            (false, true) => Duration::MAX,
            (false, false) => LEARNER_WAIT,
        };
        let Ok(report) = timeout(wait, asking).await else {
            return false;
        };
        let report = report.ok().flatten();
        (self.asking, self.is_silent) = (None, report.is_none());
        self.view.update(report)
    }
}
