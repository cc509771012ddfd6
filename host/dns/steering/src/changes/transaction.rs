//! Finds out what a transaction changes in the desired state of zones. Pure.
//!
//! A transaction commits only if the documents that it replaces are unchanged. So the values stored now are exactly the
//! ones that a successful commit replaces.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use portolan_consensus::documents::decode;
use portolan_consensus::{Op, Space, Txn};
use portolan_dns::{DomainName, RecordKey, ZoneName, from_key_part};
use portolan_lines::Service;
use portolan_steering_store::{DesiredSets, NameDocument as _, OwnedSets, ZoneCopy, keys};
use portolan_types::Document;

use crate::changes::delta::{ChangeAction, Delta, DeltaState, DeltaSubject};

/// A callback that returns the stored value of a key.
type Lookup<'a> = &'a dyn Fn(&str) -> Option<Bytes>;

/// The changes that a store transaction makes to the record sets, services and record ownership of one domain name.
#[derive(Default)]
struct AtName {
    deltas: Vec<Delta>,
    writes_ownership: bool,
    gains_ownership: bool,
}

/// Computes the changes of record sets and services that a transaction makes, grouped by zone and sorted by name.
pub(crate) fn deltas_of(txn: &Txn, stored: Lookup<'_>) -> BTreeMap<ZoneName, Vec<Delta>> {
    // If a key is written several times, the last write counts.
    let mut written: BTreeMap<&str, Option<&Bytes>> = BTreeMap::new();
    for op in &txn.ops {
        if let Some(key) = op.key_in(Space::Steering) {
            let value = match op {
                Op::Put { value, .. } => Some(value),
                Op::Delete { .. } => None,
            };
            written.insert(key, value);
        }
    }
    let has_services = written.keys().any(|key| key.starts_with(keys::SERVICES));
    let mut names: BTreeMap<(ZoneName, DomainName), AtName> = BTreeMap::new();
    for (key, value) in written {
        if let Some(place) = keys::parse_zone_and_name(DesiredSets::PREFIX, key) {
            let deltas = set_deltas(sides(key, value, stored));
            names.entry(place).or_default().deltas.extend(deltas);
        } else if key.starts_with(keys::SERVICES) {
            for (zone, delta) in service_deltas(sides(key, value, stored), stored) {
                let name = delta.names().pop();
                let name = name.unwrap_or_else(|| DomainName::apex(&zone));
                names.entry((zone, name)).or_default().deltas.push(delta);
            }
        } else if let Some(place) = place_of_owned(key) {
            let at_name = names.entry(place).or_default();
            at_name.writes_ownership = true;
            // Compute `gains_ownership` only if the transaction changes a service, because nothing else uses it. This
            // saves decoding every ownership document in a large adoption.
            if has_services {
                let sides = sides::<OwnedSets>(key, value, stored);
                let [before, after] = sides.map(|it| it.map_or(0, |it| it.count()));
                at_name.gains_ownership |= after > before;
            }
        }
    }
    let mut zones: BTreeMap<ZoneName, Vec<Delta>> = BTreeMap::new();
    for ((zone, _), at_name) in names {
        if !at_name.deltas.is_empty() {
            zones.entry(zone).or_default().extend(at_name.marked());
        }
    }
    zones
}

impl AtName {
    /// Returns the changes at this domain name. Some changes only make Portolan start or stop managing records that
    /// stay at the DNS provider. Those get the flag `unmanaged`.
    ///
    /// A new record set or service with the flag `adopt` always gets `unmanaged`, even if the provider has no records
    /// to take over. So reverting the change never deletes records that Portolan did not create.
    fn marked(mut self) -> Vec<Delta> {
        let has = |is_of_service, action| {
            let mut deltas = self.deltas.iter();
            deltas.any(|it| it.is_of_service() == is_of_service && it.action() == action)
        };
        let becomes_service = has(true, ChangeAction::Create) && has(false, ChangeAction::Delete);
        for delta in &mut self.deltas {
            delta.unmanaged = match (&delta.before, &delta.after) {
                (Some(_), Some(_)) => false,
                (_, None) => self.writes_ownership && !becomes_service,
                (None, Some(DeltaState::Set(set))) => self.writes_ownership || set.adopt,
                (None, Some(DeltaState::Service(service))) => {
                    self.gains_ownership || service.adopt && !becomes_service
                }
            };
        }
        self.deltas
    }
}

/// Decodes a document before and after the transaction. An unreadable document counts as missing, so that it can be
/// replaced.
fn sides<D: Document>(key: &str, after: Option<&Bytes>, stored: Lookup<'_>) -> [Option<D>; 2] {
    [stored(key), after.cloned()].map(|text| decode(key, &text?).ok())
}

fn set_deltas(sides: [Option<DesiredSets>; 2]) -> Vec<Delta> {
    let [mut before, mut after] = sides.map(states_of);
    let all: BTreeSet<RecordKey> = before.keys().chain(after.keys()).cloned().collect();
    let deltas = all.into_iter().filter_map(|key| {
        let (before, after) = (before.remove(&key), after.remove(&key));
        (before != after).then(|| Delta::new(DeltaSubject::Set(key), before, after))
    });
    deltas.collect()
}

/// The record sets at a name, by their keys.
pub(crate) fn states_of(document: Option<DesiredSets>) -> BTreeMap<RecordKey, DeltaState> {
    let sets = document.iter().flat_map(|it| &it.records);
    sets.map(|set| (set.key.clone(), DeltaState::of_set(set))).collect()
}

/// Computes what a change of a service adds to each zone's change history. A service that moves to another zone is
/// recorded as deleted in the old zone and created in the new one.
fn service_deltas(sides: [Option<Service>; 2], stored: Lookup<'_>) -> BTreeMap<ZoneName, Delta> {
    let mut deltas = BTreeMap::new();
    if sides[0] == sides[1] {
        return deltas;
    }
    for Service { name, zone, .. } in sides.iter().flatten() {
        let [before, after] = sides.clone().map(|side| {
            let side = side.filter(|it| it.zone == *zone);
            side.map(|it| DeltaState::Service(Box::new(it)))
        });
        let mut delta = Delta::new(DeltaSubject::Service(name.clone()), before, after);
        if delta.after.is_none() {
            let key = keys::owners(name);
            delta.owners = stored(&key).and_then(|text| decode(&key, &text).ok());
        }
        deltas.insert(zone.clone(), delta);
    }
    deltas
}

/// Parses the zone and the domain name out of the store key of an [`OwnedSets`] document.
fn place_of_owned(key: &str) -> Option<(ZoneName, DomainName)> {
    let (copy, name) = key.strip_prefix(OwnedSets::PREFIX)?.split_once('/')?;
    let copy = ZoneCopy::from_key(&from_key_part(copy))?;
    Some((copy.zone, keys::parse_name(name)?))
}
