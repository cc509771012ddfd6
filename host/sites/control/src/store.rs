//! Stores the documents of site operations, such as evacuation plans, in the store's key space `system`.

use std::collections::HashMap;

use portolan_consensus::Consistency::{self, Linearizable};
use portolan_consensus::documents::{Documents, Stored, encode, until_settled};
use portolan_consensus::{Member, Revision, Space, Txn, Watch};
use portolan_site_model::{
    Forecast, Plan, PlanState, Readiness, SiteChange, SitesError, is_same_site,
};
use portolan_types::{Document, message};
use serde::{Deserialize, Serialize};

use crate::progress::{Progress, SitesState};

pub(crate) const SPACE: Space = Space::System;
const PREFIX: &str = "sites/";
/// The store key of the state that all sites share. Every change of an evacuation or return plan also writes this key,
/// so checking its revision detects a concurrent change of any plan.
const STATE: &str = "sites/state";
pub const PLANS: &str = "sites/plans/";
pub(crate) const READINESS: &str = "sites/readiness";
/// The key prefix of event journals: `resource/NAME` for a site resource, and `site/NAME` for a site's loss hooks.
pub const EVENTS: &str = "sites/events/";
/// The store key prefix for the record of which hooks have run since a site went down. Each down site has one key, if
/// any hooks for a site's loss are configured.
pub(crate) const LOSSES: &str = "sites/losses/";
pub(crate) const RUNNER: &str = "sites/runner";

/// The maximum number of DNS service names saved with an evacuation plan's predicted outcome. This and the limits below
/// keep the prediction within the store's size limit for a value.
const MAX_SERVICES: usize = 5_000;
const MAX_MASTERS: usize = 2_000;
const MAX_LINES_OR_RISKS: usize = 500;

/// The stored result of whether the system would survive the loss of each site.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredReadiness {
    pub(crate) sites: Vec<Readiness>,
}

impl Document for StoredReadiness {}

/// Indexes the readiness of sites by their names in lower case.
pub(crate) fn by_site(all: &[Readiness]) -> HashMap<String, &Readiness> {
    all.iter().map(|it| (it.site.to_ascii_lowercase(), it)).collect()
}

pub(crate) fn plan_key(id: u64) -> String {
    format!("{PLANS}{id:010}")
}

pub(crate) fn forecast_key(id: u64) -> String {
    format!("sites/forecasts/{id:010}")
}

/// Access to the site data in the Raft store, such as evacuation plans, hooks and resources. Clones use the same store.
#[derive(Clone)]
pub(crate) struct SiteStore {
    pub(crate) member: Member,
    pub(crate) documents: Documents,
}

impl SiteStore {
    pub(crate) fn new(member: Member) -> Self {
        Self { documents: Documents::new(member.clone(), SPACE), member }
    }

    /// The documents below a prefix, by the rest of their keys.
    pub(crate) async fn named<D: Document>(
        &self,
        prefix: &str,
    ) -> Result<Vec<(String, Stored<D>)>, SitesError> {
        let all = self.documents.list(prefix, Consistency::Stale).await?;
        all.into_iter().map(|(name, stored)| Ok((name, stored?))).collect()
    }

    /// When a site's last successful, unforced evacuation ended, in milliseconds since 1970.
    pub(crate) async fn last_evacuated_ms(&self, site: &str) -> Option<u64> {
        let plans = self
            .list::<Plan>(PLANS, Consistency::Stale)
            .await
            .ok()?
            .into_iter()
            .map(|it| it.document);
        let done = plans.filter(|it| {
            it.state == PlanState::Done
                && !it.force
                && it.scenario.change == SiteChange::Evacuation
                && is_same_site(&it.scenario.site, site)
        });
        done.filter_map(|it| Some(it.report.timeline.last()?.at_ms)).max()
    }

    /// A transaction that stores the forecast of a site's move plan.
    pub(crate) fn put_forecast(&self, id: u64, mut forecast: Forecast) -> Txn {
        forecast.dependencies.truncate(MAX_LINES_OR_RISKS);
        forecast.risks.truncate(MAX_LINES_OR_RISKS);
        forecast.lines.truncate(MAX_LINES_OR_RISKS);
        forecast.masters.truncate(MAX_MASTERS);
        let each = MAX_SERVICES / forecast.lines.len().max(1);
        for line in &mut forecast.lines {
            line.services.truncate(each);
        }
        Txn::new().put(SPACE, forecast_key(id), encode(&forecast))
    }

    /// Watches all further changes to the documents of sites.
    pub(crate) fn watch(&self) -> Watch {
        self.member.watch(SPACE, PREFIX, Revision::LATEST)
    }

    pub(crate) async fn commit(&self, txn: Txn) -> Result<Revision, SitesError> {
        Ok(self.documents.commit(txn).await?)
    }

    /// A document and its revision; the default at revision zero if there is none.
    pub(crate) async fn load_or_default<D: Document + Default>(
        &self,
        key: &str,
        consistency: Consistency,
    ) -> Result<(Revision, D), SitesError> {
        let stored = self.documents.load(key, consistency).await?;
        Ok(stored.map_or_else(|| (Revision::ZERO, D::default()), |it| (it.modified, it.document)))
    }

    pub(crate) async fn list<D: Document>(
        &self,
        prefix: &str,
        consistency: Consistency,
    ) -> Result<Vec<Stored<D>>, SitesError> {
        let all = self.documents.list(prefix, consistency).await?;
        all.into_iter().map(|(_, stored)| Ok(stored?)).collect()
    }

    pub(crate) async fn state(
        &self,
        consistency: Consistency,
    ) -> Result<(Revision, SitesState), SitesError> {
        self.load_or_default(STATE, consistency).await
    }

    /// A site's move plan from this member's copy of the store. It is at least as new as any state that was read
    /// before.
    pub(crate) async fn plan(&self, id: u64) -> Result<Plan, SitesError> {
        let stored = self.documents.load(&plan_key(id), Consistency::Stale).await?;
        stored.map(|it| it.document).ok_or_else(|| {
            SitesError::NotFound(message!(
                "site-no-plan-portolan-plan-list",
                "there is no plan {id}; `portolan site plan list` shows those that are kept"
            ))
        })
    }

    /// The site move plan with this id, or `None` if no id is given.
    pub(crate) async fn plan_if(&self, id: Option<u64>) -> Result<Option<Plan>, SitesError> {
        match id {
            Some(id) => self.plan(id).await.map(Some),
            None => Ok(None),
        }
    }

    pub(crate) async fn forecast(&self, id: u64) -> Result<Option<Forecast>, SitesError> {
        let stored = self.documents.load(&forecast_key(id), Consistency::Stale).await?;
        Ok(stored.map(|it| it.document))
    }

    /// Commits a transaction together with a site's move plan and the sites' shared state, unless the state has changed
    /// since `read`.
    pub(crate) async fn save(
        &self,
        txn: Txn,
        read: Revision,
        progress: &Progress,
    ) -> Result<Revision, SitesError> {
        let txn = txn.guard(SPACE, STATE, read).put(SPACE, STATE, encode(&progress.state));
        self.commit(txn.put(SPACE, plan_key(progress.plan.id), encode(&progress.plan))).await
    }

    /// Changes a site's move plan like [`Self::update`], for a change that cannot fail.
    pub(crate) async fn change(
        &self,
        id: u64,
        change: impl Fn(&mut Progress) + Send + Sync,
    ) -> Result<(Revision, Plan), SitesError> {
        self.update(id, |progress| {
            change(progress);
            Ok(())
        })
        .await
    }

    /// Changes a site's move plan, and retries after a write conflict. Returns the plan with its new revision.
    pub(crate) async fn update(
        &self,
        id: u64,
        change: impl Fn(&mut Progress) -> Result<(), SitesError> + Send + Sync,
    ) -> Result<(Revision, Plan), SitesError> {
        let change = &change;
        until_settled(|| async move {
            let (read, state) = self.state(Linearizable).await?;
            let mut progress = Progress::new(state, self.plan(id).await?, portolan_types::now_ms());
            change(&mut progress)?;
            Ok((self.save(Txn::new(), read, &progress).await?, progress.plan))
        })
        .await
    }
}
