//! Whether the addresses of a service's owners are dead.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;

use portolan_dns::LineCode;
use portolan_health::Check;
use portolan_lines::{Health, HealthView as _, Owners, Service, Site};
use portolan_steering_store::SnapshotHealth;
use portolan_timeline::{Ledger, OpenTrouble};
use portolan_types::TroubleKind::{ServiceDown, SiteDown};
use portolan_types::address::Family;

use crate::recorder::sites::is_checked;

pub(super) enum Served {
    Healthy,
    /// Nothing checks one of its owners, or there is no verdict yet.
    Unobserved,
    Dead(Cause),
}

/// Why clients get a dead answer.
pub(super) struct Cause {
    pub(super) since_ms: u64,
    pub(super) incident: Option<u64>,
    /// The lines on which a whole site is the cause.
    pub(super) lines: BTreeSet<LineCode>,
}

impl Cause {
    pub(super) fn of(fault: &OpenTrouble) -> Self {
        Self { since_ms: fault.since_ms, incident: fault.incident, lines: BTreeSet::new() }
    }

    /// For an outage that began before this leader: the incident that waits for its answers.
    pub(super) fn unseen(ledger: &Ledger) -> Self {
        let incidents = ledger.cases().rev().filter(|it| it.is_open()).map(|it| &it.incident);
        let waiting = incidents.filter(|it| it.services > 0).find(|it| it.answered_ms.is_none());
        Self {
            since_ms: ledger.now_ms(),
            incident: waiting.map(|it| it.number),
            lines: BTreeSet::new(),
        }
    }
}

/// A check, and the service if that gives it its name; a site; a line, if lines have observers; a family.
type Question<'a> = (Option<&'a Check>, Option<&'a str>, &'a str, Option<LineCode>, Family);

/// Thousands of services share a check, so each answer is kept.
pub(super) struct Judge<'a> {
    view: SnapshotHealth<'a>,
    /// The health of the site, and its dead addresses.
    known: HashMap<Question<'a>, (Health, Vec<IpAddr>)>,
}

impl<'a> Judge<'a> {
    pub(super) fn new(view: SnapshotHealth<'a>) -> Self {
        Self { view, known: HashMap::new() }
    }

    pub(super) fn served(
        &mut self,
        ledger: &Ledger,
        service: &'a Service,
        owners: &Owners,
    ) -> Served {
        let (mut cause, mut is_observed) = (None::<Cause>, !owners.lines.is_empty());
        let snapshot = self.view.snapshot;
        for (line, family, owner) in owners.each() {
            for code in &owner.sites {
                let is_watched = |it: &&Site| is_checked(it) || service.check_at(code).is_some();
                let Some(site) = snapshot.site(code.as_str()).filter(is_watched) else {
                    is_observed = false;
                    continue;
                };
                let (health, dead) = self.health(service, site, line, family);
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
                let unknown = || Cause { since_ms: now_ms, incident: None, lines: BTreeSet::new() };
                let cause = cause.get_or_insert_with(|| fault.map_or_else(unknown, Cause::of));
                cause.since_ms = cause.since_ms.min(fault.map_or(now_ms, |it| it.since_ms));
                cause.lines.extend(of_site.map(|_| line.clone()));
            }
        }
        match cause {
            Some(cause) => Served::Dead(cause),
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
