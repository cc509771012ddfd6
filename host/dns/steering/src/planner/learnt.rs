//! Remembers what was read from DNS providers: each record's provider-specific attributes, and the TTL that clients
//! really get. The attributes are reapplied when reconciliation recreates a record.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use portolan_consensus::Consistency::Stale;
use portolan_dns::{AttributeSchemas, Desired, DomainName, Observation, Ownership, Plan, at_name};
use portolan_lines::Served;
use portolan_steering_store::{
    AttributesAt, ClientTtls, NameDocument, NameDocuments, NameWrite, Scope, SteeringError,
    SteeringStore, ZoneCopy,
};
use portolan_types::now_ms;

/// How long the record attributes of a deleted DNS name are kept, in milliseconds. This is as long as the deletion can
/// be reverted.
const KEPT_MS: u64 = 90 * 86_400_000;

/// The record attributes and effective TTLs that earlier reconcile rounds have stored for a part of a zone.
pub(super) struct Learnt {
    attributes: NameDocuments<AttributesAt>,
    ttls: NameDocuments<ClientTtls>,
}

impl Learnt {
    pub(super) async fn load(
        store: &SteeringStore,
        copy: &ZoneCopy,
        scope: &Scope,
    ) -> Result<Self, SteeringError> {
        Ok(Self {
            attributes: store.at_names(copy, scope, Stale).await?,
            ttls: store.at_names(&copy.zone, scope, Stale).await?,
        })
    }

    /// Copies provider-specific attributes to records that are about to be created, from earlier records with the same
    /// name. Returns the store writes that save the attributes just read from the provider. Commit those writes before
    /// deleting any record.
    pub(super) fn carry(
        &self,
        desired: &mut [Desired],
        (observed, owned): (&Observation, &Ownership),
        schemas: &AttributeSchemas,
        in_use: &HashSet<DomainName>,
    ) -> Vec<NameWrite<AttributesAt>> {
        let detailed =
            observed.sets.values().filter(|it| it.details.is_some()).map(|it| &it.key.name);
        let managed =
            detailed.filter(|name| in_use.contains(name) || at_name(owned, name).next().is_some());
        let names = BTreeSet::from_iter(managed.chain(self.attributes.iter().map(|it| it.0)));
        let mut all = BTreeMap::from_iter(names.into_iter().map(|name| {
            let standing = Vec::from_iter(at_name(&observed.sets, name).map(|it| it.1));
            let mut kept = self.attributes.at(name).cloned().unwrap_or_default();
            kept.records.learn(&standing, owned);
            kept.unused_since_ms =
                (!in_use.contains(name)).then(|| kept.unused_since_ms.unwrap_or_else(now_ms));
            (name.clone(), (kept, standing))
        }));
        for set in desired {
            if let Some((kept, standing)) = all.get_mut(&set.key.name) {
                kept.records.carry(set, standing, schemas);
            }
        }
        let is_needed = |it: &AttributesAt| {
            !it.records.is_empty()
                && it.unused_since_ms.is_none_or(|since| now_ms() < since + KEPT_MS)
        };
        all.into_iter()
            .filter_map(|(name, (kept, _))| {
                changed(&self.attributes, name, Some(kept).filter(is_needed))
            })
            .collect()
    }

    /// Portolan saves the TTL that clients really get from this provider for each service name. Returns the store
    /// writes that update those saved TTLs. An unchanged TTL gets no write.
    pub(super) fn client_ttls(
        &self,
        services: &[Served],
        observed: &Observation,
        plan: &Plan,
        is_mirrored: bool,
    ) -> Vec<NameWrite<ClientTtls>> {
        let changes = BTreeMap::from_iter(plan.changes().map(|it| (it.key.clone(), &it.after)));
        let mut all = BTreeMap::from_iter(self.ttls.iter().map(|(name, _)| (name.clone(), None)));
        for Served { service, .. } in services {
            let Ok(name) = service.domain() else { continue };
            let staying = at_name(&observed.sets, &name)
                .filter(|it| !changes.contains_key(it.0))
                .map(|it| it.1);
            let sets = staying.chain(at_name(&changes, &name).filter_map(|it| it.1.as_ref()));
            let own = sets.filter(|it| it.key.leads_to_servers()).map(|it| it.client_ttl()).max();
            let mut known =
                self.ttls.at(&name).filter(|_| is_mirrored).cloned().unwrap_or_default();
            known.seconds.extend(own.map(|it| (plan.binding.clone(), it)));
            if known.seconds.values().any(|it| *it != service.ttl.seconds()) {
                all.insert(name, Some(known));
            }
        }
        all.into_iter().filter_map(|(name, after)| changed(&self.ttls, name, after)).collect()
    }
}

fn changed<D: NameDocument + PartialEq>(
    stored: &NameDocuments<D>,
    name: DomainName,
    after: Option<D>,
) -> Option<NameWrite<D>> {
    (stored.at(&name) != after.as_ref()).then(|| NameWrite {
        read: stored.revision(&name),
        name,
        after,
    })
}
