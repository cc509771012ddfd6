//! The desired records of a zone, in the API's format. Fields that a gateway does not change are written back
//! unchanged.

use std::collections::BTreeMap;

use portolan_dns::{Attributes, DomainName, RecordKey, Ttl, ZoneName};
use portolan_rdata::with_dots;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::gateways::error::GatewayError;

/// The body of `GET` and `PUT /api/v1/dns/zones/{zone}/records`. Unlike the API's own `RecordsView`, it preserves
/// unknown fields from a newer server, because a gateway must send them back when it writes the records.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "RecordsBody", into = "RecordsBody")]
pub struct Records {
    pub(crate) sets: BTreeMap<RecordKey, EditedSet>,
}

/// A desired record set without its key.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct EditedSet {
    pub(crate) ttl: Ttl,
    values: Vec<EditedValue>,
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub(crate) attributes: Attributes,
    /// All other fields, such as `adopt` and those of newer daemons, which are written back unchanged.
    #[serde(flatten)]
    other: Map<String, Value>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum EditedValue {
    Plain(String),
    Detailed {
        content: String,
        /// The value's other fields, such as `weight` and `enabled`, which are written back unchanged.
        #[serde(flatten)]
        other: Map<String, Value>,
    },
}

#[derive(Serialize, Deserialize)]
struct RecordsBody {
    records: Vec<KeyedSet>,
}

#[derive(Serialize, Deserialize)]
struct KeyedSet {
    #[serde(flatten)]
    key: RecordKey,
    #[serde(flatten)]
    set: EditedSet,
}

impl Records {
    /// Adds a value in canonical form, unless it is there. `ttl` is for a set that does not exist yet.
    pub(crate) fn add(&mut self, key: &RecordKey, content: &str, ttl: Ttl) {
        let set = self.sets.entry(key.clone()).or_insert_with(|| EditedSet {
            ttl,
            values: Vec::new(),
            attributes: Attributes::default(),
            other: Map::new(),
        });
        if !set.contents().any(|it| it == content) {
            set.values.push(EditedValue::Plain(content.to_owned()));
        }
    }

    /// Keeps only some values of a set, and removes the set if none is left.
    pub(crate) fn retain(&mut self, key: &RecordKey, keep: impl Fn(&str) -> bool) {
        let Some(set) = self.sets.get_mut(key) else {
            return;
        };
        set.values.retain(|value| keep(value.content()));
        if set.values.is_empty() {
            self.sets.remove(key);
        }
    }
}

impl EditedSet {
    pub(crate) fn contents(&self) -> impl Iterator<Item = &str> {
        self.values.iter().map(EditedValue::content)
    }
}

impl EditedValue {
    fn content(&self) -> &str {
        let (Self::Plain(content) | Self::Detailed { content, .. }) = self;
        content
    }
}

impl From<RecordsBody> for Records {
    fn from(document: RecordsBody) -> Self {
        let mut sets = BTreeMap::new();
        for KeyedSet { key, mut set } in document.records {
            for EditedValue::Plain(content) | EditedValue::Detailed { content, .. } in
                &mut set.values
            {
                // The daemon returns a single-label host with a trailing dot. Canonicalize it, because clients compare
                // canonical forms.
                if content.ends_with('.')
                    && let Ok(canonical) = portolan_dns::canonical(&key.rtype, content)
                {
                    *content = canonical;
                }
            }
            sets.insert(key, set);
        }
        Self { sets }
    }
}

impl From<Records> for RecordsBody {
    fn from(records: Records) -> Self {
        let entries = records.sets.into_iter().map(|(key, mut set)| {
            for EditedValue::Plain(content) | EditedValue::Detailed { content, .. } in
                &mut set.values
            {
                // Add a trailing dot to a single-label host, as in `0 localhost`, or the daemon would read it as
                // relative to the zone.
                if !content.contains('.') {
                    *content = with_dots(key.rtype.as_str(), content);
                }
            }
            KeyedSet { key, set }
        });
        Self { records: entries.collect() }
    }
}

/// The innermost of the zones that contain a name.
pub(crate) fn zone_of<'a>(
    name: &DomainName,
    zones: &'a [ZoneName],
) -> Result<&'a ZoneName, GatewayError> {
    let around = zones.iter().filter(|zone| name.is_within(zone));
    let innermost = around.max_by_key(|zone| zone.as_str().len());
    innermost.ok_or_else(|| GatewayError::NoZone(name.clone()))
}

/// A TTL on the command line.
pub(crate) fn parse_ttl(text: &str) -> Result<Ttl, String> {
    let seconds = text.parse().map_err(|_| "a TTL is a number of seconds")?;
    Ok(Ttl::new(seconds)?)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn records_round_trip_with_absolute_hosts_and_unknown_fields() {
        let document = |host: &str| {
            json!({"records": [{
                "name": "example.com", "type": "MX", "line": "CT", "set_id": "blue", "ttl": 5,
                "adopt": true, "newer": [1],
                "values": [host, {"content": "5 mx.example.com", "weight": 3, "enabled": false}],
            }]})
        };
        let records: Records = from_value(document("0 localhost")).unwrap();
        assert_eq!(json!(records), document("0 localhost."));
    }

    #[test]
    fn a_name_belongs_to_the_innermost_zone() {
        let zones = ["a.example", "in.a.example"].map(|zone| ZoneName::parse(zone).unwrap());
        let zone = |name| zone_of(&DomainName::parse(name).unwrap(), &zones).ok();
        assert_eq!(zone("www.in.a.example"), Some(&zones[1]));
        assert_eq!(zone("login.a.example"), Some(&zones[0]));
        assert_eq!(zone("aa.example"), None);
    }
}
