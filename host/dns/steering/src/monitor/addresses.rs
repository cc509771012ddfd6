//! The addresses of sites. The member at a site detects and stores them, or the site's router pushes them (`push`).

mod claims;
mod push;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_dns::{Family, SiteCode};
use portolan_health::{Detector, UPLINK_UP_AFTER, UplinkTally, Warning, settle};
use portolan_lines::Site;
use portolan_lines::uplinks::{detected_by_member, is_uplink, pushed_families};
use portolan_steering_store::{
    DetectedAddresses, EventKind, SteeringStore, keys, put_if, revision_of,
};
use portolan_types::{Message, message, now_ms};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use self::claims::AddressClaims;
pub use self::push::PushOutcome;
use crate::monitor::health_monitor::joined;

/// After address detection finds that a site's IP address has changed, the delay before it runs again to confirm the
/// change.
const CONFIRM: Duration = Duration::from_secs(5);
/// How soon address detection is retried on an uplink after it got no answer.
const RETRY: Duration = Duration::from_secs(1);
/// How many detections in a row must find a changed address before it is used.
const CONFIRMATIONS: u32 = 2;

/// Keeps the detected and the pushed addresses of sites in the store.
#[derive(Clone)]
pub struct AddressTracker {
    /// The store that holds the addresses.
    pub store: SteeringStore,
    /// Detects the public addresses of this member's sites.
    pub detector: Detector,
    /// The time between two detections that find nothing new.
    pub interval: Duration,
}

/// The state of address detection at one of this member's sites.
struct SiteTracking<'a> {
    site: &'a Site,
    /// Whether looking up the site's public address doubles as a check of its uplink: if the lookup gets no answer at
    /// all, the site counts as down.
    is_uplink: bool,
    tallies: BTreeMap<Family, UplinkTally>,
    claims: &'a AddressClaims,
}

impl AddressTracker {
    /// Periodically detects the addresses of this member's own sites, until `shutdown`.
    pub async fn run(&self, shutdown: CancellationToken) {
        let mut snapshots = self.store.snapshots.subscribe();
        while !shutdown.is_cancelled() {
            let own = self.own_sites();
            let other_sites = async {
                while self.own_sites() == own {
                    if snapshots.changed().await.is_err() {
                        return;
                    }
                }
            };
            tokio::select! {
                () = shutdown.cancelled() => {}
                () = self.track(&own), if !own.is_empty() => {}
                () = other_sites => {}
            }
        }
    }

    fn own_sites(&self) -> Vec<Site> {
        let snapshot = self.store.snapshot();
        let sites = snapshot.sites.values().map(|it| &it.document);
        let id = self.store.member.id();
        sites.filter(|site| site.member == Some(id)).cloned().collect()
    }

    /// Tracks each site at its own pace, so that a dead uplink delays no other. It never returns.
    async fn track(&self, sites: &[Site]) {
        let claims = &AddressClaims::new(self.store.snapshot().addresses_at(sites));
        let all: &[&Site] = &Vec::from_iter(sites);
        join_all(sites.iter().map(|site| async move {
            let mut tracking = SiteTracking {
                site,
                is_uplink: is_uplink(site, all),
                tallies: BTreeMap::new(),
                claims,
            };
            loop {
                sleep(self.detect(&mut tracking).await).await;
            }
        }))
        .await;
    }

    /// Detects the addresses once. Returns the time until the next detection.
    async fn detect(&self, tracking: &mut SiteTracking<'_>) -> Duration {
        let site = tracking.site;
        let mut findings = Vec::new();
        for (family, methods) in detected_by_member(site) {
            let found = self.detector.detect(family, methods).await;
            findings.push((family, tracking.claims.claim(&site.code, family, found)));
        }
        let key = site.code.as_str().to_ascii_lowercase();
        let stored = self.store.snapshot().detected.get(&key).cloned();
        let before = stored.as_ref().map(|it| it.document.clone());
        let before = before.unwrap_or_default();
        let mut after = DetectedAddresses::default();
        for family in pushed_families(site).into_keys() {
            after.known.extend(before.known.get(&family).map(|it| (family, it.clone())));
        }
        for (family, found) in findings {
            let is_silent = found.as_ref().is_err_and(|error| error.is_silence());
            let old = before.known.get(&family).cloned();
            let mut known = settle(old, found, CONFIRMATIONS, now_ms());
            known.uplink_down_ms = if tracking.is_uplink && !known.addresses.is_empty() {
                let tally = tracking.tallies.entry(family).or_default();
                tally.record(is_silent, known.uplink_down_ms, now_ms())
            } else {
                None
            };
            if is_silent && known.uplink_down_ms.is_some() {
                tracking.claims.release(&site.code, family);
            }
            after.known.insert(family, known);
        }
        if after.timeless() != before.timeless() {
            let key = keys::detected_addresses(&site.code);
            let txn = put_if(key, revision_of(&stored), &after);
            let events = change_events(&site.code, &before, &after);
            if let Err(error) = self.store.events().commit(txn, &events).await {
                tracing::debug!(site = %site.code, %error, "detected addresses not stored");
            }
        }
        let usual = match tracking.is_uplink {
            true => self.interval / UPLINK_UP_AFTER,
            false => self.interval,
        };
        if tracking.tallies.values().any(UplinkTally::is_in_doubt) {
            usual.min(RETRY)
        } else if after.is_changing() {
            usual.min(CONFIRM)
        } else {
            usual
        }
    }
}

/// The events for what has changed since the last detection.
fn change_events(
    code: &SiteCode,
    before: &DetectedAddresses,
    after: &DetectedAddresses,
) -> Vec<(EventKind, Message)> {
    let mut events = Vec::new();
    for (family, known) in &after.known {
        let old = before.known.get(family);
        let was = old.map(|old| old.addresses.as_slice()).unwrap_or_default();
        if was != known.addresses {
            let text = match was {
                [] => {
                    message!(
                        "dns-site-has-address",
                        "the site {code} has the {family} address {known}",
                        known = joined(&known.addresses)
                    )
                }
                was => message!(
                    "dns-site-address-no-longer",
                    "the site {code} has the {family} address {known} and no longer {was}",
                    known = joined(&known.addresses),
                    was = joined(was)
                ),
            };
            events.push((EventKind::Address, text));
        }
        let troubled = old.is_some_and(|old| old.trouble.is_some());
        if let Some(trouble) = &known.trouble
            && !troubled
        {
            events.push((EventKind::Address, unconfirmed(code, *family, trouble)));
        }
        let uplink = message!("dns-uplink-of-site", "the {family} uplink of the site {code}");
        match (old.and_then(|old| old.uplink_down_ms), known.uplink_down_ms) {
            (None, Some(_)) => {
                events.push((EventKind::Down, message!("dns-is-down", "{uplink} is down")))
            }
            (Some(_), None) => {
                events.push((EventKind::Up, message!("dns-is-up-again", "{uplink} is up again")))
            }
            _ => {}
        }
    }
    events
}

/// The text of the event and of the problem report for a failed address detection.
pub(crate) fn unconfirmed(code: impl Display, family: Family, warning: &Warning) -> Message {
    let why = &warning.message;
    message!(
        "dns-address-site-cannot-confirmed-stays",
        "the {family} address of the site {code} cannot be confirmed and stays as it is: {why}"
    )
}
