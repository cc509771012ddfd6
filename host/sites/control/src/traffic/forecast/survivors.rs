//! Forecasts which lines the remaining members would move on their own while the group has no quorum (*survivor mode*).
//! This module does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use portolan_dns::ZoneName;
use portolan_lines::{Health, HealthView as _, Intent, Owners, Service, Site};
use portolan_steering::SurvivorPlan;
use portolan_steering_store::{SnapshotHealth, SteeringSnapshot};
use portolan_types::MemberId;

/// How many heartbeat intervals a site needs to take over DNS lines without a quorum. It waits one interval for the
/// quorum, and then watches for three. It needs up to one more to read back the DNS record that announces its takeover.
const INTERVALS: u64 = 5;

pub(super) struct Survivors<'a> {
    plans: BTreeMap<&'a ZoneName, SurvivorPlan>,
    lost: &'a BTreeSet<MemberId>,
}

impl<'a> Survivors<'a> {
    pub(super) fn of(snapshot: &'a SteeringSnapshot, lost: &'a BTreeSet<MemberId>) -> Self {
        let services = snapshot.services.values().map(|it| &it.document);
        let zones =
            BTreeSet::from_iter(services.filter(|it| it.survivor.is_some()).map(|it| &it.zone));
        let plans =
            zones.into_iter().filter_map(|zone| Some((zone, SurvivorPlan::of(snapshot, zone)?)));
        Self { plans: plans.collect(), lost }
    }

    pub(super) fn detection_ms(&self, zone: &ZoneName) -> Option<u64> {
        self.plans.get(zone).map(|plan| plan.interval_ms * INTERVALS)
    }

    /// The sites that serve a service's lines after each line of a lost site has gone to its first healthy fallback.
    pub(super) fn take_over(
        &self,
        service: &Service,
        before: &Owners,
        view: &SnapshotHealth<'_>,
    ) -> Owners {
        let mut after = before.clone();
        let rules = self.plans.get(&service.zone).into_iter().flat_map(|it| &it.rules);
        for rule in rules.filter(|it| *it.key.service == *service.name.as_str()) {
            let (line, family) = (&rule.key.line, rule.key.family);
            let Some(owner) = after.lines_mut().get_mut(line).and_then(|it| it.get_mut(&family))
            else {
                continue;
            };
            let health = |site: &Site| match site.intent {
                Intent::ForcedUp => Health::Up,
                _ => view.health(service, site, family),
            };
            let is_lost = |site: &Site| site.member.is_some_and(|id| self.lost.contains(&id));
            let order = || rule.sites().filter_map(|name| view.snapshot.site(name.as_str()));
            let is_gone = order().any(|it| {
                owner.sites.contains(&it.code) && is_lost(it) && health(it) == Health::Down
            });
            if let Some(taker) = order().find(|it| is_gone && !is_lost(it) && health(it).is_alive())
            {
                owner.sites = vec![taker.code.clone()];
            }
        }
        after
    }
}
