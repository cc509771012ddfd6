//! The leader's in-memory copy of the timeline, and the writes that bring the store up to date with it. This module
//! does no I/O: the store's state and the time are arguments.
//!
//! * `incidents`: groups failures into incidents.
//! * `troubles`: the start and the end of all other troubles.
//! * `histories`: the changes of availability.
//! * `time`: keeps recorded time monotonic when the clock is wrong. `retention`: deletes old records.

mod histories;
mod incidents;
mod retention;
mod time;
mod troubles;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use portolan_consensus::documents::{decode, encode};
use portolan_consensus::{MemberId, Revision, Space, State, Txn};
use portolan_types::{Document, Message, TroubleKind};
use serde::{Deserialize, Serialize};

pub use self::incidents::{Fault, LineMove};
pub use self::troubles::OpenTrouble;
use crate::availability::{Condition, History, Subject};
use crate::case::Case;
use crate::entry::Entry;
use crate::keys::{self, SPACE};

/// For this long, an incident or an automatic action is still reported to a webhook that has missed it.
const RECENT_MS: u64 = 3_600_000;
const MAX_NOTICES: usize = 50;
/// A transaction is full when it has this many writes, or `BATCH_BYTES` bytes.
const BATCH: usize = 500;
const BATCH_BYTES: usize = 512 << 10;

/// An automatic action of Portolan, such as moving a DNS line, that belongs to no incident.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    pub at_ms: u64,
    pub subject: String,
    pub text: Message,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Head {
    last_entry: u64,
    last_incident: u64,
    /// When anything was last recorded in the timeline.
    pub(crate) written_ms: u64,
    /// The Raft membership when the timeline last recorded it: each member's ID, and whether that member is a voter.
    members: BTreeMap<MemberId, bool>,
    notices: Vec<Notice>,
}

impl Document for Head {}

/// How far an event log, such as a cluster's, has been copied into the timeline.
#[derive(Serialize, Deserialize)]
pub(crate) struct Copied {
    /// The store revision at which the source event log was created. Its entries are being copied into the timeline. If
    /// the revision changes, the log was recreated, and copying starts again from its beginning.
    created: Revision,
    position: u64,
}

impl Document for Copied {}

/// The leader's in-memory copy of the timeline, with its pending writes. After a failed write, it must be loaded again.
pub struct Ledger {
    /// The snapshot of the Raft store from which stored timeline data is read. It does not include the timeline changes
    /// that are still waiting to be written.
    state: State,
    /// The timestamp for new timeline records. It follows the system clock, but does not go back when that clock does.
    /// Only a repair of future-dated records lowers it.
    now_ms: u64,
    clock_ms: u64,
    head: Head,
    /// The number of timeline entries is checked against its limit from time to time. This is the ID of the newest
    /// entry at the last check. It decides when the next check is due.
    counted_entry: u64,
    /// The incidents that are open or recent.
    cases: BTreeMap<u64, Case>,
    open: BTreeMap<(TroubleKind, String), OpenTrouble>,
    /// The time and the new state of the last change in availability, for each service, site, line and shard.
    conditions: BTreeMap<Subject, (u64, Condition)>,
    changed_cases: BTreeSet<u64>,
    changed_histories: BTreeMap<Subject, History>,
    /// The timeline's pending store writes, in the order in which they were made. If the leader dies halfway through
    /// storing them, this order can cause duplicate records but never missing ones.
    writes: Vec<(String, Option<Bytes>)>,
    is_head_changed: bool,
    /// Whether the clock is trusted enough to delete records by their age.
    pub is_clock_settled: bool,
}

pub(crate) fn load<D: Document>(state: &State, key: &str) -> Option<D> {
    decode(key, &state.get(SPACE, key)?.value).ok()
}

fn all<'a, D: Document>(state: &'a State, prefix: &'a str) -> impl Iterator<Item = D> {
    state.range(SPACE, prefix, "").filter_map(|(key, record)| decode(&key, &record.value).ok())
}

impl Ledger {
    pub fn load(state: State, clock_ms: u64) -> Self {
        let head: Head = load(&state, keys::HEAD).unwrap_or_default();
        let now_ms = clock_ms.max(head.written_ms);
        let cases = all::<Case>(&state, keys::INCIDENTS).filter(|it| is_recent(it, now_ms));
        let cases = BTreeMap::from_iter(cases.map(|it| (it.incident.number, it)));
        let open = all::<OpenTrouble>(&state, keys::OPEN);
        let open = open.map(|it| ((it.kind, it.subject.clone()), it)).collect();
        let mut ledger = Self {
            head,
            clock_ms,
            counted_entry: 0,
            is_clock_settled: false,
            conditions: histories::last_changes(&state),
            state,
            now_ms,
            cases,
            open,
            changed_cases: BTreeSet::new(),
            changed_histories: BTreeMap::new(),
            writes: Vec::new(),
            is_head_changed: false,
        };
        ledger.drop_orphans();
        ledger
    }

    pub fn state(&self) -> &State {
        &self.state
    }

    pub fn now_ms(&self) -> u64 {
        self.now_ms
    }

    /// When anything was last recorded in the timeline; 0 if nothing ever was.
    pub fn written_ms(&self) -> u64 {
        self.head.written_ms
    }

    pub fn add(&mut self, mut entry: Entry) {
        self.head.last_entry += 1;
        entry.number = self.head.last_entry;
        entry.at_ms = self.recorded(entry.at_ms);
        self.put(keys::entry(&entry), &entry);
    }

    /// Stores the Raft group's current members for the timeline, and returns the members that were stored before.
    pub fn replace_members(
        &mut self,
        members: BTreeMap<MemberId, bool>,
    ) -> BTreeMap<MemberId, bool> {
        self.is_head_changed |= members != self.head.members;
        std::mem::replace(&mut self.head.members, members)
    }

    /// The position up to which the event journal at `key` has been copied into the timeline. `None` if nothing was
    /// copied yet, or if the journal has been deleted and created again since.
    pub fn copied(&self, space: Space, key: &str, created: Revision) -> Option<u64> {
        let copied = load::<Copied>(&self.state, &keys::copied(space, key))?;
        (copied.created == created).then_some(copied.position)
    }

    pub fn note_copied(&mut self, space: Space, key: &str, created: Revision, position: u64) {
        self.put(keys::copied(space, key), &Copied { created, position });
    }

    /// For each event log, the timeline stores how far it has copied that log. This deletes the stored positions of
    /// logs that no longer exist, under the key prefix `prefix`.
    pub fn forget_deleted(&mut self, space: Space, prefix: &str) {
        let (own, state) = (keys::copied(space, prefix), &self.state);
        let source = |key: &str| format!("{prefix}{}", &key[own.len()..]);
        let gone = state
            .list(SPACE, &own)
            .filter(|it| state.modified(space, &source(&it.key)) == Revision::ZERO);
        self.writes.extend(gone.map(|it| (it.key.to_string(), None)));
    }

    pub fn notices(&self) -> &[Notice] {
        &self.head.notices
    }

    pub fn add_notice(&mut self, subject: String, text: Message) {
        let (notices, at_ms) = (&mut self.head.notices, self.now_ms);
        notices.retain(|it| it.at_ms + RECENT_MS > at_ms);
        notices.drain(..notices.len().saturating_sub(MAX_NOTICES - 1));
        notices.push(Notice { at_ms, subject, text });
        self.is_head_changed = true;
    }

    fn put(&mut self, key: String, document: &impl Document) {
        self.writes.push((key, Some(encode(document))));
    }

    /// Returns the transactions that store all pending timeline changes, in order. Pass each through
    /// [`guarded`](Self::guarded) before committing it, so that it fails if another leader has written.
    pub fn take_writes(&mut self) -> Vec<Txn> {
        let cases = std::mem::take(&mut self.changed_cases);
        let histories = std::mem::take(&mut self.changed_histories);
        let is_changed = std::mem::take(&mut self.is_head_changed);
        if !is_changed && cases.is_empty() && histories.is_empty() && self.writes.is_empty() {
            return Vec::new();
        }
        self.prune(!cases.is_empty());
        self.head.written_ms = self.now_ms;
        let cases =
            cases.iter().filter_map(|it| Some((keys::incident(*it), encode(self.cases.get(it)?))));
        let first = [(keys::HEAD.to_owned(), encode(&self.head))].into_iter().chain(cases);
        let histories =
            histories.iter().map(|(subject, it)| (keys::availability(subject), Some(encode(it))));
        let writes = first
            .map(|(key, value)| (key, Some(value)))
            .chain(self.writes.drain(..))
            .chain(histories);

        let (mut txns, mut txn, mut bytes) = (Vec::new(), Txn::new(), 0);
        for (key, value) in writes {
            if txn.ops.len() >= BATCH || bytes >= BATCH_BYTES {
                txns.push(std::mem::replace(&mut txn, Txn::new()));
                bytes = 0;
            }
            bytes += value.as_ref().map_or(0, Bytes::len);
            txn = match value {
                Some(value) => txn.put(SPACE, key, value),
                None => txn.delete(SPACE, key),
            };
        }
        txns.push(txn);
        // Drop old incidents from memory only after building the store writes, because an old incident may have changes
        // that still need to be written.
        self.cases.retain(|_, it| is_recent(it, self.now_ms));
        txns
    }

    /// The store revision of the timeline's last write, for a compare-and-set that detects writes by another leader.
    /// Use it for the first transaction of a batch. Later transactions of the batch use the revision that the first
    /// transaction creates.
    pub fn revision(&self) -> Revision {
        self.state.modified(SPACE, keys::HEAD)
    }

    /// Adds a guard to `txn`, so that it fails if another leader has written to the timeline since `revision`.
    pub fn guarded(txn: Txn, revision: Revision) -> Txn {
        txn.guard(SPACE, keys::HEAD, revision)
    }
}

/// Whether an incident is open or has changed within `RECENT_MS`. Its last change may be long after its last failure
/// ended.
fn is_recent(case: &Case, now_ms: u64) -> bool {
    case.is_open() || case.changed_ms + RECENT_MS > now_ms
}
