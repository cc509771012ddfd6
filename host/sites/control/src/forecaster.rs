//! Joins the forecasts of the group, the clusters and DNS steering, in the order in which they depend on one another.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::Member;
use portolan_site_model::{
    Data, Forecast, Plan, Risk, RiskKind, Scenario, SiteChange, SiteView, SitesError, Traffic,
    is_same_site,
};
use portolan_types::now_ms;

use crate::progress::SitesState;
use crate::quorum;

/// Only the leader knows the last probes, the providers' quotas and which members answer, so the others ask it.
pub(crate) const TOPIC: &str = "sites.forecast";
const ANSWER_WITHIN: Duration = Duration::from_secs(30);

type Answer = Result<Forecast, String>;

#[derive(Clone)]
pub(crate) struct Forecaster {
    pub(crate) member: Member,
    pub(crate) traffic: Arc<dyn Traffic>,
    pub(crate) data: Arc<dyn Data>,
}

impl Forecaster {
    /// The sites of DNS steering and those that nodes name, with what stands there.
    pub(crate) async fn sites(&self) -> Result<Vec<SiteView>, SitesError> {
        let mut sites =
            Vec::from_iter(self.traffic.sites().await?.into_iter().map(|it| SiteView {
                name: it.name,
                is_healthy: it.is_healthy,
                lines: it.lines,
                members: it.members,
                ..SiteView::default()
            }));
        for (name, nodes) in self.data.nodes().await? {
            match sites.iter_mut().find(|it| is_same_site(&it.name, &name)) {
                Some(site) => site.nodes.extend(nodes),
                None => sites.push(SiteView {
                    name,
                    is_healthy: nodes.iter().any(|it| it.is_up),
                    nodes,
                    ..SiteView::default()
                }),
            }
        }
        sites.sort_by_cached_key(|it| it.name.to_ascii_lowercase());
        Ok(sites)
    }

    /// Writes the names in a scenario as their sites do.
    pub(crate) async fn spell(&self, mut scenario: Scenario) -> Result<Scenario, SitesError> {
        let sites = self.sites().await?;
        for name in scenario.to.iter_mut().chain([&mut scenario.site]) {
            if let Ok(site) = find(&sites, name) {
                name.clone_from(&site.name);
            }
        }
        Ok(scenario)
    }

    /// An error if there is no such site. One that is out of service can return even if nothing is left of it.
    pub(crate) async fn check_known(
        &self,
        scenario: &Scenario,
        state: &SitesState,
    ) -> Result<(), SitesError> {
        match &state.evacuation {
            Some(out) if is_same_site(&out.site, &scenario.site) => Ok(()),
            _ => find(&self.sites().await?, &scenario.site).map(drop),
        }
    }

    /// An error if no healthy site can take over. No force overrides this.
    pub(crate) async fn check_successor(&self, scenario: &Scenario) -> Result<(), SitesError> {
        if scenario.change == SiteChange::Return {
            return Ok(());
        }
        let sites = self.sites().await?;
        let site = &find(&sites, &scenario.site)?.name;
        let to = scenario.to.as_ref().map(|to| find(&sites, to)).transpose();
        let to = to.map_err(|error| SitesError::invalid("to", error.to_string()))?;
        if !sites.iter().any(|it| it.is_healthy && it.name != *site) {
            return Err(SitesError::Conflict(format!(
                "{site} cannot be evacuated: no other site is healthy"
            )));
        }
        match to.filter(|it| !it.is_healthy) {
            Some(to) => Err(SitesError::Conflict(format!(
                "{} is down or drained, and cannot take over",
                to.name
            ))),
            None => Ok(()),
        }
    }

    /// The leader's forecast.
    pub(crate) async fn one(
        &self,
        scenario: &Scenario,
        asks_providers: bool,
    ) -> Result<Forecast, SitesError> {
        let leader = self.member.leadership().borrow().leader;
        let Some(leader) = leader.filter(|it| *it != self.member.id()) else {
            return self.here(scenario, asks_providers).await;
        };
        // Plain data, so serde_json cannot fail on it.
        let question = serde_json::to_vec(&(scenario, asks_providers)).unwrap_or_default();
        let answer: Answer = match self
            .member
            .ask(leader, TOPIC, question, ANSWER_WITHIN)
            .await
        {
            Ok(answer) => {
                serde_json::from_slice(&answer).unwrap_or_else(|error| Err(error.to_string()))
            }
            Err(error) => Err(error.to_string()),
        };
        answer.map_err(|reason| {
            SitesError::Unavailable(format!("the leader has made no forecast: {reason}"))
        })
    }

    /// Answers the question of another member.
    pub(crate) async fn answer(&self, question: &[u8]) -> Vec<u8> {
        let answer: Answer = match serde_json::from_slice(question) {
            Ok((scenario, asks_providers)) => self
                .here(&scenario, asks_providers)
                .await
                .map_err(|it| it.to_string()),
            Err(error) => Err(error.to_string()),
        };
        serde_json::to_vec(&answer).unwrap_or_default()
    }

    async fn here(
        &self,
        scenario: &Scenario,
        asks_providers: bool,
    ) -> Result<Forecast, SitesError> {
        self.member.confirm_leadership().await?;
        let (sites, view) = (self.traffic.sites().await?, self.member.view());
        let (_, (_, election_ms)) = self.member.timing();
        let whole = quorum::without(&view, &sites, BTreeSet::new(), election_ms);
        let rest = quorum::without(
            &view,
            &sites,
            quorum::members_at(&sites, &scenario.site),
            election_ms,
        );
        // A planned move stops no member.
        let acting = if scenario.change == SiteChange::Loss {
            &rest
        } else {
            &whole
        };
        let data = self.data.forecast(scenario, acting).await?;
        let traffic = self
            .traffic
            .forecast(scenario, acting, &data, asks_providers)
            .await?;
        let mut risks = [traffic.risks, data.risks].concat();
        risks.extend(quorum::risk(&view, &scenario.site, acting));
        if self.member.quota().is_reserve_spent() {
            risks.push(Risk::new(
                RiskKind::Quota,
                "store",
                "the store has no room for a failover: raise limits.max_live_bytes",
            ));
        }
        risks.sort_by_key(|it| it.kind);
        Ok(Forecast {
            scenario: scenario.clone(),
            at_ms: now_ms(),
            risks,
            lines: traffic.lines,
            masters: data.masters,
            quorum: if scenario.change == SiteChange::Return {
                whole
            } else {
                rest
            },
        })
    }
}

pub(crate) fn loss_of(site: &str) -> Scenario {
    Scenario {
        site: site.to_owned(),
        change: SiteChange::Loss,
        to: None,
    }
}

pub(crate) fn find<'a>(sites: &'a [SiteView], name: &str) -> Result<&'a SiteView, SitesError> {
    let found = sites.iter().find(|it| is_same_site(&it.name, name));
    found.ok_or_else(|| {
        SitesError::NotFound(format!(
            "there is no site {name}; `portolan site list` shows them"
        ))
    })
}

/// Why a plan must not go on. What has made another plan fail does not keep that one from being taken back.
pub(crate) fn objection(plan: &Plan, forecast: &Forecast) -> Option<String> {
    let stops =
        |risk: &&Risk| !plan.force && (plan.rolls_back.is_none() || risk.kind == RiskKind::Unfit);
    let mut risks = forecast.risks.iter().filter(stops);
    let first = risks.next()?;
    let reason = match first.message.contains(&first.subject) {
        true => first.message.clone(),
        false => format!("{}: {}", first.subject, first.message),
    };
    Some(with_others(&reason, risks.count()))
}

/// One reason that stands for several.
pub(crate) fn with_others(first: &str, others: usize) -> String {
    match others {
        0 => first.to_owned(),
        _ => format!("{first} (and {others} more)"),
    }
}
