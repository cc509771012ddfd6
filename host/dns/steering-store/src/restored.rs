//! Zones that were restored from a backup into a new Raft group. The group that made the backup may still be running
//! and writing to the same zones. So the new group stops writing to such a zone if another writer keeps changing it.

use std::collections::BTreeSet;

use portolan_consensus::Consistency::Stale;
use portolan_consensus::documents::encode;
use portolan_consensus::{Restoration, Space, Txn};
use portolan_dns::ZoneName;
use portolan_types::mode::Mode;
use portolan_types::{Document, Message, Revision, Trouble, TroubleKind, message};
use serde::{Deserialize, Serialize};

use crate::{EventKind, SteeringError, SteeringStore, WatchedZone, keys};

/// Marks a zone as restored from a backup, until an operator sets the zone's mode. If another writer, such as the
/// original Raft group, keeps changing a marked zone, Portolan stops writing and only watches it.
#[derive(Serialize, Deserialize)]
struct RestoredZone {}

impl Document for RestoredZone {}

/// Sets the mode (watch or manage) that the managed zones of a backup get in the restored group.
pub fn restore_zones(restoration: &mut Restoration, mode: Mode) {
    let names = |prefix| BTreeSet::from_iter(restoration.names(Space::Steering, prefix));
    let known = [keys::SERVES, keys::ZONES, keys::ZONE_SERVICES].into_iter().flat_map(names);
    let managed = &BTreeSet::from_iter(known) - &names(keys::WATCHED);
    for zone in managed.iter().filter_map(|it| ZoneName::parse(it).ok()) {
        match mode {
            Mode::Watch => {
                restoration.remove(Space::Steering, &keys::restored(&zone));
                restoration.put(Space::Steering, &keys::watched(&zone), &WatchedZone {});
            }
            Mode::Manage => {
                restoration.put(Space::Steering, &keys::restored(&zone), &RestoredZone {})
            }
        }
    }
}

fn yielded(zone: &ZoneName) -> Message {
    message!(
        "dns-zone-yielded",
        "this group was restored from a backup and somebody else keeps changing {zone}, so Portolan only watches the zone; \
         decide with `portolan dns zone set {zone} --mode manage` or `--mode watch`"
    )
}

impl SteeringStore {
    /// If the zone was restored from a backup, the store revision of its `RestoredZone` mark. `None` for other zones,
    /// and once an operator has set the zone's mode.
    pub(crate) fn restored_at(&self, zone: &ZoneName) -> Option<Revision> {
        Some(self.member.modified(Space::Steering, &keys::restored(zone)))
            .filter(|it| *it != Revision::ZERO)
    }

    /// If the zone was restored from a backup, switches it to watch mode, so that Portolan does not fight the group
    /// that the backup came from, or any other writer.
    pub async fn yield_if_restored(&self, zone: &ZoneName) -> Result<(), SteeringError> {
        if let Some(revision) = self.restored_at(zone).filter(|_| !self.is_watched(zone)) {
            let txn = Txn::new().guard(Space::Steering, keys::restored(zone), revision);
            let txn = txn.put(Space::Steering, keys::watched(zone), encode(&WatchedZone {}));
            self.events().commit(txn, &[(EventKind::WhatIf, yielded(zone))]).await?;
        }
        Ok(())
    }

    /// Returns a problem report for each restored zone that Portolan has stopped managing because another writer keeps
    /// changing it.
    pub async fn yielded_zones(&self) -> Result<Vec<Trouble>, SteeringError> {
        let (watched, _) = self.names(keys::WATCHED, Stale).await?;
        let zones = watched.iter().filter_map(|it| ZoneName::parse(it).ok());
        let trouble = |zone: ZoneName| {
            Trouble::new(TroubleKind::ChangeFailed, format!("{zone} (yielded)"), yielded(&zone))
        };
        Ok(zones.filter(|zone| self.restored_at(zone).is_some()).map(trouble).collect())
    }
}

#[cfg(test)]
mod tests {
    use portolan_consensus::documents::decode;

    use super::*;

    #[test]
    fn the_document_of_feature_level_4_is_found_and_read() {
        let key = keys::restored(&ZoneName::parse("example.com").unwrap());
        assert_eq!(key, "restored/example.com");
        decode::<RestoredZone>(&key, br#"{"version": 1, "document": {}}"#).unwrap();
    }
}
