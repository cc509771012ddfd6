//! Pagination of the list of services. Line owners and health, which take most of the time, are computed only for the
//! page.

use portolan_consensus::Consistency::Linearizable;
use portolan_dns::{SiteCode, TextFilter, ZoneName};
use portolan_lines::Service;
use portolan_steering_store::{SnapshotHealth, SteeringError};
use portolan_types::now_ms;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ServiceView, Services};

/// Which services to list; all by default. Other parameters are ignored.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ServiceQuery {
    /// Lists only services whose name or domain name contains this text, ignoring case.
    pub find: String,
    /// Lists only services in this zone.
    pub zone: Option<ZoneName>,
    /// Lists only services that run at this site.
    pub site: Option<SiteCode>,
    /// Whether to list services that have a problem first.
    pub troubled_first: bool,
    /// How many services to skip.
    pub offset: usize,
    /// The most services to list. If left out, all are listed.
    pub limit: Option<usize>,
}

/// A page of the list of services.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Services")]
pub struct ServicePage {
    /// The services, sorted by name unless `troubled_first` is set.
    pub services: Vec<ServiceView>,
    /// How many services match, on all pages. Present only if the request has a `limit`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total: Option<usize>,
}

impl ServiceQuery {
    fn selects(&self, service: &Service, filter: &TextFilter) -> bool {
        let has_domain = || service.domain().is_ok_and(|it| filter.matches(it.as_str()));
        self.zone.as_ref().is_none_or(|zone| *zone == service.zone)
            && self.site.as_ref().is_none_or(|code| service.runs_at(code))
            && (filter.matches(service.name.as_str()) || has_domain())
    }
}

impl Services {
    /// The services that a query selects among those of the zones that the caller may read.
    pub async fn page(
        &self,
        query: &ServiceQuery,
        may_read: &(dyn Fn(&ZoneName) -> bool + Sync),
    ) -> Result<ServicePage, SteeringError> {
        let filter = TextFilter::new(&query.find);
        self.store.member.state(Linearizable).await?;
        let snapshot = self.store.current_snapshot().await?;
        let mut found = Vec::from_iter(snapshot.all_services()?);
        found.retain(|it| may_read(&it.document.zone) && query.selects(&it.document, &filter));
        if query.troubled_first {
            let addresses = snapshot.addresses();
            let health = SnapshotHealth::new(&snapshot, &addresses, now_ms());
            found.sort_by_cached_key(|it| health.why_unserved(&it.document).is_none());
        }
        let total = query.limit.map(|_| found.len());
        let shown = found.into_iter().skip(query.offset);
        let mut services = Vec::new();
        for stored in shown.take(query.limit.unwrap_or(usize::MAX)) {
            services.push(self.view(stored.clone()).await?);
        }
        Ok(ServicePage { services, total })
    }
}
