//! Encodes domain names as keys of an ordered map.

use std::ops::Deref;

use hickory_proto::rr::Name;
use portolan_memtable::Row;
use smol_str::{SmolStr, SmolStrBuilder};

/// The character that ends each label in a key. It sorts before any character within a label.
const END: char = '\0';
/// The escape character for the octets 0 and 1 in a DNS label. Octet 0 is written as this character followed by 1, and
/// octet 1 as this character followed by 2.
const ESCAPE: char = '\u{1}';

/// A name as a map key: its labels from the root down, in lower case. String order of keys is the canonical order of
/// names (RFC 4034 §6.1), and the keys of a name's ancestors are prefixes of its own. Short keys need no allocation.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NameKey(SmolStr);

impl Deref for NameKey {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl NameKey {
    /// Returns the key of a row in the table that holds a zone's domain names.
    pub(crate) fn of_row(row: &Row<'_>) -> Self {
        Self(row.key().into())
    }

    pub(crate) fn of(name: &Name) -> Self {
        let mut key = SmolStrBuilder::new();
        for label in name.iter().rev() {
            for octet in label {
                if *octet <= ESCAPE as u8 {
                    key.push(ESCAPE);
                    key.push(char::from(octet + 1));
                } else {
                    key.push(char::from(octet.to_ascii_lowercase()));
                }
            }
            key.push(END);
        }
        Self(key.finish())
    }

    /// The keys of the names from the top-level domain down to this name.
    pub(crate) fn lineage(&self) -> impl Iterator<Item = Self> {
        let ends = self.0.match_indices(END);
        ends.map(|(at, _)| Self(self.0[..=at].into()))
    }

    /// Whether the other name is this one, or below it.
    pub(crate) fn contains(&self, other: &Self) -> bool {
        other.0.starts_with(self.0.as_str())
    }

    /// Converts the key back to a name.
    pub(crate) fn name(&self) -> Name {
        let labels = self.0.split_terminator(END).rev().map(|label| {
            let (mut characters, mut octets) = (label.chars(), Vec::new());
            while let Some(character) = characters.next() {
                octets.push(match character {
                    ESCAPE => characters.next().map_or(0, |it| it as u8 - 1),
                    other => other as u8,
                });
            }
            octets
        });
        // This cannot fail, because the labels came from a valid name.
        Name::from_labels(labels).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    /// Generates names from a few distinct octets, so that they often share a prefix.
    fn name() -> impl Strategy<Value = Name> {
        let octet = select(vec![0, 1, 2, b'.', b'A', b'a', 0xc1, 0xe1]);
        vec(vec(octet, 1..3), 0..4).prop_map(|labels| Name::from_labels(labels).unwrap())
    }

    proptest! {
        #[test]
        fn keys_keep_the_order_and_ancestry_of_their_names(one in name(), other in name()) {
            let (key, others_key) = (NameKey::of(&one), NameKey::of(&other));
            prop_assert_eq!(key.cmp(&others_key), one.cmp(&other));
            prop_assert_eq!(key.contains(&others_key), one.zone_of(&other));
            prop_assert_eq!(&key.name(), &one);
            let ancestors = (1..=one.iter().count()).map(|depth| NameKey::of(&one.trim_to(depth)));
            prop_assert!(key.lineage().eq(ancestors));
        }
    }
}
