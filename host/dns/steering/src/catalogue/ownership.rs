//! Stops managing record sets. Portolan removes them from the desired state and no longer counts them as its own. They
//! stay unchanged at their DNS providers.

use std::collections::{BTreeMap, BTreeSet};

use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::Txn;
use portolan_consensus::documents::until_settled;
use portolan_dns::{BindingName, DnsProvider as _, DomainName, LineMap, RecordKey, ZoneName};
use portolan_steering_store::{
    DesiredSets, NameWrite, OwnedSets, Scope, SetEdit, SteeringError, SteeringStore, ZoneCopy,
    per_name,
};

use super::{EditOptions, Records};
use crate::changes::Recorder;
use crate::connections::Connections;

impl Records {
    /// Stops managing the record sets that operators have set in a part of a zone.
    pub async fn release(&self, zone: &ZoneName, scope: &Scope) -> Result<(), SteeringError> {
        let recorder = Recorder::new(&self.store);
        until_settled(|| async {
            let desired = self.store.at_names::<DesiredSets>(zone, scope, Linearizable);
            let desired = desired.await?.into_documents().flat_map(|it| it.records);
            let keys: Vec<RecordKey> = desired.map(|it| it.key).collect();
            if !keys.is_empty() {
                let beside = giving_up(&self.store, &self.connections, zone, &keys).await?;
                let delete = |key| SetEdit { key, expected: None, after: None };
                let edits: Vec<SetEdit> = keys.into_iter().map(delete).collect();
                self.edit_with(zone, &edits, EditOptions::default(), &beside, &recorder).await?;
            }
            Ok(())
        })
        .await
    }
}

/// Builds the transactions that end Portolan's ownership of the record sets in `keys`, one for each domain name. They
/// also cover DNS providers that no longer serve the zone, because those may serve it again.
pub(super) async fn giving_up(
    store: &SteeringStore,
    connections: &Connections,
    zone: &ZoneName,
    keys: &[RecordKey],
) -> Result<BTreeMap<DomainName, Txn>, SteeringError> {
    let mut by_name: BTreeMap<&DomainName, Vec<&RecordKey>> = BTreeMap::new();
    for key in keys {
        by_name.entry(&key.name).or_default().push(key);
    }
    let names: BTreeSet<DomainName> = by_name.keys().copied().cloned().collect();
    let scope = Scope::Names(names);
    let has_nested_lines = keys.iter().any(|key| key.line.is_nested());
    let active = store.copies_of(zone, Linearizable).await?;
    let mut txns: BTreeMap<DomainName, Txn> = BTreeMap::new();
    for copy in ZoneCopy::all(zone) {
        let stored = store.at_names::<OwnedSets>(&copy, &scope, Stale).await?;
        let first = stored.iter().next();
        let line_map = match first {
            None if active.iter().all(|it| it.copy != copy) => continue,
            Some((_, it)) if has_nested_lines => {
                line_map_of(store, connections, &it.origin.binding).await?
            }
            _ => LineMap::default(),
        };
        for (name, keys) in &by_name {
            let after = stored.at(name).and_then(|document| {
                let mut owned = document.clone().at(&document.origin);
                for key in keys {
                    // Portolan stores which record sets it owns. For a regional ISP line such as `CT-gd`, that entry's
                    // key may use the provider's code for the line. Try to remove that key too.
                    if owned.remove(*key).is_none()
                        && let Some(own) = line_map.own_key(key)
                    {
                        owned.remove(&own);
                    }
                }
                OwnedSets::new(&document.origin, owned.iter())
            });
            let write = NameWrite { name: (*name).clone(), read: stored.revision(name), after };
            let txn = txns.remove(*name).unwrap_or_default();
            txns.insert(write.name.clone(), per_name::write(txn, &copy, &write));
        }
    }
    Ok(txns)
}

/// The provider's own codes for nested lines such as `CT-gd`. Empty if the provider was deleted.
pub(super) async fn line_map_of(
    store: &SteeringStore,
    connections: &Connections,
    name: &BindingName,
) -> Result<LineMap, SteeringError> {
    Ok(match store.load_binding(name, Stale).await? {
        Some(binding) => connections.connect(name, &binding)?.line_map(),
        None => LineMap::default(),
    })
}
