//! Record attributes, which a service stores besides a record's data, and facts about how the service serves the
//! record.
//!
//! A provider declares its attributes in the manifest. It adds them to what it reads with [`Record::with_attributes`] or
//! [`RecordSet::with_attribute`], and writes those that [`RecordSet::attribute`] finds in a desired set.
//! `wit/dns-0.3.0/provider.wit` has the rules.

use crate::dns::RecordSet;
pub use crate::dns::{Attribute, AttributeValue, Facts, Restriction};
use crate::records::Record;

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
    /// Adds those of the attributes to the record that are [set](AttributeValue::is_set).
    #[must_use]
    pub fn with_attributes(mut self, attributes: &[(&str, AttributeValue)]) -> Self {
        for (name, value) in attributes.iter().filter(|(_, value)| value.is_set()) {
            self.attributes.push(((*name).to_owned(), value.clone()));
        }
        self
    }

    /// The value of an attribute, if the record has it.
    pub fn attribute(&self, name: &str) -> Option<AttributeValue> {
        self.attributes.iter().find(|(own, _)| own == name).map(|(_, value)| value.clone())
    }

    /// Whether this record already has every attribute value that the desired set specifies for its content.
    pub(crate) fn has_attributes_of(&self, wanted: &RecordSet) -> bool {
        let mut own = wanted.attributes.iter().filter(|it| it.content == self.value.content);
        own.all(|it| it.value.is_met_by(self.attribute(&it.name).as_ref()))
    }
}

impl RecordSet {
    /// The value of an attribute for the record with this content. In a desired set, `None` means that the attribute
    /// stays unchanged.
    pub fn attribute(&self, content: &str, name: &str) -> Option<AttributeValue> {
        let found = self.attributes.iter().find(|it| it.content == content && it.name == name);
        found.map(|it| it.value.clone())
    }

    /// The value of an attribute that the service stores once for the set.
    pub fn shared_attribute(&self, name: &str) -> Option<AttributeValue> {
        self.attributes.iter().find(|it| it.name == name).map(|it| it.value.clone())
    }

    /// Sets an attribute on the record with this content.
    #[must_use]
    pub fn with_attribute(mut self, content: &str, name: &str, value: &AttributeValue) -> Self {
        self.attributes.push(Attribute::new(content, name, value));
        self
    }

    /// For a set that was read from the service: gives all of its values this attribute, unless the attribute's value
    /// is false or empty.
    #[must_use]
    pub fn with_shared_attribute(mut self, name: &str, value: &AttributeValue) -> Self {
        for it in self.values.iter().filter(|_| value.is_set()) {
            self.attributes.push(Attribute::new(&it.content, name, value));
        }
        self
    }

    /// Whether this set already has every attribute value that the desired set specifies.
    pub fn has_attributes_of(&self, wanted: &Self) -> bool {
        let mut all = wanted.attributes.iter();
        all.all(|it| it.value.is_met_by(self.attribute(&it.content, &it.name).as_ref()))
    }

    /// Marks the set as proxied: clients get the service's own addresses instead of the set's values.
    #[must_use]
    pub fn behind_proxy(mut self) -> Self {
        self.facts.proxied = true;
        self
    }

    /// Records the TTL that resolvers really get for this set, in seconds, where it differs from the stored TTL.
    #[must_use]
    pub fn with_resolver_ttl(mut self, seconds: u32) -> Self {
        self.facts.resolver_ttl = Some(seconds);
        self
    }

    /// Marks the set as one that the daemon cannot change, if `restriction` is given. An alias goes before a lock, and
    /// otherwise the first reason stays.
    #[must_use]
    pub fn restricted(mut self, restriction: Option<Restriction>) -> Self {
        self.facts.restriction = match (self.facts.restriction, restriction) {
            (Some(Restriction::Locked(_)), alias @ Some(Restriction::Alias(_))) => alias,
            (first, second) => first.or(second),
        };
        self
    }
}

impl Attribute {
    /// An attribute of the record with this content.
    pub fn new(content: &str, name: &str, value: &AttributeValue) -> Self {
        Self { content: content.to_owned(), name: name.to_owned(), value: value.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dns::RecordKey;

    fn set() -> RecordSet {
        RecordSet::new(RecordKey::new("a.test".into(), "A".into(), "default"), 60, vec![])
    }

    #[test]
    fn an_attribute_applies_only_to_its_content() {
        let value = AttributeValue::Text("机房\n7".into());
        let set = set().with_attribute("192.0.2.10", "note", &value);
        assert_eq!(set.attribute("192.0.2.10", "note"), Some(value));
        assert_eq!(set.attribute("192.0.2.1", "note"), None);
    }

    #[test]
    fn an_alias_goes_before_a_lock() {
        let lock = Some(Restriction::Locked("is locked".into()));
        let alias = Some(Restriction::Alias("is an alias".into()));
        for (first, second) in [(&lock, &alias), (&alias, &lock), (&alias, &None)] {
            let set = set().restricted(first.clone()).restricted(second.clone());
            assert_eq!(set.facts.restriction, alias);
        }
    }
}
