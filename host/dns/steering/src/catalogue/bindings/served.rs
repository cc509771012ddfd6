//! Adds zones to a provider binding and removes them. A zone can have several providers.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::documents::PutDocument as _;
use portolan_consensus::{Space, Txn};
use portolan_dns::{BindingName, ZoneName};
use portolan_steering_store::{
    CopyHolder, MAX_COPIES, OwnedSets, Scope, Serves, ServicesAt, SteeringError, SteeringStore,
    ZoneCopy, ZoneRecords, ZoneState, ZoneStatus, keys, revision_of,
};
use portolan_types::{Joined as _, Message, Revision, message};

/// Refuses a zone that is named twice.
pub(super) fn check_zones(zones: &[ZoneName]) -> Result<(), SteeringError> {
    let mut listed = BTreeSet::new();
    for (index, zone) in zones.iter().enumerate() {
        if !listed.insert(zone) {
            return Err(SteeringError::invalid(
                format!("zones[{index}]"),
                message!("dns-is-listed-twice", "{zone} is listed twice"),
            ));
        }
    }
    Ok(())
}

/// Adds the writes to `txn` that make the provider `name` serve `zone`, in addition to the zone's current providers.
pub(super) async fn claim_zone(
    store: &SteeringStore,
    txn: Txn,
    name: &BindingName,
    zone: &ZoneName,
    index: usize,
) -> Result<Txn, SteeringError> {
    let key = keys::serves(zone);
    let stored = store.load::<Serves>(&key, Linearizable).await?;
    let revision = revision_of(&stored);
    let serves = stored.map(|it| it.document);
    if let Some(serves) = &serves {
        // A concurrent request has just added this provider to the zone. So this request's transaction will fail with a
        // conflict anyway.
        if serves.holders().any(|it| it.binding == *name) {
            return Ok(txn);
        }
        if let Some(reason) = why_not_beside(store, zone).await? {
            let others = serves.names();
            let message = message!(
                "dns-served-provider-already",
                "{zone} is served by the provider {others} already, and {reason}"
            );
            return Err(SteeringError::invalid(format!("zones[{index}]"), message));
        }
    }
    let Some(copy) = free_copy(store, name, zone, serves.as_ref()).await? else {
        let others = serves.as_ref().map(Serves::names).unwrap_or_default();
        let message = message!(
            "dns-served-already-zone-most-providers",
            "{zone} is served by {others} already, and a zone has at most {MAX_COPIES} providers"
        );
        return Err(SteeringError::invalid(format!("zones[{index}]"), message));
    };
    let joining = CopyHolder { binding: name.clone(), slot: copy.slot };
    let holders = serves.iter().flat_map(Serves::holders).cloned();
    let after = Serves::new(holders.chain([joining]));
    let txn = crate::changes::begin_history(store, txn, zone);
    // Each provider of a zone has a number, which is part of the key of its stored status. Delete any status that an
    // earlier provider left under the same number. Otherwise the new provider would appear in sync before its records
    // have been read.
    let txn = txn.delete(Space::Steering, keys::status(&copy));
    Ok(write_serves(txn, key, revision, after))
}

/// Checks whether a zone that already has a DNS provider can get another. Returns the reason if it cannot.
async fn why_not_beside(
    store: &SteeringStore,
    zone: &ZoneName,
) -> Result<Option<Message>, SteeringError> {
    let names = store.at_names::<ServicesAt>(zone, &Scope::Zone, Stale);
    for name in names.await?.into_documents().flat_map(|it| it.services) {
        let service = store.load_service(&name, Stale).await?;
        if service.is_some_and(|it| it.document.survivor.is_some()) {
            return Ok(Some(message!(
                "dns-service-survivor-mode-needs-zone",
                "the service {name} is in survivor mode, which needs a zone with one provider; switch that off first"
            )));
        }
    }
    Ok(None)
}

/// Chooses the slot for a provider that is added to a zone: the number under which the provider's state for the zone is
/// stored. `None` if all slots are taken.
///
/// Each DNS provider of a zone stores its state in a numbered slot. A freed slot still lists the record sets that
/// Portolan owned at its last provider. So a provider that returns gets its old slot. A replacement for the zone's only
/// provider gets the most recently written slot, because it is often the same account under a new name. An additional
/// provider gets an empty slot, if there is one.
async fn free_copy(
    store: &SteeringStore,
    name: &BindingName,
    zone: &ZoneName,
    serves: Option<&Serves>,
) -> Result<Option<ZoneCopy>, SteeringError> {
    let mut free = Vec::new();
    for copy in ZoneCopy::all(zone) {
        if serves.is_some_and(|serves| serves.holders().any(|it| it.slot == copy.slot)) {
            continue;
        }
        let owned = store.at_names::<OwnedSets>(&copy, &Scope::Zone, Stale);
        let owned = owned.await?;
        if owned.iter().any(|(_, it)| it.origin.binding == *name) {
            return Ok(Some(copy));
        }
        free.push((owned.revisions().into_values().max(), copy));
    }
    let chosen = match serves {
        Some(_) => free.into_iter().min(),
        None => free.into_iter().min_by_key(|(written, _)| Reverse(*written)),
    };
    Ok(chosen.map(|(_, copy)| copy))
}

/// Adds writes to `txn` that remove the provider `name` from `zone`. Nothing is deleted at the provider. If the zone
/// has records, another provider must be known to have them all. `force` skips that check.
pub(super) async fn release_zone(
    store: &SteeringStore,
    txn: Txn,
    name: &BindingName,
    zone: &ZoneName,
    force: bool,
) -> Result<Txn, SteeringError> {
    let (key, zone_key) = (keys::serves(zone), keys::zone(zone));
    let records = store.load::<ZoneRecords>(&zone_key, Linearizable).await?;
    let serves = store.load::<Serves>(&key, Stale).await?;
    let holders = || serves.iter().flat_map(|it| it.document.holders());
    let staying = Serves::new(holders().filter(|it| it.binding != *name).cloned());
    if !force {
        let mut ours = 0;
        for holder in holders().filter(|it| it.binding == *name) {
            let copy = holder.copy(zone);
            let owned = store.at_names::<OwnedSets>(&copy, &Scope::Zone, Stale);
            ours += owned.await?.iter().map(|(_, it)| it.count()).sum::<usize>();
        }
        let desired = store.count_sets(zone).await?;
        match &staying {
            _ if desired + ours == 0 => {}
            Some(staying) => check_complete(store, name, zone, staying).await?,
            None => {
                return Err(SteeringError::NeedsForce(message!(
                    "dns-zone-provider-desired-record-sets",
                    "the zone {zone} of the provider {name} has {desired} desired record sets, and \
                     Portolan owns {ours} there; remove the records first, or repeat with `--force` (`?force=true`) to \
                     leave them in the zone as they are"
                )));
            }
        }
    }
    let txn = txn.guard(Space::Steering, zone_key, revision_of(&records));
    Ok(write_serves(txn, key, revision_of(&serves), staying))
}

/// Before the DNS provider `leaving` is removed from a zone, checks that a remaining provider has all of the zone's
/// records.
async fn check_complete(
    store: &SteeringStore,
    leaving: &BindingName,
    zone: &ZoneName,
    staying: &Serves,
) -> Result<(), SteeringError> {
    let mut reasons = Vec::new();
    for holder in staying.holders() {
        let (key, name) = (keys::status(&holder.copy(zone)), &holder.binding);
        let status = store.load::<ZoneStatus>(&key, Stale).await?;
        let status = status.map(|it| it.document);
        let status = status.filter(|it| it.provider.as_ref() == Some(name));
        reasons.push(match status.map(|it| (it.state, it.refused)) {
            Some((ZoneState::InSync, 0)) => return Ok(()),
            Some((ZoneState::InSync, refused)) => {
                message!("dns-refuses-record-sets", "{name} refuses {refused} of its record sets")
            }
            _ => message!("dns-is-not-in-sync", "{name} is not in sync"),
        });
    }
    Err(SteeringError::NeedsForce(message!(
        "dns-without-no-provider-all-records",
        "without {leaving}, no provider would have all records of {zone}: {reasons}; see `portolan dns preview {zone}`, or \
         repeat with `--force` (`?force=true`)",
        reasons = reasons.joined(", ")
    )))
}

fn write_serves(txn: Txn, key: String, read: Revision, serves: Option<Serves>) -> Txn {
    match serves {
        Some(serves) => txn.put_if(Space::Steering, &key, read, &serves),
        None => txn.guard(Space::Steering, key.as_str(), read).delete(Space::Steering, key),
    }
}
