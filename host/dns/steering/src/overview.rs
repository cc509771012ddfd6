//! The combined state of DNS steering, for the overall status. Building it waits for no other member.

use std::collections::BTreeSet;

use portolan_consensus::Consistency::Stale;
use portolan_dns::ZoneName;
use portolan_steering_store::{SteeringError, SteeringEvent, SteeringSnapshot, keys};
use portolan_types::{Trouble, TroubleKind, now_ms};

use crate::catalogue::SiteView;
use crate::reconciler::{ZoneStatus, by_zone, zone_troubles};
use crate::steering::Steering;
use crate::verify::verification_troubles;

/// The state of sites and zones, as one member knows it.
#[derive(Debug, Clone, Default)]
pub struct Overview {
    /// All sites, by code.
    pub sites: Vec<SiteView>,
    /// All zones with desired records.
    pub zones: Vec<ZoneStatus>,
    /// The zones that have a provider.
    pub served: BTreeSet<ZoneName>,
    /// What is wrong with sites, services and zones.
    pub troubles: Vec<Trouble>,
    /// The last events, oldest first.
    pub events: Vec<SteeringEvent>,
}

/// The kinds of problem that DNS steering reports.
pub const TROUBLES: [TroubleKind; 10] = [
    TroubleKind::SiteDown,
    TroubleKind::ServiceDown,
    TroubleKind::ServiceUnserved,
    TroubleKind::PolicyFailed,
    TroubleKind::AddressUnconfirmed,
    TroubleKind::ZoneFailing,
    TroubleKind::RecordRefused,
    TroubleKind::ChangeFailed,
    TroubleKind::WrongAnswer,
    TroubleKind::NotVerified,
];

impl Steering {
    /// The problems of sites, services and zones, as this member knows them while it leads.
    pub async fn troubles(&self) -> Result<Vec<Trouble>, SteeringError> {
        self.troubles_with(&self.reconciler.statuses.live(), &self.store.snapshot()).await
    }

    /// Lists the current problems of sites, services and DNS zones. `zones` gives the status of each zone at each of
    /// its providers.
    pub(crate) async fn troubles_with(
        &self,
        zones: &[ZoneStatus],
        snapshot: &SteeringSnapshot,
    ) -> Result<Vec<Trouble>, SteeringError> {
        let mut open = self.health.troubles.of(snapshot, now_ms());
        open.extend(crate::policies::troubles(snapshot));
        let copies = self.store.copies(Stale).await?;
        let managed =
            zones.iter().filter(|it| self.reconciler.statuses.is_managed(&it.zone, &copies));
        open.extend(managed.flat_map(|it| zone_troubles(it, &copies)));
        open.extend(self.store.yielded_zones().await?);
        open.extend(verification_troubles(&self.store, &copies).await?);
        Ok(open)
    }

    /// The state of sites and zones, as this member knows it.
    pub async fn overview(&self) -> Result<Overview, SteeringError> {
        // Take the sites' states and the troubles from one snapshot, so that they cannot contradict each other.
        let (sites, snapshot) = (self.store.load_sites(Stale).await?, self.store.snapshot());
        let sites = self.catalogue.sites.views(sites, &snapshot);
        let copies = self.store.copies(Stale).await?;
        let zones = self.reconciler.statuses.each(&copies, None).await?;

        let served = self.store.names(keys::SERVES, Stale).await?;
        let served = served.0.iter().filter_map(|it| ZoneName::parse(it).ok());
        Ok(Overview {
            served: served.collect(),
            sites,
            troubles: self.troubles_with(&zones, &snapshot).await?,
            zones: by_zone(&zones),
            events: self.store.events().load(Stale).await?,
        })
    }
}
