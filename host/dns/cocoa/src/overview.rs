//! The state of sites and services, for display on a public page. It leaves out site codes, addresses and secrets.

use std::collections::BTreeMap;

use portolan_consensus::{Consistency, MemberId};
use portolan_dns::Family;
use portolan_lines::{Service, SiteState};
use portolan_steering::{Steering, SteeringError};

use crate::contract_data::key;
use crate::liveness::liveness;
use crate::snapshot::DeploymentSnapshot;

/// The summary of sites and services for the public status page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublicOverview {
    /// The name of this member's site, or `member <id>` if it has no site.
    pub name: String,
    /// All sites, in the order of their codes.
    pub sites: Vec<SiteOverview>,
    pub services: Vec<ServiceOverview>,
}

/// A site as the public status page shows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SiteOverview {
    /// The site's name, or `site <position in the list>` if it has none.
    pub name: String,
    pub state: SiteState,
    /// Whether the site may serve its ISP lines.
    pub is_live: bool,
    /// The ISP lines that are configured for the site.
    pub lines: Vec<String>,
}

/// A service as the public status page shows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceOverview {
    pub name: String,
    /// The fully qualified name of the service's records.
    pub domain: String,
    /// Which sites serve each ISP line of the service.
    pub served: Vec<ServedLine>,
}

/// An ISP line of a service, for one address family.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServedLine {
    /// The line's code.
    pub line: String,
    pub family: Family,
    /// The names of the sites that serve the line.
    pub sites: Vec<String>,
}

impl PublicOverview {
    /// The number of sites that are alive.
    pub fn live(&self) -> usize {
        self.sites.iter().filter(|site| site.is_live).count()
    }
}

/// Builds the summary of sites and services for the public status page, from this member's copy of the store.
pub async fn overview(steering: &Steering) -> Result<PublicOverview, SteeringError> {
    let snapshot = DeploymentSnapshot::load(steering, Consistency::Stale).await?;
    let liveness = liveness(steering, &snapshot);
    let names = names(&snapshot);
    let sites = snapshot.all_sites().filter_map(|site| {
        let liveness = liveness.get(&key(&site.code))?;
        let lines = site.lines.iter().map(|own| own.line.to_string());
        Some(SiteOverview {
            name: names.get(&key(&site.code))?.clone(),
            state: liveness.state,
            is_live: liveness.is_live,
            lines: lines.collect(),
        })
    });
    let mut services = Vec::new();
    for stored in snapshot.services.values() {
        services.push(service_overview(steering, &stored.document, &names).await?);
    }
    Ok(PublicOverview {
        name: own_name(&snapshot, &names, steering.member().id()),
        sites: sites.collect(),
        services,
    })
}

async fn service_overview(
    steering: &Steering,
    service: &Service,
    names: &BTreeMap<String, String>,
) -> Result<ServiceOverview, SteeringError> {
    let owners = steering.store.load_owners(&service.name, Consistency::Stale).await?;
    let lines = owners.map(|it| it.document.lines).unwrap_or_default();
    let mut served = Vec::new();
    for (line, families) in std::sync::Arc::unwrap_or_clone(lines) {
        for (family, owner) in families {
            let sites = owner.sites.iter();
            served.push(ServedLine {
                line: line.to_string(),
                family,
                sites: sites.filter_map(|it| names.get(&key(it)).cloned()).collect(),
            });
        }
    }
    Ok(ServiceOverview {
        name: service.name.to_string(),
        domain: service.domain().map(|it| it.to_string()).unwrap_or_default(),
        served,
    })
}

/// The name to show publicly for each site, by the site's key. A site without a name is shown with a number, because
/// site codes must not be made public.
fn names(snapshot: &DeploymentSnapshot) -> BTreeMap<String, String> {
    let sites = snapshot.all_sites().zip(1..);
    sites
        .map(|(site, place)| {
            let name = match site.name.as_str() {
                "" => format!("site {place}"),
                name => name.to_owned(),
            };
            (key(&site.code), name)
        })
        .collect()
}

fn own_name(
    snapshot: &DeploymentSnapshot,
    names: &BTreeMap<String, String>,
    me: MemberId,
) -> String {
    let own = snapshot.all_sites().find(|site| site.member == Some(me));
    let name = own.and_then(|site| names.get(&key(&site.code)).cloned());
    name.unwrap_or_else(|| format!("member {me}"))
}
