//! A zone's desired record sets, as the server lists and takes them.

use std::collections::BTreeMap;
use std::fmt;

use portolan_dns::{Attributes, DomainName, InvalidValue, RecordKey, RecordValue, Ttl, canonical};
use portolan_rdata::with_dots;
use portolan_steering_store::records::{RecordSpec, ValueSpec};

/// All desired record sets of a zone.
pub type ZoneSets = BTreeMap<RecordKey, DesiredSet>;

/// What is desired under one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredSet {
    /// Seconds.
    pub ttl: u32,
    /// Sorted, with canonical contents.
    pub values: Vec<RecordValue>,
    /// Whether it takes over a set that the provider has already.
    pub adopt: bool,
    /// Those of all its records.
    pub attributes: Attributes,
}

impl fmt::Display for DesiredSet {
    /// `300 192.0.2.1 (weight 3), 192.0.2.2 (weight 1)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.ttl)?;
        for (place, value) in self.values.iter().enumerate() {
            let comma = if place == 0 { "" } else { "," };
            write!(f, "{comma} {}", value.content)?;
            if let Some(weight) = value.weight {
                write!(f, " (weight {weight})")?;
            }
            if !value.enabled {
                f.write_str(" (switched off)")?;
            }
        }
        if !self.attributes.is_empty() {
            write!(f, " ({})", self.attributes)?;
        }
        f.write_str(if self.adopt { " (adopted)" } else { "" })
    }
}

/// The record sets of an answer, by their keys.
pub fn from_specs(records: Vec<RecordSpec>) -> Result<ZoneSets, InvalidValue> {
    let sets = records.into_iter().map(|set| {
        let values = set.values.into_iter().map(|ValueSpec(mut value)| {
            // The server ends a host of one label with a dot.
            value.content = canonical(&set.rtype, &value.content).unwrap_or(value.content);
            value
        });
        let (ttl, values, adopt) = (set.ttl.seconds(), values.collect(), set.adopt);
        let key = RecordKey {
            name: DomainName::parse(&set.name)?,
            rtype: set.rtype,
            line: set.line,
            set_id: set.set_id,
        };
        Ok((key, DesiredSet { ttl, values, adopt, attributes: set.attributes }))
    });
    sets.collect()
}

/// The record sets of a request, in the order of the keys.
pub fn to_specs(sets: &ZoneSets) -> Vec<RecordSpec> {
    let mut records = Vec::with_capacity(sets.len());
    for (key, set) in sets {
        let values = set.values.iter().map(|value| {
            // Without its dot, the server would take `localhost` for a name in the zone.
            let content = with_dots(key.rtype.as_str(), &value.content);
            ValueSpec(RecordValue { content, ..*value })
        });
        records.push(RecordSpec {
            name: key.name.to_string(),
            rtype: key.rtype.clone(),
            line: key.line.clone(),
            set_id: key.set_id.clone(),
            ttl: Ttl::new(set.ttl.into()).unwrap_or(Ttl::MAX),
            values: values.collect(),
            adopt: set.adopt,
            attributes: set.attributes.clone(),
        });
    }
    records
}
