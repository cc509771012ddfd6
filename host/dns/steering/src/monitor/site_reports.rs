//! Builds reports on the state of each site, as this member sees it.

use std::collections::BTreeMap;

use portolan_dns::SiteCode;
use portolan_lines::targets::{self, TargetId};
use portolan_lines::{HealthView as _, Site, SiteState};
use portolan_steering_store::SnapshotHealth;
use portolan_types::now_ms;

use crate::monitor::HealthMonitor;

/// The state of a site, as this member sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SiteReport {
    pub state: SiteState,
    /// When the site was last heard from, in milliseconds since 1970. `None` if nothing checks the site. For this
    /// member's own site, it is the current time while the uplink works. For another site, it is when this member last
    /// saw the site up. If it never did, it is when the group last marked the site up or down.
    pub heard_ms: Option<u64>,
}

impl HealthMonitor {
    /// The state of these sites, as this member sees it.
    pub fn site_reports<'a>(
        &self,
        sites: impl Iterator<Item = &'a Site>,
    ) -> BTreeMap<SiteCode, SiteReport> {
        let snapshot = self.store.snapshot();
        let addresses = snapshot.addresses();
        let health_view = SnapshotHealth::new(&snapshot, &addresses, now_ms());
        let reports = sites.map(|site| {
            let report = SiteReport {
                state: SiteState::of(health_view.intent(site), health_view.site(site)),
                heard_ms: self.heard_ms(site, &health_view),
            };
            (site.code.clone(), report)
        });
        reports.collect()
    }

    fn heard_ms(&self, site: &Site, health_view: &SnapshotHealth<'_>) -> Option<u64> {
        if site.member == Some(self.store.member.id()) {
            let down_ms = health_view.snapshot.dead_uplinks(site).map(|it| it.1).max();
            let is_alive = health_view.site(site).is_alive();
            return down_ms.filter(|_| !is_alive).or(Some(health_view.now_ms));
        }
        let targets = targets::of_site(site, health_view.addresses);
        let times = targets.iter().map(|it| self.heard_at(&it.id(), health_view));
        times.max().flatten()
    }

    fn heard_at(&self, id: &TargetId, health_view: &SnapshotHealth<'_>) -> Option<u64> {
        let seen = self.observations.of(id).map(|seen| seen.last_up_ms);
        let verdict = health_view.snapshot.verdict(id);
        let judged_ms = verdict.map(|verdict| verdict.since_ms);
        match seen.filter(|at_ms| *at_ms > 0) {
            Some(seen_ms) if verdict.is_some_and(|verdict| verdict.up) => {
                Some(seen_ms).max(judged_ms)
            }
            seen_ms => seen_ms.or(judged_ms),
        }
    }
}
