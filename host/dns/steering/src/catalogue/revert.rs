//! Reverts an entry of a zone's history, or the whole zone to a point in time. All changes at one name are atomic, so
//! the records that a service replaced come back without a gap.

use std::collections::{BTreeMap, BTreeSet};

use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::documents::{PutDocument as _, encode, until_settled};
use portolan_consensus::{Space, Txn};
use portolan_dns::{Desired, DomainName, RecordKey, ServiceName, ZoneName};
use portolan_lines::Service;
use portolan_steering_store::{
    DesiredSets, NameDocument as _, NameWrite, OwnedSets, Scope, ServicesAt, SetEdit,
    SteeringError, ZoneCopy, keys, per_name, revision_of, set_tag,
};
use portolan_types::message;

use super::conflicts::{may_write, record_of};
use super::ownership::{giving_up, line_map_of};
use super::services::shares_records;
use super::{Catalogue, EditOptions};
use crate::changes::{
    ChangeAction, ChangeLog, Delta, DeltaState, DeltaSubject, Recorder, RevertOutcome,
    RevertPreview, RevertQuery, RevertSpec, RevertTarget,
};

impl Catalogue {
    /// What reverting a zone to an earlier state would change now.
    pub async fn preview_revert(
        &self,
        zone: &str,
        query: &RevertQuery,
    ) -> Result<RevertPreview, SteeringError> {
        let (as_of, time_zone) = (query.as_of.as_deref(), query.time_zone.as_deref());
        let target = RevertTarget::parse(query.entry, as_of, time_zone)?;
        let store = &self.records.store;
        let plan = ChangeLog::open(store, zone).await?.plan(target)?;
        let deltas = Vec::from_iter(&plan.deltas);
        let recorder = Recorder::new(store);
        let obstacle = match self.write_deltas(&plan.zone, &deltas, &recorder, true).await {
            Ok(()) => None,
            Err(SteeringError::Conflict(why)) => Some(why),
            Err(error) => return Err(error),
        };
        plan.preview(query, obstacle)
    }

    /// Previews how a [`revert`](Self::revert) of past changes in a zone would affect services. Returns each service
    /// that it would store, as a pair of current and restored definition.
    pub async fn services_to_revert(
        &self,
        zone: &str,
        spec: &RevertSpec,
    ) -> Result<Vec<(Option<Service>, Service)>, SteeringError> {
        let target = RevertTarget::parse(spec.entry, spec.as_of.as_deref(), None)?;
        let plan = ChangeLog::open(&self.records.store, zone).await?.plan(target)?;
        plan.check(spec)?;
        let sides = |delta: &Delta| {
            let after = service_in(&delta.after)?.clone();
            Some((service_in(&delta.before).cloned(), after))
        };
        Ok(plan.deltas.iter().filter_map(sides).collect())
    }

    /// Performs a revert that was previewed.
    pub async fn revert(
        &self,
        zone: &str,
        spec: &RevertSpec,
    ) -> Result<RevertOutcome, SteeringError> {
        let target = RevertTarget::parse(spec.entry, spec.as_of.as_deref(), None)?;
        let store = &self.records.store;
        let plan = ChangeLog::open(store, zone).await?.plan(target)?;
        plan.check(spec)?;
        let recorder = Recorder::revert(store, &plan);
        until_settled(|| async {
            let deltas = plan.remaining(&store.member.state(Linearizable).await?)?;
            self.write_deltas(&plan.zone, &deltas, &recorder, false).await
        })
        .await?;
        Ok(RevertOutcome { id: recorder.entry(), counts: plan.counts(), zone: plan.zone })
    }

    /// Makes one attempt to write the changes of a revert. Fails with a conflict if the restored record sets and
    /// services clash with the rest of the current state.
    async fn write_deltas(
        &self,
        zone: &ZoneName,
        deltas: &[&Delta],
        recorder: &Recorder,
        dry_run: bool,
    ) -> Result<(), SteeringError> {
        if deltas.is_empty() {
            return Ok(());
        }
        let edits: Vec<SetEdit> = deltas.iter().copied().filter_map(edit_of).collect();
        let options = EditOptions { dry_run, ..EditOptions::default() };
        let attempt = async {
            let beside = self.beside_edits(zone, deltas).await?;
            let edited = self.records.edit_with(zone, &edits, options, &beside, recorder);
            edited.await.map(drop)
        };
        attempt.await.map_err(|error| match error {
            SteeringError::Invalid { message, .. } => SteeringError::Conflict(message),
            error => error,
        })
    }

    /// Builds the extra store writes that a revert needs besides its record set edits: they restore services and update
    /// which records Portolan owns. Returns one transaction for each domain name.
    async fn beside_edits(
        &self,
        zone: &ZoneName,
        deltas: &[&Delta],
    ) -> Result<BTreeMap<DomainName, Txn>, SteeringError> {
        let of_services = deltas.iter().filter(|it| it.is_of_service());
        let names = of_services.flat_map(|it| it.names());
        let mut names: BTreeMap<DomainName, Vec<&Delta>> =
            names.map(|it| (it, Vec::new())).collect();
        let mut released = Vec::new();
        for &delta in deltas {
            for name in delta.names() {
                names.entry(name).and_modify(|there| there.push(delta));
            }
            if let (DeltaSubject::Set(key), ChangeAction::Release) =
                (&delta.subject, delta.action())
            {
                released.push(key.clone());
            }
        }
        let mut services = Vec::new();
        for (name, there) in names {
            let txn = self.services_at(zone, &name, &there, &mut released).await?;
            services.push((name, txn));
        }
        let records = &self.records;
        let mut txns = giving_up(&records.store, &records.connections, zone, &released).await?;
        for (name, txn) in services {
            let whole = txns.entry(name).or_default();
            whole.guards.extend(txn.guards);
            whole.ops.extend(txn.ops);
        }
        Ok(txns)
    }

    /// Builds the transaction that restores the services at one domain name to an earlier state. `deltas` are the
    /// changes to make, all at that name. If a service is removed but its DNS records stay, unmanaged, their keys are
    /// added to `released`.
    async fn services_at(
        &self,
        zone: &ZoneName,
        name: &DomainName,
        deltas: &[&Delta],
        released: &mut Vec<RecordKey>,
    ) -> Result<Txn, SteeringError> {
        let (store, scope) = (&self.records.store, Scope::Names([name.clone()].into()));
        let stored = store.at_names::<DesiredSets>(zone, &scope, Stale).await?;
        let key = keys::at_name(DesiredSets::PREFIX, zone, name);
        let mut txn = Txn::new().guard(Space::Steering, key, stored.revision(name));
        let mut sets: Vec<Desired> = stored.into_documents().flat_map(|it| it.records).collect();
        for edit in deltas.iter().copied().filter_map(edit_of) {
            sets.retain(|set| set.key != edit.key);
            sets.extend(edit.after);
        }
        let index = store.at_names::<ServicesAt>(zone, &scope, Stale).await?;
        let mut services: BTreeMap<ServiceName, Service> = BTreeMap::new();
        for other in index.at(name).iter().flat_map(|it| &it.services) {
            let stored = store.load_service(other, Stale).await?;
            services.extend(stored.map(|it| (other.clone(), it.document)));
        }
        let replaces_sets = deltas.iter().any(|it| !it.is_of_service() && it.after.is_none());
        for &delta in deltas {
            let DeltaSubject::Service(subject) = &delta.subject else {
                continue;
            };
            let before = services.remove(subject);
            // Each domain name gets its own transaction. A service that moves between two names is written only in the
            // one for its new name.
            if delta.names().last() != Some(name) {
                continue;
            }
            txn = self.write_service(txn, subject, delta, replaces_sets).await?;
            services.extend(service_in(&delta.after).map(|it| (subject.clone(), it.clone())));
            if let Some(before) = before.filter(|_| delta.action() == ChangeAction::Release) {
                let owned = self.owned_beside(zone, &scope, &sets).await?.into_iter();
                released.extend(owned.filter(|key| may_write(&before, &key.rtype)));
            }
        }
        self.check_neighbours(&services, &sets).await?;
        let services: BTreeSet<ServiceName> = services.into_keys().collect();
        let write = NameWrite {
            name: name.clone(),
            read: index.revision(name),
            after: (!services.is_empty()).then_some(ServicesAt { services }),
        };
        Ok(per_name::write(txn, zone, &write))
    }

    async fn write_service(
        &self,
        mut txn: Txn,
        name: &ServiceName,
        delta: &Delta,
        replaces_sets: bool,
    ) -> Result<Txn, SteeringError> {
        let stored = self.records.store.load_service(name, Stale).await?;
        let (key, read) = (keys::service(name), revision_of(&stored));
        let before = service_in(&delta.before);
        if stored.as_ref().map(|it| &it.document) != before {
            return Err(SteeringError::Conflict(message!(
                "dns-service-just-changed-another-zone",
                "the service {name} has just changed, or is in another zone now"
            )));
        }
        let Some(service) = service_in(&delta.after) else {
            let txn = txn.guard(Space::Steering, key.as_str(), read);
            let txn = txn.delete(Space::Steering, key);
            return Ok(txn.delete(Space::Steering, keys::owners(name)));
        };
        self.services.check(service, before).await?;
        if service.survivor.is_some() {
            txn = self.services.check_records(txn, service).await?;
        }
        // Restore which site served each of the service's ISP lines, but only if the domain name has records that must
        // stay served. Otherwise the service waits for health check results, like a new service.
        if let Some(owners) = delta.owners.as_ref().filter(|_| replaces_sets || delta.unmanaged) {
            txn = txn.put(Space::Steering, keys::owners(name), encode(owners));
        }
        Ok(txn.put_if(Space::Steering, &key, read, service))
    }

    /// Checks that no service at a name would publish the same records as another service or an operator-defined record
    /// set.
    async fn check_neighbours(
        &self,
        services: &BTreeMap<ServiceName, Service>,
        sets: &[Desired],
    ) -> Result<(), SteeringError> {
        for (name, service) in services {
            let mut others = services.values().filter(|it| it.name != *name);
            let other = others.find(|it| shares_records(service, it));
            let other = other.map(|it| DeltaSubject::Service(it.name.clone()));
            let set = record_of(&self.records.store, service, sets).await?;
            if let Some(other) = other.or(set.map(|at| DeltaSubject::Set(sets[at].key.clone()))) {
                return Err(SteeringError::Conflict(message!(
                    "dns-service-same-records",
                    "the service {name} and {other} would have the same records; revert or delete the later one first"
                )));
            }
        }
        Ok(())
    }

    /// The keys of the record sets that Portolan owns at any provider, at the domain names in `scope`. The
    /// operator-defined sets in `fixed` are left out.
    async fn owned_beside(
        &self,
        zone: &ZoneName,
        scope: &Scope,
        fixed: &[Desired],
    ) -> Result<BTreeSet<RecordKey>, SteeringError> {
        let (store, connections) = (&self.records.store, &self.records.connections);
        let mut others = BTreeSet::new();
        for copy in ZoneCopy::all(zone) {
            let stored = store.at_names::<OwnedSets>(&copy, scope, Stale).await?;
            for document in stored.into_documents() {
                let origin = document.origin.clone();
                let mut owned = document.at(&origin);
                for Desired { key, .. } in fixed {
                    // For a nested ISP line such as `CT-gd`, the note that Portolan owns the record set may be stored
                    // under the provider's own code for that line.
                    if owned.remove(key).is_none() && key.line.is_nested() {
                        let lines = line_map_of(store, connections, &origin.binding).await?;
                        if let Some(own) = lines.own_key(key) {
                            owned.remove(&own);
                        }
                    }
                }
                others.extend(owned.into_keys());
            }
        }
        Ok(others)
    }
}

fn edit_of(delta: &Delta) -> Option<SetEdit> {
    let DeltaSubject::Set(key) = &delta.subject else {
        return None;
    };
    let set = |side: &Option<DeltaState>| side.as_ref()?.to_set(key);
    Some(SetEdit {
        key: key.clone(),
        expected: Some(set_tag(set(&delta.before).as_ref())),
        after: set(&delta.after),
    })
}

fn service_in(side: &Option<DeltaState>) -> Option<&Service> {
    side.as_ref()?.service()
}
