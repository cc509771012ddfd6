//! A zone's desired record sets, and their conversion to and from the API's form.

use std::collections::BTreeMap;
use std::fmt;

use portolan_dns::{Attributes, DomainName, InvalidValue, RecordKey, RecordValue, Ttl, canonical};
use portolan_rdata::with_dots;
use portolan_steering_store::records::{RecordSpec, ValueSpec};

/// All desired record sets of a zone.
pub type ZoneSets = BTreeMap<RecordKey, DesiredSet>;

/// The desired TTL, values and attributes of one record set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredSet {
    /// The TTL in seconds.
    pub ttl: u32,
    /// The values, sorted and with canonical contents.
    pub values: Vec<RecordValue>,
    /// Whether the set takes over an unmanaged set that the provider already has.
    pub adopt: bool,
    /// The attributes that apply to all records of the set.
    pub attributes: Attributes,
}

impl fmt::Display for DesiredSet {
    /// Writes the set as `300 192.0.2.1 (weight 3), 192.0.2.2 (weight 1)`.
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
        f.write_str(&self.attributes.after(""))?;
        f.write_str(if self.adopt { " (adopted)" } else { "" })
    }
}

/// Converts the records of an API response to record sets by key.
pub fn from_specs(records: Vec<RecordSpec>) -> Result<ZoneSets, InvalidValue> {
    let sets = records.into_iter().map(|set| {
        let values = set.values.into_iter().map(|ValueSpec(mut value)| {
            // Canonicalize the content, because the server adds a final dot to a host name of one label.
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

/// Converts record sets to the records of an API request, in the order of their keys.
pub fn to_specs(sets: &ZoneSets) -> Vec<RecordSpec> {
    let mut records = Vec::with_capacity(sets.len());
    for (key, set) in sets {
        let values = set.values.iter().map(|value| {
            // Add final dots to host names, or the server would take `localhost` for a name within the zone.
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
