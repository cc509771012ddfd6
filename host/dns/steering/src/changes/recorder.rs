//! Adds the history of a change to the transactions that make it.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use portolan_consensus::documents::encode;
use portolan_consensus::{Author, Space, Txn};
use portolan_dns::ZoneName;
use portolan_steering_store::{SteeringError, SteeringStore, keys};
use portolan_types::{Revision, now_ms};

use crate::changes::bounds::Bounds;
use crate::changes::delta::{ChangeCounts, Delta, DeltaSubject};
use crate::changes::entry::{
    ChangeKind, Part, PartRange, Start, StoredChange, Via, new_key, part_key,
};
use crate::changes::plan::{RevertPlan, RevertTarget};
use crate::changes::transaction::deltas_of;

/// The size limit of one stored part of a history entry. A page of a diff then decodes only one or two parts. Bytes.
const PART_BYTES: usize = 64 << 10;

/// The author recorded for a write that the daemon makes without a request.
const DAEMON: &str = "portolan";

/// Adds a history entry to a change that consists of a single transaction.
pub fn record(store: &SteeringStore, txn: Txn) -> Txn {
    Recorder::new(store).add(txn, true).0
}

/// Records all transactions of one request as one history entry in each zone that they change.
pub struct Recorder {
    store: SteeringStore,
    author: Option<Author>,
    kind: ChangeKind,
    /// Set if the request reverts earlier changes. The first value says which changes. The second lists the record sets
    /// and services that Portolan only starts or stops managing. Their records stay at the provider.
    revert: Option<(RevertTarget, BTreeSet<DeltaSubject>)>,
    committed: Mutex<Committed>,
}

/// The history entries that the request's committed transactions have written so far.
#[derive(Default)]
struct Committed {
    entries: BTreeMap<ZoneName, OpenEntry>,
    first: Option<Revision>,
}

#[derive(Clone)]
struct OpenEntry {
    key: String,
    entry: StoredChange,
    /// The total size in bytes of the chunks that hold this history entry's changes. `None` if they are too large to be
    /// stored.
    bytes: Option<u64>,
}

impl Recorder {
    /// Creates a recorder for a change of some record sets or services.
    pub fn new(store: &SteeringStore) -> Self {
        Self {
            store: store.clone(),
            author: store.member.author(),
            kind: ChangeKind::Edit,
            revert: None,
            committed: Mutex::default(),
        }
    }

    /// Creates a recorder for a replacement of all record sets of a zone.
    pub fn replacement(store: &SteeringStore) -> Self {
        Self { kind: ChangeKind::Replacement, ..Self::new(store) }
    }

    /// Creates a recorder for the writes that carry out a revert.
    pub fn revert(store: &SteeringStore, plan: &RevertPlan) -> Self {
        let unmanaged = plan.deltas.iter().filter(|it| it.unmanaged);
        let unmanaged = unmanaged.map(|it| it.subject.clone()).collect();
        Self {
            kind: ChangeKind::Revert,
            revert: Some((plan.target, unmanaged)),
            ..Self::new(store)
        }
    }

    /// Commits a transaction together with its entry in the zone's change history. A request may need several
    /// transactions, so the entry counts as incomplete until one is committed with `is_last`.
    pub async fn commit(&self, txn: Txn, is_last: bool) -> Result<Revision, SteeringError> {
        let (txn, entries) = self.add(txn, is_last);
        let revision = self.store.commit(txn).await?;
        let mut committed = self.committed.lock();
        if !entries.is_empty() {
            committed.first.get_or_insert(revision);
        }
        committed.entries = entries;
        Ok(revision)
    }

    /// The number of the history entry that was written. `None` if nothing has changed.
    pub fn entry(&self) -> Option<u64> {
        self.committed.lock().first.map(|revision| revision.0)
    }

    /// Adds the history writes to a transaction. Also returns the entries as they will be once it is committed.
    fn add(&self, mut txn: Txn, is_last: bool) -> (Txn, BTreeMap<ZoneName, OpenEntry>) {
        let mut entries = self.committed.lock().entries.clone();
        // The transaction may have been merged from several that each carried their own history entry. Remove those
        // entries, so that the whole change gets one.
        txn.ops.retain(|op| {
            let key = op.key_in(Space::Steering);
            !key.is_some_and(|it| {
                it.starts_with(keys::CHANGES) || it.starts_with(keys::CHANGE_PARTS)
            })
        });
        let member = &self.store.member;
        let stored = |key: &str| Some(member.peek(Space::Steering, key)?.value);
        // When the store is full, leave the detailed changes out of the history entry. A request that deletes something
        // can then still free space.
        let room = match member.quota() {
            quota if quota.is_reserve_spent() => 0,
            quota => Bounds::of(quota.limit).entry_bytes,
        };
        let mut changed = BTreeSet::new();
        for (zone, mut deltas) in deltas_of(&txn, &stored) {
            if let Some((_, unmanaged)) = &self.revert {
                for delta in &mut deltas {
                    delta.unmanaged = unmanaged.contains(&delta.subject);
                }
            }
            let has_service = deltas.iter().any(Delta::is_of_service);
            let open = entries.entry(zone.clone());
            let open = open.or_insert_with(|| self.open(&zone));
            txn = open.add(txn, &zone, deltas, room);
            open.entry.kind = self.kind_of(&open.entry, has_service);
            changed.insert(zone);
        }
        for (zone, open) in &mut entries {
            if is_last || changed.contains(zone) {
                open.entry.complete = is_last;
                txn = txn.put(Space::Steering, open.key.as_str(), encode(&open.entry));
            }
        }
        (txn, entries)
    }

    fn open(&self, zone: &ZoneName) -> OpenEntry {
        let (at_ms, author) = (now_ms(), self.author.as_ref());
        let target = self.revert.as_ref().map(|(target, _)| *target);
        let entry = StoredChange {
            at_ms,
            author: author.map_or(DAEMON, |it| &it.name).to_owned(),
            kind: self.kind,
            reverts: target.and_then(RevertTarget::entry),
            reverts_to_ms: target.and_then(RevertTarget::time),
            counts: ChangeCounts::default(),
            complete: false,
            parts: Vec::new(),
        };
        OpenEntry { key: new_key(zone, at_ms), entry, bytes: Some(0) }
    }

    fn kind_of(&self, entry: &StoredChange, has_service: bool) -> ChangeKind {
        let counts = entry.counts;
        let via = self.author.as_ref().and_then(|it| it.via);
        match entry.kind {
            ChangeKind::Revert | ChangeKind::Service => entry.kind,
            _ if via == Some(Via::Import.as_str()) => ChangeKind::Import,
            _ if via == Some(Via::Apply.as_str()) => ChangeKind::Apply,
            _ if has_service => ChangeKind::Service,
            _ if counts.adopted == counts.total => ChangeKind::Adoption,
            _ if counts.released == counts.total => ChangeKind::Release,
            _ => self.kind,
        }
    }
}

impl OpenEntry {
    /// Adds changes to the history entry, split into chunks. If the entry's chunks would exceed `room` bytes in total,
    /// none of them is stored.
    fn add(&mut self, mut txn: Txn, zone: &ZoneName, deltas: Vec<Delta>, room: u64) -> Txn {
        let earlier = self.entry.parts.len();
        let mut texts = Vec::new();
        for part in in_parts(deltas) {
            for delta in &part.deltas {
                self.entry.counts.count(delta);
            }
            self.entry.parts.push(PartRange::of(zone, &part.deltas));
            texts.extend(self.bytes.map(|_| encode(&part)));
        }
        let Some(before) = self.bytes else { return txn };
        let after = before + texts.iter().map(|it| it.len() as u64).sum::<u64>();
        self.bytes = (after <= room).then_some(after);
        if self.bytes.is_some() {
            for (index, text) in (earlier..).zip(texts) {
                txn = txn.put(Space::Steering, part_key(&self.key, index), text);
            }
            return txn;
        }
        for index in 0..earlier {
            txn = txn.delete(Space::Steering, part_key(&self.key, index));
        }
        let at_ms = self.entry.at_ms;
        let start = encode(&Start { at_ms });
        txn.put(Space::Steering, keys::change_start(zone), start)
    }
}

fn in_parts(deltas: Vec<Delta>) -> Vec<Part> {
    let mut parts: Vec<Part> = Vec::new();
    let mut bytes = 0;
    for delta in deltas {
        let size = delta.bytes();
        match parts.last_mut() {
            Some(part) if bytes + size <= PART_BYTES => {
                part.deltas.push(delta);
                bytes += size;
            }
            _ => {
                let deltas = vec![delta];
                parts.push(Part { deltas });
                bytes = size;
            }
        }
    }
    parts
}
