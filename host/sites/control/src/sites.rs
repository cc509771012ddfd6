//! Builds the service for whole sites from its components, and answers questions about sites.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::OptionFuture;
use futures_util::{StreamExt as _, stream};
use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::Member;
use portolan_plugins::Adopter;
use portolan_sandbox::Plugins;
use portolan_site_model::{
    Data, Forecast, SiteView, SitesError, SitesStatus, Traffic, check_name, is_same_site,
};
use portolan_types::now_ms;
use prometheus::Registry;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::caller::HookCaller;
use crate::catalogue::{NamedDocument as _, ScheduledWindow};
use crate::check_time::{at_once, check_pace, in_passes};
use crate::forecaster::{Forecaster, TOPIC, effort_of, find, loss_of};
use crate::leader::{self, Gauges};
use crate::listeners::Listeners;
use crate::plans::Plans;
use crate::quorum::members_at;
use crate::resources::{Fleet, states};
use crate::stalls::{self, OwnWatch};
use crate::store::{LOSSES, READINESS, SiteStore, StoredReadiness, by_site};
use crate::witness::{self, Memory, Witness};

/// How long the status shows a maintenance window's failed run, in milliseconds, unless the window runs again or is
/// changed.
const FAILED_RUN_MS: u64 = 86_400_000;

/// The interfaces and settings through which [`Sites`] acts.
pub struct Ports {
    /// The interface to DNS steering.
    pub traffic: Arc<dyn Traffic>,
    /// The interface to the clusters.
    pub data: Arc<dyn Data>,
    /// Sends the requests of hooks.
    pub caller: HookCaller,
    /// Where clients reach this member's Sentinel port, if it has one.
    pub sentinel_port: Option<String>,
    /// Where this member's embedded DNS server listens, if it has one.
    pub dns_port: Option<std::net::SocketAddr>,
    /// The plugins of site resources. Without plugins, no resource can be defined.
    pub plugins: Option<Plugins>,
    /// The service that marks a plugin as trusted for the whole Raft group when a resource first uses that plugin.
    pub adopter: Adopter,
}

/// This member's entry point for operations on whole sites: forecasts, evacuation and return plans, hooks, maintenance
/// windows and site resources.
pub struct Sites {
    /// The plans for evacuations and returns.
    pub plans: Plans,
    pub(crate) store: SiteStore,
    pub(crate) forecaster: Forecaster,
    pub(crate) watched: OwnWatch,
    pub(crate) gauges: Arc<Gauges>,
    pub(crate) adopter: Adopter,
    /// Whether this `Sites` applies desired-state files instead of API requests. Files are validated more leniently.
    pub(crate) takes_files: bool,
}

impl Sites {
    /// Creates the service on top of a member. No plan is carried out unless [`Sites::run`] is running.
    pub fn new(
        member: Member,
        ports: Ports,
        registry: &Registry,
    ) -> Result<Arc<Self>, prometheus::Error> {
        let store = SiteStore::new(member.clone());
        let fleet = Arc::new(Fleet::new(ports.plugins));
        let witness = Witness {
            fleet: Arc::clone(&fleet),
            store: store.clone(),
            traffic: Arc::clone(&ports.traffic),
            data: Arc::clone(&ports.data),
            caller: ports.caller,
            listeners: Listeners { sentinel_port: ports.sentinel_port, dns_port: ports.dns_port },
            remembered: Memory::default(),
        };
        let forecaster = Forecaster {
            member,
            fleet,
            witness: Arc::new(witness),
            traffic: ports.traffic,
            data: ports.data,
        };
        Ok(Arc::new(Self {
            plans: Plans { store: store.clone(), forecaster: forecaster.clone() },
            store,
            forecaster,
            watched: OwnWatch::default(),
            gauges: Arc::new(Gauges::new(registry)?),
            adopter: ports.adopter,
            takes_files: false,
        }))
    }

    /// A copy of this service that reads and writes the store through the handle `member`.
    #[must_use]
    pub fn through(&self, member: &Member) -> Self {
        let store = SiteStore::new(member.clone());
        let forecaster = Forecaster {
            member: member.clone(),
            traffic: Arc::clone(&self.forecaster.traffic).through(member),
            data: Arc::clone(&self.forecaster.data).through(member),
            fleet: Arc::clone(&self.forecaster.fleet),
            witness: Arc::clone(&self.forecaster.witness),
        };
        Self {
            plans: Plans { store: store.clone(), forecaster: forecaster.clone() },
            store,
            forecaster,
            watched: self.watched.clone(),
            gauges: Arc::clone(&self.gauges),
            adopter: self.adopter.clone(),
            takes_files: self.takes_files,
        }
    }

    /// A copy of this service with more lenient validation, for applying desired-state files. It accepts sites that are
    /// not running yet, and maintenance windows in the past.
    #[must_use]
    pub fn for_files(&self) -> Self {
        Self { takes_files: true, ..self.through(&self.store.member) }
    }

    /// Answers other members, and does the leader's work whenever this member leads, until `shutdown`.
    pub async fn run(self: Arc<Self>, shutdown: CancellationToken) {
        self.answer(
            TOPIC,
            |sites, question| async move { sites.forecaster.answer(&question).await },
        );
        self.answer(witness::TOPIC, |sites, question| async move {
            sites.forecaster.witness.answer(&question).await
        });
        self.answer(witness::PING, |_, _| async { Vec::new() });
        self.answer(stalls::TOPIC, |sites, _| async move {
            serde_json::to_vec(&*sites.watched.borrow()).unwrap_or_default()
        });
        let lead = |term, worker| leader::lead(&self, term, worker);
        let forgets = async {
            let mut changes = self.store.member.watch(
                crate::store::SPACE,
                crate::catalogue::SealedResource::KEYS,
                portolan_consensus::Revision::LATEST,
            );
            loop {
                changes.changed().await;
                self.forecaster.fleet.forget_deleted(&self.store).await;
            }
        };
        tokio::join!(
            shutdown.run_until_cancelled(forgets),
            shutdown.run_until_cancelled(Box::pin(stalls::watch(&self))),
            self.store.member.while_leading("sites", shutdown.clone(), lead),
        );
    }

    fn answer<F>(self: &Arc<Self>, topic: &'static str, answer: fn(Arc<Self>, Vec<u8>) -> F)
    where
        F: Future<Output = Vec<u8>> + Send + 'static,
    {
        let sites = Arc::downgrade(self);
        self.store.member.on_ask(topic, move |question| {
            let answer = OptionFuture::from(sites.upgrade().map(|it| answer(it, question)));
            async move { answer.await.unwrap_or_default() }
        });
    }

    /// Why this member would not connect to the server of a hook.
    pub async fn obstacle(
        &self,
        hook: &portolan_site_model::Hook,
    ) -> Option<portolan_types::Message> {
        self.forecaster.witness.caller.obstacle(hook.call.as_ref()?).await
    }

    /// All sites, by name.
    pub async fn list(&self) -> Result<Vec<SiteView>, SitesError> {
        let (_, state) = self.store.state(Linearizable).await?;
        let open = self.store.plan_if(state.open_plan).await?;
        let (_, readiness) =
            self.store.load_or_default::<StoredReadiness>(READINESS, Stale).await?;
        let mut sites = self.forecaster.sites().await?;
        if let Some(out) = state.evacuation.as_ref().filter(|it| find(&sites, &it.site).is_err()) {
            sites.push(SiteView { name: out.site.clone(), ..SiteView::default() });
        }
        let readiness = by_site(&readiness.sites);
        for site in &mut sites {
            let is_it = |name: &str| is_same_site(name, &site.name);
            site.readiness = readiness.get(&site.name.to_ascii_lowercase()).copied().cloned();
            site.evacuation = state.evacuation.clone().filter(|it| is_it(&it.site));
            site.plan = open.as_ref().filter(|it| is_it(&it.scenario.site)).map(|it| it.id);
        }
        Ok(sites)
    }

    /// The site with this name.
    pub async fn show(&self, site: &str) -> Result<SiteView, SitesError> {
        check_name("site", site)?;
        find(&self.list().await?, site).cloned()
    }

    /// Predicts what would happen if `site` were lost. Without `site`, does so for each site. With
    /// `asks_providers`, the DNS providers are tested again.
    pub async fn check(
        &self,
        site: Option<&str>,
        asks_providers: bool,
    ) -> Result<Vec<Forecast>, SitesError> {
        let sites = match site {
            Some(site) => vec![self.show(site).await?],
            None => self.list().await?,
        };
        let (all, effort, began) = (sites.len(), effort_of(asks_providers), Instant::now());
        let order = Vec::from_iter(in_passes(all).map(|it| (it, loss_of(&sites[it].name))));
        let each = stream::iter(order)
            .map(|(index, loss)| async move { (index, self.forecaster.one(&loss, effort).await) });
        let (mut each, mut forecasts) = (each.buffered(at_once(all)), BTreeMap::new());
        while let Some((index, forecast)) = each.next().await {
            forecasts.insert(index, forecast?);
            check_pace(forecasts.len(), all, began.elapsed())?;
        }
        Ok(forecasts.into_values().collect())
    }

    /// The sites' part of the status, from this member's copy of the store.
    pub async fn status(&self) -> Result<SitesStatus, SitesError> {
        let (_, state) = self.store.state(Stale).await?;
        let mut status = SitesStatus {
            plan: self.store.plan_if(state.open_plan).await?,
            evacuation: state.evacuation,
            ..SitesStatus::default()
        };
        if let Some(out) = &status.evacuation {
            status.evacuated_members =
                members_at(&self.forecaster.traffic.layout().await?.members, &out.site);
        } else {
            let (_, readiness) =
                self.store.load_or_default::<StoredReadiness>(READINESS, Stale).await?;
            status.at_risk = readiness.sites.into_iter().filter(|it| it.count > 0).collect();
        }
        for window in self.store.list::<ScheduledWindow>(ScheduledWindow::KEYS, Stale).await? {
            let ScheduledWindow { after_ms, last_plan, .. } = window.document;
            let recent = last_plan
                .filter(|id| now_ms() < after_ms + FAILED_RUN_MS && state.open_plan != Some(*id));
            // Ignore a missing site move plan: it may have been deleted to make room for newer plans.
            let run = self.store.plan_if(recent).await.unwrap_or_default();
            status.failed_runs.extend(run.filter(|it| it.reason.is_some()));
        }
        let evacuated = status
            .evacuation
            .as_ref()
            .filter(|it| it.phases.contains(&portolan_site_model::Phase::Data));
        for view in states::all(&self.store.member).await? {
            let (name, state) = (view.resource.name, view.state);
            let outage = state.outage(&name, view.resource.on_loss, now_ms());
            let defect = state.defect(&name, evacuated.map(|it| it.site.as_str()));
            status.down_resources.extend(outage.map(|it| (name.clone(), it)));
            status.degraded_resources.extend(
                defect
                    .filter(|_| state.error.is_some() || !state.is_settling(now_ms()))
                    .map(|it| (name, it)),
            );
        }
        status.losses = self
            .store
            .named(LOSSES)
            .await?
            .into_iter()
            .map(|(site, it)| (site, it.document))
            .collect();
        Ok(status)
    }
}
