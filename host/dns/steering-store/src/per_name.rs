//! A zone's state is stored as one document for each name. So the cost of a change depends on the change, not on
//! the size of the zone.

use std::collections::{BTreeMap, HashMap};
use std::fmt::Display;

use portolan_consensus::documents::{Stored, encode};
use portolan_consensus::{Space, Txn};
use portolan_dns::DomainName;
use portolan_types::{Document, Revision};

use super::keys;

/// Once a transaction holds this many bytes of documents, the rest go into another one. The store accepts several times
/// as much, but other writers would have to wait.
pub const BATCH_BYTES: usize = 1 << 20;

/// A kind of document that is stored once for each name in a zone.
pub trait NameDocument: Document {
    /// What the documents belong to: a zone, or a zone's copy at one provider.
    type Zone: Display + Sync;
    /// The key prefix of this kind of document.
    const PREFIX: &'static str;
}

/// A zone's documents of one kind, by name.
pub struct NameDocuments<P>(pub(super) BTreeMap<DomainName, Stored<P>>);

impl<P: NameDocument> NameDocuments<P> {
    /// The document that is stored for a domain name. None if nothing is stored for it.
    pub fn at(&self, name: &DomainName) -> Option<&P> {
        self.0.get(name).map(|it| &it.document)
    }

    /// The revision at which a name's document was written. Zero if there is none.
    pub fn revision(&self, name: &DomainName) -> Revision {
        let stored = self.0.get(name);
        stored.map_or(Revision::ZERO, |stored| stored.modified)
    }

    /// The revision at which each name's document was written.
    pub fn revisions(&self) -> HashMap<DomainName, Revision> {
        let stored = self.0.iter();
        stored.map(|(name, it)| (name.clone(), it.modified)).collect()
    }

    /// All documents, by name.
    pub fn iter(&self) -> impl Iterator<Item = (&DomainName, &P)> {
        let documents = self.0.iter();
        documents.map(|(name, stored)| (name, &stored.document))
    }

    /// The documents without their revisions.
    pub fn into_documents(self) -> impl Iterator<Item = P> {
        self.0.into_values().map(|stored| stored.document)
    }
}

/// A write or delete of one per-name document.
pub struct NameWrite<P> {
    /// The domain name that the document belongs to.
    pub name: DomainName,
    /// The revision at which the document was read. The write fails if the document has changed since.
    pub read: Revision,
    /// The new document. None deletes it.
    pub after: Option<P>,
}

/// Adds a document to a transaction, guarded by the revision at which it was read. Also returns its size in
/// bytes.
fn add<P: NameDocument>(txn: Txn, zone: &P::Zone, write: &NameWrite<P>) -> (Txn, usize) {
    let key = keys::at_name(P::PREFIX, zone, &write.name);
    let txn = txn.guard(Space::Steering, key.as_str(), write.read);
    match &write.after {
        Some(document) => {
            let text = encode(document);
            let bytes = key.len() + text.len();
            (txn.put(Space::Steering, key, text), bytes)
        }
        None => {
            let bytes = key.len();
            (txn.delete(Space::Steering, key), bytes)
        }
    }
}

/// Adds the write of one domain name's document to a transaction.
pub fn write<P: NameDocument>(txn: Txn, zone: &P::Zone, document: &NameWrite<P>) -> Txn {
    add(txn, zone, document).0
}

/// Splits writes of per-name documents into transactions of limited size, and returns each transaction with the writes
/// that it contains. Usually one transaction is enough. `guard` adds any further conditions that the write of a name's
/// document depends on.
pub fn transactions<'a, P: NameDocument>(
    zone: &P::Zone,
    mut writes: &'a [NameWrite<P>],
    guard: impl Fn(Txn, &DomainName) -> Txn,
) -> Vec<(Txn, &'a [NameWrite<P>])> {
    let mut txns = Vec::new();
    while !writes.is_empty() {
        let (mut txn, mut bytes, mut count) = (Txn::new(), 0, 0);
        for write in writes {
            if bytes >= BATCH_BYTES {
                break;
            }
            let (with, added) = add(txn, zone, write);
            txn = guard(with, &write.name);
            bytes += added;
            count += 1;
        }
        let (some, rest) = writes.split_at(count);
        txns.push((txn, some));
        writes = rest;
    }
    txns
}
