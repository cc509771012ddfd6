//! The status of each copy of a zone: live on the leader, and stored for the other members.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_consensus::Consistency::Stale;
use portolan_consensus::documents::DocumentError;
use portolan_dns::{BindingName, ZoneName};
use portolan_steering_store::{
    ActiveCopy, CopyIndex, RecordTrouble, RecordTroubleKind, SteeringError, SteeringStore,
    ZoneCopy, ZoneState, ZoneStatus, keys, put_if, revision_of,
};
use portolan_types::{Trouble, TroubleKind, message, now_ms};

/// The statuses of all zones, at each of their providers.
#[derive(Clone)]
pub(crate) struct ZoneStatuses {
    store: SteeringStore,
    /// The status of each zone at each of its providers, while this member leads.
    live: Arc<Mutex<BTreeMap<ZoneCopy, ZoneStatus>>>,
}

impl ZoneStatuses {
    pub(crate) fn new(store: &SteeringStore) -> Self {
        Self { store: store.clone(), live: Arc::default() }
    }

    /// Returns one status for each pair of zone and DNS provider, ordered by zone. Only zones with desired records are
    /// included. If `provider` is set, other providers are left out.
    pub(crate) async fn each(
        &self,
        copies: &CopyIndex,
        provider: Option<&BindingName>,
    ) -> Result<Vec<ZoneStatus>, SteeringError> {
        let mut zones = self.store.desired_zones(Stale).await?;
        zones.retain(|zone| self.is_managed(zone, copies));
        let mut statuses = Vec::new();
        for active in copies.select(&zones, provider) {
            statuses.push(self.of(&active).await?);
        }
        Ok(statuses)
    }

    /// Whether a zone has a provider, or a service that needs one. A zone with neither was deliberately taken out of
    /// management, so its status is not reported.
    pub(crate) fn is_managed(&self, zone: &ZoneName, copies: &CopyIndex) -> bool {
        copies.of(zone).iter().any(|it| it.binding.is_some())
            || self.store.snapshot().services.values().any(|it| it.document.zone == *zone)
    }

    /// The status of a zone at one provider, as far as this member knows it.
    pub(crate) async fn of(&self, active: &ActiveCopy) -> Result<ZoneStatus, SteeringError> {
        let live = self.live.lock().get(&active.copy).cloned();
        let known = match live {
            Some(live) => Some(live),
            None => {
                let key = keys::status(&active.copy);
                match self.store.load::<ZoneStatus>(&key, Stale).await {
                    Err(DocumentError::Unreadable { .. }) => None,
                    stored => stored?.map(|it| it.document),
                }
            }
        };
        let unknown = || ZoneStatus {
            provider: active.binding.clone(),
            ..ZoneStatus::new(active.copy.zone.clone())
        };
        let status = known.filter(|it| it.is_of(active)).unwrap_or_else(unknown);
        Ok(ZoneStatus { watched: self.store.is_watched(&status.zone), ..status })
    }

    /// The status of each zone at each of its providers, as this member knows it while it leads.
    pub(crate) fn live(&self) -> Vec<ZoneStatus> {
        self.live.lock().values().cloned().collect()
    }

    /// The record sets that are not in the desired state at one provider of a zone, as far as this member knows.
    pub(crate) async fn troubles_of(
        &self,
        active: &ActiveCopy,
    ) -> Result<Vec<RecordTrouble>, SteeringError> {
        Ok(self.of(active).await?.troubles)
    }

    /// Publishes a status, and stores it for the other members if anything but a time has changed.
    pub(crate) async fn publish(&self, copy: &ZoneCopy, status: &ZoneStatus) {
        let before = self.live.lock().insert(copy.clone(), status.clone());
        if before.is_some_and(|before| before.timeless() == status.timeless()) {
            return;
        }
        if let Err(error) = self.write_status(copy, status).await {
            tracing::debug!(zone = %status.zone, %error, "zone status not stored");
        }
    }

    async fn write_status(
        &self,
        copy: &ZoneCopy,
        status: &ZoneStatus,
    ) -> Result<(), SteeringError> {
        let key = keys::status(copy);
        let current = self.store.load::<ZoneStatus>(&key, Stale).await?;
        let txn = put_if(key, revision_of(&current), status);
        self.store.commit(txn).await?;
        Ok(())
    }

    /// Forgets the in-memory status of a zone at a provider that no longer serves the zone.
    pub(crate) fn forget(&self, copy: &ZoneCopy) {
        self.live.lock().remove(copy);
    }

    /// Forgets the live statuses, because this member no longer leads.
    pub(crate) fn clear(&self) {
        self.live.lock().clear();
    }
}

/// Combines the per-provider statuses from [`ZoneStatuses::each`] into one status for each zone.
pub(crate) fn by_zone(each: &[ZoneStatus]) -> Vec<ZoneStatus> {
    let zones = each.chunk_by(|one, other| one.zone == other.zone);
    zones.filter_map(ZoneStatus::of_copies).collect()
}

/// The problem reports that follow from a zone's status at one provider. They name the provider if the zone has
/// several.
pub(crate) fn zone_troubles(status: &ZoneStatus, copies: &CopyIndex) -> Vec<Trouble> {
    let Some(active) = copies.of(&status.zone).into_iter().find(|it| status.is_of(it)) else {
        return Vec::new();
    };
    let (zone, at) = (&status.zone, active.at());
    let since_ms = status.last_good_ms.unwrap_or_else(now_ms);
    let mut open = Vec::new();
    if status.state == ZoneState::Failing {
        let error = status
            .error
            .clone()
            .unwrap_or_else(|| message!("dns-could-not-read", "it could not be read"));
        let message = message!(
            "dns-zone-cannot-kept-sync",
            "the zone {zone} cannot be kept in sync{at}: {error}"
        );
        open.push(
            Trouble::new(TroubleKind::ZoneFailing, format!("{zone}{at}"), message).since(since_ms),
        );
    }
    // Only the first failing change at each name is reported: the others usually have the same cause, or wait for it.
    let mut names = BTreeSet::new();
    let failing = status.troubles.iter().filter(|it| !it.only_texts);
    let failing =
        failing.filter(|it| it.kind == RecordTroubleKind::Failing && names.insert(&it.key.name));
    for RecordTrouble { key, reason, .. } in failing {
        let message = message!(
            "dns-cannot-changed-clients-get-what",
            "{key} cannot be changed{at}, so its clients get what they got before: {reason}"
        );
        open.push(
            Trouble::new(TroubleKind::ChangeFailed, format!("{}{at}", key.name), message)
                .since(since_ms),
        );
    }
    let refused = status.troubles.iter();
    let refused = refused.filter(|it| it.kind == RecordTroubleKind::Refused || it.only_texts);
    for RecordTrouble { key, reason, only_texts, .. } in refused {
        let message = match only_texts {
            true => message!(
                "dns-texts-refused",
                "{key} is served{at}, but lacks a comment or tag: {reason}"
            ),
            false => message!("dns-is-refused", "{key} is refused{at}: {reason}"),
        };
        open.push(
            Trouble::new(TroubleKind::RecordRefused, format!("{key}{at}"), message).since(since_ms),
        );
    }
    open
}
