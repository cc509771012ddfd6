//! Decides which ISP lines get a CNAME to the host name of their site, in place of its addresses. Pure.
//!
//! A CNAME lets the host's own name servers choose addresses for each client, so a line gets one wherever possible. But
//! a CNAME applies to all record types at its name. Where it would hide other records, or the provider does not support
//! it, the line keeps the addresses that [`crate::compose`] has given it, and a warning says why.

use std::collections::{BTreeMap, BTreeSet};

use portolan_dns::{
    Caps, Desired, DomainName, Family, LineCode, RecordKey, RecordType, RecordValue, Refusal,
    SiteCode, at_name,
};
use portolan_types::{Message, message};

use crate::compose::{Composed, Served, record_key};
use crate::fit::ZoneContext;

/// A site's host name, to which a CNAME may point on the ISP lines that the site serves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CnameTarget {
    pub name: DomainName,
    /// Whether the host name resolves. If not, a CNAME would lead clients nowhere, while the host's last known
    /// addresses may still work.
    pub resolves: bool,
}

/// Replaces address records with CNAMEs where possible. It edits the record sets that [`crate::fit`] has produced for
/// these services. Returns warnings, such as why an ISP line keeps its address records.
pub fn use_cnames(
    composed: &mut Composed,
    services: &[Served],
    zone: &ZoneContext<'_>,
    targets: &BTreeMap<SiteCode, CnameTarget>,
    caps: &Caps,
) -> Vec<Refusal> {
    keep_cnames(composed, zone);
    if targets.is_empty() || services.is_empty() {
        return Vec::new();
    }
    let desired = std::mem::take(&mut composed.desired).into_iter();
    let mut choice = CnameChoice {
        desired: desired.map(|it| (it.key.clone(), it)).collect(),
        kept: &mut composed.kept,
        warnings: Vec::new(),
        zone,
        targets,
        caps,
    };
    for served in services {
        // The service's domain was validated when the service was stored.
        if let Ok(name) = served.service.domain() {
            choice.add(served, &name);
        }
    }
    composed.desired = choice.desired.into_values().collect();
    choice.warnings
}

/// Keeps Portolan's existing CNAME on an ISP line while the line's desired addresses are unknown. Existing A and AAAA
/// records are already kept in that case.
fn keep_cnames(composed: &mut Composed, zone: &ZoneContext<'_>) {
    let is_replaced = |cname: &RecordKey| {
        let mut desired = composed.desired.iter();
        desired.any(|it| it.key.name == cname.name && it.key.line == cname.line)
    };
    let kept = composed.kept.iter();
    let cnames = kept.map(|(key, why)| (cname_key(&key.name, &key.line), why.clone()));
    let cnames = cnames.filter(|(key, _)| zone.owned.contains_key(key) && !is_replaced(key));
    let cnames: Vec<(RecordKey, Message)> = cnames.collect();
    composed.kept.extend(cnames);
}

struct CnameChoice<'a> {
    desired: BTreeMap<RecordKey, Desired>,
    kept: &'a mut BTreeMap<RecordKey, Message>,
    warnings: Vec<Refusal>,
    zone: &'a ZoneContext<'a>,
    targets: &'a BTreeMap<SiteCode, CnameTarget>,
    caps: &'a Caps,
}

impl CnameChoice<'_> {
    fn add(&mut self, served: &Served, name: &DomainName) {
        let service = &served.service;
        let Some(host_site) = self.targets.keys().find(|code| service.runs_at(code)) else {
            return;
        };
        let obstacle = self.obstacle_at_name(served, name);
        if obstacle.is_none() && !self.caps.features.atomic_cname {
            let reason = message!(
                "line-provider-cannot-exchange-addresses-cname",
                "the provider cannot exchange addresses and a CNAME in one step, so a line that moves to or from \
                 {host_site} has no record for a moment; the site's `host.flatten` avoids that"
            );
            let key = cname_key(name, &LineCode::default_line());
            self.warnings.push(Refusal { key, reason });
        }
        let owners = &served.owners.lines;
        let lines: BTreeSet<&LineCode> = owners.keys().chain(self.zone.views).collect();
        for line in lines {
            // A provider may serve an ISP line as a DNS view, which is a separate copy of the zone. If no site serves
            // such a line, use the sites of its nearest parent line.
            let families = line.lineage().find_map(|line| owners.get(&line));
            let sites = families.into_iter().flat_map(BTreeMap::values);
            let sites: BTreeSet<&SiteCode> = sites.flat_map(|owner| &owner.sites).collect();
            self.add_line(served, &cname_key(name, line), &sites, obstacle.as_ref());
        }
    }

    /// Replaces one ISP line's address records with a CNAME, if the serving site has a host name instead of addresses.
    /// `obstacle` can prevent that. `sites` are the sites that serve the line, in all address families.
    fn add_line(
        &mut self,
        served: &Served,
        cname: &RecordKey,
        sites: &BTreeSet<&SiteCode>,
        obstacle: Option<&Message>,
    ) {
        let Some(target) = sites.iter().find_map(|code| self.targets.get(*code)) else {
            return;
        };
        let families = served.service.types.iter().map(|rtype| rtype.family());
        let keys = families.map(|family| record_key(&cname.name, family, &cname.line));
        let keys: Vec<RecordKey> = keys.collect();
        let mut sets = keys.iter().filter_map(|key| self.desired.get(key));
        let Some(addresses) = sets.find(|it| it.is_of_service()).cloned() else {
            return;
        };
        let obstacle = obstacle.cloned();
        let obstacle = obstacle.or_else(|| self.obstacle_on_line(cname, &keys, sites, target));
        if let Some(obstacle) = obstacle {
            let host = &target.name;
            let reason = message!(
                "line-addresses-no-cname",
                "has the addresses of {host}, and no CNAME to it: {obstacle}"
            );
            let key = addresses.key;
            return self.warnings.push(Refusal { key, reason });
        }
        for key in &keys {
            self.desired.remove(key);
            self.kept.remove(key);
        }
        let desired = Desired {
            key: cname.clone(),
            values: vec![RecordValue::plain(target.name.to_string())],
            ..addresses
        };
        self.desired.insert(cname.clone(), desired);
    }

    /// The reason why a domain name cannot have a CNAME at all, whatever the ISP line. `None` if it can have one.
    fn obstacle_at_name(&self, served: &Served, name: &DomainName) -> Option<Message> {
        // These types do not prevent a CNAME: it replaces the addresses, and DNSSEC records may stand beside it (RFC
        // 4035 §2.5).
        let is_harmless = |rtype: &RecordType| {
            let harmless = ["A", "AAAA", "CNAME", "RRSIG", "NSEC"];
            harmless.iter().any(|it| rtype.is(it))
        };
        let obstacle = if name.is_apex(&served.service.zone) {
            message!("line-zone-own-name-cannot-one", "a zone's own name cannot have one")
        } else if served.service.update_only {
            message!("line-service-update-only", "the service has `update_only`")
        } else if !self.caps.holds(&RecordType::cname()) {
            message!("line-provider-no-such-records", "the provider has no such records")
        } else if !self.caps.features.cname_per_line
            && self.keys_at(name).any(|key| !key.line.is_default())
        {
            message!(
                "line-provider-allows-none-beside-records",
                "the provider allows none beside the records of other lines"
            )
        } else {
            let other = self.keys_at(name).find(|key| !is_harmless(&key.rtype))?;
            return Some(message!("line-it-would-hide", "it would hide {other}"));
        };
        Some(obstacle.to_owned())
    }

    /// Why one ISP line cannot have a CNAME in place of the record sets with these `keys`.
    fn obstacle_on_line(
        &self,
        cname: &RecordKey,
        keys: &[RecordKey],
        sites: &BTreeSet<&SiteCode>,
        target: &CnameTarget,
    ) -> Option<Message> {
        let wildcard = cname.name.as_str().strip_prefix('*');
        let addresses = Family::ALL.map(|family| record_key(&cname.name, family, &cname.line));
        let is_foreign = |key: &&RecordKey| {
            let standing = self.zone.observed.sets.get(key);
            let is_unmanaged = standing.is_some_and(|set| !self.zone.owns(set));
            let is_steered = self.desired.contains_key(key) || self.kept.contains_key(key);
            is_unmanaged || is_steered && !keys.contains(key)
        };
        let mut standing = keys.iter().filter_map(|key| self.zone.observed.sets.get(key));
        let obstacle = if sites.len() > 1 {
            message!(
                "line-another-site-serves-too-beside",
                "another site serves this line too, beside it or in the other family"
            )
        } else if !target.resolves {
            message!(
                "line-name-not-resolve-these-last",
                "that name does not resolve, so these are its last known addresses"
            )
        } else if wildcard.is_some_and(|below| target.name.as_str().ends_with(below)) {
            message!(
                "line-wildcard-may-cover-name-then",
                "the wildcard may cover that name, which would then point to itself"
            )
        } else if self.caps.attributes.is_empty() && standing.any(|set| set.facts().is_proxied) {
            message!(
                "line-new-record-not-behind-provider",
                "a new record would not be behind the provider's proxy"
            )
        } else {
            let other = addresses.iter().find(is_foreign)?;
            return Some(message!("line-is-not-service", "{other} is not the service's"));
        };
        Some(obstacle.to_owned())
    }

    /// The desired and the existing record sets at a name.
    fn keys_at<'k>(&'k self, name: &'k DomainName) -> impl Iterator<Item = &'k RecordKey> {
        let desired = at_name(&self.desired, name).map(|(key, _)| key);
        desired.chain(at_name(&self.zone.observed.sets, name).map(|(key, _)| key))
    }
}

/// The key of the CNAME of a name on a line.
pub(crate) fn cname_key(name: &DomainName, line: &LineCode) -> RecordKey {
    RecordKey { rtype: RecordType::cname(), ..record_key(name, Family::Ipv4, line) }
}

#[cfg(test)]
mod tests;
