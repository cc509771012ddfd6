//! Derives the health of a site's addresses, of its address families, and of the whole site from the health of single
//! targets. Pure.
//!
//! An address serves a service if both the site's check and the service's check pass there. The liveness of a site's
//! member stands in only where neither check has a say, because a member may stop while its site serves on. An address
//! that the voters cannot probe (because they have no IPv6, for instance) gets the health of the site's other addresses.

use std::collections::BTreeMap;
use std::net::IpAddr;

use portolan_dns::Family;

use crate::health::Health;
use crate::service::Service;
use crate::site::{Site, SiteAddresses};
use crate::targets::{self, Target};

/// A site's health according to the site's own health check or, if it has none, to whether the Raft member at the site
/// is alive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SiteHealth {
    /// The health of the site as a whole: that of its better address family.
    pub whole: Health,
    addresses: BTreeMap<Family, Vec<(IpAddr, Health)>>,
    /// The families in which no check of the site stands behind `addresses`, so that a service's check overrules them.
    unchecked: Vec<Family>,
}

impl SiteHealth {
    /// Computes the health of a site. `health_of` returns the health of one target.
    pub fn of(site: &Site, known: &SiteAddresses, health_of: impl Fn(&Target) -> Health) -> Self {
        let at = |address| targets::of_site_at(site, address).map(|target| health_of(&target));
        let mut addresses = BTreeMap::new();
        for family in Family::ALL {
            let own = targets::addresses(site, family, known).iter();
            let each = own.map(|address| (*address, at(Some(*address)).unwrap_or(Health::Up)));
            let mut each: Vec<_> = each.collect();
            if !each.is_empty() {
                let health = Self::of_family(site, &each);
                fill_in(&mut each, health);
                addresses.insert(family, each);
            }
        }
        let families = addresses.values().map(|each| Self::of_family(site, each));
        let whole = families.filter(|health| *health != Health::Unknown).min();
        let whole = whole.or_else(|| at(None)).unwrap_or(match site.check {
            Some(_) => Health::Unknown,
            None => Health::Up,
        });
        for each in addresses.values_mut() {
            fill_in(each, whole);
        }
        let unchecked = Family::ALL.into_iter().filter(|_| site.check.is_none()).collect();
        Self { whole, addresses, unchecked }
    }

    /// Makes every service need the site's member too, even one whose own check passes.
    #[must_use]
    pub fn needing_member(self) -> Self {
        Self { unchecked: vec![], ..self }
    }

    /// Marks all addresses of `families` as down, because their uplink is down.
    pub fn without(mut self, site: &Site, families: impl Iterator<Item = Family>) -> Self {
        for family in families {
            self.unchecked.retain(|it| *it != family);
            for (_, health) in self.addresses.get_mut(&family).into_iter().flatten() {
                *health = Health::Down;
            }
            let each = self.addresses.values();
            let best = each.map(|each| Self::of_family(site, each)).min();
            self.whole = best.unwrap_or(self.whole);
        }
        self
    }

    /// The addresses at which the site's own check fails.
    pub fn down(&self) -> impl Iterator<Item = IpAddr> {
        let all = self.addresses.values().flatten();
        all.filter_map(|(address, health)| (*health == Health::Down).then_some(*address))
    }

    /// The health of a service at each of a site's addresses in one address family. `health_of` returns the health of
    /// one health check target.
    pub fn for_service(
        &self,
        service: &Service,
        site: &Site,
        family: Family,
        health_of: impl Fn(&Target) -> Health,
    ) -> Vec<(IpAddr, Health)> {
        let mut each = self.addresses.get(&family).cloned().unwrap_or_default();
        for (address, health) in &mut each {
            if let Some(target) = targets::of_service_at(service, site, *address) {
                *health = match health_of(&target) {
                    own if own != Health::Unknown && self.unchecked.contains(&family) => own,
                    own => health.and(own),
                };
            }
        }
        let health = Self::of_family(site, &each);
        fill_in(&mut each, health);
        each
    }

    /// The health of an address family: the best health that at least `min_healthy` of its addresses have. Addresses of
    /// unknown health are ignored.
    pub fn of_family(site: &Site, each: &[(IpAddr, Health)]) -> Health {
        let judged = each.iter().map(|(_, health)| *health);
        let mut judged: Vec<Health> = judged.filter(|it| *it != Health::Unknown).collect();
        judged.sort_unstable();
        judged.truncate(site.needs_healthy());
        judged.pop().unwrap_or(Health::Unknown)
    }
}

fn fill_in(each: &mut [(IpAddr, Health)], with: Health) {
    for (_, health) in each.iter_mut().filter(|it| it.1 == Health::Unknown) {
        *health = with;
    }
}

#[cfg(test)]
mod tests {
    use Health::{Down, Pending, Unknown, Up};
    use serde_json::json;

    use super::*;

    /// Given the health of a test site's three addresses, returns the resulting health of the whole site, of its IPv4
    /// addresses, and of its IPv6 address.
    fn judged(min_healthy: usize, healths: [Health; 3]) -> [Health; 3] {
        let all = ["192.0.2.1", "192.0.2.2", "2001:db8::1"];
        let site: Site = serde_json::from_value(json!({
            "code": "sh", "addresses": {"ipv4": all[..2], "ipv6": all[2..]},
            "check": {"type": "icmp"}, "min_healthy": min_healthy,
        }))
        .unwrap();
        let known = Family::ALL.map(|it| ((site.code.clone(), it), site.fixed(it).to_vec()));
        let health = SiteHealth::of(&site, &known.into(), |target| {
            let at = all.iter().position(|it| target.to_string().ends_with(it));
            healths[at.unwrap()]
        });
        let [v4, v6] = Family::ALL.map(|it| SiteHealth::of_family(&site, &health.addresses[&it]));
        [health.whole, v4, v6]
    }

    #[test]
    fn a_family_needs_enough_addresses_and_a_site_one_family() {
        assert_eq!(judged(1, [Down, Up, Down]), [Up, Up, Down]);
        assert_eq!(judged(2, [Down, Up, Up]), [Up, Down, Up]);
        assert_eq!(judged(2, [Down, Up, Down]), [Down; 3]);
        assert_eq!(judged(1, [Down, Pending, Down]), [Pending, Pending, Down]);
    }

    #[test]
    fn a_services_check_overrules_a_stopped_member_but_not_a_dead_uplink() {
        let site = json!({"code": "sh", "addresses": {"ipv4": ["192.0.2.1"]}, "member": 1});
        let site: Site = serde_json::from_value(site).unwrap();
        let known = [((site.code.clone(), Family::Ipv4), site.fixed(Family::Ipv4).to_vec())];
        let judged = |health: &SiteHealth, check, own| {
            let service = json!({"name": "www", "zone": "a.test", "record": "www", "check": check});
            let service = serde_json::from_value(service).unwrap();
            health.for_service(&service, &site, Family::Ipv4, |_| own)[0].1
        };
        let (stopped, icmp) =
            (SiteHealth::of(&site, &known.into(), |_| Down), json!({"type": "icmp"}));
        for (own, expected) in [(Up, Up), (Pending, Pending), (Down, Down), (Unknown, Down)] {
            assert_eq!(judged(&stopped, icmp.clone(), own), expected);
        }
        assert_eq!(judged(&stopped, json!(null), Up), Down);
        assert_eq!(judged(&stopped.clone().needing_member(), icmp.clone(), Up), Down);
        assert_eq!(judged(&stopped.without(&site, [Family::Ipv4].into_iter()), icmp, Up), Down);
    }

    #[test]
    fn address_of_unknown_health_follows_the_other_addresses() {
        assert_eq!(judged(2, [Up, Unknown, Unknown]), [Up; 3]);
        assert_eq!(judged(1, [Down, Unknown, Unknown]), [Down; 3]);
        assert_eq!(judged(1, [Unknown; 3]), [Unknown; 3]);
    }
}
