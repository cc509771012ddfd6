//! The servers behind a service, with what this member's checks have measured there.

use std::net::IpAddr;

use portolan_dns::SiteCode;
use portolan_lines::{Health, Intent, Service, SiteState, targets};
use portolan_steering_store::SnapshotHealth;
use portolan_types::{Message, Sample, now_ms};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Services;

/// The most servers that a response lists.
const LISTED: usize = 32;

/// The servers of a service.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ServiceServers {
    /// How long clients cache an answer, in seconds. A provider may have raised the service's own TTL.
    pub ttl: u32,
    /// Up to 32 servers. Those that currently serve clients come first.
    pub servers: Vec<ServiceServer>,
}

/// One server address of a service. The measurements come from the answering member, and cover at most the last hour
/// since it started.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ServiceServer {
    /// The site of the server.
    pub site: SiteCode,
    /// The address of the server.
    pub address: IpAddr,
    /// `up`, `returning` or `down`, by the checks of the service and of the site. It is `unknown` if nothing checks the server.
    pub state: SiteState,
    /// Whether Portolan has chosen the server for any clients.
    pub serves: bool,
    /// Why the server fails its check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Message>,
    /// When the server's certificate expires, if the check uses TLS. Milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_expires_ms: Option<u64>,
    /// The response times of the server's successful checks, in milliseconds.
    pub response_ms: Vec<Sample>,
}

impl Services {
    /// Lists the servers of a service. A service that points to a database cluster or a site resource (a database or
    /// the like that moves with a site) has none.
    pub fn servers(&self, service: &Service) -> ServiceServers {
        let snapshot = self.store.snapshot();
        let (sites, owners) =
            (snapshot.sites_of(service), snapshot.owners.get(service.name.as_str()));
        let addresses = snapshot.addresses_at(sites.iter().copied());
        let (view, mut found) = (SnapshotHealth::new(&snapshot, &addresses, now_ms()), Vec::new());
        for site in sites.into_iter().filter(|it| service.runs_at(&it.code)) {
            for family in service.types.iter().map(|it| it.family()) {
                for (address, health) in view.each_address(service, site, family) {
                    let serves =
                        owners.iter().flat_map(|it| it.document.each()).any(|(_, its, owner)| {
                            its == family
                                && owner.sites.contains(&site.code)
                                && !owner.left_out.contains(&address)
                        });
                    found.push((serves, site, address, health));
                }
            }
        }
        found.sort_by_key(|(serves, ..)| !serves);
        let servers = found.into_iter().take(LISTED).map(|(serves, site, address, health)| {
            let own = targets::of_service_at(service, site, address).map(|it| it.id());
            // Show a failure only if it comes from the service's own health check, not from the site's: a client whose
            // role is limited to certain zones must not learn how a site is checked.
            let failure = own.as_ref().and_then(|it| self.health.last_result(it)?.err());
            let id = own.or_else(|| targets::of_site_at(site, Some(address)).map(|it| it.id()));
            let measured = id
                .as_ref()
                .map(|it| self.health.observations.measurements.of(it))
                .unwrap_or_default();
            ServiceServer {
                site: site.code.clone(),
                address,
                state: SiteState::of(Intent::Auto, id.map_or(Health::Unknown, |_| health)),
                serves,
                failure,
                certificate_expires_ms: measured.expires_ms,
                response_ms: measured.response_ms.samples(view.now_ms),
            }
        });
        ServiceServers { ttl: snapshot.client_ttl(service), servers: servers.collect() }
    }
}
