//! The identifiers that all domains share.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A member's id within its group. Never reused for another data directory.
pub type MemberId = u64;

/// A point in the store's history: the Raft log index of the change. Zero is before all changes.
///
/// Every change of one transaction has the same revision, and revisions only grow.
#[derive(
    Debug,
    Clone,
    Copy,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(transparent)]
pub struct Revision(pub u64);

impl Revision {
    /// The revision before all changes. As the expected revision of a write, it means "the key does not exist".
    pub const ZERO: Revision = Revision(0);
    /// A revision after all existing changes. A watch from here gets only future changes.
    pub const LATEST: Revision = Revision(u64::MAX);
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
