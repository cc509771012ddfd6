//! Predicts the effects of losing or moving a site. It combines the predictions for the Raft group, the database
//! clusters and DNS steering, in dependency order.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::Consistency::Stale;
use portolan_consensus::Member;
use portolan_site_model::{
    AddressBook, Data, Dependency, DependencyKind, Effort, Evidence, Forecast, Hook, InstanceRole,
    Layout, Need, Plan, Proof, QuorumForecast, Risk, RiskKind, Scenario, SiteChange, SiteInstance,
    SiteView, SitesError, Traffic, is_same_site,
};
use portolan_types::{MemberId, Message, ToMessage as _, message, now_ms};

use crate::catalogue::NamedDocument as _;
use crate::progress::SitesState;
use crate::resources::forecast::{self as resources, Assumed};
use crate::resources::{Fleet, states};
use crate::witness::{Hearing, Witness};
use crate::{group_evidence, listeners, quorum};

/// The topic on which members ask the leader to predict the effects of a site's loss or move. Only the leader knows the
/// latest probe results, the providers' quotas and which members answer.
pub(crate) const TOPIC: &str = "sites.forecast";
const ANSWER_WITHIN: Duration = Duration::from_secs(30);

type Answer = Result<Forecast, Message>;

#[derive(Clone)]
pub(crate) struct Forecaster {
    pub(crate) member: Member,
    pub(crate) traffic: Arc<dyn Traffic>,
    pub(crate) data: Arc<dyn Data>,
    pub(crate) witness: Arc<Witness>,
    pub(crate) fleet: Arc<Fleet>,
}

impl Forecaster {
    /// All sites, with their lines, members, nodes and resources. They include the sites of DNS steering and those that
    /// only nodes or instances name.
    pub(crate) async fn sites(&self) -> Result<Vec<SiteView>, SitesError> {
        let layout = self.traffic.layout().await?;
        let mut sites =
            Vec::from_iter(self.traffic.sites().await?.into_iter().map(|it| SiteView {
                members: layout.members.get(&it.name).cloned().unwrap_or_default(),
                name: it.name,
                is_healthy: it.is_healthy,
                is_up_itself: it.is_up_itself,
                lines: it.lines,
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
        let resources = states::all(&self.member).await?;
        for view in &resources {
            for instance in view.state.instances.iter().cloned() {
                let Some(name) = instance.site.clone() else { continue };
                let index = sites
                    .iter()
                    .position(|it| is_same_site(&it.name, &name))
                    .unwrap_or_else(|| {
                        sites.push(SiteView {
                            name,
                            is_healthy: instance.role != InstanceRole::Unknown,
                            ..SiteView::default()
                        });
                        sites.len() - 1
                    });
                sites[index]
                    .resources
                    .push(SiteInstance { resource: view.resource.name.clone(), instance });
            }
        }
        for name in resources.iter().flat_map(|it| it.resource.other_sites()) {
            if !sites.iter().any(|it| is_same_site(&it.name, name)) {
                sites.push(SiteView {
                    name: name.to_owned(),
                    is_healthy: true,
                    ..SiteView::default()
                });
            }
        }
        sites.sort_by_cached_key(|it| it.name.to_ascii_lowercase());
        Ok(sites)
    }

    /// Changes the site names in a scenario to the sites' own capitalisation.
    pub(crate) async fn spell(&self, mut scenario: Scenario) -> Result<Scenario, SitesError> {
        let sites = self.sites().await?;
        for name in scenario.to.iter_mut().chain([&mut scenario.site]) {
            if let Ok(site) = find(&sites, name) {
                name.clone_from(&site.name);
            }
        }
        Ok(scenario)
    }

    /// Fails if the site that a forecast is about does not exist. An evacuated site counts as known even if nothing is
    /// left of it, so that it can return.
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

    /// Fails if no healthy site can take over from the site that is to be evacuated. The option `force` does not
    /// override this.
    pub(crate) async fn check_successor(&self, scenario: &Scenario) -> Result<(), SitesError> {
        if scenario.change == SiteChange::Return {
            return Ok(());
        }
        let sites = self.sites().await?;
        let site = &find(&sites, &scenario.site)?.name;
        let to = scenario.to.as_ref().map(|to| find(&sites, to)).transpose();
        let to = to.map_err(|error| SitesError::invalid("to", error.to_message()))?;
        // A site that is up can take over even if some of its services fail their checks. Those failures are reported
        // as risks of the evacuation, which an operator may accept.
        let can_take_over = |it: &SiteView| it.is_healthy || it.is_up_itself;
        if !sites.iter().any(|it| can_take_over(it) && it.name != *site) {
            return Err(SitesError::Conflict(message!(
                "site-cannot-evacuated",
                "{site} cannot be evacuated: no other site is healthy"
            )));
        }
        match to.filter(|it| !can_take_over(it)) {
            Some(to) => Err(SitesError::Conflict(message!(
                "site-down-drained-cannot-take-over",
                "{name} is down or drained, and cannot take over",
                name = to.name
            ))),
            None => Ok(()),
        }
    }

    /// Gets from the leader a prediction of what happens if one site is lost, evacuated or returned to service.
    pub(crate) async fn one(
        &self,
        scenario: &Scenario,
        effort: Effort,
    ) -> Result<Forecast, SitesError> {
        let Some(leader) = self.member.other_leader() else {
            return self.here(scenario, effort).await;
        };
        // Serializing the question to JSON cannot fail, because it contains only plain data.
        let question = serde_json::to_vec(&(scenario, effort == Effort::Full)).unwrap_or_default();
        let answer: Answer = match self.member.ask(leader, TOPIC, question, ANSWER_WITHIN).await {
            Ok(answer) => {
                serde_json::from_slice(&answer).unwrap_or_else(|error| Err(error.to_message()))
            }
            Err(error) => Err(error.to_message()),
        };
        answer.map_err(|reason| {
            SitesError::Unavailable(message!(
                "site-leader-made-no-forecast",
                "the leader has made no forecast: {reason}"
            ))
        })
    }

    /// Answers another member's request to predict what happens if a site is lost, evacuated or returned to service.
    pub(crate) async fn answer(&self, question: &[u8]) -> Vec<u8> {
        let answer: Answer = match serde_json::from_slice(question) {
            Ok((scenario, asks_providers)) => {
                self.here(&scenario, effort_of(asks_providers)).await.map_err(|it| it.to_message())
            }
            Err(error) => Err(error.to_message()),
        };
        portolan_types::messages::json::answer(&answer)
    }

    /// Assigns a site to each database node that has none configured, by looking up the node's address. Returns the
    /// layout that it used.
    pub(crate) async fn locate(&self) -> Result<Arc<Layout>, SitesError> {
        let layout = self.traffic.layout().await?;
        self.data.locate(&layout.book).await?;
        Ok(layout)
    }

    async fn here(&self, scenario: &Scenario, effort: Effort) -> Result<Forecast, SitesError> {
        self.member.confirm_leadership().await?;
        self.within(&*self.locate().await?, scenario, effort).await
    }

    /// Makes a forecast on the leader.
    pub(crate) async fn within(
        &self,
        Layout { book, members }: &Layout,
        scenario: &Scenario,
        effort: Effort,
    ) -> Result<Forecast, SitesError> {
        let (site, view) = (&scenario.site, self.member.view());
        let (_, (_, election_ms)) = self.member.timing();
        let whole = quorum::without(&view, members, BTreeSet::new(), election_ms);
        let rest = quorum::without(&view, members, quorum::members_at(members, site), election_ms);
        // When forecasting a site's loss, assume that the Raft members at that site are gone. A planned move leaves
        // them running.
        let acting = if scenario.change == SiteChange::Loss { &rest } else { &whole };
        let mut data = self.data.forecast(scenario, acting, book, effort).await?;
        let (shards, assumed) =
            (data.masters.len(), Assumed { scenario, quorum: acting, book, effort });
        let resources =
            Box::pin(resources::add(&self.fleet, &self.witness.store, assumed, &mut data)).await?;
        let traffic = self.traffic.forecast(scenario, acting, &data, effort).await?;
        data.masters.truncate(shards);
        for moved in resources
            .iter()
            .filter(|it| it.to.address.is_none() && traffic.published.contains(&it.resource))
        {
            let (subject, message) = (
                Message::verbatim(&moved.resource),
                states::lacks_address(&moved.resource, &moved.to),
            );
            data.evidence.decided.push(Dependency::new(
                DependencyKind::Resource,
                subject,
                Proof::Failed,
                message,
            ));
        }
        let mut risks = [traffic.risks, data.risks].concat();
        risks.extend(quorum::risk(&view, &Message::verbatim(site), acting));
        if self.member.quota().is_reserve_spent() {
            let message = message!(
                "site-store-no-room-failover",
                "the store has no room for a failover: raise limits.max_live_bytes"
            );
            risks.push(Risk::new(RiskKind::Quota, "store", message));
        }
        let answering = quorum::answering(&view, election_ms);
        let mut forecast = Forecast {
            scenario: scenario.clone(),
            at_ms: now_ms(),
            risks,
            lines: traffic.lines,
            masters: data.masters,
            resources,
            quorum: if scenario.change == SiteChange::Return { whole } else { rest },
            dependencies: Vec::new(),
            last_evacuated_ms: None,
            unknowable: vec![message!(
                "site-whether-other-sites-can-carry",
                "whether the other sites can carry the load"
            )],
        };
        let mut evidence = self.of_group(scenario, &forecast.quorum, book).await?;
        for part in [traffic.evidence, data.evidence] {
            evidence.decided.extend(part.decided);
            evidence.needs.extend(part.needs);
            forecast.unknowable.extend(part.unknowable);
        }
        let mut survivors = forecast.quorum.left.clone();
        // For a planned move of a site, this member runs the connectivity tests too, even if it is at that site. It is
        // the leader, so it carries out the first steps of the move.
        survivors.extend((scenario.change != SiteChange::Loss).then_some(self.member.id()));
        let mut hearing = self.witness.hear(evidence.needs, &survivors, &answering, effort).await;
        let lost = &forecast.quorum.lost;
        let mut ports = self.name_servers(&mut evidence.decided, &hearing, lost);
        match listeners::discovery(&hearing.listeners, lost, (book, site)) {
            Some(_) if data.replica_sets.is_empty() => {}
            Some(discovery) => {
                evidence.decided.extend(discovery.decided);
                ports.extend(discovery.needs);
            }
            None => {
                let unnamed = data.replica_sets.iter().find(|it| !traffic.published.contains(*it));
                forecast.unknowable.extend(unnamed.map(|name| {
                    message!("site-how-clients-find-master-replica", "how clients find the master of a replica set such as {name}, with neither a Sentinel port nor a record")
                }));
            }
        }
        if !ports.is_empty() {
            // A member's DNS and Sentinel ports must be tested by a different member. The forecast assumes that one
            // site is gone, so the members at the other sites normally test each other. If only one such member exists,
            // the members at the gone site test it.
            let outside = if survivors.len() > 1 { &survivors } else { &answering };
            let heard = Box::pin(self.witness.hear(ports, outside, outside, effort)).await;
            hearing.dependencies.extend(heard.dependencies);
            hearing.unknowable.extend(heard.unknowable);
        }
        listeners::allow_for_others(&mut hearing.dependencies);
        forecast.unknowable.extend(hearing.unknowable);
        if answering.len() == 1 {
            forecast.unknowable.push(message!(
                "site-lone-member",
                "whether clients elsewhere reach what the only member reaches"
            ));
        }
        let mut told = BTreeSet::new();
        forecast.unknowable.retain(|it| told.insert(it.clone()));
        if scenario.change == SiteChange::Loss && effort > Effort::Routine {
            forecast.last_evacuated_ms = self.witness.store.last_evacuated_ms(site).await;
        }
        conclude(&mut forecast, self.member.id(), evidence.decided, hearing.dependencies);
        Ok(forecast)
    }

    /// Returns test queries for the built-in DNS servers that would survive a site's loss. `decided` holds an untested
    /// assumption that those servers answer. If there are any queries, they replace that assumption, which is removed.
    fn name_servers(
        &self,
        decided: &mut Vec<Dependency>,
        hearing: &Hearing,
        lost: &BTreeSet<MemberId>,
    ) -> Vec<Need> {
        let Some(index) = decided
            .iter()
            .position(|it| it.kind == DependencyKind::NameServers && it.state == Proof::Proven)
        else {
            return Vec::new();
        };
        let mut left = self.member.addresses();
        left.retain(|id, _| !lost.contains(id));
        let needs = listeners::name_servers(&hearing.listeners, &left, &decided[index].subject);
        if !needs.is_empty() {
            decided.remove(index);
        }
        needs
    }

    async fn of_group(
        &self,
        scenario: &Scenario,
        quorum: &QuorumForecast,
        book: &AddressBook,
    ) -> Result<Evidence, SitesError> {
        let store = &self.witness.store;
        let (hooks, (_, state)) =
            (store.list::<Hook>(Hook::KEYS, Stale).await?, store.state(Stale).await?);
        let mut evidence = Evidence {
            needs: group_evidence::hooks(
                &hooks,
                scenario,
                state.evacuation.as_ref().map(|it| &it.phases),
            ),
            ..Evidence::default()
        };
        if scenario.change == SiteChange::Loss {
            evidence.needs.extend(group_evidence::quorum(quorum));
            for (id, address) in
                self.member.addresses().iter().filter(|(id, _)| quorum.left.contains(id))
            {
                evidence.decided.extend(book.contradiction(
                    &message!("verify-member", "member {id}"),
                    address,
                    &scenario.site,
                ));
            }
        }
        Ok(evidence)
    }
}

/// Completes the prediction of what a site's loss or move would do, by making two of its lists agree. Each risk is also
/// listed as a failed dependency (a precondition of failover). Each blocking dependency is also listed as a risk.
fn conclude(
    forecast: &mut Forecast,
    leader: MemberId,
    mut decided: Vec<Dependency>,
    tried: Vec<Dependency>,
) {
    if forecast.risks.iter().all(|it| it.kind != RiskKind::Quota) {
        let message = message!(
            "site-store-providers-room-changes",
            "the store and the providers have room for the changes"
        );
        decided.push(Dependency::new(
            DependencyKind::Quota,
            Message::verbatim(&forecast.scenario.site),
            Proof::Proven,
            message,
        ));
    }
    let is_loss = forecast.scenario.change == SiteChange::Loss;
    let in_the_way = decided.iter().chain(&tried).filter(|it| is_loss || it.state == Proof::Failed);
    let risks = Vec::from_iter(in_the_way.filter_map(Dependency::risk));
    decided.extend(forecast.risks.iter().map(Dependency::from));
    for dependency in &mut decided {
        (dependency.checked_by, dependency.checked_ms) = ([leader].into(), Some(forecast.at_ms));
    }
    forecast.risks.extend(risks);
    forecast.risks.sort_by_key(|it| it.kind);
    forecast.dependencies = decided.into_iter().chain(tried).collect();
    forecast.dependencies.sort_by_key(|it| (it.state, it.kind));
}

/// A user has asked what the loss or move of a site would do. Returns how thoroughly to test the systems that this
/// depends on.
pub(crate) fn effort_of(asks_providers: bool) -> Effort {
    if asks_providers { Effort::Full } else { Effort::Afresh }
}

pub(crate) fn loss_of(site: &str) -> Scenario {
    Scenario { site: site.to_owned(), change: SiteChange::Loss, to: None }
}

pub(crate) fn find<'a>(sites: &'a [SiteView], name: &str) -> Result<&'a SiteView, SitesError> {
    let found = sites.iter().find(|it| is_same_site(&it.name, name));
    found.ok_or_else(|| {
        SitesError::NotFound(message!(
            "site-there-is-no-site-portolan-site-list",
            "there is no site {name}; `portolan site list` shows them"
        ))
    })
}

/// Returns why a site's move plan must stop, judged by its predicted risks. For a rollback, only risks of the kind
/// `Unfit` count: the target is not fit to take over. Otherwise whatever made a plan fail could also block its
/// rollback.
pub(crate) fn objection(plan: &Plan, forecast: &Forecast) -> Option<Message> {
    let stops =
        |risk: &&Risk| !plan.force && (plan.rolls_back.is_none() || risk.kind == RiskKind::Unfit);
    let mut risks = forecast.risks.iter().filter(stops);
    let first = risks.next()?;
    Some(with_others(&sentence(&first.subject, &first.message), risks.count()))
}

/// Prefixes a message with its subject, unless it already names the subject.
pub(crate) fn sentence(subject: &Message, message: &Message) -> Message {
    match message.contains(subject.as_str()) {
        true => message.to_owned(),
        false => message!("{subject}: {message}"),
    }
}

/// Summarises several reasons as the first one and the count of the others.
pub(crate) fn with_others(first: &Message, others: usize) -> Message {
    match others {
        0 => first.to_owned(),
        _ => message!("site-and-more", "{first} (and {others} more)"),
    }
}
