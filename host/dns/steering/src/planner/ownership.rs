//! Which record sets of a zone Portolan owns, and the revisions of the ownership documents.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use portolan_consensus::Consistency::Stale;
use portolan_dns::{
    Action, ActionKind, Desired, DomainName, Ownership, Plan, RecordKey, ServiceName, at_name,
};
use portolan_steering_store::{
    BindingIdentity, NameWrite, OwnedSets, Scope, SteeringError, SteeringStore, ZoneCopy,
    takes_place_of,
};
use portolan_types::Revision;

/// The owned record sets of a zone, and the revision at which each name was last stored.
#[derive(Default)]
pub(crate) struct OwnershipIndex {
    pub(crate) owned: Ownership,
    written: HashMap<DomainName, Revision>,
    /// The domain names whose records Portolan last wrote through an earlier DNS provider configuration of this zone,
    /// not through the current one.
    inherited: BTreeSet<DomainName>,
}

impl OwnershipIndex {
    /// Loads which record sets Portolan manages in a part of a zone at one DNS provider. Reads this member's local
    /// store.
    pub(super) async fn load(
        store: &SteeringStore,
        copy: &ZoneCopy,
        scope: &Scope,
        origin: &BindingIdentity,
    ) -> Result<Self, SteeringError> {
        let stored = store.at_names::<OwnedSets>(copy, scope, Stale).await?;
        let written = stored.revisions();
        let inherited = stored.iter().filter(|(_, it)| it.origin != *origin);
        let inherited = inherited.map(|(name, _)| name.clone()).collect();
        let owned = stored.into_documents().flat_map(|it| it.at(origin));
        let owned = owned.collect();
        Ok(Self { owned, written, inherited })
    }

    /// Protects all record sets that Portolan owns from deletion, like the sets from a zone's previous provider. A set
    /// that is no longer desired becomes unmanaged instead. This is for zones that Portolan only watches, where a
    /// deletion would stay pending.
    pub(super) fn inherit_all(&mut self) {
        self.inherited.extend(self.owned.keys().map(|key| key.name.clone()));
    }

    /// Returns the record sets that Portolan may delete although they were written through the zone's previous DNS
    /// provider. Such sets are normally protected. A set is not protected if a service or an operator-defined record
    /// still manages it. Portolan deletes it, for example, when it is paused or its server is dead.
    pub(super) fn still_declared(
        &self,
        desired: &[Desired],
        services: &[(DomainName, ServiceName)],
    ) -> BTreeSet<RecordKey> {
        let steered = services.iter().filter(|(name, _)| self.inherited.contains(name));
        let steered = steered.flat_map(|(name, _)| at_name(&self.owned, name)).map(|(key, _)| key);
        let fixed = desired.iter().map(|it| &it.key).filter(|it| self.inherited.contains(&it.name));
        steered.filter(|it| it.leads_to_servers()).chain(fixed).cloned().collect()
    }

    /// Keeps `plan` from deleting record sets that Portolan wrote through the zone's previous DNS provider. Such a set
    /// stays, unmanaged, unless the plan replaces it. The operator who removed that provider was told that its records
    /// stay, and clients may depend on them.
    pub(super) fn spare_inherited(&self, plan: &mut Plan, declared: &BTreeSet<RecordKey>) {
        let inherited = plan.actions.iter().filter(|it| self.inherited.contains(&it.key.name));
        let staying = inherited.filter(|it| it.kind != ActionKind::Delete);
        let staying = BTreeMap::from_iter(staying.map(|it| (it.key.clone(), ())));
        let is_spared = |Action { kind, key, .. }: &mut Action| {
            let replaces = |(other, ()): (&RecordKey, &())| takes_place_of(other, key);
            *kind == ActionKind::Delete
                && self.inherited.contains(&key.name)
                && !declared.contains(key)
                && !at_name(&staying, &key.name).any(replaces)
        };
        for action in plan.actions.extract_if(.., is_spared) {
            plan.confirmed.remove(&action.key);
            plan.forgotten.insert(action.key);
            plan.unmanaged += 1;
        }
    }

    /// The revision at which the ownership document of a name was read.
    pub(super) fn revision(&self, name: &DomainName) -> Revision {
        self.written.get(name).copied().unwrap_or(Revision::ZERO)
    }

    /// The writes that store the current ownership of these names.
    pub(crate) fn writes_at(
        &self,
        names: &BTreeSet<DomainName>,
        origin: &BindingIdentity,
    ) -> Vec<NameWrite<OwnedSets>> {
        let write = |name: &DomainName| NameWrite {
            name: name.clone(),
            read: self.revision(name),
            after: OwnedSets::new(origin, at_name(&self.owned, name)),
        };
        names.iter().map(write).collect()
    }

    /// Records the revision at which these ownership documents were written.
    pub(crate) fn record_written(&mut self, writes: &[NameWrite<OwnedSets>], revision: Revision) {
        for write in writes {
            let revision = match write.after {
                Some(_) => revision,
                None => Revision::ZERO,
            };
            self.written.insert(write.name.clone(), revision);
        }
    }
}
