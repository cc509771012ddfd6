//! The zones that Portolan only watches.

use portolan_consensus::documents::{encode, until_settled};
use portolan_consensus::{Consistency, Member, Space, Txn};
use portolan_dns::{RecordKey, ZoneName, cannot_coexist};
use portolan_lines::wildcard_cnames;
use portolan_types::mode::Mode;
use portolan_types::{Document, Message, Revision, message, now_ms};
use serde::{Deserialize, Serialize};

use crate::{
    ApplyRequest, DesiredSets, NameWrite, OwnedSets, Scope, ServicesAt, SteeringError,
    SteeringStore, ZoneCopy, keys, per_name,
};

/// Marks a zone as watched: while this document exists, no change of the zone is sent to a provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchedZone {}

impl Document for WatchedZone {}

/// Returns why a zone must not be changed, according to this member's local store. `None` if Portolan manages the zone.
pub fn why_unchangeable(member: &Member, zone: &ZoneName) -> Option<Message> {
    (member.modified(Space::Steering, &keys::watched(zone)) != Revision::ZERO).then(|| {
        message!(
            "dns-zone-is-only-watched",
            "Portolan only watches the zone {zone}; take it over with `portolan dns zone set {zone} --mode manage`"
        )
    })
}

/// Whether the record set `new` replaces the set `old` at the same name, from the clients' point of view.
pub fn takes_place_of(new: &RecordKey, old: &RecordKey) -> bool {
    new.rtype == old.rtype
        || cannot_coexist(new, old)
        || new.leads_to_servers() && old.leads_to_servers()
}

impl SteeringStore {
    /// Whether Portolan only watches a zone, as far as this member knows.
    pub fn is_watched(&self, zone: &ZoneName) -> bool {
        why_unchangeable(&self.member, zone).is_some()
    }

    /// Fails if Portolan only watches the zone.
    pub fn check_managed(&self, zone: &ZoneName) -> Result<(), SteeringError> {
        why_unchangeable(&self.member, zone).map_or(Ok(()), |why| Err(SteeringError::Conflict(why)))
    }

    /// Sets the mode of a zone (manage or watch), and requests a reconcile round. The zone need not have a provider
    /// yet.
    pub async fn set_mode(&self, zone: &ZoneName, mode: Mode) -> Result<(), SteeringError> {
        let key = keys::watched(zone);
        let stored = self.load::<WatchedZone>(&key, Consistency::Linearizable).await?;
        let txn = match mode {
            _ if mode == Mode::of(stored.is_some()) && self.restored_at(zone).is_none() => {
                return Ok(());
            }
            Mode::Manage => Txn::new().delete(Space::Steering, key),
            Mode::Watch => Txn::new().put(Space::Steering, key, encode(&WatchedZone {})),
        };
        if mode == Mode::Manage && stored.is_some() {
            until_settled(|| Box::pin(self.release_undeclared(zone))).await?;
        }
        let txn = txn.delete(Space::Steering, keys::restored(zone));
        let round = ApplyRequest { at_ms: now_ms(), provider: None };
        self.commit(txn.put(Space::Steering, keys::apply(zone), encode(&round))).await?;
        Ok(())
    }

    /// Gives up Portolan's ownership of the record sets that are not in the desired state. Sets that a desired set
    /// replaces are exempt. Switching the zone to `manage` then does not delete the released sets.
    async fn release_undeclared(&self, zone: &ZoneName) -> Result<(), SteeringError> {
        let (scope, current) = (&Scope::Zone, Consistency::Linearizable);
        let fixed = self.at_names::<DesiredSets>(zone, scope, current).await?;
        let services = self.at_names::<ServicesAt>(zone, scope, current).await?;
        let cnames = wildcard_cnames(
            zone,
            &fixed.iter().map(|it| it.0).collect(),
            &services.iter().map(|it| it.0).collect(),
        );
        let is_declared = |key: &RecordKey| {
            let mut beside = fixed.at(&key.name).into_iter().flat_map(|it| &it.records);
            key.leads_to_servers() && services.at(&key.name).is_some()
                || beside.any(|it| takes_place_of(&it.key, key))
                || cnames.iter().any(|it| it.key.name == key.name)
        };
        for copy in ZoneCopy::all(zone) {
            let all = self.at_names::<OwnedSets>(&copy, scope, current).await?;
            let writes = Vec::from_iter(all.iter().filter_map(|(name, before)| {
                let owned = before.clone().at(&before.origin);
                let after =
                    OwnedSets::new(&before.origin, owned.iter().filter(|it| is_declared(it.0)));
                (after.as_ref() != Some(before)).then(|| NameWrite {
                    name: name.clone(),
                    read: all.revision(name),
                    after,
                })
            }));
            for (txn, _) in per_name::transactions(&copy, &writes, |txn, _| txn) {
                self.commit(txn).await?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use portolan_consensus::documents::decode;

    use super::*;

    #[test]
    fn the_document_of_feature_level_4_is_found_and_read() {
        let key = keys::watched(&ZoneName::parse("example.com").unwrap());
        assert_eq!(key, "watched/example.com");
        decode::<WatchedZone>(&key, br#"{"version": 1, "document": {}}"#).unwrap();
    }
}
