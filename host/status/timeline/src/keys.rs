//! The keys of the timeline's documents, in the store's space `system`. Only the leader writes them.
//!
//! | key below `timeline/` | document |
//! |---|---|
//! | `head` | the next numbers. Its revision guards all writes against a later leader |
//! | `entry/<time>-<number>` | [`Entry`] |
//! | `incident/<number>` | [`Case`](crate::Case) |
//! | `open/<kind>/<subject>` | [`OpenTrouble`](crate::OpenTrouble) |
//! | `availability/<kind>/<name>` | the changes of one [`Subject`] |
//! | `gaps` | the times in which no leader has observed |
//! | `copied/<space>/<key>` | how far another journal was copied |

use portolan_consensus::Space;
use portolan_types::TroubleKind;

use crate::availability::{Subject, SubjectKind};
use crate::entry::Entry;

pub const SPACE: Space = Space::System;

/// The key of the document with the timeline's counters. It is rewritten whenever anything is recorded.
pub const HEAD: &str = "timeline/head";
pub(crate) const GAPS: &str = "timeline/gaps";
pub(crate) const ENTRIES: &str = "timeline/entry/";
pub(crate) const INCIDENTS: &str = "timeline/incident/";
pub(crate) const OPEN: &str = "timeline/open/";
pub(crate) const AVAILABILITY: &str = "timeline/availability/";

pub(crate) fn entry(entry: &Entry) -> String {
    format!("{}-{:010}", entries_at(entry.at_ms), entry.number)
}

/// The boundary key for a range scan by time. Entries older than `at_ms` sort before it, and entries from `at_ms` on
/// sort after it.
pub(crate) fn entries_at(at_ms: u64) -> String {
    format!("{ENTRIES}{:013}", at_ms.min(9_999_999_999_999))
}

pub(crate) fn number_of_entry(key: &str) -> Option<u64> {
    key.rsplit_once('-')?.1.parse().ok()
}

pub(crate) fn incident(number: u64) -> String {
    format!("{INCIDENTS}{number:020}")
}

pub(crate) fn open(kind: TroubleKind, subject: &str) -> String {
    format!("{OPEN}{}/{subject}", kind.name())
}

pub(crate) fn availability(Subject(kind, name): &Subject) -> String {
    format!("{AVAILABILITY}{}/{name}", kind.name())
}

pub(crate) fn subject(key: &str) -> Option<Subject> {
    let (kind, name) = key.strip_prefix(AVAILABILITY)?.split_once('/')?;
    let kind = SubjectKind::ALL.into_iter().find(|it| it.name() == kind)?;
    Some(Subject(kind, name.to_owned()))
}

pub(crate) fn copied(space: Space, key: &str) -> String {
    format!("timeline/copied/{space}/{key}")
}
