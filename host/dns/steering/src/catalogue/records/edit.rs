//! Writes edits of a zone's desired record sets. Every such change goes through [`Records::attempt`].
//!
//! The record sets of each domain name are one stored document. A write succeeds only if the documents that it changes
//! are unchanged since it read them. Every write also rewrites the zone's own document, whose revision is the zone's
//! `ETag`. That revision is checked only if the request covers the whole zone. So edits of different names never
//! conflict.

use std::collections::{BTreeMap, BTreeSet};

use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::documents::{Stored, check_revision, encode, until_settled};
use portolan_consensus::{Space, Txn};
use portolan_dns::{BindingName, Desired, DomainName, LineCode, ZoneName};
use portolan_steering_store::records::{EditCounts, EditPlace, EditsSpec, NameChange, apply_edits};
use portolan_steering_store::{
    DesiredSets, NameDocument as _, NameDocuments, Scope, ServicesAt, SetChange, SetEdit,
    SteeringError, ZoneRecords, keys, per_name, revision_of, zone_name,
};
use portolan_types::{Revision, message};
use serde_json::Value;

use super::Records;
use crate::catalogue::conflicts::{leave_the_line, record_of};
use crate::catalogue::input;
use crate::catalogue::lines::check_lines;
use crate::changes::Recorder;

/// The approximate storage overhead of a record set and of each of its values, apart from the contents. Bytes.
const OVERHEAD: [usize; 2] = [300, 50];

/// Options for editing a zone's record sets.
#[derive(Debug, Clone, Copy, Default)]
pub struct EditOptions {
    /// The revision that the zone must have.
    pub revision: Option<Revision>,
    /// Whether to validate the edits without storing them.
    pub dry_run: bool,
}

/// The result of editing a zone's record sets.
#[derive(Debug)]
pub struct Edited {
    /// The changed record sets, sorted by key. Edits that change nothing are left out.
    pub changes: Vec<SetChange>,
    /// The revision of the zone afterwards.
    pub revision: Revision,
    /// The DNS provider to name in the response. If the zone has several, this is the one that was added first.
    pub provider: BindingName,
}

/// The stored documents of a zone against which edits are validated.
pub(super) struct ZoneReading {
    zone: ZoneName,
    /// Whether all names of the zone were read.
    is_whole: bool,
    head: Option<Stored<ZoneRecords>>,
    provider: BindingName,
    serves: Revision,
    pub(super) desired: NameDocuments<DesiredSets>,
    services: NameDocuments<ServicesAt>,
}

/// The inputs of one attempt to commit record set edits.
pub(super) struct Attempt<'a> {
    pub(super) edits: &'a [SetEdit],
    pub(super) options: EditOptions,
    /// Extra guards and writes for each name, which are committed in the same transaction as that name's edits.
    pub(super) beside: &'a BTreeMap<DomainName, Txn>,
    pub(super) place: EditPlace<'a>,
    pub(super) recorder: &'a Recorder,
}

impl Records {
    /// Applies the edits in a request body. `options.revision` is the revision that the zone must have.
    pub async fn patch(
        &self,
        zone: &str,
        body: Value,
        options: EditOptions,
    ) -> Result<(EditCounts, Revision), SteeringError> {
        let zone = zone_name(zone)?;
        let edits = input::parse::<EditsSpec>(body)?.check(&zone)?;
        let edited = self.edit(&zone, &edits, options).await?;
        Ok((EditCounts::of(&edited.changes), edited.revision))
    }

    /// Creates, replaces and deletes the given record sets, and leaves the others alone. It reads only the edited
    /// names, and validates all edits before it writes. Each name changes atomically; more than about 1 MiB of changes
    /// takes several transactions.
    pub async fn edit(
        &self,
        zone: &ZoneName,
        edits: &[SetEdit],
        options: EditOptions,
    ) -> Result<Edited, SteeringError> {
        let written = edits.iter().filter(|edit| edit.after.is_some());
        let lines = written.map(|edit| &edit.key.line).collect();
        let scope = Scope::Names(edits.iter().map(|it| it.key.name.clone()).collect());
        self.check_lines(zone, "edits", lines, &scope).await?;
        let (recorder, beside) = (Recorder::new(&self.store), BTreeMap::new());
        until_settled(|| self.edit_with(zone, edits, options, &beside, &recorder)).await
    }

    /// Like [`edit`](Self::edit), but does not retry after a concurrent write and does not validate ISP lines. `beside`
    /// holds extra guards and writes for each domain name, which are committed atomically with that name's edits. If
    /// they change services, the caller must check those for conflicts.
    pub async fn edit_with(
        &self,
        zone: &ZoneName,
        edits: &[SetEdit],
        options: EditOptions,
        beside: &BTreeMap<DomainName, Txn>,
        recorder: &Recorder,
    ) -> Result<Edited, SteeringError> {
        let names = edits.iter().map(|edit| &edit.key.name).chain(beside.keys());
        let read = self.read(zone, &Scope::Names(names.cloned().collect())).await?;
        let attempt = Attempt {
            edits,
            options,
            beside,
            place: &|index, _| format!("edits[{index}]"),
            recorder,
        };
        self.attempt(&read, attempt).await
    }

    /// Rejects ISP lines that none of the zone's DNS providers offers. A line is still accepted if the desired records
    /// in `scope` already use it. This lets a client always resubmit stored records.
    pub(super) async fn check_lines(
        &self,
        zone: &ZoneName,
        field: &str,
        mut lines: BTreeSet<&LineCode>,
        scope: &Scope,
    ) -> Result<(), SteeringError> {
        lines.retain(|line| !line.is_known());
        if lines.is_empty() {
            return Ok(());
        }
        let stored = self.store.at_names::<DesiredSets>(zone, scope, Linearizable);
        for record in stored.await?.into_documents().flat_map(|it| it.records) {
            lines.remove(&record.key.line);
        }
        check_lines(&self.connections, field, lines, std::slice::from_ref(zone)).await
    }

    pub(super) async fn read(
        &self,
        zone: &ZoneName,
        scope: &Scope,
    ) -> Result<ZoneReading, SteeringError> {
        // Read the zone's document before the documents of its domain names. Every change to a name also rewrites the
        // zone's document. So checking its revision at the commit detects any change to the documents read afterwards.
        let head: Option<Stored<ZoneRecords>> =
            self.store.load(&keys::zone(zone), Linearizable).await?;
        let (provider, serves) = self.store.served_by(zone, Stale).await?;
        let is_whole = *scope == Scope::Zone;
        if !is_whole && head.as_ref().is_some_and(|it| !it.document.records.is_empty()) {
            return Err(SteeringError::Unavailable(message!(
                "dns-records-being-converted-older-format",
                "the records of {zone} are being converted from an older format; try again soon"
            )));
        }
        Ok(ZoneReading {
            zone: zone.clone(),
            is_whole,
            head,
            provider,
            serves,
            desired: self.store.at_names(zone, scope, Stale).await?,
            services: self.store.at_names(zone, scope, Stale).await?,
        })
    }

    /// Makes one attempt to edit a zone's record sets. Validates the edits against the stored documents in `read`, and
    /// commits them together with their history entry.
    pub(super) async fn attempt(
        &self,
        read: &ZoneReading,
        attempt: Attempt<'_>,
    ) -> Result<Edited, SteeringError> {
        let (zone, options) = (&read.zone, attempt.options);
        let mut revision = revision_of(&read.head);
        check_revision(message!("dns-the-zone", "the zone {zone}"), options.revision, revision)?;
        let names = apply_edits(&read.desired, attempt.edits, attempt.place)?;
        for name in &names {
            self.check_change(read, name, &attempt).await?;
        }
        let mut txns = match options.dry_run {
            true => Vec::new(),
            false => read.transactions(&names, attempt.beside),
        };
        // Write the zone-level document even if no record set changes. Replacing all records must always yield a new
        // revision, and the reconciler ignores a zone until that document exists.
        if txns.is_empty() && !options.dry_run && (read.is_whole || read.head.is_none()) {
            txns.push(Txn::new());
        }
        let changes = names.into_iter().flat_map(|name| name.changes);
        let mut changes: Vec<SetChange> = changes.map(|(_, change)| change).collect();
        changes.sort_by(|one, other| one.key.cmp(&other.key));
        let (key, head) = (keys::zone(zone), encode(&read.head_after(&changes)));
        let count = txns.len();
        for (index, txn) in txns.into_iter().enumerate() {
            let mut txn = txn.guard(Space::Steering, keys::serves(zone), read.serves);
            if read.is_whole || options.revision.is_some() {
                txn = txn.guard(Space::Steering, key.as_str(), revision);
            }
            let txn = txn.put(Space::Steering, key.as_str(), head.clone());
            revision = attempt.recorder.commit(txn, index + 1 == count).await?;
        }
        if count > 0 {
            self.store.member.side_effect(
                || tracing::info!(%zone, changed = changes.len(), "desired records set"),
            );
        }
        Ok(Edited { changes, revision, provider: read.provider.clone() })
    }

    /// Checks the record sets that an edit writes at one DNS name. All members must be able to read them, and they must
    /// not conflict with the services at that name.
    async fn check_change(
        &self,
        read: &ZoneReading,
        name: &NameChange,
        attempt: &Attempt<'_>,
    ) -> Result<(), SteeringError> {
        let (mut indices, mut written) = (Vec::new(), Vec::new());
        let services = read.services.at(&name.write.name);
        for (index, change) in &name.changes {
            let Some(set) = &change.after else { continue };
            if services.is_some() {
                indices.push(*index);
                written.push(set.clone());
            }
        }
        let Some(services) = services else {
            return Ok(());
        };
        let index_key = keys::at_name(ServicesAt::PREFIX, &read.zone, &name.write.name);
        let beside = attempt.beside.get(&name.write.name).map_or(&[][..], |txn| &txn.ops[..]);
        if beside.iter().any(|op| op.key_in(Space::Steering).is_some_and(|key| **key == *index_key))
        {
            return Ok(());
        }
        for name in &services.services {
            let Some(service) = self.store.load_service(name, Stale).await? else {
                continue;
            };
            if let Some(taken) = record_of(&self.store, &service.document, &written).await? {
                let key = &written[taken].key;
                return Err(SteeringError::invalid(
                    (attempt.place)(indices[taken], "line"),
                    message!(
                        "dns-the-service-already-has-these-records",
                        "the service {name} already has these records ({key}); {leave_the_line}",
                        leave_the_line = leave_the_line()
                    ),
                ));
            }
        }
        Ok(())
    }
}

impl ZoneReading {
    /// Builds store transactions of limited size that write the changed domain names, in order. `beside` holds the
    /// caller's additional writes for each name. Names that appear only in `beside` come last.
    fn transactions(&self, names: &[NameChange], beside: &BTreeMap<DomainName, Txn>) -> Vec<Txn> {
        let changed: BTreeSet<&DomainName> = names.iter().map(|it| &it.write.name).collect();
        let unchanged = beside.keys().filter(|name| !changed.contains(name));
        let all = names.iter().map(|it| (&it.write.name, Some(&it.write)));
        let all = all.chain(unchanged.map(|name| (name, None)));
        let (mut txns, mut bytes) = (Vec::<Txn>::new(), 0);
        for (name, write) in all {
            let key = |prefix| keys::at_name(prefix, &self.zone, name);
            let txn = beside.get(name).cloned().unwrap_or_default();
            let txn =
                txn.guard(Space::Steering, key(ServicesAt::PREFIX), self.services.revision(name));
            let txn = match write {
                Some(write) => per_name::write(txn, &self.zone, write),
                None => txn.guard(
                    Space::Steering,
                    key(DesiredSets::PREFIX),
                    self.desired.revision(name),
                ),
            };
            // The old record sets count towards the transaction's size limit too, because the history entry includes
            // them.
            let old = self
                .desired
                .at(name)
                .iter()
                .flat_map(|it| &it.records)
                .map(size_of_set)
                .sum::<usize>();
            let size = txn.bytes() as usize + old;
            match txns.last_mut() {
                Some(last) if bytes < per_name::BATCH_BYTES => {
                    last.guards.extend(txn.guards);
                    last.ops.extend(txn.ops);
                    bytes += size;
                }
                _ => {
                    txns.push(txn);
                    bytes = size;
                }
            }
        }
        txns
    }

    /// Returns the zone's summary document with its record set count updated for `changes`. Concurrent edits can make
    /// the count inexact, but only the audit log shows it.
    fn head_after(&self, changes: &[SetChange]) -> ZoneRecords {
        let before = match self.is_whole {
            true => self.desired.iter().map(|(_, it)| it.records.len()).sum(),
            false => self.head.as_ref().map_or(0, |it| it.document.count),
        };
        let counts = EditCounts::of(changes);
        ZoneRecords {
            count: (before + counts.created).saturating_sub(counts.deleted),
            records: Vec::new(),
        }
    }
}

fn size_of_set(set: &Desired) -> usize {
    let [of_set, of_value] = OVERHEAD;
    let values = set.values.iter().map(|value| of_value + value.content.len());
    of_set + values.sum::<usize>() + set.attributes.to_string().len()
}
