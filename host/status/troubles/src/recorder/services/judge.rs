//! Decides whether the servers in a DNS answer are dead.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;

use portolan_dns::LineCode;
use portolan_health::Check;
use portolan_lines::{Health, HealthView as _, NodeRole, Owners, Service, Site, Target};
use portolan_steering_store::SnapshotHealth;
use portolan_timeline::{Ledger, OpenTrouble};
use portolan_types::TroubleKind::{ResourceDown, ServiceDown, ShardUnwritable, SiteDown};
use portolan_types::address::Family;

use super::exposure::Servers;

pub(super) enum Served {
    Healthy,
    /// The health is unknown: one of the serving sites has no check, or no verdict yet.
    Unobserved,
    Dead(Cause),
}

/// Why clients get the address of a dead server, and since when.
pub(super) struct Cause {
    pub(super) since_ms: u64,
    pub(super) incident: Option<u64>,
    /// The ISP lines whose DNS answer points to a failed server because a whole site is down.
    pub(super) lines: BTreeSet<LineCode>,
    /// Whether only some clients are affected, while others get a working address.
    pub(super) is_partial: bool,
}

impl Cause {
    pub(super) fn new(since_ms: u64, incident: Option<u64>) -> Self {
        Self { since_ms, incident, lines: BTreeSet::new(), is_partial: false }
    }

    pub(super) fn of(fault: &OpenTrouble) -> Self {
        Self::new(fault.since_ms, fault.incident)
    }
}

/// The key of a cached health result: the check, the service (if the check uses its name), the site, the ISP line (if
/// members observe the site from particular lines), and the address family.
type Question<'a> = (Option<&'a Check>, Option<&'a str>, &'a str, Option<LineCode>, Family);

/// Decides whether the servers of a service are dead. It caches each result, because thousands of services can share
/// one check.
pub(super) struct Judge<'a> {
    view: SnapshotHealth<'a>,
    /// The site resources whose plugin reports an active instance and no error.
    observed_resources: &'a BTreeSet<String>,
    /// Cached results: the health of a site, and its dead addresses.
    known: HashMap<Question<'a>, (Health, Vec<IpAddr>)>,
}

impl<'a> Judge<'a> {
    pub(super) fn new(view: SnapshotHealth<'a>, observed_resources: &'a BTreeSet<String>) -> Self {
        Self { view, observed_resources, known: HashMap::new() }
    }

    /// The health of the servers that a DNS answer points to. `None` if the answer is already known to be wrong
    /// (`Servers::Lost`), so that health checks do not matter.
    pub(super) fn servers(
        &mut self,
        ledger: &Ledger,
        service: &'a Service,
        servers: &Servers,
    ) -> Option<Served> {
        match servers {
            Servers::Sites(owners) => Some(self.served(ledger, service, owners)),
            Servers::Database => Some(self.database(ledger, service)),
            Servers::Unseen => {
                let own = format!("{} at ", service.name);
                let runs_there = |it: &&OpenTrouble| {
                    it.subject
                        .split(' ')
                        .next()
                        .and_then(|code| self.view.snapshot.site(code))
                        .is_some_and(|site| service.runs_at(&site.code))
                };
                let fault = ledger
                    .open_of(ServiceDown, &own)
                    .next()
                    .or_else(|| ledger.open_of(SiteDown, "").find(runs_there));
                Some(fault.map_or(Served::Healthy, |it| Served::Dead(Cause::of(it))))
            }
            Servers::Lost => None,
        }
    }

    fn database(&self, ledger: &Ledger, service: &Service) -> Served {
        match &service.target {
            Target::Cluster(target) if target.role == NodeRole::Master => {
                let prefix = format!("{}/{} shard ", target.namespace, target.cluster);
                let is_its =
                    |index: &str| target.shard.is_none_or(|only| index == only.to_string());
                let stall = ledger
                    .open_of(ShardUnwritable, &prefix)
                    .find(|it| is_its(&it.subject[prefix.len()..]));
                stall.map_or(Served::Healthy, |it| Served::Dead(Cause::of(it)))
            }
            Target::Resource(target) => match ledger.open(ResourceDown, &target.resource) {
                Some(down) => Served::Dead(Cause::of(down)),
                None if self.observed_resources.contains(&target.resource) => Served::Healthy,
                None => Served::Unobserved,
            },
            _ => Served::Unobserved,
        }
    }

    pub(super) fn served(
        &mut self,
        ledger: &Ledger,
        service: &'a Service,
        owners: &Owners,
    ) -> Served {
        let (mut cause, mut is_observed) = (None::<Cause>, !owners.lines.is_empty());
        let (snapshot, mut is_partial) = (self.view.snapshot, false);
        for (line, family, owner) in owners.each() {
            for code in &owner.sites {
                let is_watched = |it: &&Site| it.is_checked() || service.check_at(code).is_some();
                let Some(site) = snapshot.site(code.as_str()).filter(is_watched) else {
                    (is_observed, is_partial) = (false, true);
                    continue;
                };
                let (health, dead) = self.health(service, site, line, family);
                is_partial |= *health != Health::Down;
                if *health != Health::Down && dead.iter().all(|it| owner.left_out.contains(it)) {
                    is_observed &= health.is_alive();
                    continue;
                }
                let of_site = ledger
                    .open(SiteDown, code.as_str())
                    .or_else(|| ledger.open(SiteDown, &format!("{code} on {line}")));
                let of_service =
                    || ledger.open(ServiceDown, &format!("{} at {code}", service.name));
                let of_address =
                    || dead.iter().find_map(|it| ledger.open(SiteDown, &format!("{code} {it}")));
                let (fault, now_ms) =
                    (of_site.or_else(of_service).or_else(of_address), ledger.now_ms());
                let unknown = || Cause::new(now_ms, None);
                let cause = cause.get_or_insert_with(|| fault.map_or_else(unknown, Cause::of));
                cause.since_ms = cause.since_ms.min(fault.map_or(now_ms, |it| it.since_ms));
                cause.lines.extend(of_site.map(|_| line.clone()));
            }
        }
        match cause {
            Some(cause) => Served::Dead(Cause { is_partial, ..cause }),
            None if is_observed => Served::Healthy,
            None => Served::Unobserved,
        }
    }

    fn health(
        &mut self,
        service: &'a Service,
        site: &'a Site,
        line: &LineCode,
        family: Family,
    ) -> &(Health, Vec<IpAddr>) {
        let (view, name) = (&self.view, site.host.as_ref().map(|_| service.name.as_str()));
        let observed = (!view.snapshot.line_verdicts.is_empty()).then(|| line.clone());
        let question = (service.check_at(&site.code), name, site.code.as_str(), observed, family);
        self.known.entry(question).or_insert_with(|| {
            let each = view.addresses_on(line, service, site, family).into_iter();
            let dead = each.filter(|it| it.1 == Health::Down).map(|it| it.0);
            (view.health_on(line, service, site, family), dead.collect())
        })
    }
}
