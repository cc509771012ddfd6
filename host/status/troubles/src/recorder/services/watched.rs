//! Finds the sites that a name in a watched zone really leads to. Portolan's own choice means nothing to its clients.

use std::collections::HashMap;
use std::net::IpAddr;

use portolan_dns::Family;
use portolan_lines::{Owner, Owners, Service, Site};
use portolan_steering::FoundSets;
use portolan_steering_store::SteeringSnapshot;

/// The sites that have each address or host name.
pub(super) struct SitesByValue<'a> {
    snapshot: &'a SteeringSnapshot,
    sites: HashMap<String, Vec<&'a Site>>,
}

impl<'a> SitesByValue<'a> {
    pub(super) fn of(snapshot: &'a SteeringSnapshot) -> Self {
        let mut sites = HashMap::<_, Vec<_>>::new();
        for site in snapshot.sites.values().map(|it| &it.document) {
            for value in snapshot.values_of(site) {
                sites.entry(value).or_default().push(site);
            }
        }
        Self { snapshot, sites }
    }

    /// The sites of a service that the `found` records lead to. A record that leads to none of them is left out.
    pub(super) fn owners(&self, service: &Service, found: &FoundSets) -> Owners {
        let mut owners = Owners::default();
        let chosen = self.snapshot.owners.get(service.name.as_str());
        let Some((.., model)) = chosen.and_then(|it| it.document.each().next()) else {
            return owners;
        };
        for (key, values) in found {
            let sites = values.iter().filter_map(|it| self.sites.get(it.trim_end_matches('.')));
            for site in sites.flatten().filter(|it| service.runs_at(&it.code)) {
                let family = if key.rtype.is("AAAA") { Family::Ipv6 } else { Family::Ipv4 };
                let owner = owners.lines_mut().entry(key.line.clone()).or_default().entry(family);
                let owner = owner.or_insert_with(|| {
                    Box::new(Owner { sites: Vec::new(), left_out: [].into(), ..model.clone() })
                });
                if !owner.sites.contains(&site.code) {
                    owner.sites.push(site.code.clone());
                    let absent =
                        self.snapshot.values_of(site).into_iter().filter(|it| !values.contains(it));
                    owner.left_out.extend(absent.filter_map(|it| it.parse::<IpAddr>().ok()));
                }
            }
        }
        owners
    }
}
