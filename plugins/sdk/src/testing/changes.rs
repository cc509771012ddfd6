//! Short forms for record sets and their changes.

use crate::{
    dns::{Change, RecordKey, RecordSet, RecordValue},
    sets::DEFAULT_LINE,
};

/// The TTL if a test does not care, in seconds. No known service rejects it as too small.
const TTL: u32 = 600;

/// A record set on the default line. A `-` before a content means that the value is disabled.
pub fn set(name: &str, rtype: &str, contents: &[&str]) -> RecordSet {
    let value = |content: &&str| RecordValue {
        content: content.trim_start_matches('-').to_owned(),
        weight: None,
        enabled: !content.starts_with('-'),
    };
    let key = RecordKey::new(name.to_owned(), rtype.to_owned(), DEFAULT_LINE);
    RecordSet::new(key, TTL, contents.iter().map(value).collect())
}

/// Builds a change that creates the record set `after`.
pub fn create(after: RecordSet) -> Change {
    Change { key: after.key.clone(), before: None, after: Some(after) }
}

/// The change that updates `before` to `after`.
pub fn update(before: RecordSet, after: RecordSet) -> Change {
    Change { key: after.key.clone(), before: Some(before), after: Some(after) }
}

/// The change that deletes `before`.
pub fn delete(before: RecordSet) -> Change {
    Change { key: before.key.clone(), before: Some(before), after: None }
}
