//! Fits the desired record sets of services to what a zone holds and to how its provider answers. Pure.
//!
//! * A name's existing records stay until a site serves their line, so a new service leaves no gap.
//! * A DNS view is a separate zone that does not fall back to other lines, so it gets a copy of the records of its
//!   nearest parent line.
//! * Such a copy is written only where no unmanaged record exists. The same holds for the line `default` if no site
//!   lists it.
//! * A service with `update_only` creates no record and enables none.
//! * If clients would be left without an answer, the record set is reported as an error with the reason.

use std::collections::BTreeMap;

use portolan_dns::{
    Desired, DomainName, Family, LineCode, Observation, Ownership, RecordKey, RecordSet, Refusal,
    at_name,
};
use portolan_types::{Message, message};

use crate::cnames::cname_key;
use crate::compose::{Composed, Served, record_key};
use crate::service::Service;
use crate::site::Site;

/// The current state of a zone at its provider, and the sites that are configured for the ISP line `default`.
pub struct ZoneContext<'a> {
    /// The record sets at the provider.
    pub observed: &'a Observation,
    /// The record sets that Portolan owns.
    pub owned: &'a Ownership,
    /// The lines that the provider serves as views: separate copies of the zone, which do not fall back to other lines.
    pub views: &'a [LineCode],
    /// The sites that are configured to serve the ISP line `default`.
    pub default_sites: &'a [&'a Site],
}

impl ZoneContext<'_> {
    /// Whether Portolan owns an existing record set.
    pub(crate) fn owns(&self, set: &RecordSet) -> bool {
        let owned = self.owned.get(&set.key);
        owned.is_some_and(|owned| owned.recognises(&set.data))
    }
}

/// Adjusts the services' desired record sets to the records that already exist in the zone. For example, it leaves
/// records that Portolan does not manage alone, and creates no records for a service with `update_only`. Returns
/// warnings about the record sets that were left alone.
pub fn fit(composed: &mut Composed, services: &[Served], zone: &ZoneContext<'_>) -> Vec<Refusal> {
    if services.is_empty() {
        return Vec::new();
    }
    let desired = std::mem::take(&mut composed.desired).into_iter();
    let mut fitting = Fitting {
        desired: desired.map(|it| (it.key.clone(), it)).collect(),
        warnings: Vec::new(),
        out: composed,
        zone,
    };
    for served in services {
        // The service's domain was validated when the service was stored.
        if let Ok(name) = served.service.domain() {
            fitting.add(served, &name);
        }
    }
    fitting.out.desired = fitting.desired.into_values().collect();
    fitting.warnings
}

struct Fitting<'a> {
    desired: BTreeMap<RecordKey, Desired>,
    warnings: Vec<Refusal>,
    out: &'a mut Composed,
    zone: &'a ZoneContext<'a>,
}

impl Fitting<'_> {
    fn add(&mut self, served: &Served, name: &DomainName) {
        self.keep_until_decided(served, name);
        let service = &served.service;
        let families = || service.types.iter().map(|rtype| rtype.family());
        let default = |family| record_key(name, family, &LineCode::default_line());
        for family in families() {
            if service.lines.is_none() {
                self.copy_to_views(&default(family));
                if served.nodes.is_none() && !service.lists_default(self.zone.default_sites) {
                    self.give_way(&default(family));
                }
            }
        }
        let lines = served.owners.lines.keys().chain(self.zone.views);
        let lines: Vec<&LineCode> = lines.chain(service.lines.iter().flatten()).collect();
        let keys = |family| lines.iter().map(move |line| record_key(name, family, line));
        // Collect the address families (IPv4, IPv6) that the service uses. A family counts if it has a desired record
        // set. It also counts if a site is assigned to serve it, even if no record can be written for that site.
        let is_owned = |family| served.owners.lines.values().any(|it| it.contains_key(&family));
        let in_use = families()
            .filter(|it| is_owned(*it) || keys(*it).any(|key| self.desired.contains_key(&key)));
        let in_use: Vec<Family> = in_use.collect();
        if service.update_only {
            for key in families().flat_map(keys) {
                self.only_update(service, &key);
            }
        }
        let is_answered = |family| {
            let key = default(family);
            self.is_desired(&key) || self.standing(&key).any(|set| set.data.serves())
        };
        // A service with `update_only` changes only existing records. Its AAAA record may be missing if IPv4 queries
        // get an answer. The operator has then chosen to let clients use IPv4.
        let is_optional =
            |family| service.update_only && family == Family::Ipv6 && is_answered(Family::Ipv4);
        let unanswered = in_use.iter().find(|it| !is_answered(**it) && !is_optional(**it));
        let is_steered = |key| self.desired.contains_key(&key) || self.out.kept.contains_key(&key);
        let is_idle = !families().flat_map(keys).any(is_steered);
        if let Some(reason) = why_lost(served) {
            self.refuse(default(families().next().unwrap_or(Family::Ipv4)), reason);
        } else if let Some(family) = unanswered {
            self.lacks_default(service, default(*family));
        } else if let Some(family) = in_use.first().filter(|_| is_idle) {
            let reason = message!(
                "line-all-clients-get-unmanaged-record",
                "all clients get this unmanaged record, because the provider has none of the lines of the service {name}; \
                 list `default` at one of its sites and in its `lines`, and let it adopt the record",
                name = service.name
            );
            self.refuse(default(*family), reason);
        }
    }

    /// Keeps Portolan's existing records at a service's name on each ISP line until a site is assigned to that line.
    /// Such records are left from the name's earlier configuration: static records, or another service.
    fn keep_until_decided(&mut self, served: &Served, name: &DomainName) {
        let (service, owners) = (&served.service, &served.owners.lines);
        let is_needed = |line: &LineCode| match &service.lines {
            Some(lines) => lines.contains(line),
            None => owners.is_empty() || line.is_default(),
        };
        let waits = |line: &LineCode| {
            served.nodes.is_none() && is_needed(line) && !owners.contains_key(line)
        };
        let zone = self.zone;
        for (owned, _) in at_name(zone.owned, name).filter(|(key, _)| waits(&key.line)) {
            for rtype in &service.types {
                let key = record_key(name, rtype.family(), &owned.line);
                if (*owned == key || owned.rtype.is("CNAME")) && !self.is_desired(&key) {
                    let why = message!(
                        "line-kept-service",
                        "kept: the service {name} has no site for this line yet",
                        name = service.name
                    );
                    self.out.kept.insert(key, why);
                }
            }
        }
    }

    fn copy_to_views(&mut self, default: &RecordKey) {
        for line in self.zone.views {
            let key = RecordKey { line: line.clone(), ..default.clone() };
            if self.is_desired(&key) || self.out.kept.contains_key(&key) {
                continue;
            }
            let mut around = line.ancestors().map(|line| RecordKey { line, ..default.clone() });
            let is_steered =
                |it: &RecordKey| self.desired.contains_key(it) || self.out.kept.contains_key(it);
            let Some(nearest) = around.find(is_steered) else {
                continue;
            };
            if let Some(why) = self.out.kept.get(&nearest).cloned() {
                self.out.kept.insert(key, why);
            } else if let Some(original) = self.desired.get(&nearest) {
                let copy = Desired {
                    key: key.clone(),
                    why: Some(message!(
                        "line-no-site-serves-view-follows",
                        "{line}: no site serves this view, so it follows {nearest_line}",
                        nearest_line = nearest.line
                    )),
                    ..original.clone()
                };
                self.desired.insert(key.clone(), copy);
                self.give_way(&key);
            }
        }
    }

    /// Whether the desired record sets include either `key` or a CNAME with the same name and ISP line.
    fn is_desired(&self, key: &RecordKey) -> bool {
        let cname = cname_key(&key.name, &key.line);
        self.desired.contains_key(key) || self.desired.contains_key(&cname)
    }

    /// Looks up what the provider has for `key`: the record set with that key, and any CNAME with the same name and ISP
    /// line.
    fn standing(&self, key: &RecordKey) -> impl Iterator<Item = &RecordSet> {
        let keys = [key.clone(), cname_key(&key.name, &key.line)].into_iter();
        keys.filter_map(|key| self.zone.observed.sets.get(&key))
    }

    fn give_way(&mut self, key: &RecordKey) {
        let is_taken = self.standing(key).any(|set| !self.zone.owns(set));
        if is_taken && self.desired.remove(key).is_some() {
            let reason = message!(
                "line-unmanaged-no-site-lists",
                "is unmanaged, and no site lists its line: it is left alone"
            );
            let key = key.clone();
            self.warnings.push(Refusal { key, reason });
        }
    }

    fn only_update(&mut self, service: &Service, key: &RecordKey) {
        let Some(mut desired) = self.desired.get(key).filter(|it| it.is_of_service()).cloned()
        else {
            return;
        };
        self.desired.remove(key);
        let only = message!(
            "line-the-service-has-update-only",
            "the service {name} has `update_only`",
            name = service.name
        );
        let standing = self.zone.observed.sets.get(key);
        let Some(standing) = standing.filter(|set| set.data.serves()) else {
            let reason =
                message!("line-missing-paused-stays", "is missing or paused, and stays so: {only}");
            self.out.kept.insert(key.clone(), message!("line-kept-it", "kept: it {reason}"));
            let key = key.clone();
            self.warnings.push(Refusal { key, reason });
            return;
        };
        for paused in standing.data.values.iter().filter(|value| !value.enabled) {
            desired.values.retain(|it| it.content != paused.content);
            desired.values.push(paused.clone());
        }
        desired.values.sort();
        if desired.values.iter().any(|value| value.enabled) {
            self.desired.insert(key.clone(), desired);
            return;
        }
        let reason = message!(
            "line-clients-still-get-because-addresses",
            "its clients still get {data}, because the addresses that they should get are paused, and \
             {only}; enable them at the provider",
            data = standing.data
        );
        self.out.kept.insert(key.clone(), message!("line-kept-reason", "kept: {reason}"));
        self.refuse(key.clone(), reason);
    }

    /// Reports that a service's configuration leaves it without a record on the fallback ISP line `default`. For
    /// example, `lines` omits `default`. Or `update_only` is set, and the record is missing or paused. A lack of usable
    /// sites is reported by [`crate::why_unserved`] instead.
    fn lacks_default(&mut self, service: &Service, key: RecordKey) {
        let lines = service.lines.as_ref();
        let (cause, remedy) = if lines.is_some_and(|it| !it.contains(&key.line)) {
            (
                message!("line-leaves-default-out-lines", "leaves `default` out of its `lines`"),
                message!("line-add-it-there", "add it there"),
            )
        } else if service.update_only {
            (
                message!(
                    "line-update-only-record-missing-paused",
                    "has `update_only`, and the record is missing or paused"
                ),
                message!(
                    "line-create-enable-provider-turn-off",
                    "create or enable it at the provider, or turn that off"
                ),
            )
        } else if self.warnings.iter().any(|it| it.key == key) {
            (
                message!(
                    "line-leaves-unmanaged-record-alone-paused",
                    "leaves an unmanaged record alone, which is paused"
                ),
                message!("line-enable-delete-provider", "enable or delete it at the provider"),
            )
        } else {
            return;
        };
        let reason = message!(
            "line-clients-without-own-get-no",
            "clients without a line of their own get no address, because the service {name} {cause}; {remedy}",
            name = service.name
        );
        self.refuse(key, reason);
    }

    fn refuse(&mut self, key: RecordKey, reason: Message) {
        self.out.refused.push(Refusal { key, reason });
    }
}

/// Why the DNS records of a service cannot point to the database cluster that the service follows.
fn why_lost(served: &Served) -> Option<Message> {
    let service = &served.service;
    let is_asked = |family| service.types.iter().any(|rtype| rtype.family() == family);
    let why = match served.nodes.as_ref()? {
        Ok(nodes) if nodes.iter().any(|node| is_asked(Family::of(*node))) => return None,
        Ok(_) => message!(
            "line-cluster-no-node-role-address",
            "the cluster has no node of that role with an address of its `types`"
        ),
        Err(why) => why.clone(),
    };
    Some(message!(
        "line-all-clients-service-get-last",
        "all clients of the service {name} get its last addresses, if it had any: {why}; repair the \
         cluster, or change the service's `target`",
        name = service.name
    ))
}
