//! The health of sites, as far as decisions on lines need it.

use std::net::IpAddr;

use portolan_dns::{Family, LineCode, SiteCode};

use crate::evacuation::EvacuatedSite;
use crate::follow::MasterSites;
use crate::service::Service;
use crate::site::{Intent, Site};

/// The health of a site for a service in one family, or of one address. From best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    /// It can serve.
    Up,
    /// It is up again and waits until it gets its lines back.
    Returning {
        /// When it gets them back. Milliseconds since 1970.
        at_ms: u64,
    },
    /// A verdict is expected soon: its check is new, or its silence has not outlasted the service's patience yet.
    Pending,
    /// Nothing is known.
    Unknown,
    /// It cannot serve.
    Down,
}

impl Health {
    /// The health of something that needs both: the worse of the two.
    pub fn and(self, other: Self) -> Self {
        self.max(other)
    }

    /// Whether its checks pass now.
    pub fn is_alive(self) -> bool {
        matches!(self, Self::Up | Self::Returning { .. })
    }
}

/// What a decision on lines needs to know about the sites.
pub trait HealthView {
    /// The health of a site for a service in one family.
    fn health(&self, service: &Service, site: &Site, family: Family) -> Health;
    /// Whether a site has an address of the family.
    fn has_address(&self, site: &Site, family: Family) -> bool;
    /// The health of each address behind [`Self::health`]. That of an only address may be left unknown.
    fn addresses(&self, _: &Service, _: &Site, _: Family) -> Vec<(IpAddr, Health)> {
        Vec::new()
    }
    /// Like [`Self::health`], for the clients on one line. It differs where the line has observers of its own.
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
    /// How long the checks of a site take for the observers of a line, smoothed. None if they do not measure it.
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
    /// Whether it is this one.
    fn is_evacuated(&self, code: &SiteCode) -> bool {
        self.evacuated().is_some_and(|it| it.site == *code)
    }
    /// The intent that counts for a site: the operator's, unless the site is evacuated.
    fn intent(&self, site: &Site) -> Intent {
        self.evacuated().map_or(site.intent, |it| it.intent(site))
    }
}
