//! Distinguishes failovers from other changes of services, by comparing each store change with the previous documents.

use std::collections::BTreeSet;

use portolan_consensus::documents::decode;
use portolan_consensus::{Event, Member};
use portolan_lines::{Intent, Owner, Owners, Site};
use portolan_quota::Priority;
use portolan_steering_store::{DetectedAddresses, SteeringError, SteeringSnapshot, keys};
use portolan_types::Revision;

/// A new leader first reconciles the services that failed over within this time, because their DNS changes may be
/// unfinished. Under an API quota, updating hundreds of zones can take this long.
const RECENT_MS: u64 = 3_600_000;

/// Classifies store changes as failovers or routine changes. It keeps the sites and line owners as of the last change
/// that the scheduler has processed.
#[derive(Default)]
pub(super) struct FailoverDetector {
    snapshot: SteeringSnapshot,
    /// A cache of whether every site is healthy and in service, with the snapshot revision that it applies to.
    calm: Option<(Revision, bool)>,
}

impl FailoverDetector {
    pub(super) async fn load(member: &Member) -> Result<Self, SteeringError> {
        let prefixes = [keys::SITES, keys::DETECTED_ADDRESSES, keys::OWNERS];
        let snapshot = SteeringSnapshot::load(member, &prefixes).await?;
        Ok(Self { snapshot, calm: None })
    }

    /// The services whose ISP lines have moved to another site lately.
    pub(super) fn recent(&self, now_ms: u64) -> Vec<String> {
        let is_recent = |owner: &Owner| now_ms.saturating_sub(owner.since_ms) < RECENT_MS;
        let changed = self.snapshot.owners.iter().filter(|(_, it)| it.modified != it.created);
        let recent = changed.filter(|(_, it)| all(&it.document).any(is_recent));
        recent.map(|(name, _)| name.clone()).collect()
    }

    /// Returns the priority for updating DNS after a service's ISP lines were assigned to other sites. The update is a
    /// failover if two things hold. An already assigned line moves, and the snapshot `now` shows a failing health check
    /// or a site out of service. New services, new lines and moves among healthy sites are routine changes.
    pub(super) fn owners_changed(
        &mut self,
        service: &str,
        event: &Event,
        now: &SteeringSnapshot,
    ) -> Priority {
        let known = self.calm.filter(|(revision, _)| *revision == now.revision);
        let is_calm = known.map_or_else(|| is_calm(now), |(_, is_calm)| is_calm);
        self.calm = Some((now.revision, is_calm));
        let before = self.snapshot.owners.get(service).cloned();
        self.snapshot.apply(&event.key, event.record.as_ref());
        let Some((before, after)) = before.zip(self.snapshot.owners.get(service)) else {
            return Priority::Change;
        };
        let has_moved = before.document.lines.iter().any(|(line, families)| {
            let now = |family| after.document.of(line, family);
            families.iter().any(|(family, owner)| now(*family).is_some_and(|now| now != &**owner))
        });
        // If a service follows a database cluster, treat its move as a failover even when all sites are healthy. Its
        // masters may have failed over, which the site health checks do not show.
        let follows = now.services.get(service).is_some_and(|it| it.document.followed().is_some());
        // The snapshot `before` may have been loaded after this event. It then cannot show which sites served the ISP
        // lines earlier, so assume that a line has moved.
        match (follows || !is_calm) && (has_moved || before.modified >= event.revision) {
            true => Priority::Failover,
            false => Priority::Change,
        }
    }

    /// Whether the store event only drains a site, resumes it, or overrides its health. Such an event changes no DNS
    /// records itself; the resulting moves of ISP lines between sites arrive as later events.
    pub(super) fn is_order(&self, event: &Event) -> bool {
        let before =
            event.key.strip_prefix(keys::SITES).and_then(|code| self.snapshot.sites.get(code));
        let after = event.record.as_ref().and_then(|it| decode::<Site>(&event.key, &it.value).ok());
        before.zip(after).is_some_and(|(before, after)| {
            let intent = before.document.intent;
            before.document == Site { intent, ..after }
        })
    }

    /// Whether this store event only says that a site's host name now resolves to other addresses. With a CDN, that
    /// happens all day.
    pub(super) fn is_new_answer(&self, event: &Event) -> bool {
        let code = event.key.strip_prefix(keys::DETECTED_ADDRESSES);
        let before = code.and_then(|code| self.snapshot.detected.get(code));
        let after = event.record.as_ref();
        let after = after.and_then(|it| decode::<DetectedAddresses>(&event.key, &it.value).ok());
        before.zip(after).is_some_and(|(before, after)| {
            let state = |it: &DetectedAddresses| (it.host.clone(), it.failure().is_some());
            after.host.is_some() && state(&before.document) == state(&after)
        })
    }

    /// The services whose records are affected by a change of a site, each with a priority. A newly detected address is
    /// a failover, because the old address is gone.
    pub(super) fn site_changed(&mut self, event: &Event) -> Vec<(String, Priority)> {
        let is_routine = self.is_new_answer(event);
        let snapshot = &mut self.snapshot;
        let code = event.key.strip_prefix(keys::SITES);
        let code = code.or(event.key.strip_prefix(keys::DETECTED_ADDRESSES));
        // Compare only the changed site, because thousands of sites may change in one transaction.
        let in_records = |snapshot: &SteeringSnapshot| {
            let site = &snapshot.sites.get(code?)?.document;
            let addresses = snapshot.addresses_at([site]);
            let has_any = !addresses.is_empty() || site.weight.is_some();
            has_any.then(|| (site.code.clone(), addresses, site.weight))
        };
        let before = in_records(snapshot);
        snapshot.apply(&event.key, event.record.as_ref());
        let after = in_records(snapshot);
        if before == after {
            return vec![];
        }
        let sites = BTreeSet::from_iter(before.iter().chain(&after).map(|(code, ..)| code));
        let priority = match event.key.starts_with(keys::DETECTED_ADDRESSES) && !is_routine {
            true => Priority::Failover,
            false => Priority::Change,
        };
        let is_there = |owner: &Owner| owner.sites.iter().any(|site| sites.contains(site));
        let served = snapshot.owners.iter().filter(|(_, it)| all(&it.document).any(is_there));
        served.map(|(name, _)| (name.clone(), priority)).collect()
    }
}

fn is_calm(snapshot: &SteeringSnapshot) -> bool {
    let mut intents = snapshot.sites.values().map(|site| &site.document.intent);
    let mut sites = snapshot.sites.values();
    intents.all(|intent| matches!(intent, Intent::Auto | Intent::ForcedUp))
        && sites.all(|site| snapshot.dead_uplinks(&site.document).next().is_none())
        && snapshot.evacuated().is_none()
        && !snapshot.is_down_on_a_line()
        && snapshot.verdicts.values().all(|verdict| verdict.document.up)
}

fn all(owners: &Owners) -> impl Iterator<Item = &Owner> {
    let all = owners.lines.values().flat_map(|families| families.values());
    all.map(Box::as_ref)
}
