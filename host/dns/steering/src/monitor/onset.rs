//! When a site or a service began to fail or to recover, which is earlier than the group's verdict that it is down or
//! up.

use portolan_health::TargetState;
use portolan_lines::{Service, Site, SiteAddresses, checks_at, targets};
use portolan_types::Message;

use crate::monitor::health_monitor::HealthMonitor;

impl HealthMonitor {
    /// For a failing site, or a service at that site, returns when a member last saw it up (0 if never) and why its
    /// health check fails. Only the Raft leader knows this.
    pub fn onset(
        &self,
        site: &Site,
        service: Option<&Service>,
        addresses: &SiteAddresses,
    ) -> Option<(u64, Message)> {
        let checked = targets_of(site, service, addresses);
        let (ids, reports) =
            (Vec::from_iter(checked.iter().map(|it| it.id())), self.reports.lock());
        let views = reports.as_ref()?.0.iter().filter_map(|it| it.view.observations());
        let seen = views.flat_map(|view| ids.iter().filter_map(|id| view.get(id)));
        let last =
            seen.filter(|it| it.state == TargetState::Down).max_by_key(|it| it.last_up_ms)?;
        Some((last.last_up_ms, last.reason.clone()))
    }

    /// Since when this member's probes of a site, or of a service there, have passed.
    pub fn passes_since_ms(
        &self,
        site: &Site,
        service: Option<&Service>,
        addresses: &SiteAddresses,
    ) -> Option<u64> {
        let checked = targets_of(site, service, addresses).into_iter();
        checked.filter_map(|it| self.observations.measurements.of(&it.id()).passes_since_ms).max()
    }

    /// Whether this member's last probe of a site has failed, whatever the verdict is.
    pub fn has_missed(&self, site: &Site, addresses: &SiteAddresses) -> bool {
        let checked = targets::of_site(site, addresses).into_iter();
        let mut seen = checked.filter_map(|it| self.observations.of(&it.id()));
        seen.any(|it| it.state != TargetState::Unknown && !it.reason.is_empty())
    }
}

fn targets_of(
    site: &Site,
    service: Option<&Service>,
    addresses: &SiteAddresses,
) -> Vec<targets::Target> {
    match service {
        Some(_) => checks_at(site, service, addresses),
        None => targets::of_site(site, addresses),
    }
}
