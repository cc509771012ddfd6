//! A service as operators see it: with the sites that serve its lines, and its health at each site.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use portolan_consensus::Consistency::Stale;
use portolan_consensus::documents::Stored;
use portolan_dns::{BindingName, DomainName, Family, LineCode, SiteCode};
use portolan_lines::{
    Figures, Health, HealthView as _, Intent, PolicyStatus, Service, Site, SiteHealth, SiteState,
};
use portolan_steering_store::{SnapshotHealth, SteeringError};
use portolan_types::{Message, Revision, now_ms};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Services;

/// A service, as responses show it. Its JSON can be sent back unchanged.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ServiceView {
    /// The service's configuration.
    #[serde(flatten)]
    pub service: Service,
    /// The fully qualified name of the service's records.
    pub domain: Option<DomainName>,
    /// The provider that serves the service's zone.
    pub provider: Option<BindingName>,
    /// The sites that serve the service, by line and address family.
    pub served_by: BTreeMap<LineCode, BTreeMap<Family, OwnerView>>,
    /// The service's health by site and address family, according to its own check and the site's check.
    #[serde(default)]
    pub health: BTreeMap<SiteCode, BTreeMap<Family, FamilyHealth>>,
    /// Which clients get no healthy address, why, and what to do.
    pub trouble: Option<Message>,
    /// For a service that follows a database cluster: why it is served from a different site than the one with the
    /// cluster's masters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub away_from_data: Option<Message>,
    /// The failure or the warnings of the service's steering policy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy_status: Option<PolicyStatus>,
    /// The externally reported traffic demand of lines and load of sites that are currently in effect.
    #[serde(default, skip_serializing_if = "Figures::is_empty")]
    pub figures: Figures,
    /// The document's revision, for `ETag` and `If-Match`.
    #[serde(skip)]
    pub revision: Revision,
}

/// The sites that serve one line of a service in one address family.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OwnerView {
    /// The codes of the sites.
    pub sites: Vec<String>,
    /// Since when these sites have served the line. Milliseconds since 1970.
    pub since_ms: u64,
    /// Why the ISP line was assigned to these sites.
    pub why: Message,
    /// The addresses of these sites that are left out of the record, because they are not known to be healthy.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub left_out: BTreeSet<IpAddr>,
    /// The sites that the configuration assigns to this ISP line. If the service has a primary site, this holds that
    /// site instead. Any other site that serves the line is a substitute.
    #[serde(default)]
    pub listed_by: Vec<SiteCode>,
    /// The sites that have recovered from an outage, best first. They get this ISP line back at the next manual or
    /// scheduled fail-back.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waits_for: Vec<SiteCode>,
    /// The weights that the service's policy has given the sites.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub weights: BTreeMap<SiteCode, u32>,
}

impl Services {
    /// Builds the view of a stored service, with the sites that serve its lines and its health.
    pub(super) async fn view(&self, stored: Stored<Service>) -> Result<ServiceView, SteeringError> {
        let service = stored.document;
        let owners = self.store.load_owners(&service.name, Stale).await?;
        let provider = self.store.serving(&service.zone, Stale).await?;
        let owners = owners.map(|it| it.document).unwrap_or_default();
        let snapshot = self.store.snapshot();
        let addresses = snapshot.addresses_at(snapshot.sites_of(&service));
        let health_view = SnapshotHealth::new(&snapshot, &addresses, now_ms());
        let sites = health_view.sites_of(&service);
        let followed = service.followed();
        let away_from_data = followed
            .and_then(|it| portolan_lines::why_away(&it, health_view.masters(&it), &owners));
        let lines = std::sync::Arc::unwrap_or_clone(owners.lines);
        let served_by = lines.into_iter().map(|(line, families)| {
            let families = families.into_iter().map(|(family, owner)| {
                let listing = sites.iter().filter(|site| service.is_listed(&line, site));
                let owner = OwnerView {
                    weights: owner.policy_weights().cloned().unwrap_or_default(),
                    sites: owner.sites.iter().map(ToString::to_string).collect(),
                    since_ms: owner.since_ms,
                    why: owner.why,
                    left_out: owner.left_out,
                    listed_by: listing.map(|site| site.code.clone()).collect(),
                    waits_for: owner.waits_for,
                };
                (family, owner)
            });
            let families = families.collect();
            (line, families)
        });
        Ok(ServiceView {
            trouble: self
                .health
                .obstacle_of(&service)
                .or_else(|| health_view.why_unserved(&service)),
            away_from_data,
            health: health_at_sites(&service, &sites, &health_view),
            policy_status: crate::policies::status(&snapshot, &service).cloned(),
            figures: crate::policies::figures(&snapshot, &service, now_ms()),
            domain: service.domain().ok(),
            provider: provider.map(|(name, _)| name),
            served_by: served_by.collect(),
            service,
            revision: stored.modified,
        })
    }
}

/// The health of a service at one site, in one address family.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FamilyHealth {
    /// `up`, `returning`, `down` or `unknown`, whether or not the site is drained or forced.
    pub state: SiteState,
    /// The addresses at which a check fails.
    pub down_addresses: Vec<IpAddr>,
}

/// A service's health by site, for the families in which the site has addresses.
fn health_at_sites(
    service: &Service,
    sites: &[Site],
    health_view: &SnapshotHealth<'_>,
) -> BTreeMap<SiteCode, BTreeMap<Family, FamilyHealth>> {
    let of = |site: &Site, family| {
        let each = health_view.each_address(service, site, family);
        let down = each.iter().filter(|(_, health)| *health == Health::Down);
        let health = FamilyHealth {
            state: SiteState::of(Intent::Auto, SiteHealth::of_family(site, &each)),
            down_addresses: down.map(|(address, _)| *address).collect(),
        };
        (!each.is_empty()).then_some((family, health))
    };
    let runs = sites.iter().filter(|site| service.runs_at(&site.code));
    runs.map(|site| {
        let families = service.types.iter().filter_map(|it| of(site, it.family()));
        (site.code.clone(), families.collect())
    })
    .collect()
}
