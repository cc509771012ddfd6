//! Edits, `ETag`s and counting of single record sets, which are stored together in one document per name.

use std::sync::LazyLock;

use memchr::memmem::Finder;
use portolan_consensus::{Consistency, Space};
use portolan_dns::{Desired, RecordKey, ZoneName};
use portolan_types::Revision;
use xxhash_rust::xxh3::xxh3_64;

use crate::{DesiredSets, NameDocument as _, SteeringError, SteeringStore, keys};

/// Finds the start of each record set in a document's JSON. The pattern cannot occur inside a string, because JSON
/// escapes quotation marks there.
static SET: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(br#"{"key":"#));

/// What to do with one desired record set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetEdit {
    /// The record set to edit.
    pub key: RecordKey,
    /// The [`set_tag`] that the stored set must have. `None` makes the edit unconditional.
    pub expected: Option<Revision>,
    /// The new record set, which must have `key`. `None` deletes the set.
    pub after: Option<Desired>,
}

/// A change of one desired record set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetChange {
    /// The record set that changed.
    pub key: RecordKey,
    /// The record set before the change. `None` if it was created.
    pub before: Option<Desired>,
    /// The record set after the change. `None` if it was deleted.
    pub after: Option<Desired>,
}

/// The `ETag` of a record set, or zero for a missing set. It is a hash of the set, because all sets of a name share one
/// document revision.
pub fn set_tag(set: Option<&Desired>) -> Revision {
    set.map_or(Revision::ZERO, |set| {
        // Serializing a record set to JSON cannot fail, because it contains only plain data.
        let text = serde_json::to_vec(set).unwrap_or_default();
        Revision(xxh3_64(&text).max(1))
    })
}

/// Splits a stored [`DesiredSets`] into the JSON text of each record set. The last text includes the end of the
/// document.
pub fn set_texts(document: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = SET.find(document).map(|at| &document[at..]);
    std::iter::from_fn(move || {
        let text = rest?;
        let end = SET.find(&text[1..]).map(|at| at + 1);
        rest = end.map(|end| &text[end..]);
        Some(&text[..end.unwrap_or(text.len())])
    })
}

impl SteeringStore {
    /// Counts a zone's desired record sets in this member's local store, without decoding the documents.
    pub async fn count_sets(&self, zone: &ZoneName) -> Result<usize, SteeringError> {
        let state = self.member.state(Consistency::Stale).await?;
        let prefix = keys::names_in(DesiredSets::PREFIX, zone);
        let names = state.range(Space::Steering, &prefix, "");
        Ok(names.map(|(_, it)| set_texts(&it.value).count()).sum())
    }
}
