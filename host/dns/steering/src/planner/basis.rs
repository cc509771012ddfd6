//! The revisions of the stored documents that a zone's planned record changes are based on.

use std::collections::HashMap;

use portolan_consensus::{Space, Txn};
use portolan_dns::{DomainName, ZoneName};
use portolan_steering_store::{DesiredSets, NameDocument as _, ServicesAt, keys};
use portolan_types::Revision;

/// The stored documents that a zone's planned record changes are based on. The results for a name are stored only if
/// these documents have not changed.
#[derive(Debug)]
pub(crate) struct Basis {
    pub(super) zone: ZoneName,
    pub(super) binding: (String, Revision),
    pub(super) desired: HashMap<DomainName, Revision>,
    pub(super) services: HashMap<DomainName, Revision>,
    /// For each domain name, the keys and revisions of further documents from which its record changes were planned.
    /// These are the name's services and their assignments of ISP lines to sites.
    pub(super) others: HashMap<DomainName, Vec<(String, Revision)>>,
}

impl Basis {
    /// Makes `txn` fail if the DNS provider's configuration has changed since it was read. Every transaction for a
    /// zone's planned record changes needs this guard.
    pub(crate) fn guard_binding(&self, txn: Txn) -> Txn {
        let (key, revision) = &self.binding;
        txn.guard(Space::Steering, key.as_str(), *revision)
    }

    /// Adds conditions to a transaction, so that it fails if any stored document behind the planned record changes at
    /// this domain name has changed.
    pub(crate) fn guard(&self, txn: Txn, name: &DomainName) -> Txn {
        let guard = |txn: Txn, prefix: &str, read: &HashMap<DomainName, Revision>| {
            let key = keys::at_name(prefix, &self.zone, name);
            let revision = read.get(name).copied().unwrap_or(Revision::ZERO);
            txn.guard(Space::Steering, key, revision)
        };
        let txn = guard(txn, DesiredSets::PREFIX, &self.desired);
        let txn = guard(txn, ServicesAt::PREFIX, &self.services);
        let others = self.others.get(name).into_iter().flatten();
        others.fold(txn, |txn, (key, revision)| txn.guard(Space::Steering, key.as_str(), *revision))
    }
}
