//! Compares the old and the new desired record sets of a zone.

use std::collections::BTreeSet;
use std::fmt;

use portolan_dns::{RecordKey, ZoneName};
use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::Serialize;

use crate::ZoneSets;

/// Deleting up to this many record sets never causes a warning, however small the zone is.
const FEW: usize = 2;

/// The difference between two lists of record sets.
#[derive(Debug, Serialize, JsonSchema)]
pub struct ZoneDiff {
    /// The record sets that change, deletions first.
    pub changes: Vec<SetDiff>,
    /// How many record sets change, and how.
    pub counts: DiffCounts,
    /// How many record sets existed before the change on the ISP lines that lose a set. The mass-deletion warning
    /// compares the number of deletions with this total.
    #[serde(skip)]
    exposed: usize,
}

/// A record set that is added, changed or deleted.
#[derive(Debug, Serialize, JsonSchema)]
pub struct SetDiff {
    /// The name, type and ISP line of the record set.
    #[serde(flatten)]
    pub key: RecordKey,
    /// The set's TTL and values before the change; null if it is added.
    pub before: Option<String>,
    /// The set's TTL and values after the change; null if it is deleted.
    pub after: Option<String>,
}

/// How many record sets are added, changed, deleted and unchanged.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub struct DiffCounts {
    added: usize,
    changed: usize,
    deleted: usize,
    unchanged: usize,
}

impl ZoneDiff {
    /// Compares two versions of a zone, and lists the record sets that are added, changed or deleted.
    pub fn between(old: &ZoneSets, new: &ZoneSets) -> Self {
        let (mut changes, mut counts) = (Vec::new(), DiffCounts::default());
        let deleted = Vec::from_iter(old.keys().filter(|key| !new.contains_key(key)));
        for key in deleted.iter().copied().chain(new.keys()) {
            let (before, after) = (old.get(key), new.get(key));
            *match (before, after) {
                (None, _) => &mut counts.added,
                (_, None) => &mut counts.deleted,
                _ if before == after => &mut counts.unchanged,
                _ => &mut counts.changed,
            } += 1;
            if before != after {
                changes.push(SetDiff {
                    key: key.clone(),
                    before: before.map(ToString::to_string),
                    after: after.map(ToString::to_string),
                });
            }
        }
        let lines = BTreeSet::from_iter(deleted.iter().map(|key| &key.line));
        let exposed = old.keys().filter(|key| lines.contains(&key.line)).count();
        Self { changes, counts, exposed }
    }

    /// A warning with the number of deleted record sets, if the change deletes most sets of the zone or of the affected
    /// ISP lines.
    pub fn warning(&self, zone: &ZoneName) -> Option<Message> {
        let (deleted, all) = (self.counts.deleted, self.exposed);
        (deleted > FEW && deleted * 2 > all).then(|| {
            message!(
                "import-deletes-record-sets",
                "this deletes {deleted} of {all} record sets in {zone}"
            )
        })
    }
}

impl fmt::Display for ZoneDiff {
    /// Writes one line for each change, and then one with the counts.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for SetDiff { key, before, after } in &self.changes {
            match (before, after) {
                (Some(before), Some(after)) => writeln!(f, "~ {key}: {before} -> {after}")?,
                (Some(before), None) => writeln!(f, "- {key}: {before}")?,
                (None, after) => writeln!(f, "+ {key}: {}", after.as_deref().unwrap_or_default())?,
            }
        }
        self.counts.fmt(f)
    }
}

impl fmt::Display for DiffCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let added = match self.added {
            1 => "1 record set".to_owned(),
            added => format!("{added} record sets"),
        };
        let (changed, deleted, unchanged) = (self.changed, self.deleted, self.unchanged);
        write!(f, "{added} to add, {changed} to change, {deleted} to delete, {unchanged} unchanged")
    }
}
