//! The stored documents of the change history, and their keys.

use portolan_dns::{DomainName, ZoneName};
use portolan_steering_store::keys;
use portolan_types::Document;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::changes::delta::{ChangeCounts, Delta};

/// What kind of request made a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ChangeKind {
    /// A change of single record sets.
    Edit,
    /// A replacement of all record sets of the zone.
    Replacement,
    /// An import of a file.
    Import,
    /// Portolan took over record sets that already existed at the provider.
    Adoption,
    /// Portolan stopped managing some record sets, but did not delete them at the DNS provider.
    Release,
    /// A change of a service, and of the record sets that it replaces.
    Service,
    /// `portolan apply`.
    Apply,
    /// A revert of earlier changes.
    Revert,
}

/// Says that a request is part of a file import or of applying a desired state. The client must state this, because the
/// server cannot tell from the writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Via {
    /// The request is part of a file import.
    Import,
    /// The request applies the whole desired state.
    Apply,
}

impl Via {
    /// The HTTP header in which a client says that a DNS change is part of an import or an apply. Older servers ignore
    /// it.
    pub const HEADER: &str = "portolan-via";

    /// Parses the header's value. `None` for an unknown value, which a later release may send.
    pub fn parse(name: &[u8]) -> Option<Self> {
        let mut all = [Self::Import, Self::Apply].into_iter();
        all.find(|it| it.as_str().as_bytes() == name)
    }

    /// The operation's name in the `portolan-via` header and in an [`Author`](portolan_consensus::Author).
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Import => "import",
            Self::Apply => "apply",
        }
    }
}

/// A history entry: what one request changed in a zone. Its deltas are stored separately, in [`Part`]s.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct StoredChange {
    /// When the change was made, by the clock of the member that handled the request. Milliseconds since 1970.
    pub(crate) at_ms: u64,
    pub(crate) author: String,
    pub(crate) kind: ChangeKind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reverts: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reverts_to_ms: Option<u64>,
    pub(crate) counts: ChangeCounts,
    /// Whether the request's last transaction was committed.
    pub(crate) complete: bool,
    /// A summary of each chunk in which this history entry's changes are stored. The summaries are kept even if the
    /// chunks themselves were too large to keep.
    pub(crate) parts: Vec<PartRange>,
}

/// A summary of one stored chunk ([`Part`]) of a history entry: its number of changes and their range of domain names.
/// With it, paging and searching read only the chunks that they need.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PartRange {
    pub(crate) count: usize,
    pub(crate) first: DomainName,
    pub(crate) last: DomainName,
}

impl PartRange {
    pub(crate) fn of(zone: &ZoneName, deltas: &[Delta]) -> Self {
        let names = || deltas.iter().flat_map(Delta::names);
        let apex = || DomainName::apex(zone);
        Self {
            count: deltas.len(),
            first: names().min().unwrap_or_else(apex),
            last: names().max().unwrap_or_else(apex),
        }
    }

    pub(crate) fn covers(&self, name: &DomainName) -> bool {
        self.first <= *name && *name <= self.last
    }
}

/// One stored chunk of the record set and service changes of a history entry, all from one transaction.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Part {
    pub(crate) deltas: Vec<Delta>,
}

/// The start of a zone's history: every change after this time is recorded.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Start {
    /// The start of the history. Milliseconds since 1970.
    pub(crate) at_ms: u64,
}

impl Document for StoredChange {}
impl Document for Part {}
impl Document for Start {}

/// Generates a unique key for a new history entry, from the time and a random number.
pub(crate) fn new_key(zone: &ZoneName, at_ms: u64) -> String {
    let (prefix, random) = (keys::names_in(keys::CHANGES, zone), rand::random::<u64>());
    format!("{prefix}{at_ms:013}-{random:016x}")
}

/// Reads the time from the key of a history entry, so that the entry need not be decoded.
pub(crate) fn time_in(key: &str) -> u64 {
    let time = || key.rsplit_once('/')?.1.split_once('-')?.0.parse().ok();
    time().unwrap_or(0)
}

/// A large history entry is stored in chunks. Returns the prefix of their store keys, for the entry stored at `key`.
pub(crate) fn parts_of(key: &str) -> String {
    let rest = key.strip_prefix(keys::CHANGES).unwrap_or(key);
    format!("{}{rest}/", keys::CHANGE_PARTS)
}

/// Returns the store key of chunk number `index` of the history entry that is stored at `key`.
pub(crate) fn part_key(key: &str, index: usize) -> String {
    format!("{}{index}", parts_of(key))
}
