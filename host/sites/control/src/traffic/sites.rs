//! The sites of DNS steering, with their health and the lines that they serve.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use portolan_dns::{LineCode, SiteCode};
use portolan_lines::Intent;
use portolan_site_model::{ServedLine, TrafficSite};
use portolan_steering_store::{FormerAnswers, SnapshotHealth, SteeringSnapshot};
use portolan_types::now_ms;

/// The record values (addresses and host names) that point to one site, and those that point to any site.
pub(crate) struct PlaceValues {
    pub(crate) here: BTreeSet<String>,
    pub(crate) anywhere: Arc<HashSet<String>>,
}

impl PlaceValues {
    pub(crate) fn of(snapshot: &SteeringSnapshot, code: &str) -> Self {
        let here = snapshot.site(code).into_iter().flat_map(|it| snapshot.values_of(it));
        Self { here: here.collect(), anywhere: snapshot.site_values() }
    }

    pub(crate) fn is_here(&self, value: &str) -> bool {
        self.here.contains(value.trim_end_matches('.'))
    }

    pub(crate) fn may_be_in(&self, text: &str) -> bool {
        self.here.iter().any(|it| text.contains(it))
    }

    /// How many more milliseconds resolvers may cache a zone's old answers that point to the site. A service's old
    /// answer may hold an address of no known site. To be safe, it counts as pointing to this site.
    pub(crate) fn lingering_ms(&self, former: &FormerAnswers) -> u64 {
        let until_ms = former.until_ms(|value, is_of_service| {
            self.is_here(value)
                || is_of_service && !self.anywhere.contains(value.trim_end_matches('.'))
        });
        until_ms.saturating_sub(now_ms())
    }
}

/// All sites, with their health and lines.
pub(crate) fn all(snapshot: &SteeringSnapshot) -> Vec<TrafficSite> {
    let mut served: BTreeMap<&SiteCode, BTreeMap<&LineCode, usize>> = BTreeMap::new();
    for (line, families) in snapshot.owners.values().flat_map(|it| it.document.lines.iter()) {
        let mut codes = Vec::from_iter(families.values().flat_map(|owner| &owner.sites));
        codes.sort();
        codes.dedup();
        for code in codes {
            *served.entry(code).or_default().entry(line).or_default() += 1;
        }
    }
    let addresses = snapshot.addresses();
    let health = SnapshotHealth::new(snapshot, &addresses, now_ms());
    let sites = snapshot.sites.values().map(|it| &it.document).map(|site| {
        let lines = served.remove(&site.code).into_iter().flatten();
        TrafficSite {
            name: site.code.to_string(),
            is_healthy: match site.intent {
                Intent::Auto => {
                    health.observed(site).unwrap_or_else(|| health.site(site)).is_alive()
                }
                intent => intent == Intent::ForcedUp,
            },
            is_up_itself: site.intent == Intent::Auto && health.site(site).is_alive(),
            is_lost: site.intent == Intent::Auto
                && health.site(site) == portolan_lines::Health::Down,
            lines: lines
                .map(|(line, services)| ServedLine { line: line.to_string(), services })
                .collect(),
        }
    });
    sites.collect()
}

/// Whether the health checks of the site with this name report it as down.
pub(super) fn is_down(snapshot: &SteeringSnapshot, name: &str) -> bool {
    snapshot.site(name).is_some_and(|site| {
        let addresses = snapshot.addresses_at([site]);
        SnapshotHealth::new(snapshot, &addresses, now_ms()).site(site)
            == portolan_lines::Health::Down
    })
}
