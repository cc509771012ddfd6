//! Plans a zone's record changes for a desired state that is not stored yet.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use portolan_consensus::Consistency::Stale;
use portolan_consensus::{Space, Txn};
use portolan_dns::{
    Caps, Desired, DnsProvider as _, DomainName, LineMap, Observation, Owned, Ownership, Plan,
    RecordKey, RecordSet, at_name,
};
use portolan_lines::{Served, compose};
use portolan_steering_store::{
    DesiredSets, NameDocument as _, NameWrite, OwnedSets, Scope, ServicesAt, SteeringError,
    SteeringSnapshot, ZoneCopy, keys, per_name,
};
use portolan_types::Revision;

use super::comparison::Comparer;
use super::learnt::Learnt;
use super::{OwnershipIndex, Planner, service_names};
use crate::connections::{CopyBinding, ProviderCalls};

/// An editable copy of the stored state of part of a DNS zone at one provider. It is used to preview changes. The
/// caller adds the records read from the provider, and makes its edits. It then gets the record changes that the
/// reconciler would plan.
pub struct ZoneDraft {
    /// Identifies the zone, and which of its DNS providers this draft is for.
    pub copy: ZoneCopy,
    /// The provider binding that has this copy of the zone.
    pub held: CopyBinding,
    /// The record sets at the provider. Empty until the caller has read them.
    pub observed: Observation,
    /// The desired record sets that operators have set.
    pub records: BTreeMap<RecordKey, Desired>,
    pub services: Vec<Served>,
    /// The snapshot with the sites and their detected addresses.
    pub snapshot: Arc<SteeringSnapshot>,
    provider: ProviderCalls,
    caps: Caps,
    line_map: LineMap,
    index: OwnershipIndex,
    learnt: Learnt,
    /// The revision at which the desired record sets of each name were read.
    read: HashMap<DomainName, Revision>,
}

impl Planner {
    /// Loads a part of a zone from the store as a draft. The provider need not serve the zone yet.
    pub async fn draft(
        &self,
        copy: ZoneCopy,
        held: CopyBinding,
        scope: &Scope,
    ) -> Result<ZoneDraft, SteeringError> {
        let (store, zone) = (&self.store, &copy.zone);
        let records = store.at_names::<DesiredSets>(zone, scope, Stale).await?;
        let services = store.at_names::<ServicesAt>(zone, scope, Stale).await?;
        let names = service_names(&services);
        let services = self.served_at(&names, &mut HashMap::new()).await?;
        let index = OwnershipIndex::load(store, &copy, scope, &held.identity()).await?;
        let snapshot =
            SteeringSnapshot::load(&store.member, &[keys::SITES, keys::DETECTED_ADDRESSES]).await?;
        let provider = self.connections.connect(&held.name, &held.stored)?;
        let caps = provider.describe().await;
        let caps = caps.map_err(|error| provider.failed("describe", error))?;
        let read = records.revisions();
        let records = records.into_documents().flat_map(|it| it.records);
        Ok(ZoneDraft {
            learnt: Learnt::load(store, &copy, scope).await?,
            observed: Observation::default(),
            records: records.map(|it| (it.key.clone(), it)).collect(),
            snapshot: Arc::new(snapshot),
            line_map: provider.line_map(),
            copy,
            held,
            services,
            provider,
            caps,
            index,
            read,
        })
    }
}

impl ZoneDraft {
    /// What the provider can do.
    pub fn caps(&self) -> &Caps {
        &self.caps
    }

    /// The provider's own codes for nested lines such as `CT-gd`.
    pub fn line_map(&self) -> &LineMap {
        &self.line_map
    }

    /// The key in the desired state for a record set that exists at the provider. A set that is already desired keeps
    /// its key. Any other set gets Portolan's code for a nested ISP line (such as `CT-gd`) instead of the provider's
    /// code. That key works at other providers too.
    pub fn desired_key(&self, set: &RecordSet) -> RecordKey {
        match self.records.contains_key(&set.key) {
            true => set.key.clone(),
            false => self.line_map.nested_key(&set.key, &self.observed.sets),
        }
    }

    /// The record set at the provider that corresponds to a desired key.
    fn existing(&self, key: &RecordKey) -> Option<&RecordSet> {
        let sets = &self.observed.sets;
        sets.get(key).or_else(|| sets.get(&self.line_map.own_key(key)?))
    }

    /// Whether Portolan owns this existing record set.
    pub fn owns(&self, set: &RecordSet) -> bool {
        let owned = self.index.owned.get(&set.key);
        owned.is_some_and(|owned| owned.recognises(&set.data))
    }

    /// Returns the record sets that Portolan would own after also adopting the existing sets with these `keys`.
    pub fn owning<'a>(&self, keys: impl Iterator<Item = &'a RecordKey>) -> Ownership {
        let mut owned = self.index.owned.clone();
        let existing = keys.filter_map(|key| self.existing(key));
        for set in existing.filter(|set| !self.owns(set)) {
            let taken = Owned { last: Some(set.data.clone()), ..Owned::default() };
            owned.insert(set.key.clone(), taken);
        }
        owned
    }

    /// Plans the zone's record changes for a hypothetical state. The desired sets are [`Self::records`] plus `added`,
    /// which may replace some of them. `owned` says which sets Portolan owns.
    pub async fn plan(
        &mut self,
        added: Vec<Desired>,
        owned: &Ownership,
    ) -> Result<Plan, SteeringError> {
        let records = self.records.values().cloned().chain(added).collect();
        let (addresses, weights) = (self.snapshot.addresses(), self.snapshot.weights());
        let composed = compose(records, &self.services, &addresses, &weights, &self.caps);
        let comparer = Comparer {
            learnt: &self.learnt,
            zone: &self.copy.zone,
            held: &self.held,
            provider: &self.provider,
            caps: &self.caps,
            services: &self.services,
            snapshot: &self.snapshot,
            pinned: &BTreeMap::new(),
        };
        let compared = comparer.compare(composed, &mut self.observed, owned);
        Ok(compared.await?.plan)
    }

    /// Adds a write to `txn` that stores which record sets Portolan manages at `name`, according to `owned`. The
    /// transaction fails if the name's desired or managed sets have changed since the draft was loaded.
    pub fn store_ownership(&self, txn: Txn, name: &DomainName, owned: &Ownership) -> Txn {
        let write = NameWrite {
            name: name.clone(),
            read: self.index.revision(name),
            after: OwnedSets::new(&self.held.identity(), at_name(owned, name)),
        };
        let key = keys::at_name(DesiredSets::PREFIX, &self.copy.zone, name);
        let read = self.read.get(name).copied().unwrap_or(Revision::ZERO);
        per_name::write(txn.guard(Space::Steering, key, read), &self.copy, &write)
    }
}
