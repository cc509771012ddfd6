//! Record sets, which zones consist of.

use std::collections::{BTreeMap, BTreeSet};

use portolan_types::{Message, ToMessage, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::names::{DomainName, LineCode, RecordType, SetId};

/// What identifies a record set within a zone.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub struct RecordKey {
    /// The absolute name.
    pub name: DomainName,
    /// The type.
    #[serde(rename = "type")]
    pub rtype: RecordType,
    /// The line whose clients get this set.
    pub line: LineCode,
    /// Distinguishes sets of one name, type and line.
    pub set_id: SetId,
}

/// All entries of a map at one name.
pub fn at_name<'a, T>(
    sets: &'a BTreeMap<RecordKey, T>,
    name: &'a DomainName,
) -> impl Iterator<Item = (&'a RecordKey, &'a T)> {
    let first = RecordKey {
        name: name.clone(),
        rtype: RecordType::least(),
        line: LineCode::default_line(),
        set_id: SetId::none(),
    };
    sets.range(first..).take_while(move |(key, _)| key.name == *name)
}

impl ToMessage for RecordKey {
    fn to_message(&self) -> Message {
        let (name, line, id) = (format!("{} {}", self.name, self.rtype), &self.line, &self.set_id);
        let key = if line.is_default() {
            Message::verbatim(name)
        } else {
            message!("record-line", "{name} line {line}")
        };
        if id.is_none() { key } else { message!("record-set", "{key} set {id}") }
    }
}

impl std::fmt::Display for RecordKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", self.name, self.rtype)?;
        if !self.line.is_default() {
            write!(f, " line {}", self.line)?;
        }
        if !self.set_id.is_none() {
            write!(f, " set {}", self.set_id)?;
        }
        Ok(())
    }
}

/// One value of a record set.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub struct RecordValue {
    /// In presentation format.
    pub content: String,
    /// Its share among the set's values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight: Option<u32>,
    /// Whether it is served.
    pub enabled: bool,
}

impl RecordValue {
    /// An enabled value without a weight.
    pub fn plain(content: String) -> Self {
        Self { content, weight: None, enabled: true }
    }
}

/// The data of a record set: the part that the daemon manages, compares and remembers.
#[derive(Debug, Clone, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RecordData {
    /// Seconds.
    pub ttl: u32,
    /// In any order, without duplicates.
    pub values: Vec<RecordValue>,
}

impl RecordData {
    /// Only the contents, without their weights.
    pub fn contents(&self) -> BTreeSet<&str> {
        self.values.iter().map(|value| value.content.as_str()).collect()
    }

    /// Whether any value is served.
    pub fn serves(&self) -> bool {
        self.values.iter().any(|value| value.enabled)
    }
}

impl PartialEq for RecordData {
    /// The order of values carries no meaning.
    fn eq(&self, other: &Self) -> bool {
        if self.ttl == other.ttl && self.values == other.values {
            return true;
        }
        let sorted = |data: &Self| {
            let mut values = data.values.clone();
            values.sort();
            values
        };
        self.ttl == other.ttl
            && self.values.len() == other.values.len()
            && sorted(self) == sorted(other)
    }
}

impl std::fmt::Display for RecordData {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}s", self.ttl)?;
        for value in &self.values {
            write!(f, " {}", value.content)?;
            if let Some(weight) = value.weight {
                write!(f, " (weight {weight})")?;
            }
            if !value.enabled {
                f.write_str(" (disabled)")?;
            }
        }
        Ok(())
    }
}

/// All values of one key, with what else the provider keeps about them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordSet {
    /// Which set.
    pub key: RecordKey,
    /// Its TTL and values.
    pub data: RecordData,
    /// A note that the daemon does not manage: preserved.
    pub comment: Option<String>,
    /// The provider's own identifiers of what it read, passed back in [`Change::before`](crate::Change::before).
    pub handle: String,
    /// Other data that the provider keeps with it: preserved.
    pub extras: String,
}

impl RecordSet {
    /// A set as the daemon wants it, without what only a provider knows.
    pub fn desired(key: RecordKey, data: RecordData) -> Self {
        Self { key, data, comment: None, handle: String::new(), extras: String::new() }
    }
}

/// Whether the two sets would be on one line of one name, and exactly one of them is a CNAME.
pub fn cannot_coexist(one: &RecordKey, other: &RecordKey) -> bool {
    one.rtype.is("CNAME") != other.rtype.is("CNAME")
        && one.name == other.name
        && one.line == other.line
}
