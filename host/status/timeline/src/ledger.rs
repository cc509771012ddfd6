//! What the leader has recorded, in memory, and the writes that keep the store equal to it. Pure: the state of the store and
//! the time are arguments.
//!
//! * `incidents`: failures, and the incidents that they make.
//! * `troubles`: the start and the end of all other troubles.
//! * `histories`: the changes of availability.
//! * `time`: recorded time, when the clock is wrong. `retention`: what is deleted.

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

/// For so long after an incident or a notice, a webhook that has missed it still gets it.
const RECENT_MS: u64 = 3_600_000;
const MAX_NOTICES: usize = 50;
/// The most writes of one transaction, and the bytes at which it is full.
const BATCH: usize = 500;
const BATCH_BYTES: usize = 512 << 10;

/// An automatic action that belongs to no incident.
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
    /// When anything was last recorded.
    pub(crate) written_ms: u64,
    /// The members as the timeline has last told of them, each with whether it votes.
    members: BTreeMap<MemberId, bool>,
    notices: Vec<Notice>,
}

impl Document for Head {}

/// How far another journal was copied.
#[derive(Serialize, Deserialize)]
pub(crate) struct Copied {
    /// When that journal was created. A later one of the same name starts anew.
    created: Revision,
    position: u64,
}

impl Document for Copied {}

/// The leader's record. After a write has failed, it must be loaded again.
pub struct Ledger {
    /// The store, without the writes that wait here.
    state: State,
    /// The recorded time. It is never before `clock_ms`.
    now_ms: u64,
    clock_ms: u64,
    head: Head,
    /// The last entry when this leader has last counted them.
    counted_entry: u64,
    /// The incidents that are open or recent.
    cases: BTreeMap<u64, Case>,
    open: BTreeMap<(TroubleKind, String), OpenTrouble>,
    /// The last change of each subject.
    conditions: BTreeMap<Subject, (u64, Condition)>,
    changed_cases: BTreeSet<u64>,
    changed_histories: BTreeMap<Subject, History>,
    /// In the order of their making, so that a leader which dies half way repeats something, and loses nothing.
    writes: Vec<(String, Option<Bytes>)>,
    is_head_changed: bool,
    /// Whether all members know the effects of incidents, so that those are stored.
    pub stores_effects: bool,
    /// Whether the clock is trusted enough to delete by it.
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
            stores_effects: true,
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

    /// When anything was last recorded; 0 if nothing ever was.
    pub fn written_ms(&self) -> u64 {
        self.head.written_ms
    }

    pub fn add(&mut self, mut entry: Entry) {
        self.head.last_entry += 1;
        entry.number = self.head.last_entry;
        entry.at_ms = self.recorded(entry.at_ms);
        self.put(keys::entry(&entry), &entry);
    }

    /// Notes the present members, and returns those that were noted before.
    pub fn replace_members(
        &mut self,
        members: BTreeMap<MemberId, bool>,
    ) -> BTreeMap<MemberId, bool> {
        self.is_head_changed |= members != self.head.members;
        std::mem::replace(&mut self.head.members, members)
    }

    /// How far the journal at a key was copied.
    pub fn copied(&self, space: Space, key: &str, created: Revision) -> Option<u64> {
        let copied = load::<Copied>(&self.state, &keys::copied(space, key))?;
        (copied.created == created).then_some(copied.position)
    }

    pub fn note_copied(&mut self, space: Space, key: &str, created: Revision, position: u64) {
        self.put(keys::copied(space, key), &Copied { created, position });
    }

    /// Forgets how far the journals below a prefix were copied, for those that are gone.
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

    /// The transactions that store all changes, in order; none if nothing has changed. Each must be [`guarded`](Self::guarded).
    pub fn take_writes(&mut self) -> Vec<Txn> {
        let cases = std::mem::take(&mut self.changed_cases);
        let histories = std::mem::take(&mut self.changed_histories);
        let is_changed = std::mem::take(&mut self.is_head_changed);
        if !is_changed && cases.is_empty() && histories.is_empty() && self.writes.is_empty() {
            return Vec::new();
        }
        self.prune(!cases.is_empty());
        self.head.written_ms = self.now_ms;
        let stored =
            |it: &Case| if self.stores_effects { encode(it) } else { encode(&it.at_level_3()) };
        let cases =
            cases.iter().filter_map(|it| Some((keys::incident(*it), stored(self.cases.get(it)?))));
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
        // Only now, because one that is to be written may be old.
        self.cases.retain(|_, it| is_recent(it, self.now_ms));
        txns
    }

    /// The revision that guards the first of the next writes. That of the first guards the others.
    pub fn revision(&self) -> Revision {
        self.state.modified(SPACE, keys::HEAD)
    }

    /// A transaction that fails if another leader has written since this revision.
    pub fn guarded(txn: Txn, revision: Revision) -> Txn {
        txn.guard(SPACE, keys::HEAD, revision)
    }
}

/// By its last change, which may be long after its last failure has ended.
fn is_recent(case: &Case, now_ms: u64) -> bool {
    case.is_open() || case.changed_ms + RECENT_MS > now_ms
}
