//! Tells failovers from other changes of services, by comparing each change with the documents before it.

use std::collections::BTreeSet;

use portolan_consensus::documents::decode;
use portolan_consensus::{Event, Member};
use portolan_lines::{Intent, Owner, Owners, Site};
use portolan_quota::Priority;
use portolan_steering_store::{DetectedAddresses, SteeringError, SteeringSnapshot, keys};
use portolan_types::Revision;

/// A new leader looks first at the services whose lines have moved within this time. The failover of hundreds of
/// zones can take that long under a quota.
const RECENT_MS: u64 = 3_600_000;

/// The sites and the owners of lines, as of the last change that the scheduler has noticed.
#[derive(Default)]
pub(super) struct FailoverDetector {
    snapshot: SteeringSnapshot,
    /// Whether all is well in the snapshot of this revision.
    calm: Option<(Revision, bool)>,
}

impl FailoverDetector {
    pub(super) async fn load(member: &Member) -> Result<Self, SteeringError> {
        let prefixes = [keys::SITES, keys::DETECTED_ADDRESSES, keys::OWNERS];
        let snapshot = SteeringSnapshot::load(member, &prefixes).await?;
        Ok(Self { snapshot, calm: None })
    }

    /// The services whose lines have moved lately.
    pub(super) fn recent(&self, now_ms: u64) -> Vec<String> {
        let is_recent = |owner: &Owner| now_ms.saturating_sub(owner.since_ms) < RECENT_MS;
        let changed = self.snapshot.owners.iter().filter(|(_, it)| it.modified != it.created);
        let recent = changed.filter(|(_, it)| all(&it.document).any(is_recent));
        recent.map(|(name, _)| name.clone()).collect()
    }

    /// It is a failover if a line that was served has another owner, while a check fails or a site is out of service
    /// in the snapshot of `now`. New services, new lines, and moves among healthy sites are changes.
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
        // Its masters may have failed over, which no check here shows.
        let follows = now.services.get(service).is_some_and(|it| it.document.followed().is_some());
        // What came before a change that was loaded already is not known.
        match (follows || !is_calm) && (has_moved || before.modified >= event.revision) {
            true => Priority::Failover,
            false => Priority::Change,
        }
    }

    /// Whether a site was only drained, resumed or forced. What follows from that arrives as new owners.
    pub(super) fn is_order(&self, event: &Event) -> bool {
        let before =
            event.key.strip_prefix(keys::SITES).and_then(|code| self.snapshot.sites.get(code));
        let after = event.record.as_ref().and_then(|it| decode::<Site>(&event.key, &it.value).ok());
        before.zip(after).is_some_and(|(before, after)| {
            let intent = before.document.intent;
            before.document == Site { intent, ..after }
        })
    }

    /// Whether a host name only has other addresses, as those of CDNs have all day.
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

    /// The services whose records follow from a change of a site. A new address that was detected is a failover,
    /// because the old one is gone.
    pub(super) fn site_changed(&mut self, event: &Event) -> Vec<(String, Priority)> {
        let is_routine = self.is_new_answer(event);
        let snapshot = &mut self.snapshot;
        let code = event.key.strip_prefix(keys::SITES);
        let code = code.or(event.key.strip_prefix(keys::DETECTED_ADDRESSES));
        // Only that site is compared: thousands may change in one transaction.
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
