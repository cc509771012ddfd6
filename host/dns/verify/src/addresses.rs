//! The addresses that a name has, by family and line.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use portolan_dns::{DomainName, Family, LineCode, RecordKey, RecordValue, ServiceName};

/// Vendors answer with a part of a larger set: Route 53 with eight values.
const ANSWERED_WHOLE: usize = 8;

/// The addresses of one family on one line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AddressSet {
    pub(crate) family: Family,
    pub(crate) line: LineCode,
    /// In order.
    pub(crate) addresses: Vec<IpAddr>,
    /// Whether the server picks among the addresses, by their weights or among several record sets.
    is_picked: bool,
    /// Whether the provider answers with the addresses of its own proxy instead.
    is_proxied: bool,
    /// Whether the set is Portolan's own, and should have been deleted.
    pub(crate) is_leftover: bool,
}

impl AddressSet {
    /// Whether a server that has this set may answer with these addresses, which are in order.
    pub(crate) fn explains(&self, answered: &[IpAddr]) -> bool {
        let may_be_a_part = self.is_picked || self.addresses.len() > ANSWERED_WHOLE;
        let is_a_part = || answered.iter().all(|it| self.addresses.contains(it));
        answered == self.addresses
            || !answered.is_empty() && (self.is_proxied || may_be_a_part && is_a_part())
    }

    /// The same addresses, served the way that the provider serves another set.
    pub(crate) fn served_like(&self, stored: Option<&Self>) -> Self {
        Self {
            is_picked: self.is_picked || stored.is_some_and(|it| it.is_picked),
            is_proxied: stored.is_some_and(|it| it.is_proxied),
            ..self.clone()
        }
    }
}

/// The CNAME on one line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Alias {
    pub(crate) line: LineCode,
    pub(crate) target: String,
    /// As in [`AddressSet`].
    pub(crate) is_proxied: bool,
}

/// The A and AAAA record sets at one name, by family and line.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AddressSets {
    sets: Vec<AddressSet>,
    /// The lines that have a CNAME instead.
    pub(crate) aliases: Vec<Alias>,
    /// The lines that had a record set earlier. A server that is behind may still answer with it.
    pub(crate) deleted: BTreeSet<(Family, LineCode)>,
}

impl AddressSets {
    /// Adds a record set, unless it is of another type. If it `is_proxied`, the provider answers with its own addresses.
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

    /// Notes that a record set should have been deleted.
    pub fn mark_leftover(&mut self, key: &RecordKey) {
        for set in &mut self.sets {
            set.is_leftover |= key.rtype.is(set.family.record_type()) && key.line == set.line;
        }
    }

    /// The lines with a record set. One question finds a CNAME, so that counts for one family.
    fn lines(&self) -> BTreeSet<(Family, LineCode)> {
        let sets = self.sets.iter().map(|set| (set.family, set.line.clone()));
        let aliases = self.aliases.iter();
        sets.chain(aliases.map(|it| (Family::Ipv4, it.line.clone()))).collect()
    }

    /// Whether the name is behind a proxy, which has addresses of both families.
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

/// What a name should answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expected {
    pub name: DomainName,
    /// The services that have it. None for the apex of a zone without services.
    pub services: Vec<ServiceName>,
    /// The desired record sets.
    pub desired: AddressSets,
    /// Those that the provider showed last, unmanaged ones included. None if it was never read.
    pub at_provider: Option<AddressSets>,
    /// Whether calls of the provider fail, so that it may have other record sets by now.
    pub provider_fails: bool,
}

impl Expected {
    /// Notes which record sets the provider had `before` and no longer has, so that their lines are still asked.
    pub fn remember_deleted(&mut self, before: &Self) {
        if let (Some(now), Some(before)) = (&mut self.at_provider, &before.at_provider) {
            now.deleted = &(&before.lines() | &before.deleted) - &now.lines();
        }
    }

    /// Replaces a provider's codes by the nested lines that they stand for, whose clients are known.
    pub fn rename_lines(&mut self, nested: &BTreeMap<LineCode, LineCode>) {
        for it in self.at_provider.iter_mut().chain([&mut self.desired]) {
            let lines = it.sets.iter_mut().map(|set| &mut set.line);
            for line in lines.chain(it.aliases.iter_mut().map(|alias| &mut alias.line)) {
                *line = nested.get(line).unwrap_or(line).clone();
            }
            it.sets.sort_by_key(|set| (set.family, set.line.clone()));
        }
    }

    /// A name without services and records.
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
