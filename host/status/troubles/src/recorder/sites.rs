//! Records the outages of sites, and of services at a site.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_lines::{Health, HealthView as _, Intent, Service, Site};
use portolan_steering::Steering;
use portolan_steering::monitor::site_outages;
use portolan_steering_store::{SnapshotHealth, SteeringSnapshot};
use portolan_timeline::{Condition, Fault, Ledger, OpenTrouble, Subject, SubjectKind};
use portolan_types::TroubleKind::{ServiceDown, SiteDown};
use portolan_types::{Message, Trouble, TroubleKind, message, now_ms};

/// With more new incidents than this, a failure is not matched with those of other sites. Each attempt is a pass over all
/// services, and thousands of sites may fail at once.
const MOST_FELLOWS: usize = 16;

#[derive(Default)]
pub(super) struct Sites {
    seen: Option<Arc<SteeringSnapshot>>,
}

/// Whether two snapshots of DNS steering share the same sites, health results and evacuation state. Their services are
/// not compared.
pub(super) fn has_same_health(one: &SteeringSnapshot, other: &SteeringSnapshot) -> bool {
    one.sites.ptr_eq(&other.sites)
        && one.detected.ptr_eq(&other.detected)
        && one.verdicts.ptr_eq(&other.verdicts)
        && one.line_verdicts.ptr_eq(&other.line_verdicts)
        && one.evacuation.ptr_eq(&other.evacuation)
}

impl Sites {
    /// Records the outages of sites and services. If any of them have just recovered, returns the time at which they
    /// began to pass their health checks again.
    pub(super) fn look(
        &mut self,
        ledger: &mut Ledger,
        steering: &Steering,
        snapshot: &Arc<SteeringSnapshot>,
    ) -> Option<u64> {
        let is_same = |it: &SteeringSnapshot| {
            has_same_health(it, snapshot) && it.services.ptr_eq(&snapshot.services)
        };
        if self.seen.replace(Arc::clone(snapshot)).is_some_and(|it| is_same(&it)) {
            return None;
        }
        let (addresses, now_ms) = (snapshot.addresses(), ledger.now_ms());
        let view = SnapshotHealth::new(snapshot, &addresses, now_ms);
        let sites = || snapshot.sites.values().map(|it| &it.document);
        let is_calm = snapshot.verdicts.values().all(|it| it.document.up)
            && snapshot.line_verdicts.is_empty()
            && sites().all(|it| snapshot.dead_uplinks(it).next().is_none());
        let outages = if is_calm { Vec::new() } else { site_outages(&view) };

        let present = BTreeSet::from_iter(outages.iter().map(|it| (it.kind, it.subject.as_str())));
        for outage in &outages {
            if ledger.open(outage.kind, &outage.subject).is_none()
                && let Some((mut fault, brief)) = fault(steering, &view, outage)
            {
                if let Some(place) = fellow_place(ledger, &view, &present, outage) {
                    fault.place = place;
                }
                ledger.begin_as(fault, brief);
            }
        }
        let open = [SiteDown, ServiceDown].into_iter().flat_map(|kind| ledger.open_of(kind, ""));
        // An address is no longer listed once its whole site is down, and has not recovered for that.
        let is_covered = |it: &OpenTrouble| {
            it.kind == SiteDown
                && present.contains(&(SiteDown, failing(snapshot, it.kind, &it.subject).0))
        };
        let over =
            open.filter(|it| !present.contains(&(it.kind, it.subject.as_str())) && !is_covered(it));
        let mut passing = BTreeMap::<String, u64>::new();
        for OpenTrouble { kind, subject, since_ms, .. } in Vec::from_iter(over.cloned()) {
            let (code, service) = failing(snapshot, kind, &subject);
            let at_ms = snapshot
                .site(code)
                .and_then(|it| steering.health.passes_since_ms(it, service, &addresses));
            let at_ms = at_ms.filter(|it| *it > since_ms).map_or(now_ms, |it| it.min(now_ms));
            ledger.end(kind, &subject, at_ms);
            passing.entry(code.to_owned()).and_modify(|it| *it = at_ms.max(*it)).or_insert(at_ms);
        }

        let mut last_service_down_ms = BTreeMap::<String, u64>::new();
        for open in ledger.open_of(ServiceDown, "") {
            let (code, _) = failing(snapshot, ServiceDown, &open.subject);
            let since_ms = last_service_down_ms.entry(code.to_owned()).or_default();
            *since_ms = open.since_ms.max(*since_ms);
        }
        for site in sites() {
            let subject = Subject(SubjectKind::Site, site.code.to_string());
            let is_planned = matches!(view.intent(site), Intent::Draining | Intent::ForcedDown);
            let (code, health) = (site.code.as_str(), view.observed(site));
            let of_services =
                || last_service_down_ms.get(code).copied().filter(|_| health == Some(Health::Down));
            let (was, down_ms) = (
                ledger.last_change(&subject),
                ledger.open(SiteDown, code).map(|it| it.since_ms).or_else(of_services),
            );
            match down_ms {
                Some(_) if !is_planned && was.is_some_and(|it| it.1 == Condition::Planned) => {
                    ledger.keep(&subject, Condition::Down)
                }
                Some(_) if !is_planned && was.is_some_and(|it| it.1 == Condition::Down) => {}
                Some(since_ms) if !is_planned => ledger.set(&subject, since_ms, Condition::Down),
                _ if is_planned || view.is_evacuated(&site.code) => {
                    ledger.keep(&subject, Condition::Planned)
                }
                _ if health.is_some_and(Health::is_alive) => {
                    let since_ms =
                        passing.get(code).filter(|it| was.is_some_and(|was| was.0 < **it));
                    ledger.set(&subject, since_ms.copied().unwrap_or(now_ms), Condition::Up)
                }
                _ => ledger.keep(&subject, Condition::Unknown),
            }
        }
        ledger.retain(SubjectKind::Site, "", |code| {
            snapshot.site(code).is_some_and(|it| it.code.as_str() == code)
        });
        passing.into_values().max()
    }
}

/// The place of an incident that nobody has been told of yet, if `outage` and that incident together leave a service without
/// any site. They are one outage then.
fn fellow_place(
    ledger: &Ledger,
    view: &SnapshotHealth<'_>,
    present: &BTreeSet<(TroubleKind, &str)>,
    outage: &Trouble,
) -> Option<String> {
    let snapshot = view.snapshot;
    let (code, only) = failing(snapshot, outage.kind, &outage.subject);
    let (own, began_ms) = (snapshot.site(code)?, outage.since_ms.unwrap_or(view.now_ms));
    let untold = ledger
        .cases()
        .filter(|it| it.is_open() && it.announcements == 0 && it.began_near(began_ms));
    let others = untold.filter_map(|it| Some((it, snapshot.site(&it.place)?)));
    let others = Vec::from_iter(others.take(MOST_FELLOWS + 1));
    if !(1..=MOST_FELLOWS).contains(&others.len()) || others.iter().any(|it| it.1.code == own.code)
    {
        return None;
    }
    let is_down = |service: &Service, site: &Site| {
        present.contains(&(SiteDown, site.code.as_str()))
            || present
                .contains(&(ServiceDown, format!("{} at {}", service.name, site.code).as_str()))
    };
    let all = snapshot.services.values().map(|it| &it.document).take_while(|_| only.is_none());
    only.into_iter().chain(all).filter(|it| it.runs_at(&own.code)).find_map(|service| {
        let (case, _) = others.iter().find(|it| service.runs_at(&it.1.code))?;
        let mut sites = snapshot.sites.values().map(|it| &it.document);
        sites
            .all(|it| !service.runs_at(&it.code) || is_down(service, it))
            .then(|| case.place.clone())
    })
}

/// Parses the site code and the service from the subject of a reported outage. The subject is `sh`, `sh 192.0.2.1`,
/// `sh on CT` or `all on CT` for a site, and `www at sh` for a service.
fn failing<'a>(
    snapshot: &'a SteeringSnapshot,
    kind: TroubleKind,
    subject: &'a str,
) -> (&'a str, Option<&'a Service>) {
    let mut words = subject.split(' ');
    let first = words.next().unwrap_or_default();
    match kind {
        ServiceDown => (
            words.next_back().unwrap_or_default(),
            snapshot.services.get(first).map(|it| &it.document),
        ),
        _ => (first, None),
    }
}

/// Converts the outage of a site or service to a failure record for an incident, with a short description of the cause.
/// `None` for a service whose whole site is down, because the site's own outage covers it.
fn fault(
    steering: &Steering,
    view: &SnapshotHealth<'_>,
    outage: &Trouble,
) -> Option<(Fault, Option<Message>)> {
    let (code, service) = failing(view.snapshot, outage.kind, &outage.subject);
    let (site, mut brief) = (view.snapshot.site(code), None);
    if outage.kind == ServiceDown && site.is_some_and(|it| view.site(it) == Health::Down) {
        return None;
    }
    let (mut trouble, detected_ms) = (outage.clone(), outage.since_ms.unwrap_or(view.now_ms));
    trouble.since_ms = Some(detected_ms);
    if let Some((up_ms, reason)) =
        site.and_then(|it| steering.health.onset(it, service, view.addresses))
    {
        trouble.since_ms = Some(if up_ms > 0 { up_ms.min(detected_ms) } else { detected_ms });
        if outage.kind == ServiceDown || code == outage.subject {
            brief = Some(match reason.id() {
                Some("check-connection-refused") => {
                    message!("incident-refuses", "{code} refuses connections")
                }
                Some("dial-no-answer-within-ms" | "check-connection-timed-out") => {
                    message!("incident-silent", "{code} does not answer")
                }
                _ => message!("incident-fails-check", "{code} fails its check"),
            });
            trouble.message = message!("{message}: {reason}", message = outage.message);
        }
    }
    Some((Fault { trouble, detected_ms, place: code.to_ascii_lowercase(), shard: None }, brief))
}

/// Whether this member's check of a site is failing, while the site is not yet declared down.
pub(super) fn is_in_doubt(steering: &Steering, snapshot: &SteeringSnapshot, place: &str) -> bool {
    snapshot.site(place).is_some_and(|site| {
        let addresses = snapshot.addresses_at([site]);
        let health = SnapshotHealth::new(snapshot, &addresses, now_ms()).site_health(site);
        health.down().next().is_none()
            && health.whole != Health::Down
            && steering.health.has_missed(site, &addresses)
    })
}

/// Whether a site, or a service at the site, is up again and waits to get its DNS lines back.
pub(super) fn is_returning(snapshot: &SteeringSnapshot, place: &str) -> bool {
    snapshot.site(place).is_some_and(|site| {
        let addresses = snapshot.addresses_at([site]);
        let view = SnapshotHealth::new(snapshot, &addresses, now_ms());
        std::iter::once(view.site(site))
            .chain(view.of_services(site))
            .any(|it| matches!(it, Health::Returning { .. }))
    })
}
