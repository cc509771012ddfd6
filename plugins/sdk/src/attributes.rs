//! Record attributes, which a service stores besides a record's data, and facts about how the service serves the
//! record.
//!
//! A provider declares its attributes in the manifest, and is exported with `export_provider!(Acme, attributes)`. It adds
//! them to what it reads with [`Record::with_attributes`] or [`RecordSet::with_attribute`], and writes those that
//! [`RecordSet::attribute`] finds in a desired set. `wit/dns-0.3.0/provider.wit` has the rules.
//!
//! The SDK's structs cannot gain fields without breaking their users. So within a plugin, attributes and facts travel at the
//! end of `extras`, in a form that only this module knows.

mod export;

pub use crate::bindings::attributed::exports::portolan::dns::provider::{
    AttributeValue, Facts, Restriction,
};
use crate::dns::RecordSet;
use crate::records::Record;

/// A record set's `extras` string is a list of entries, and this character begins each one. An entry for a record's
/// attribute has four fields: the record's content, and the attribute's name, kind and texts. If the content is empty,
/// the entry describes the whole set, such as whether it is proxied.
const ENTRY: char = '\u{1e}';
/// The separator that ends each field of an entry in `extras`.
const FIELD: char = '\u{1f}';

impl AttributeValue {
    /// Whether this value counts as set: true, a non-empty text or a non-empty list.
    pub fn is_set(&self) -> bool {
        match self {
            Self::Boolean(is_on) => *is_on,
            Self::Text(text) => !text.is_empty(),
            Self::Texts(texts) => !texts.is_empty(),
        }
    }

    /// The value of a `Text` attribute, or an empty string for any other variant.
    pub fn into_text(self) -> String {
        if let Self::Text(text) = self { text } else { String::new() }
    }

    /// The values of a `Texts` attribute, or an empty list for any other variant.
    pub fn into_texts(self) -> Vec<String> {
        if let Self::Texts(texts) = self { texts } else { Vec::new() }
    }

    /// Whether a record whose attribute is currently `standing` already has this desired value. Lists are compared
    /// without regard to order.
    pub fn is_met_by(&self, standing: Option<&Self>) -> bool {
        match (self, standing) {
            (Self::Texts(one), Some(Self::Texts(other))) => {
                one.len() == other.len() && one.iter().all(|it| other.contains(it))
            }
            (_, Some(standing)) => self == standing,
            (_, None) => !self.is_set(),
        }
    }
}

impl From<Option<String>> for AttributeValue {
    fn from(text: Option<String>) -> Self {
        Self::Text(text.unwrap_or_default())
    }
}

impl Record {
    /// Adds these attributes to the record, and its lock as a fact. The record's content must not change afterwards,
    /// because attributes are keyed by it.
    #[must_use]
    pub fn with_attributes(mut self, attributes: &[(&str, AttributeValue)]) -> Self {
        for (name, value) in attributes.iter().filter(|(_, value)| value.is_set()) {
            push(&mut self.extras, &self.value.content, name, value);
        }
        if let Some(reason) = &self.locked {
            push(&mut self.extras, "", "locked", &AttributeValue::Text(reason.clone()));
        }
        self
    }

    /// The value of an attribute, if the record has it.
    pub fn attribute(&self, name: &str) -> Option<AttributeValue> {
        find(&self.extras, &self.value.content, name)
    }
}

impl RecordSet {
    /// The value of an attribute for the record with this content. In a desired set, `None` means that the attribute
    /// stays unchanged.
    pub fn attribute(&self, content: &str, name: &str) -> Option<AttributeValue> {
        find(&self.extras, content, name)
    }

    /// The value of an attribute that the service stores once for the set.
    pub fn shared_attribute(&self, name: &str) -> Option<AttributeValue> {
        entries(&self.extras).find(|it| !it.0.is_empty() && it.1 == name).map(|it| it.2)
    }

    /// Sets an attribute on the record with this content.
    #[must_use]
    pub fn with_attribute(mut self, content: &str, name: &str, value: &AttributeValue) -> Self {
        push(&mut self.extras, content, name, value);
        self
    }

    /// For a set that was read from the service: gives all of its values this attribute, unless the attribute's value
    /// is false or empty.
    #[must_use]
    pub fn with_shared_attribute(mut self, name: &str, value: &AttributeValue) -> Self {
        for it in self.values.iter().filter(|_| value.is_set()) {
            push(&mut self.extras, &it.content, name, value);
        }
        self
    }

    /// Whether this set already has every attribute value that the desired set specifies.
    pub fn has_attributes_of(&self, wanted: &Self) -> bool {
        are_met(wanted, None, &self.extras)
    }

    /// The provider-specific properties of this record set: whether it is proxied, the TTL that resolvers really get,
    /// and whether it is read-only.
    pub fn facts(&self) -> Facts {
        let text = |name| find(&self.extras, "", name).map(AttributeValue::into_text);
        Facts {
            proxied: text("proxied").is_some(),
            resolver_ttl: text("ttl").and_then(|it| it.parse().ok()),
            restriction: text("alias")
                .map(Restriction::Alias)
                .or_else(|| text("locked").map(Restriction::Locked)),
        }
    }

    /// Marks the set as proxied: clients get the service's own addresses instead of the set's values.
    #[must_use]
    pub fn behind_proxy(self) -> Self {
        self.with_fact("proxied", String::new())
    }

    /// Records the TTL that resolvers really get for this set, in seconds, where it differs from the stored TTL.
    #[must_use]
    pub fn with_resolver_ttl(self, seconds: u32) -> Self {
        self.with_fact("ttl", seconds.to_string())
    }

    /// Marks the set as one that the daemon cannot change, if `restriction` is given.
    #[must_use]
    pub fn restricted(self, restriction: Option<Restriction>) -> Self {
        match restriction {
            Some(Restriction::Locked(reason)) => self.with_fact("locked", reason),
            Some(Restriction::Alias(reason)) => self.with_fact("alias", reason),
            None => self,
        }
    }

    fn with_fact(self, name: &str, text: String) -> Self {
        match find(&self.extras, "", name) {
            Some(_) => self,
            None => self.with_attribute("", name, &AttributeValue::Text(text)),
        }
    }
}

/// Whether the record attributes encoded in `extras` match those of the desired record set `wanted`. With `only`,
/// compares just the record that has this content.
pub(crate) fn are_met(wanted: &RecordSet, only: Option<&str>, extras: &str) -> bool {
    entries(&wanted.extras)
        .filter(|it| !it.0.is_empty() && only.is_none_or(|only| only == it.0))
        .all(|(content, name, value)| value.is_met_by(find(extras, content, name).as_ref()))
}

/// Splits a record set's `extras` string into two parts: the text that the plugin itself put there, and the encoded
/// record attributes that follow it.
pub(crate) fn split(extras: &str) -> (&str, &str) {
    extras.split_at_checked(extras.find(ENTRY).unwrap_or(extras.len())).unwrap_or_default()
}

fn push(extras: &mut String, content: &str, name: &str, value: &AttributeValue) {
    let (kind, texts) = match value {
        AttributeValue::Boolean(is_on) => (if *is_on { "on" } else { "off" }, &[][..]),
        AttributeValue::Text(text) => ("text", std::slice::from_ref(text)),
        AttributeValue::Texts(texts) => ("texts", &texts[..]),
    };
    extras.push(ENTRY);
    for field in [content, name, kind].into_iter().chain(texts.iter().map(String::as_str)) {
        extras.extend(field.chars().filter(|it| ![ENTRY, FIELD].contains(it)));
        extras.push(FIELD);
    }
}

/// Decodes the attributes that are encoded in `extras`. Yields, for each one, the content of its record, the
/// attribute's name, and its value.
fn entries(extras: &str) -> impl Iterator<Item = (&str, &str, AttributeValue)> {
    extras.split(ENTRY).skip(1).filter_map(entry)
}

fn entry(text: &str) -> Option<(&str, &str, AttributeValue)> {
    let mut fields = text.split_terminator(FIELD);
    let (content, name) = (fields.next()?, fields.next()?);
    let value = match fields.next()? {
        "text" => AttributeValue::Text(fields.next()?.to_owned()),
        "texts" => AttributeValue::Texts(fields.map(str::to_owned).collect()),
        kind => AttributeValue::Boolean(kind == "on"),
    };
    Some((content, name, value))
}

fn find(extras: &str, content: &str, name: &str) -> Option<AttributeValue> {
    let of_content = extras.split(ENTRY).skip(1).filter(|it| it.starts_with(content));
    of_content.filter_map(entry).find(|it| (it.0, it.1) == (content, name)).map(|it| it.2)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dns::RecordKey;

    fn set() -> RecordSet {
        RecordSet::new(RecordKey::new("a.test".into(), "A".into(), "default"), 60, vec![])
    }

    #[test]
    fn attributes_round_trip_and_apply_only_to_their_content() {
        use AttributeValue::{Boolean, Text, Texts};
        for value in [
            Boolean(false),
            Boolean(true),
            Text(String::new()),
            Text("机房\n7".into()),
            Texts(vec![]),
            Texts(vec![String::new(), "a".into()]),
        ] {
            let set = set().with_attribute("192.0.2.10", "note", &value);
            assert_eq!(set.attribute("192.0.2.10", "note"), Some(value));
            assert_eq!(set.attribute("192.0.2.1", "note"), None);
        }
    }

    #[test]
    fn attribute_text_cannot_forge_a_fact() {
        let proxied = set().behind_proxy();
        assert!(proxied.facts().proxied);
        assert!(
            !set()
                .with_attribute("192.0.2.1", "note", &AttributeValue::Text(proxied.extras))
                .facts()
                .proxied
        );
    }
}
