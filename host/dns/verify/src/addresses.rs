//! The addresses that a name has, by family and line.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use portolan_dns::{DomainName, Family, LineCode, RecordKey, RecordValue, ServiceName};

/// The most addresses that a record set may have for verification to expect all of them in an answer. For a larger set,
/// vendors answer with only some values: Route 53 with eight.
const ANSWERED_WHOLE: usize = 8;

/// The addresses that a name has in one address family on one ISP line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AddressSet {
    pub(crate) family: Family,
    pub(crate) line: LineCode,
    /// The addresses, sorted.
    pub(crate) addresses: Vec<IpAddr>,
    /// Whether the name server answers with only some of the addresses, chosen by weight or from one of several record
    /// sets.
    is_picked: bool,
    /// Whether the provider answers with the addresses of its own proxy instead.
    is_proxied: bool,
    /// Whether the set is Portolan's own, and should have been deleted.
    pub(crate) is_leftover: bool,
}

impl AddressSet {
    /// Whether a name server that has this set may answer with these addresses, which must be sorted.
    pub(crate) fn explains(&self, answered: &[IpAddr]) -> bool {
        let may_be_a_part = self.is_picked || self.addresses.len() > ANSWERED_WHOLE;
        let is_a_part = || answered.iter().all(|it| self.addresses.contains(it));
        answered == self.addresses
            || !answered.is_empty() && (self.is_proxied || may_be_a_part && is_a_part())
    }

    /// Copies this address set, and takes two flags from the provider's version of it (`stored`): whether the set is
    /// proxied, and whether name servers answer with only a subset of its addresses.
    pub(crate) fn served_like(&self, stored: Option<&Self>) -> Self {
        Self {
            is_picked: self.is_picked || stored.is_some_and(|it| it.is_picked),
            is_proxied: stored.is_some_and(|it| it.is_proxied),
            ..self.clone()
        }
    }
}

/// A name's CNAME on one ISP line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Alias {
    pub(crate) line: LineCode,
    pub(crate) target: String,
    /// Whether the provider answers with the addresses of its own proxy instead of the CNAME.
    pub(crate) is_proxied: bool,
}

/// The A and AAAA record sets at one name, by family and line.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AddressSets {
    sets: Vec<AddressSet>,
    /// The lines that have a CNAME instead of addresses.
    pub(crate) aliases: Vec<Alias>,
    /// The lines that had a record set earlier. A name server that lags behind may still answer with that set.
    pub(crate) deleted: BTreeSet<(Family, LineCode)>,
}

impl AddressSets {
    /// Adds an A, AAAA or CNAME record set, and ignores other types. If the set `is_proxied`, the provider answers with
    /// its own addresses.
    pub fn add(&mut self, key: &RecordKey, values: &[RecordValue], is_proxied: bool) {
        if key.rtype.is("CNAME") {
            let served = values.iter().filter(|value| value.enabled);
            self.aliases.extend(served.map(|value| Alias {
                line: key.line.clone(),
                target: value.content.clone(),
                is_proxied,
            }));
        }
        let mut families = Family::ALL.into_iter();
        let Some(family) = families.find(|it| key.rtype.is(it.record_type())) else {
            return;
        };
        let mut set = AddressSet {
            family,
            line: key.line.clone(),
            addresses: Vec::with_capacity(values.len()),
            is_picked: values.iter().any(|value| value.weight.is_some()),
            is_proxied,
            is_leftover: false,
        };
        let same = |it: &AddressSet| it.family == family && it.line == key.line;
        if let Some(index) = self.sets.iter().position(same) {
            set.addresses = self.sets.remove(index).addresses;
            set.is_picked = true;
        }
        let served = values.iter().filter(|value| value.enabled);
        let served = served.filter_map(|value| value.content.parse::<IpAddr>().ok());
        set.addresses.extend(served);
        set.addresses.sort();
        set.addresses.dedup();
        if !set.addresses.is_empty() {
            self.sets.reserve_exact(1);
            let order = |it: &AddressSet| (it.family, &it.line) < (family, &key.line);
            self.sets.insert(self.sets.partition_point(order), set);
        }
    }

    /// Lets a name server answer with only some addresses of each set.
    pub fn allow_picking(&mut self) {
        self.sets.iter_mut().for_each(|it| it.is_picked = true);
    }

    /// Marks the address sets with this key as leftovers: they still exist, but should have been deleted.
    pub fn mark_leftover(&mut self, key: &RecordKey) {
        for set in &mut self.sets {
            set.is_leftover |= key.rtype.is(set.family.record_type()) && key.line == set.line;
        }
    }

    /// The families and lines that have a record set. A CNAME is listed under IPv4 only, because one query finds it.
    fn lines(&self) -> BTreeSet<(Family, LineCode)> {
        let sets = self.sets.iter().map(|set| (set.family, set.line.clone()));
        let aliases = self.aliases.iter();
        sets.chain(aliases.map(|it| (Family::Ipv4, it.line.clone()))).collect()
    }

    /// Whether the DNS provider answers for this name with the addresses of its own proxy, which has both IPv4 and IPv6
    /// addresses.
    pub(crate) fn is_proxied(&self) -> bool {
        self.sets.iter().any(|it| it.is_proxied) || self.aliases.iter().any(|it| it.is_proxied)
    }

    pub(crate) fn alias(&self, line: &LineCode) -> Option<&Alias> {
        self.aliases.iter().find(|alias| alias.line == *line)
    }

    pub(crate) fn get(&self, family: Family, line: &LineCode) -> Option<&AddressSet> {
        self.of(family).find(|set| set.line == *line)
    }

    pub(crate) fn of(&self, family: Family) -> impl Iterator<Item = &AddressSet> {
        self.sets.iter().filter(move |set| set.family == family)
    }
}

/// The answers that a name should get, and the records that its provider has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expected {
    pub name: DomainName,
    /// The services at this name. Empty for the apex of a zone without services.
    pub services: Vec<ServiceName>,
    /// The desired record sets.
    pub desired: AddressSets,
    /// The record sets that the provider had when it was last read, including unmanaged ones. `None` if it was never
    /// read.
    pub at_provider: Option<AddressSets>,
    /// Whether calls to the provider are failing, so that `at_provider` may be outdated.
    pub provider_fails: bool,
}

impl Expected {
    /// Remembers the ISP lines whose record sets have been deleted at the provider since `before`. These lines are
    /// still queried, to detect name servers that keep serving the deleted records.
    pub fn remember_deleted(&mut self, before: &Self) {
        if let (Some(now), Some(before)) = (&mut self.at_provider, &before.at_provider) {
            now.deleted = &(&before.lines() | &before.deleted) - &now.lines();
        }
    }

    /// Replaces the DNS provider's codes for regional ISP lines with Portolan's codes, such as `CT-gd`. Test queries
    /// need a client subnet for each line, and those subnets are listed under Portolan's codes.
    pub fn rename_lines(&mut self, nested: &BTreeMap<LineCode, LineCode>) {
        for it in self.at_provider.iter_mut().chain([&mut self.desired]) {
            let lines = it.sets.iter_mut().map(|set| &mut set.line);
            for line in lines.chain(it.aliases.iter_mut().map(|alias| &mut alias.line)) {
                *line = nested.get(line).unwrap_or(line).clone();
            }
            it.sets.sort_by_key(|set| (set.family, set.line.clone()));
        }
    }

    /// What name servers are expected to answer for a DNS name that has no services and no records.
    pub fn nothing_at(name: DomainName) -> Self {
        Self {
            name,
            services: Vec::new(),
            desired: AddressSets::default(),
            at_provider: None,
            provider_fails: false,
        }
    }
}
