//! Remembers the record attributes at one name, so that a record gets them back when it is created again. Pure.
//!
//! For a record that exists, the DNS provider's attributes are authoritative. Address records, a CNAME and an ALIAS on
//! the same ISP line can replace one another. The new record then inherits the attributes of the one that it replaces.

use serde::{Deserialize, Serialize};

use crate::{
    AttributeSchema, AttributeSchemas, AttributeValue, Attributes, Desired, Ownership, RecordKey,
    RecordSet, RecordValue, Refusal,
};

/// How many deleted records of a name are remembered.
const MAX_GONE: usize = 200;

/// The provider attributes of a domain name's current and former records. The most recently seen record comes last.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptAttributes(Vec<KeptRecord>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct KeptRecord {
    key: RecordKey,
    content: String,
    attributes: Attributes,
}

impl KeptRecord {
    fn is_in(&self, sets: &[&RecordSet]) -> bool {
        sets.iter().any(|set| set.key == self.key && has(&set.data.values, &self.content))
    }
}

fn has(values: &[RecordValue], content: &str) -> bool {
    values.iter().any(|it| it.content == content)
}

fn stands_in(one: &RecordKey, other: &RecordKey) -> bool {
    one.line == other.line
        && (one.rtype == other.rtype || one.leads_to_servers() && other.leads_to_servers())
}

/// Whether a change created a record, but was interrupted before it set the record's attributes.
fn is_half_made(set: &RecordSet, content: &str, owned: &Ownership) -> bool {
    set.attributes(content).is_empty()
        && owned.get(&set.key).is_some_and(|it| {
            it.pending.contains(content)
                && it.last.as_ref().is_none_or(|last| !has(&last.values, content))
        })
}

impl KeptAttributes {
    /// Whether none of the remembered records has a provider-specific attribute, such as a proxy flag.
    pub fn is_empty(&self) -> bool {
        self.0.iter().all(|it| it.attributes.is_empty())
    }

    /// Finds the remembered records that have this key and one of these values. Returns the provider-specific
    /// attributes that they all share, such as a proxy flag or a comment.
    pub fn of(&self, key: &RecordKey, values: &[RecordValue]) -> Attributes {
        Attributes::shared(
            self.0
                .iter()
                .filter(|it| it.key == *key && has(values, &it.content))
                .map(|it| &it.attributes),
        )
    }

    /// The provider-specific attributes, such as a proxy flag, that all A and AAAA records of one DNS name share.
    /// Remembered deleted records count too, so that a failover does not change the result.
    pub fn of_addresses(&self) -> Attributes {
        let addresses = self.0.iter().filter(|it| matches!(it.key.rtype.as_str(), "A" | "AAAA"));
        Attributes::shared(addresses.map(|it| &it.attributes))
    }

    /// Saves the attributes (such as a proxy flag) of the records that currently exist at the provider. If someone has
    /// changed an attribute there, the change is also applied to the saved copies of deleted records that had the same
    /// value. So a proxy that is switched off during a failover stays off after the fail-back.
    pub fn learn(&mut self, standing: &[&RecordSet], owned: &Ownership) {
        let (known, mut gone): (Vec<_>, Vec<_>) =
            self.0.drain(..).partition(|it| it.is_in(standing));
        for set in standing {
            for content in set.data.contents() {
                let mut attributes = set.attributes(content);
                match known.iter().find(|it| it.content == content && it.key == set.key) {
                    Some(before) if is_half_made(set, content, owned) => {
                        attributes = &before.attributes
                    }
                    Some(before) if before.attributes != *attributes => {
                        for other in gone.iter_mut().filter(|it| stands_in(&it.key, &set.key)) {
                            follow(&mut other.attributes, &before.attributes, attributes);
                        }
                    }
                    _ => {}
                }
                self.0.push(KeptRecord {
                    key: set.key.clone(),
                    content: content.to_owned(),
                    attributes: attributes.clone().that_are_set(),
                });
            }
        }
        self.0.splice(..0, gone.split_off(gone.len().saturating_sub(MAX_GONE)));
    }

    /// Preserves record attributes (such as a proxy flag or comment) across a failover. Each desired value gets back
    /// the attributes that it had when it last existed. Failing that, it takes those of the record that it replaces.
    /// Attributes that the provider already has are not added. The result is saved for later failovers.
    pub fn carry(
        &mut self,
        desired: &mut Desired,
        standing: &[&RecordSet],
        schemas: &AttributeSchemas,
    ) {
        let key = &desired.key;
        let alike = Vec::from_iter(self.0.iter().filter(|it| stands_in(&it.key, key)).cloned());
        let present = Vec::from_iter(alike.iter().filter(|it| it.is_in(standing)));
        let mut switches = Attributes::shared(present.iter().map(|it| &it.attributes));
        switches.0.retain(|_, it| *it == AttributeValue::Boolean(true));
        let is_replaced = |it: &&KeptRecord| {
            key.displaces(&it.key) || it.key == *key && !has(&desired.values, &it.content)
        };
        let mut replaced = present.iter().copied().filter(is_replaced);
        let existing = standing.iter().find(|set| set.key == *key);
        for RecordValue { content, .. } in &desired.values {
            let is_own = |it: &KeptRecord| it.content == *content && it.key == *key;
            let own = alike.iter().find(|it| is_own(it));
            if own.zip(existing).is_some_and(|(it, set)| {
                it.is_in(standing) && it.attributes.are_met_by(set.attributes(content))
            }) {
                continue;
            }
            let source =
                own.or_else(|| replaced.next()).or(alike.last().filter(|_| present.is_empty()));
            let mut carried = switches.over(source.map(|it| &it.attributes));
            carried.0.retain(|name, value| {
                AttributeSchema::fit(schemas, &key.rtype, name, value).is_ok_and(|it| it == *value)
            });
            let attributes = desired.attributes.over(Some(&carried)).that_are_set();
            match self.0.iter_mut().find(|it| is_own(it)) {
                Some(known) => known.attributes = attributes,
                None => self.0.push(KeptRecord {
                    key: key.clone(),
                    content: content.clone(),
                    attributes,
                }),
            }
            desired.carried.insert(content.clone(), carried);
        }
    }
}

/// Another record's attributes have changed from `before` to `after`. This applies the same change to `attributes`. An
/// attribute is left alone if its value differs from the one in `before`.
fn follow(attributes: &mut Attributes, before: &Attributes, after: &Attributes) {
    for name in before.0.keys().chain(after.0.keys()) {
        if attributes.0.get(name) == before.0.get(name) {
            attributes.0.remove(name);
            attributes.0.extend(after.0.get(name).map(|it| (name.clone(), it.clone())));
        }
    }
}

/// Drops the desired attributes that a provider cannot store, so that they do not keep a record from being written.
/// Returns one warning for each reason.
pub fn fit_attributes(desired: &mut [Desired], schemas: &AttributeSchemas) -> Vec<Refusal> {
    let mut warnings = std::collections::BTreeMap::new();
    for Desired { key, attributes, .. } in desired {
        attributes.0.retain(|name, value| {
            match AttributeSchema::fit(schemas, &key.rtype, name, value) {
                Ok(fitting) => {
                    *value = fitting;
                    true
                }
                Err(reason) => {
                    if value.is_set() {
                        warnings.entry(reason).or_insert_with(|| key.clone());
                    }
                    false
                }
            }
        });
    }
    warnings.into_iter().map(|(reason, key)| Refusal { key, reason }).collect()
}

#[cfg(test)]
mod tests;
