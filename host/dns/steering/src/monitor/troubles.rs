//! The problems to report for sites and services.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_lines::{Health, HealthView as _, Site, targets};
use portolan_steering_store::{SnapshotHealth, SteeringSnapshot};
use portolan_types::{Joined as _, Message, ToMessage as _, Trouble, TroubleKind, message};

use crate::monitor::addresses::unconfirmed;
use crate::monitor::line_troubles::line_troubles;

/// The problem reports for sites and services that are down. An evacuated site is left out, because its outages are
/// expected.
pub fn site_outages(health_view: &SnapshotHealth<'_>) -> Vec<Trouble> {
    let (snapshot, addresses, now_ms) =
        (health_view.snapshot, health_view.addresses, health_view.now_ms);
    let mut open = line_troubles(health_view);
    let mut add = |kind: TroubleKind, subject: Message, message: Message, since_ms: u64| {
        open.push(Trouble::new(kind, subject, message).since(since_ms));
    };
    let sites = snapshot.sites.values().map(|it| &it.document);
    let in_service: Vec<&Site> = sites.filter(|it| !health_view.is_evacuated(&it.code)).collect();
    for site in &in_service {
        let code = &site.code;
        if health_view.site(site) == Health::Down {
            let message = message!("dns-site-is-down", "the site {code} is down");
            let since_ms = health_view.since_ms(site).unwrap_or(now_ms);
            add(TroubleKind::SiteDown, Message::verbatim(code), message, since_ms);
            continue;
        }
        for address in health_view.site_health(site).down() {
            let target = targets::of_site_at(site, Some(address));
            let verdict = target.and_then(|target| snapshot.verdict(&target.id()));
            let since_ms = verdict.map_or(now_ms, |verdict| verdict.since_ms);
            let subject = message!("{code} {address}");
            let message = message!(
                "dns-address-site-down",
                "the address {address} of the site {code} is down; repair it, or remove it from the site"
            );
            add(TroubleKind::SiteDown, subject, message, since_ms);
        }
    }
    if snapshot.verdicts.values().all(|it| it.document.up) {
        return open;
    }
    // A service may be down at several addresses of a site, which is reported as one problem.
    let mut down = BTreeMap::<Message, (Vec<Message>, u64)>::new();
    let targets = match snapshot.evacuated() {
        None => snapshot.purposes(),
        Some(_) => {
            let services = snapshot.services.values().map(|it| &it.document);
            Arc::new(targets::all(&in_service, services, addresses))
        }
    };
    for (id, (target, purposes)) in targets.iter() {
        if let Some(verdict) = snapshot.verdict(id).filter(|verdict| !verdict.up) {
            // Skip the site's own check, whose failure is already reported as a problem of its own.
            for service in purposes.iter().filter(|it| it.id() != Some("line-site")) {
                let (targets, since_ms) =
                    down.entry(service.clone()).or_insert((Vec::new(), u64::MAX));
                targets.push(target.to_message());
                *since_ms = verdict.since_ms.min(*since_ms);
            }
        }
    }
    for (service, (targets, since_ms)) in down {
        let message = message!(
            "dns-is-down-service-targets",
            "{service} is down ({targets})",
            targets = targets.joined(", ")
        );
        add(TroubleKind::ServiceDown, service, message, since_ms);
    }
    open
}

/// A cache of the troubles of sites and services. The status and the notifier ask for them every few seconds, and
/// evaluating thousands of services takes most of a second.
#[derive(Default)]
pub(crate) struct KnownTroubles(Mutex<Option<Arc<Finding>>>);

struct Finding {
    snapshot: SteeringSnapshot,
    holds_until_ms: u64,
    troubles: Vec<Trouble>,
}

impl KnownTroubles {
    /// The problems to report: outages, services that no site serves, and detected site addresses that cannot be
    /// confirmed.
    pub(crate) fn of(&self, snapshot: &SteeringSnapshot, now_ms: u64) -> Vec<Trouble> {
        let known = self.0.lock().clone();
        let holds = |it: &Arc<Finding>| {
            now_ms < it.holds_until_ms && it.snapshot.has_same_decisions(snapshot)
        };
        let finding = known.filter(holds).unwrap_or_else(|| {
            let addresses = snapshot.addresses();
            let health_view = SnapshotHealth::new(snapshot, &addresses, now_ms);
            let troubles = site_troubles(&health_view);
            let holds_until_ms = health_view.holds_until_ms();
            let found = Arc::new(Finding { snapshot: snapshot.clone(), holds_until_ms, troubles });
            *self.0.lock() = Some(Arc::clone(&found));
            found
        });
        finding.troubles.clone()
    }
}

fn site_troubles(health_view: &SnapshotHealth<'_>) -> Vec<Trouble> {
    let (snapshot, now_ms) = (health_view.snapshot, health_view.now_ms);
    let mut open = site_outages(health_view);
    let mut add = |kind: TroubleKind, subject: Message, message: Message, since_ms: u64| {
        open.push(Trouble::new(kind, subject, message).since(since_ms));
    };
    for (name, stored) in &snapshot.services {
        if let Some(reason) = health_view.why_unserved(&stored.document) {
            let message = message!("dns-the-service", "the service {name}: {reason}");
            add(TroubleKind::ServiceUnserved, Message::verbatim(name.clone()), message, now_ms);
        }
    }
    for (code, stored) in &snapshot.detected {
        if snapshot.site(code).is_some_and(|it| health_view.is_evacuated(&it.code)) {
            continue;
        }
        for (family, known) in &stored.document.known {
            if let Some(trouble) = &known.trouble {
                let (subject, since_ms) = (format!("{code} {family}"), trouble.since_ms);
                let message = unconfirmed(code, *family, trouble);
                add(TroubleKind::AddressUnconfirmed, Message::verbatim(subject), message, since_ms);
            }
        }
    }
    open
}
