//! The health of sites according to this member's own checks, for use while the group has no quorum to make verdicts.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use portolan_health::TargetState;
use portolan_lines::targets::Target;
use portolan_lines::{Health, Intent, Site, SiteAddresses, SiteHealth};
use portolan_steering_store::SteeringSnapshot;
use portolan_survivor::{LineKey, OwnVerdict, SiteName};

use super::SurvivorSupervisor;

/// The current health of sites according to this member's own checks.
pub(super) struct OwnChecks<'a> {
    supervisor: &'a SurvivorSupervisor,
    snapshot: Arc<SteeringSnapshot>,
    addresses: Arc<SiteAddresses>,
}

impl<'a> OwnChecks<'a> {
    pub(super) fn of(supervisor: &'a SurvivorSupervisor) -> Self {
        let snapshot = supervisor.store.snapshot();
        Self { supervisor, addresses: snapshot.addresses(), snapshot }
    }

    /// Whether a site can serve a line. A state that an operator has forced overrides the checks.
    pub(super) fn verdict(&self, site: &SiteName, line: &LineKey) -> OwnVerdict {
        let Some((site, each)) = self.each_address(site, line) else {
            return OwnVerdict::Unknown;
        };
        match (site.intent, SiteHealth::of_family(site, &each)) {
            (Intent::ForcedUp, _) => OwnVerdict::Up,
            (Intent::ForcedDown, _) | (_, Health::Down) => OwnVerdict::Down,
            (_, Health::Up | Health::Returning { .. }) => OwnVerdict::Up,
            (_, Health::Pending | Health::Unknown) => OwnVerdict::Unknown,
        }
    }

    /// The addresses of `site` at which this member's own health checks find the service down. `line` identifies the
    /// service and the address family.
    pub(super) fn down(&self, site: &SiteName, line: &LineKey) -> BTreeSet<String> {
        let each = self.each_address(site, line).into_iter();
        each.flat_map(|(_, each)| each)
            .filter(|(_, health)| *health == Health::Down)
            .map(|(address, _)| address.to_string())
            .collect()
    }

    fn each_address(
        &self,
        site: &SiteName,
        line: &LineKey,
    ) -> Option<(&Site, Vec<(IpAddr, Health)>)> {
        let service = &self.snapshot.services.get(&*line.service)?.document;
        let site = &self.snapshot.sites.get(site.as_str())?.document;
        let health_of = |target: &Target| self.health_of(target);
        let health = SiteHealth::of(site, &self.addresses, health_of).needing_member();
        Some((site, health.for_service(service, site, line.family, health_of)))
    }

    fn health_of(&self, target: &Target) -> Health {
        if *target == Target::Member(self.supervisor.store.member.id()) {
            return Health::Up;
        }
        match self.supervisor.observations.state_of(&target.id()) {
            Some(TargetState::Up) => Health::Up,
            Some(TargetState::Down) => Health::Down,
            Some(TargetState::Unknown) | None => Health::Unknown,
        }
    }
}
