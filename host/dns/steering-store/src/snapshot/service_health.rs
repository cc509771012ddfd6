//! Evaluates health for the lines of one service. It caches health values, which line assignment asks for many times,
//! and check target ids, which are hashes and costly to compute.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::IpAddr;

use portolan_dns::{Family, LineCode, SiteCode};
use portolan_lines::targets::{Target, TargetId};
use portolan_lines::{
    Advice, EvacuatedSite, Health, HealthView, MasterSites, Owners, Service, Site, SiteHealth,
    assign_with, why_unserved,
};
use portolan_types::Message;

use super::SnapshotHealth;

impl SnapshotHealth<'_> {
    /// Decides which sites serve each ISP line of a service from now on.
    pub fn assign(&self, service: &Service, before: &Owners, advice: &Advice) -> Owners {
        let (sites, health) = (self.sites_of(service), self.of_one_service(service));
        assign_with(service, &sites, &health, before, advice, self.now_ms)
    }

    /// Why no site serves a service, or some of its lines.
    pub fn why_unserved(&self, service: &Service) -> Option<Message> {
        let (owners, nobody) = (self.snapshot.owners.get(service.name.as_str()), Owners::default());
        let owners = owners.map_or(&nobody, |stored| &stored.document);
        why_unserved(service, owners, &self.sites_of(service), &self.of_one_service(service))
    }

    fn of_one_service(&self, service: &Service) -> ServiceHealth<'_> {
        ServiceHealth {
            all: self,
            patience_s: self.snapshot.patience_s(service),
            ids: RefCell::default(),
            known: RefCell::default(),
        }
    }
}

/// The cache key of a health value: the address family, the site, and the ISP line from which it is checked (`None` for
/// the Raft voters' checks).
type FamilyOnLine = (Family, SiteCode, Option<LineCode>);

/// The health of sites ([`SnapshotHealth`]) as it applies to one service.
struct ServiceHealth<'a> {
    all: &'a SnapshotHealth<'a>,
    patience_s: u32,
    ids: RefCell<Vec<(Target, TargetId)>>,
    known: RefCell<BTreeMap<FamilyOnLine, Health>>,
}

impl ServiceHealth<'_> {
    fn of(
        &self,
        line: Option<&LineCode>,
        service: &Service,
        site: &Site,
        family: Family,
    ) -> Health {
        let line = line.filter(|_| !self.all.snapshot.line_verdicts.is_empty());
        let health_of = |target: &Target| {
            let mut ids = self.ids.borrow_mut();
            let at = ids.iter().position(|it| it.0 == *target).unwrap_or_else(|| {
                ids.push((target.clone(), target.id()));
                ids.len() - 1
            });
            self.all.target(line, (target, &ids[at].1), site, Some(service), self.patience_s)
        };
        let key = (family, site.code.clone(), line.cloned());
        *self.known.borrow_mut().entry(key).or_insert_with(|| {
            let own = self.all.site_health_for(line, site, self.patience_s);
            SiteHealth::of_family(site, &own.for_service(service, site, family, health_of))
        })
    }
}

impl HealthView for ServiceHealth<'_> {
    fn health(&self, service: &Service, site: &Site, family: Family) -> Health {
        self.of(None, service, site, family)
    }

    fn health_on(&self, line: &LineCode, service: &Service, site: &Site, family: Family) -> Health {
        self.of(Some(line), service, site, family)
    }

    fn has_address(&self, site: &Site, family: Family) -> bool {
        self.all.has_address(site, family)
    }

    fn addresses(&self, service: &Service, site: &Site, family: Family) -> Vec<(IpAddr, Health)> {
        self.all.addresses(service, site, family)
    }

    fn addresses_on(
        &self,
        line: &LineCode,
        service: &Service,
        site: &Site,
        family: Family,
    ) -> Vec<(IpAddr, Health)> {
        self.all.addresses_on(line, service, site, family)
    }

    fn latency_ms(&self, line: &LineCode, service: &Service, site: &Site) -> Option<u32> {
        self.all.latency_ms(line, service, site)
    }

    fn masters(&self, cluster: &str) -> Option<&MasterSites> {
        self.all.masters(cluster)
    }

    fn evacuated(&self) -> Option<&EvacuatedSite> {
        self.all.evacuated()
    }
}
