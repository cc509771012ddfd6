//! Asks a zone's providers whether they accept record sets, before the sets are stored. If a provider cannot be asked,
//! the sets are accepted.

use std::collections::{BTreeMap, BTreeSet};

use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_dns::{
    Desired, DnsProvider as _, DomainName, Observation, RecordKey, RecordType, ZoneName,
    admissible, cannot_coexist, fit_attributes, leave_out_paused, normalize,
};
use portolan_steering_store::records::for_shell;
use portolan_steering_store::{OwnedSets, Scope, SteeringError, ZoneCopy};
use portolan_types::{Joined as _, Message, ToMessage, message};

use super::{Records, RefusalView};
use crate::connections::Connections;

/// Refuses a record set that no provider supports, and a new set that conflicts with a set at the provider that
/// Portolan does not manage. A change of an existing set is checked without calling remote providers.
pub(super) async fn check_set(
    records: &Records,
    zone: &ZoneName,
    set: &Desired,
    is_new: bool,
) -> Result<(), SteeringError> {
    let (key, sets) = (&set.key, std::slice::from_ref(set));
    let names = BTreeSet::from([&key.name]);
    let (types, refused) = refused_by_all(&records.connections, zone, sets, &names, is_new).await?;
    if !types.is_empty() {
        let why = message!(
            "dns-no-provider-can-hold-records",
            "no provider of {zone} can hold {rtype} records",
            rtype = key.rtype
        );
        return Err(SteeringError::invalid("type", why));
    }
    if let Some(refusal) = refused.into_iter().next() {
        let is_weighted = set.values.iter().any(|value| value.weight.is_some());
        let field = match is_new && !key.line.is_default() && !is_weighted {
            true => "line",
            false => "values",
        };
        return Err(SteeringError::invalid(field, refusal.reason));
    }
    if is_new {
        for active in records.store.copies_of(zone, Stale).await? {
            check_unmanaged(records, &active.copy, set).await?;
        }
    }
    Ok(())
}

async fn check_unmanaged(
    records: &Records,
    copy: &ZoneCopy,
    set: &Desired,
) -> Result<(), SteeringError> {
    let (zone, key, connections) = (&copy.zone, &set.key, &records.connections);
    let held = connections.binding_at(copy, Stale).await?;
    let Ok(provider) = connections.connect(&held.name, &held.stored) else {
        return Ok(());
    };
    let scope = Scope::Names([key.name.clone()].into());
    // Read the record sets that Portolan owns both before and after reading the provider. The reconciler may create or
    // delete a set in between, so a set counts as owned if either read has it.
    let before = records.store.at_names::<OwnedSets>(copy, &scope, Stale).await?;
    let Ok(observed) = provider.observe(zone, &scope).await else {
        return Ok(());
    };
    let after = records.store.at_names::<OwnedSets>(copy, &scope, Linearizable).await?;
    let mut owned = BTreeSet::new();
    for document in before.into_documents().chain(after.into_documents()) {
        let origin = document.origin.clone();
        owned.extend(document.at(&origin).into_keys());
    }
    let (name, binding) = (for_shell(&key.name), &held.name);
    for (other, existing) in observed.sets.iter().filter(|(it, _)| !owned.contains(*it)) {
        let data = &existing.data;
        if other == key && !set.adopt {
            return Err(SteeringError::Conflict(message!(
                "dns-exists-unmanaged-set-adopt-replace",
                "{key} exists at {binding} and is unmanaged ({data}); set `adopt` to replace its values, or take it \
                 over as it is with `portolan dns adopt {zone} {name}`"
            )));
        }
        if cannot_coexist(key, other) {
            return Err(SteeringError::Conflict(message!(
                "dns-cname-allows-no-other-records-name-exists",
                "a CNAME allows no other records at its name, but {other} exists at {binding} and is unmanaged; take \
                 it over with `portolan dns adopt {zone} {name}`, and delete it"
            )));
        }
    }
    Ok(())
}

/// Finds the records that every DNS provider of the zone would refuse. Returns the unsupported record types, and any
/// other refused record sets at the `changed` names. If `calls_remote` is false, a remote provider is not asked, and
/// only its declared capabilities are checked.
pub(in crate::catalogue) async fn refused_by_all(
    connections: &Connections,
    zone: &ZoneName,
    records: &[Desired],
    changed: &BTreeSet<&DomainName>,
    calls_remote: bool,
) -> Result<(BTreeSet<RecordType>, Vec<RefusalView>), SteeringError> {
    let mut types: BTreeSet<RecordType> = records.iter().map(|it| it.key.rtype.clone()).collect();
    let records = records.iter().filter(|it| changed.contains(&it.key.name));
    let mut records: Vec<Desired> = records.cloned().collect();
    let mut reasons: BTreeMap<RecordKey, Vec<Message>> = BTreeMap::new();
    let bindings = connections.bindings_of(zone, Stale).await?;
    for (name, binding) in &bindings {
        let Ok(provider) = connections.connect(name, binding) else {
            return Ok(Default::default());
        };
        let Ok(caps) = provider.describe().await else {
            return Ok(Default::default());
        };
        types.retain(|rtype| !caps.holds(rtype));
        let nothing = Observation::default();
        leave_out_paused(&mut records, &caps.features, &nothing);
        fit_attributes(&mut records, &caps.attributes);
        let normalized = match calls_remote || !provider.is_remote() {
            true => normalize(&provider, zone, &caps, &records, &nothing).await.unwrap_or_default(),
            false => BTreeMap::new(),
        };
        // Keep only the sets that this provider refuses: the next provider is asked only about those.
        records.retain(|desired| {
            let answer = normalized.get(&desired.key);
            let error = answer.and_then(|it| it.as_ref().err());
            let rejection = error.filter(|it| it.is_rejection());
            let limit = admissible(desired, &caps).err().map(Message::from);
            let Some(reason) = limit.or_else(|| rejection.map(ToMessage::to_message)) else {
                return false;
            };
            let all = reasons.entry(desired.key.clone()).or_default();
            all.push(match bindings.len() {
                1 => reason,
                _ => message!("dns-at-name-reason", "at {name}: {reason}"),
            });
            true
        });
    }
    records.retain(|it| !types.contains(&it.key.rtype));
    let refused = records.into_iter().map(|desired| RefusalView {
        reason: reasons.remove(&desired.key).unwrap_or_default().joined("; "),
        key: desired.key,
    });
    Ok((types, refused.collect()))
}
