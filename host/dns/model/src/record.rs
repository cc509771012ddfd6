//! Record sets, which zones consist of.

use std::collections::{BTreeMap, BTreeSet};

use portolan_types::{Message, ToMessage, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::names::{DomainName, LineCode, RecordType, SetId};
use crate::{Attributes, ValueAttributes};

/// How many characters of a record set's provider-specific data (`extras`) a message shows.
const SHOWN_EXTRAS: usize = 200;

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
    /// The ISP line whose clients get this record set.
    pub line: LineCode,
    /// Distinguishes sets of one name, type and line.
    pub set_id: SetId,
}

impl RecordKey {
    /// Whether sets of this type direct clients to a server: A, AAAA, CNAME or ALIAS.
    pub fn leads_to_servers(&self) -> bool {
        matches!(self.rtype.as_str(), "A" | "AAAA" | "CNAME" | "ALIAS")
    }

    /// Whether one of the two sets must be deleted before the other can be created. This also holds for an ALIAS,
    /// because some providers store it as a CNAME.
    pub(crate) fn displaces(&self, other: &Self) -> bool {
        cannot_coexist(self, other)
            || self.rtype.is("ALIAS") != other.rtype.is("ALIAS")
                && self.leads_to_servers()
                && other.leads_to_servers()
                && (&self.name, &self.line) == (&other.name, &other.line)
    }
}

/// All entries of `sets` whose key has the domain name `name`.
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
    /// The record's data in presentation format, as in a zone file.
    pub content: String,
    /// The value's weight, which sets its share of the answers among the set's values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight: Option<u32>,
    /// Whether the value is served. A disabled value is stored, but not given out in answers.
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
    /// The TTL in seconds.
    pub ttl: u32,
    /// The values, in any order and without duplicates.
    pub values: Vec<RecordValue>,
}

impl RecordData {
    /// The contents of the values, without their weights.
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

/// All values of one record key, with the other data that the provider stores about them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordSet {
    /// The name, type and line of the set.
    pub key: RecordKey,
    /// The set's TTL and values.
    pub data: RecordData,
    /// A comment at the provider. Portolan does not manage it, and preserves it in updates.
    pub comment: Option<String>,
    /// The provider's own identifiers for the set, which are passed back to it in
    /// [`Change::before`](crate::Change::before).
    pub handle: String,
    /// Other data that the provider stores with the set. It is lost when the set is deleted.
    pub extras: String,
    /// The record set's attributes, and how the provider serves it (such as through a proxy); `None` for the many sets
    /// that have neither.
    pub details: Option<Box<Details>>,
}

/// The provider-specific attributes of a record set's records, and what the provider reports about how it serves them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Details {
    /// The attributes of each record: all of them in a set that was read, and those to write in a desired set.
    pub attributes: ValueAttributes,
    pub facts: Facts,
}

impl Details {
    /// Boxes the details; `None` if they are empty.
    pub fn boxed(mut self) -> Option<Box<Self>> {
        self.attributes.retain(|_, it| !it.is_empty());
        (self != Self::default()).then(|| Box::new(self))
    }
}

/// Provider-specific properties of a record set: whether it is proxied, the TTL that resolvers really see, and whether
/// it is read-only.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Facts {
    /// Whether the record set is proxied: clients get the DNS provider's own addresses, and the provider forwards their
    /// connections.
    pub is_proxied: bool,
    /// How many seconds resolvers cache the answer, if that differs from the set's TTL.
    pub resolver_ttl: Option<u32>,
    pub restriction: Option<Restriction>,
}

/// Why a record set cannot be changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Restriction {
    /// Whether the set is an alias whose answers the provider computes. Otherwise the set is locked.
    pub is_alias: bool,
    /// The plugin's explanation of why the record set cannot be changed. Messages put it right after the set's name.
    pub reason: String,
}

impl RecordSet {
    /// This set with its details replaced.
    #[must_use]
    pub fn with(self, details: Details) -> Self {
        Self { details: details.boxed(), ..self }
    }

    /// The attributes of the record with this content.
    pub fn attributes(&self, content: &str) -> &Attributes {
        static NONE: Attributes = Attributes(BTreeMap::new());
        self.details.as_ref().and_then(|it| it.attributes.get(content)).unwrap_or(&NONE)
    }

    /// The [shared](Attributes::shared) attributes of the set's records.
    pub fn shared_attributes(&self) -> Attributes {
        Attributes::shared(self.data.values.iter().map(|it| self.attributes(&it.content)))
    }

    /// Whether this set's records already have the attributes that a desired set specifies.
    pub fn has_attributes_of(&self, desired: &Self) -> bool {
        desired
            .data
            .values
            .iter()
            .all(|it| desired.attributes(&it.content).are_met_by(self.attributes(&it.content)))
    }

    /// Details of how the DNS provider serves the record set, such as whether it is proxied or restricted.
    pub fn facts(&self) -> &Facts {
        static NONE: Facts = Facts { is_proxied: false, resolver_ttl: None, restriction: None };
        self.details.as_ref().map_or(&NONE, |it| &it.facts)
    }

    /// Whether the set is an alias whose answers the provider computes.
    pub fn is_alias(&self) -> bool {
        self.facts().restriction.as_ref().is_some_and(|it| it.is_alias)
    }

    /// Why the set cannot be changed, if it is restricted.
    pub fn restriction(&self) -> Option<Message> {
        self.facts().restriction.as_ref().map(|it| Message::verbatim(&it.reason))
    }

    /// For how many seconds after a change clients may still reach the set's old values. It is 0 for a proxied set,
    /// because the proxy switches at once.
    pub fn client_ttl(&self) -> u32 {
        if self.facts().is_proxied { 0 } else { self.facts().resolver_ttl.unwrap_or(self.data.ttl) }
    }

    /// A warning that names the comment and provider-specific data that are lost if the record set is deleted, because
    /// the plugin cannot write them again.
    pub fn discarded(&self) -> Option<Message> {
        let extras = Vec::from_iter(self.comment.as_deref().into_iter().chain(self.extras.lines()))
            .join("; ");
        (!extras.is_empty()).then(|| {
            message!(
                "record-extras-discarded",
                "deleting it discards what its plugin cannot write again: {extras}",
                extras = String::from_iter(extras.chars().take(SHOWN_EXTRAS))
            )
        })
    }

    /// A record set to write: only key and data, without the IDs, comment and other data that come from a provider.
    pub fn desired(key: RecordKey, data: RecordData) -> Self {
        Self {
            key,
            data,
            comment: None,
            handle: String::new(),
            extras: String::new(),
            details: None,
        }
    }
}

/// Whether two sets conflict: they have the same name and line, and exactly one of them is a CNAME.
pub fn cannot_coexist(one: &RecordKey, other: &RecordKey) -> bool {
    one.rtype.is("CNAME") != other.rtype.is("CNAME")
        && one.name == other.name
        && one.line == other.line
}
