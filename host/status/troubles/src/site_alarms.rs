//! Decides when problems that concern a whole site are sent to webhooks. The decision uses timestamps from the
//! replicated store, not from memory, because evacuating a site often changes the Raft leader.

use std::collections::HashMap;

use std::time::Duration;

use portolan_site_model::{Direction, Plan, PlanState, Risk, SitesStatus};
use portolan_sites::Sites;
use portolan_types::{Revision, Trouble, TroubleKind, age_ms, now_ms};
use tokio::time::timeout;

use crate::domains::sites::{evacuated, moving, troubles};
use crate::onsets::LASTS_MS;

/// A site's evacuation or return is reported for at least this many milliseconds. Otherwise the periodic check for
/// alerts could miss a quick one.
const SHORTEST_PLAN_MS: u64 = 10_000;
/// The time limit for reading the alarms of sites, so that they do not delay the alarms of other subsystems.
const READ_WITHIN: Duration = Duration::from_secs(1);

pub(crate) struct SiteAlarm {
    pub(crate) trouble: Trouble,
    /// The last store revision at which the site's problem existed. Webhooks that were created after this revision are
    /// not alerted about the problem.
    pub(crate) until: Revision,
    /// The risks of losing this alarm's site: each is something that would not recover from the loss. `None` if there
    /// are more than the status lists.
    pub(crate) risks: Option<Vec<Risk>>,
}

/// Reads the problems and notices that concern whole sites and are due to be sent to webhooks. `None` if they cannot be
/// read.
pub(crate) async fn read(sites: &Sites) -> Option<Vec<SiteAlarm>> {
    let reading = async {
        // Read the sites' status first and the finished evacuation plans second. In the reverse order, a plan that
        // finishes between the two reads would be missed by both.
        let status = sites.status().await.ok()?;
        let plans = sites.plans.latest().await.ok()?;
        Some(due(&status, &plans, now_ms()))
    };
    timeout(READ_WITHIN, reading).await.ok()?
}

fn due(status: &SitesStatus, plans: &[(Plan, Revision)], now_ms: u64) -> Vec<SiteAlarm> {
    let is_younger =
        |trouble: &Trouble, ms| trouble.since_ms.is_some_and(|since| age_ms(since, now_ms) < ms);
    let ended =
        plans.iter().filter(|(it, _)| it.state == PlanState::Done || it.undone_by.is_some());
    let mut due = Vec::new();
    for (plan, ended_at) in ended {
        let moving = moving(plan);
        if is_younger(&moving, SHORTEST_PLAN_MS) {
            if plan.direction() == Direction::Evacuate && status.evacuation.is_none() {
                due.push((evacuated(&plan.scenario.site), *ended_at));
            }
            due.push((moving, *ended_at));
        }
    }
    due.extend(
        troubles(status)
            .filter(|it| it.kind != TroubleKind::SiteAtRisk || !is_younger(it, LASTS_MS))
            .map(|it| (it, Revision::LATEST)),
    );
    let at_risk = HashMap::<_, _>::from_iter(status.at_risk.iter().map(|it| (&*it.site, it)));
    let alarm = |(trouble, until): (Trouble, Revision)| {
        let site = at_risk.get(trouble.subject.as_str());
        SiteAlarm {
            trouble,
            until,
            risks: site.filter(|it| it.count == it.risks.len()).map(|it| it.risks.clone()),
        }
    };
    due.into_iter().map(alarm).collect()
}

#[cfg(test)]
mod tests {
    use portolan_site_model::{Readiness, RiskKind};

    use super::*;
    use crate::domains::sites::fixtures::plan;

    #[test]
    fn quick_drill_is_reported_and_brief_risk_is_not() {
        let risks = vec![Risk::new(RiskKind::Quorum, "bj", "no majority")];
        let at_risk = vec![Readiness { site: "bj".into(), count: 1, risks, since_ms: 1_000 }];
        let status = SitesStatus { at_risk, ..SitesStatus::default() };
        let plans =
            [plan(PlanState::Done), plan(PlanState::Refused)].map(|it| (it, Revision::ZERO));
        let kinds = |now_ms| {
            Vec::from_iter(due(&status, &plans, now_ms).iter().map(|it| it.trouble.kind.name()))
        };
        assert_eq!(kinds(3_000), ["site-evacuated", "site-moving"]);
        assert_eq!(kinds(1_000 + LASTS_MS), ["site-at-risk"]);
    }

    #[test]
    fn a_shortened_list_of_risks_is_not_passed_on() {
        let has_risks = |count| {
            let risks = vec![Risk::new(RiskKind::NoSpare, "www", "no spare")];
            let at_risk = vec![Readiness { site: "bj".into(), count, risks, since_ms: 0 }];
            due(&SitesStatus { at_risk, ..SitesStatus::default() }, &[], LASTS_MS)[0]
                .risks
                .is_some()
        };
        assert_eq!([1, 2].map(has_risks), [true, false]);
    }
}
