//! Derives the health of sites and services from the health check verdicts in a snapshot.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use portolan_dns::{Family, LineCode, SiteCode};
use portolan_health::median_ms;
use portolan_lines::targets::{self, Target, TargetId};
use portolan_lines::{
    EvacuatedSite, Health, HealthView, MasterSites, Service, Site, SiteAddresses, SiteHealth,
    SiteState, checks_at,
};

use super::SteeringSnapshot;
use crate::keys;

/// The health of sites at one point in time, derived from the health check verdicts in a snapshot. ISP lines are
/// assigned to sites on this basis.
pub struct SnapshotHealth<'a> {
    /// The snapshot of the sites, the services and the up/down verdicts of their health checks.
    pub snapshot: &'a SteeringSnapshot,
    /// The known addresses of the sites.
    pub addresses: &'a SiteAddresses,
    /// The time at which health is evaluated. Milliseconds since 1970.
    pub now_ms: u64,
    /// The health of each site, computed once for all services.
    sites: Mutex<BTreeMap<SiteOnLine, Arc<SiteHealth>>>,
    /// A copy of all sites, shared by the services that run at every site.
    all_sites: OnceLock<Vec<Site>>,
    holds_until_ms: AtomicU64,
}

/// The cache key for a site's health. The first field is the site. The second is the ISP line from which it is checked,
/// or `None` for the Raft voters' checks. The third is for how many seconds an unresponsive server still counts as up.
type SiteOnLine = (SiteCode, Option<LineCode>, u32);

impl<'a> SnapshotHealth<'a> {
    /// Creates a view of the snapshot's health at `now_ms`.
    pub fn new(snapshot: &'a SteeringSnapshot, addresses: &'a SiteAddresses, now_ms: u64) -> Self {
        Self {
            snapshot,
            addresses,
            now_ms,
            sites: Mutex::default(),
            all_sites: OnceLock::new(),
            holds_until_ms: u64::MAX.into(),
        }
    }

    /// The earliest time at which one of the health values returned so far will change merely because time passes.
    pub fn holds_until_ms(&self) -> u64 {
        self.holds_until_ms.load(Ordering::Relaxed)
    }

    fn changes_at(&self, at_ms: u64) {
        self.holds_until_ms.fetch_min(at_ms, Ordering::Relaxed);
    }

    /// [`SteeringSnapshot::site_list_of`] a service.
    pub fn sites_of(&self, service: &Service) -> Cow<'_, [Site]> {
        let all = || self.all_sites.get_or_init(|| self.snapshot.all_sites()).as_slice();
        self.snapshot.site_list_of(service, all)
    }

    /// The health of a site as a whole.
    pub fn site(&self, site: &Site) -> Health {
        self.site_health(site).whole
    }

    /// The health of a site as shown to operators. A site without its own health check gets the best health among the
    /// services checked there. That is `None` if no service has a result. Failover decisions use [`Self::site`]
    /// instead.
    pub fn observed(&self, site: &Site) -> Option<Health> {
        if site.is_checked() {
            return Some(self.site(site));
        }
        let (mut best, mut is_pending) = (None::<Health>, false);
        for health in self.of_services(site) {
            match health {
                Health::Up => return Some(health),
                Health::Pending => is_pending = true,
                Health::Unknown => {}
                _ => best = Some(best.map_or(health, |it| it.min(health))),
            }
        }
        best.filter(|it| it.is_alive() || !is_pending)
    }

    /// The site's state, from its displayed health ([`Self::observed`]) and from whether an operator has drained or
    /// forced it.
    pub fn state(&self, site: &Site) -> SiteState {
        SiteState::of(self.intent(site), self.observed(site).unwrap_or_else(|| self.site(site)))
    }

    /// For each service that runs at the site and has a health check there, the service's health at that site, once for
    /// each address family.
    pub fn of_services(&self, site: &Site) -> impl Iterator<Item = Health> {
        self.snapshot.checked_services_at(&site.code).flat_map(move |service| {
            service.types.iter().map(move |it| self.health(service, site, it.family()))
        })
    }

    /// The health of a site's addresses, according to the site's own health check.
    pub fn site_health(&self, site: &Site) -> Arc<SiteHealth> {
        self.site_health_on(None, site)
    }

    /// The health of a site's addresses according to its own check, as seen from an ISP line. With `None`, as seen by
    /// the Raft voters.
    pub fn site_health_on(&self, line: Option<&LineCode>, site: &Site) -> Arc<SiteHealth> {
        self.site_health_for(line, site, 0)
    }

    /// The health of a site's addresses according to its own check, for a service that tolerates an unresponsive server
    /// for `patience_s` seconds.
    pub(super) fn site_health_for(
        &self,
        line: Option<&LineCode>,
        site: &Site,
        patience_s: u32,
    ) -> Arc<SiteHealth> {
        let line = line.filter(|_| !self.snapshot.line_verdicts.is_empty());
        let mut sites = self.sites.lock();
        let health =
            sites.entry((site.code.clone(), line.cloned(), patience_s)).or_insert_with(|| {
                let health_of = |target: &Target| {
                    self.target(line, (target, &target.id()), site, None, patience_s)
                };
                let dead = self.snapshot.dead_uplinks(site).map(|(family, _)| family);
                Arc::new(SiteHealth::of(site, self.addresses, health_of).without(site, dead))
            });
        Arc::clone(health)
    }

    /// The health of each address of a site for a service.
    pub fn each_address(
        &self,
        service: &Service,
        site: &Site,
        family: Family,
    ) -> Vec<(IpAddr, Health)> {
        self.each_address_on(None, service, site, family)
    }

    fn each_address_on(
        &self,
        line: Option<&LineCode>,
        service: &Service,
        site: &Site,
        family: Family,
    ) -> Vec<(IpAddr, Health)> {
        let patience_s = self.snapshot.patience_s(service);
        let health_of = |target: &Target| {
            self.target(line, (target, &target.id()), site, Some(service), patience_s)
        };
        self.site_health_for(line, site, patience_s).for_service(service, site, family, health_of)
    }

    /// The health of each address of a site. If the site has only one address, its health is not evaluated and is
    /// `Unknown`. That address is published whatever its health.
    fn several_addresses(
        &self,
        line: Option<&LineCode>,
        service: &Service,
        site: &Site,
        family: Family,
    ) -> Vec<(IpAddr, Health)> {
        match targets::addresses(site, family, self.addresses) {
            [only] => vec![(*only, Health::Unknown)],
            _ => self.each_address_on(line, service, site, family),
        }
    }

    /// The time since which the site has been in its current state, up or down, according to its health check.
    pub fn since_ms(&self, site: &Site) -> Option<u64> {
        let is_up = self.site(site).is_alive();
        let dead_ms = self.snapshot.dead_uplinks(site).map(|(_, at_ms)| at_ms);
        let targets = targets::of_site(site, self.addresses).into_iter();
        let verdicts = targets.filter_map(|target| self.snapshot.verdict(&target.id()));
        let times = verdicts.filter(|it| it.up == is_up).map(|it| it.since_ms);
        if is_up { times.min() } else { times.chain(dead_ms).max() }
    }

    pub(super) fn target(
        &self,
        line: Option<&LineCode>,
        (target, id): (&Target, &TargetId),
        site: &Site,
        service: Option<&Service>,
        patience_s: u32,
    ) -> Health {
        if let Some(verdict) = self.snapshot.verdict_on(line, id) {
            if !verdict.up
                && self.snapshot.verdict(id).is_some_and(|it| it.is_excused_by(patience_s))
            {
                return Health::Pending;
            }
            let health = targets::health(target, verdict, self.now_ms);
            if let Health::Returning { at_ms } = health {
                self.changes_at(at_ms);
            }
            return health;
        }
        let keys = [keys::site(&site.code), keys::detected_addresses(&site.code)].into_iter();
        let keys = keys.chain(service.map(|service| keys::service(&service.name)));
        let arrivals = keys.filter_map(|key| self.snapshot.arrived_ms.get(&key).copied());
        // A service that was just stored may not be in the snapshot yet.
        let is_new = service.is_some_and(|service| {
            let known = self.snapshot.services.get(service.name.as_str());
            known.is_none_or(|known| known.document.check != service.check)
        });
        let awaited_ms = arrivals.max().unwrap_or(0) + target.first_verdict_ms();
        if self.now_ms < awaited_ms {
            self.changes_at(awaited_ms);
        }
        match is_new || self.now_ms < awaited_ms {
            true => Health::Pending,
            false => Health::Unknown,
        }
    }
}

impl HealthView for SnapshotHealth<'_> {
    fn health(&self, service: &Service, site: &Site, family: Family) -> Health {
        SiteHealth::of_family(site, &self.each_address(service, site, family))
    }

    fn has_address(&self, site: &Site, family: Family) -> bool {
        self.addresses.contains_key(&(site.code.clone(), family))
    }

    fn addresses(&self, service: &Service, site: &Site, family: Family) -> Vec<(IpAddr, Health)> {
        self.several_addresses(None, service, site, family)
    }

    fn health_on(&self, line: &LineCode, service: &Service, site: &Site, family: Family) -> Health {
        SiteHealth::of_family(site, &self.each_address_on(Some(line), service, site, family))
    }

    fn addresses_on(
        &self,
        line: &LineCode,
        service: &Service,
        site: &Site,
        family: Family,
    ) -> Vec<(IpAddr, Health)> {
        self.several_addresses(Some(line), service, site, family)
    }

    fn masters(&self, cluster: &str) -> Option<&MasterSites> {
        self.snapshot.masters.get(cluster).map(|it| &it.document)
    }

    fn evacuated(&self) -> Option<&EvacuatedSite> {
        self.snapshot.evacuated()
    }

    /// The median latency from an ISP line to a site. It uses the service's check, which is the same at all sites, or
    /// the site's own check if the service has none.
    fn latency_ms(&self, line: &LineCode, service: &Service, site: &Site) -> Option<u32> {
        let checked = service.check.is_some().then_some(service);
        let checks = checks_at(site, checked, self.addresses).into_iter();
        let latencies = checks.filter_map(|it| self.snapshot.observed(&it.id())?.latency_ms(line));
        median_ms(latencies.collect())
    }
}
