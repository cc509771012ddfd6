//! The changes that external-dns asks for, and what they do to the desired records. Everything here is pure.
//!
//! A name's records are changed atomically with the TXT records that mark them as owned by external-dns. If only the
//! TXT record were written, external-dns would take over an operator's record. If only the other records were written,
//! external-dns would never delete them.

use std::collections::{BTreeMap, BTreeSet};

use portolan_dns::{AttributeValue, DomainName, RecordKey, Ttl, ZoneName, at_name};
use serde::Deserialize;

use super::endpoint::{Endpoint, PROXIED, nullable};
use super::ownership;
use crate::gateways::records::{EditedSet, Records, zone_of};

const OWNERSHIP_HINT: &str = "start external-dns with --txt-prefix=_owner_%{record_type}. and --txt-wildcard-replacement=_any";

/// The body of `POST /records`. Older versions of external-dns capitalise the fields.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Changes {
    #[serde(alias = "Create", deserialize_with = "nullable")]
    create: Vec<Endpoint>,
    #[serde(alias = "UpdateOld", deserialize_with = "nullable")]
    update_old: Vec<Endpoint>,
    #[serde(alias = "UpdateNew", deserialize_with = "nullable")]
    update_new: Vec<Endpoint>,
    #[serde(alias = "Delete", deserialize_with = "nullable")]
    delete: Vec<Endpoint>,
}

/// The old and new external-dns endpoints for one DNS name, including the TXT records that mark it as owned by
/// external-dns.
#[derive(Default)]
pub(super) struct Endpoints {
    before: Vec<Endpoint>,
    after: Vec<Endpoint>,
}

/// The validated changes to one DNS name's record sets, including the TXT records that mark them as owned by
/// external-dns.
pub(super) struct NameChange {
    pub(super) name: DomainName,
    pub(super) zone: ZoneName,
    sets: BTreeMap<RecordKey, SetChange>,
}

/// The change to one record set: the state that external-dns last read, and the state that it wants.
#[derive(Default)]
struct SetChange {
    before: SetState,
    after: SetState,
    is_ownership: bool,
}

#[derive(Default)]
struct SetState {
    /// The set's values. Empty if the set does not exist.
    contents: BTreeSet<String>,
    /// The set's TTL. None matches any TTL.
    ttl: Option<Ttl>,
    /// The record attribute `proxied`: whether Cloudflare proxies the traffic. None leaves it to the DNS provider.
    proxied: Option<AttributeValue>,
}

impl Changes {
    pub(super) fn by_name(self) -> BTreeMap<String, Endpoints> {
        let mut names: BTreeMap<String, Endpoints> = BTreeMap::new();
        for old in self.delete.into_iter().chain(self.update_old) {
            names.entry(old.subject()).or_default().before.push(old);
        }
        for new in self.create.into_iter().chain(self.update_new) {
            names.entry(new.subject()).or_default().after.push(new);
        }
        names
    }
}

impl NameChange {
    /// Validates the old and new external-dns endpoints of one name, and builds their change. The error is a sentence
    /// for the operator.
    pub(super) fn new(
        name: &str,
        endpoints: &Endpoints,
        zones: &[ZoneName],
    ) -> Result<Self, String> {
        let name = DomainName::parse(name)?;
        let zone = zone_of(&name, zones).map_err(|error| error.to_string())?;
        let mut sets: BTreeMap<RecordKey, SetChange> = BTreeMap::new();
        for endpoint in &endpoints.before {
            let (key, state) = parse(endpoint, zone, zones)?;
            let change = sets.entry(key).or_default();
            change.before = state;
            change.is_ownership = endpoint.is_ownership();
        }
        for endpoint in &endpoints.after {
            let (key, state) = parse(endpoint, zone, zones)?;
            let change = sets.entry(key.clone()).or_default();
            if !change.after.contents.is_empty() && change.after.contents != state.contents {
                return Err(format!("{key} is given twice, with different targets"));
            }
            change.after = state;
            change.is_ownership = endpoint.is_ownership();
        }
        let zone = zone.clone();
        Ok(Self { name, zone, sets })
    }

    /// Applies all changes of the name, or none if a record set has changed since external-dns read it. New sets
    /// without a TTL get `ttl`.
    pub(super) fn apply(&self, records: &mut Records, ttl: Ttl) -> Result<(), String> {
        self.move_ownership_off_lines(records);
        let mut sets = self.sets.iter();
        let is_repeated = sets.all(|(key, SetChange { after, .. })| {
            let set = records.sets.get(key);
            after.matches(set)
                && set.and_then(|it| it.attributes.0.get(PROXIED)) == after.proxied.as_ref()
        });
        if is_repeated {
            return Ok(());
        }
        for (key, change) in &self.sets {
            change.check(key, records)?;
        }
        for (key, SetChange { after, .. }) in &self.sets {
            for content in &after.contents {
                records.add(key, content, ttl);
            }
            records.retain(key, |content| after.contents.contains(content));
            if let Some(set) = records.sets.get_mut(key) {
                set.ttl = after.ttl.unwrap_or(set.ttl);
                if set.attributes.0.get(PROXIED) != after.proxied.as_ref() {
                    set.attributes.0.insert(
                        PROXIED.to_owned(),
                        after.proxied.clone().unwrap_or(AttributeValue::Unmanaged),
                    );
                }
            }
        }
        Ok(())
    }

    /// Moves the TXT records that mark ownership by external-dns from their ISP lines, where earlier versions stored
    /// them, to the line `default`.
    fn move_ownership_off_lines(&self, records: &mut Records) {
        for (key, change) in self.sets.iter().filter(|(_, change)| change.is_ownership) {
            let Some(on_line) = ownership::claimed(key) else {
                continue;
            };
            let is_ours =
                |set: &EditedSet| change.before.is_claim(set) || change.after.is_claim(set);
            if records.sets.get(&on_line).is_some_and(is_ours)
                && let Some(set) = records.sets.remove(&on_line)
            {
                records.sets.entry(key.clone()).or_insert(set);
            }
        }
    }
}

/// The record set of an endpoint, which must belong to `zone`.
fn parse(
    endpoint: &Endpoint,
    zone: &ZoneName,
    zones: &[ZoneName],
) -> Result<(RecordKey, SetState), String> {
    let key = endpoint.key().and_then(|key| match zone_of(&key.name, zones) {
        Ok(its_zone) if its_zone == zone => Ok(key),
        _ => Err(format!("{} is not in the zone {zone}", key.name)),
    });
    let key = key.map_err(|reason| match endpoint.is_ownership() {
        true => format!("its ownership record is invalid: {reason}; {OWNERSHIP_HINT}"),
        false => reason,
    })?;
    let contents = endpoint.contents(&key.rtype)?;
    let ttl = match endpoint.record_ttl {
        0 => None,
        seconds => Some(Ttl::new(seconds)?),
    };
    let key = match endpoint.is_ownership() {
        true => ownership::stored(&key),
        false => key,
    };
    Ok((key, SetState { contents, ttl, proxied: endpoint.proxied()? }))
}

impl SetChange {
    fn check(&self, key: &RecordKey, records: &Records) -> Result<(), String> {
        let current = records.sets.get(key);
        if current.is_none() && self.after.contents.is_empty() {
            return Ok(());
        }
        let mut siblings = at_name(&records.sets, &key.name).map(|(sibling, _)| sibling);
        let competes = |other: &&RecordKey| other.rtype == key.rtype && other.line == key.line;
        if current.is_none()
            && let Some(other) = siblings.find(competes)
        {
            return Err(format!("{other} is desired already"));
        }
        // external-dns marks ownership with TXT records. It computes their old state instead of reading it, so that
        // state need not match the stored records. For example, it may update a missing record or create an existing
        // one. Its old state may also already name the new owner.
        let is_repair = self.is_ownership
            && current.is_none_or(|set| self.after.matches(current) || self.before.is_claim(set));
        if is_repair || self.before.matches(current) {
            return Ok(());
        }
        Err(format!("{key} is not as external-dns expects it: another writer has set it"))
    }
}

impl SetState {
    /// Whether every value of `set` matches one of the TXT values in `self`, with which external-dns marks the records
    /// that it owns. The owner ID in those values is ignored.
    fn is_claim(&self, set: &EditedSet) -> bool {
        let known = &self.contents;
        let is_known = |content| known.iter().any(|it| ownership::is_same_claim(it, content));
        set.contents().all(is_known)
    }

    fn matches(&self, set: Option<&EditedSet>) -> bool {
        let Some(set) = set else {
            return self.contents.is_empty();
        };
        let contents: BTreeSet<&str> = set.contents().collect();
        contents.into_iter().eq(&self.contents) && self.ttl.is_none_or(|ttl| ttl == set.ttl)
    }
}
