//! The health of sites, as far as it is needed to decide which site serves each ISP line.

use std::net::IpAddr;

use portolan_dns::{Family, LineCode, SiteCode};

use crate::evacuation::EvacuatedSite;
use crate::follow::MasterSites;
use crate::service::Service;
use crate::site::{Intent, Site};

/// The health of a site for a service in one family, or of one address. From best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    /// The site or address can serve clients.
    Up,
    /// The site or address is up again, and waits to be stable before it serves its ISP lines again.
    Returning {
        /// When the recovered site or address has been up for long enough to serve its ISP lines again. Milliseconds
        /// since 1970.
        at_ms: u64,
    },
    /// The health is not known yet, but will be soon: either the check is new, or the target has stopped answering and
    /// the service is still waiting before it counts that as a failure.
    Pending,
    /// The health is not known, and no verdict is expected soon.
    Unknown,
    /// The site or address cannot serve clients.
    Down,
}

impl Health {
    /// Combines two healths that are both required: the worse of the two.
    pub fn and(self, other: Self) -> Self {
        self.max(other)
    }

    /// Whether the health checks pass now.
    pub fn is_alive(self) -> bool {
        matches!(self, Self::Up | Self::Returning { .. })
    }
}

/// The facts about sites that are needed to decide which site serves each ISP line.
pub trait HealthView {
    /// The health of a site for a service in one family.
    fn health(&self, service: &Service, site: &Site, family: Family) -> Health;
    /// Whether a site has an address of the family.
    fn has_address(&self, site: &Site, family: Family) -> bool;
    /// The health of each of a site's addresses, from which [`Self::health`] is derived. An implementation need not
    /// report this for a site that has only one address.
    fn addresses(&self, _: &Service, _: &Site, _: Family) -> Vec<(IpAddr, Health)> {
        Vec::new()
    }
    /// Like [`Self::health`], but for the clients on one line. The two differ if members inside that line probe the
    /// site themselves.
    fn health_on(&self, _: &LineCode, service: &Service, site: &Site, family: Family) -> Health {
        self.health(service, site, family)
    }
    /// Like [`Self::addresses`], for the clients on one line.
    fn addresses_on(
        &self,
        _: &LineCode,
        service: &Service,
        site: &Site,
        family: Family,
    ) -> Vec<(IpAddr, Health)> {
        self.addresses(service, site, family)
    }
    /// The smoothed latency to a site, measured by the members that probe from inside a line. `None` if they do not
    /// measure it.
    fn latency_ms(&self, _: &LineCode, _: &Service, _: &Site) -> Option<u32> {
        None
    }
    /// Where the masters of a cluster are. None if that is not known.
    fn masters(&self, _: &str) -> Option<&MasterSites> {
        None
    }
    /// The site that is evacuated now.
    fn evacuated(&self) -> Option<&EvacuatedSite> {
        None
    }
    /// Whether the site with this code is evacuated now.
    fn is_evacuated(&self, code: &SiteCode) -> bool {
        self.evacuated().is_some_and(|it| it.site == *code)
    }
    /// The operator's setting (automatic, draining or forced) that is in effect for a site. An evacuated site counts as
    /// draining, unless it is forced down.
    fn intent(&self, site: &Site) -> Intent {
        self.evacuated().map_or(site.intent, |it| it.intent(site))
    }
}
