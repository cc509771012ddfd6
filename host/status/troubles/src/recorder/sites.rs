//! Sites and services that are down.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_lines::{Health, HealthView as _, Intent, Site};
use portolan_steering::Steering;
use portolan_steering::monitor::site_outages;
use portolan_steering_store::{SnapshotHealth, SteeringSnapshot};
use portolan_timeline::{Condition, Fault, Ledger, Subject, SubjectKind};
use portolan_types::TroubleKind::{ServiceDown, SiteDown};
use portolan_types::{Trouble, message, now_ms};

#[derive(Default)]
pub(super) struct Sites {
    seen: Option<Arc<SteeringSnapshot>>,
}

/// Whether the same addresses are up and down in both, apart from those that only a new service has checked.
pub(super) fn has_same_health(one: &SteeringSnapshot, other: &SteeringSnapshot) -> bool {
    one.sites.ptr_eq(&other.sites)
        && one.detected.ptr_eq(&other.detected)
        && one.verdicts.ptr_eq(&other.verdicts)
        && one.line_verdicts.ptr_eq(&other.line_verdicts)
        && one.evacuation.ptr_eq(&other.evacuation)
}

pub(super) fn is_checked(site: &Site) -> bool {
    site.check.is_some() || site.member.is_some()
}

impl Sites {
    pub(super) fn look(
        &mut self,
        ledger: &mut Ledger,
        steering: &Steering,
        snapshot: &Arc<SteeringSnapshot>,
    ) {
        let is_same = |it: &SteeringSnapshot| {
            has_same_health(it, snapshot) && it.services.ptr_eq(&snapshot.services)
        };
        if self.seen.replace(Arc::clone(snapshot)).is_some_and(|it| is_same(&it)) {
            return;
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
                && let Some(fault) = fault(steering, &view, outage)
            {
                ledger.begin(fault);
            }
        }
        let open = [SiteDown, ServiceDown].into_iter().flat_map(|kind| ledger.open_of(kind, ""));
        let over = open.filter(|it| !present.contains(&(it.kind, it.subject.as_str())));
        for (kind, subject) in Vec::from_iter(over.map(|it| (it.kind, it.subject.clone()))) {
            ledger.end(kind, &subject, now_ms);
        }

        for site in sites() {
            let subject = Subject(SubjectKind::Site, site.code.to_string());
            let is_planned = matches!(view.intent(site), Intent::Draining | Intent::ForcedDown);
            match ledger.open(SiteDown, site.code.as_str()) {
                Some(down) if !is_planned => ledger.set(&subject, down.since_ms, Condition::Down),
                _ if is_planned || view.is_evacuated(&site.code) => {
                    ledger.keep(&subject, Condition::Planned)
                }
                _ if is_checked(site) && view.site(site).is_alive() => {
                    ledger.keep(&subject, Condition::Up)
                }
                _ => ledger.keep(&subject, Condition::Unknown),
            }
        }
        ledger.retain(SubjectKind::Site, "", |code| {
            snapshot.site(code).is_some_and(|it| it.code.as_str() == code)
        });
    }
}

/// None for a service at a site that is down as a whole.
fn fault(steering: &Steering, view: &SnapshotHealth<'_>, outage: &Trouble) -> Option<Fault> {
    // The subject is `sh`, `sh 192.0.2.1`, `sh on CT` or `all on CT` for a site, and `www at sh` for a service.
    let (first, last) = (outage.subject.split(' ').next()?, outage.subject.rsplit(' ').next()?);
    let (code, service) = match outage.kind {
        ServiceDown => (last, view.snapshot.services.get(first).map(|it| &it.document)),
        _ => (first, None),
    };
    let site = view.snapshot.site(code);
    if outage.kind == ServiceDown && site.is_some_and(|it| view.site(it) == Health::Down) {
        return None;
    }
    let (mut trouble, detected_ms) = (outage.clone(), outage.since_ms.unwrap_or(view.now_ms));
    trouble.since_ms = Some(detected_ms);
    if let Some((up_ms, reason)) =
        site.and_then(|it| steering.health.onset(it, service, view.addresses))
    {
        trouble.since_ms = Some(if up_ms > 0 { up_ms.min(detected_ms) } else { detected_ms });
        if outage.kind == ServiceDown || first == last {
            trouble.message = message!("{message}: {reason}", message = outage.message);
        }
    }
    Some(Fault { trouble, detected_ms, place: code.to_ascii_lowercase(), shard: None })
}

/// Whether a site fails its check here, and has no verdict of that yet.
pub(super) fn is_in_doubt(steering: &Steering, snapshot: &SteeringSnapshot, place: &str) -> bool {
    snapshot.site(place).is_some_and(|site| {
        let addresses = snapshot.addresses_at([site]);
        let health = SnapshotHealth::new(snapshot, &addresses, now_ms()).site_health(site);
        health.down().next().is_none()
            && health.whole != Health::Down
            && steering.health.has_missed(site, &addresses)
    })
}

/// Whether a site is up again, and waits for its lines.
pub(super) fn is_returning(snapshot: &SteeringSnapshot, place: &str) -> bool {
    snapshot.site(place).is_some_and(|site| {
        let addresses = snapshot.addresses_at([site]);
        matches!(
            SnapshotHealth::new(snapshot, &addresses, now_ms()).site(site),
            Health::Returning { .. }
        )
    })
}
