//! The reconciler: keeps each zone in its desired state.
//!
//! On the leader, the `scheduler` repeatedly runs a `round` (one pass of reading, comparing and changing) for each zone
//! at each of its providers. No provider waits for another.
//!
//! `zone_memory` remembers which changes were tried, and `unmanaged` notices changes of unmanaged records. Any member
//! can show the `plans` and the `statuses` of zones.

mod contested;
mod gauges;
mod in_progress;
mod plans;
mod round;
mod scheduler;
mod statuses;
mod unmanaged;
mod what_if;
mod zone_memory;

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::StreamExt as _;
use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::documents::encode;
use portolan_consensus::{Space, Txn};
use portolan_dns::{BindingName, ServiceName, ZoneName};
use portolan_steering_store::{
    ActiveCopy, ApplyRequest, Scope, ServicesAt, SteeringError, SteeringOptions, SteeringStore,
    keys, zone_name,
};
pub use portolan_steering_store::{
    ProviderStatus, RecordTrouble, RecordTroubleKind, ZoneState, ZoneStatus,
};
use portolan_types::mode::Mode;
use portolan_types::now_ms;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::in_progress::RoundsInProgress;
pub use self::plans::{ActionView, ChangeError, PlanView};
pub(crate) use self::scheduler::Scheduler;
pub(crate) use self::statuses::{ZoneStatuses, by_zone, zone_troubles};
use crate::connections::Connections;
use crate::meter::Meter;
use crate::planner::Planner;
use crate::verify::Inboxes;

/// A summary of a zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ZoneView {
    /// The zone's name.
    pub zone: ZoneName,
    /// The provider that serves the zone. If there are several, the one that has served it longest.
    pub provider: Option<BindingName>,
    /// The zone's state. With several providers, the worst of their states.
    pub state: ZoneState,
    /// Whether Portolan only watches the zone, so that its changes stay pending.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub watched: bool,
    /// The number of desired record sets that operators have set.
    pub records: usize,
    /// The services that have records in the zone.
    pub services: Vec<ServiceName>,
    /// The zone's state at each provider, if it has several.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub providers: Vec<ProviderStatus>,
}

/// Brings the zones at the providers to the desired state while this member leads, and reports on them.
#[derive(Clone)]
pub struct Reconciler {
    pub(crate) store: SteeringStore,
    pub(crate) connections: Arc<Connections>,
    pub(crate) planner: Arc<Planner>,
    /// Passes the records that the reconciler has read from providers to the task that verifies the name servers'
    /// answers.
    pub(crate) inboxes: Arc<Inboxes>,
    pub(crate) statuses: ZoneStatuses,
    pub(crate) in_progress: Arc<RoundsInProgress>,
    pub(crate) options: SteeringOptions,
    pub(crate) meter: Arc<Meter>,
}

impl Reconciler {
    /// The state of each zone with desired records.
    pub async fn status(&self) -> Result<Vec<ZoneStatus>, SteeringError> {
        self.status_at(None).await
    }

    /// The state of each zone with desired records. If `provider` is given, only at that provider.
    pub async fn status_at(
        &self,
        provider: Option<&str>,
    ) -> Result<Vec<ZoneStatus>, SteeringError> {
        let copies = self.store.copies(Linearizable).await?;
        let provider = copies.provider(provider, None)?;
        let each = self.statuses.each(&copies, provider.as_ref()).await?;
        Ok(by_zone(&each))
    }

    /// The state of one zone, as this member knows it. None if it was never compared.
    pub async fn status_of(&self, zone: &ZoneName) -> Result<Option<ZoneStatus>, SteeringError> {
        let mut each = Vec::new();
        for active in self.store.copies_of(zone, Stale).await? {
            each.push(self.statuses.of(&active).await?);
        }
        each.retain(|it| it.last_reconcile_ms.is_some());
        Ok(ZoneStatus::of_copies(&each))
    }

    /// The state of a zone at one provider, as this member knows it.
    pub async fn status_of_copy(&self, active: &ActiveCopy) -> Result<ZoneStatus, SteeringError> {
        self.statuses.of(active).await
    }

    /// The zones with desired records.
    pub async fn zones(&self) -> Result<Vec<ZoneView>, SteeringError> {
        let (store, mut views) = (&self.store, Vec::new());
        for status in self.status().await? {
            let zone = status.zone;
            let services = store.at_names::<ServicesAt>(&zone, &Scope::Zone, Stale);
            let services = services.await?.into_documents();
            let services: BTreeSet<ServiceName> = services.flat_map(|it| it.services).collect();
            let provider = store.serving(&zone, Stale).await?;
            views.push(ZoneView {
                provider: provider.map(|(name, _)| name),
                state: status.state,
                watched: status.watched,
                providers: status.providers,
                records: store.count_sets(&zone).await?,
                services: services.into_iter().collect(),
                zone,
            });
        }
        Ok(views)
    }

    /// Switches a zone between being managed and being only watched. Its records do not change until the next reconcile
    /// round.
    pub async fn set_mode(&self, zone: &str, mode: Mode) -> Result<(), SteeringError> {
        let zone = zone_name(zone)?;
        // Refuse an unknown zone, so that a mistyped name does not make the operator believe the real zone is only
        // watched.
        if self.store.serving(&zone, Linearizable).await?.is_none()
            && !self.store.is_watched(&zone)
            && self.planner.check_desired(&zone).await.is_err()
        {
            return Err(SteeringError::not_served(&zone));
        }
        self.store.set_mode(&zone, mode).await
    }

    /// Makes the leader reconcile one zone or all zones at once, even if it is waiting to retry. `provider` limits this
    /// to one provider. Returns the plans.
    pub async fn apply(
        self: &Arc<Self>,
        zone: Option<&str>,
        provider: Option<&str>,
    ) -> Result<Vec<PlanView>, SteeringError> {
        let key = match &zone.map(zone_name).transpose()? {
            Some(name) => {
                self.store.check_managed(name)?;
                keys::apply(name)
            }
            None => keys::APPLY.to_owned(),
        };
        let mut plans: Vec<PlanView> = self.plans_for(zone, provider, true).await?.collect().await;
        plans.retain(|plan| !self.store.is_watched(&plan.zone));
        let asked = ApplyRequest { at_ms: now_ms(), provider: keys::provider_filter(provider)? };
        let txn = Txn::new().put(Space::Steering, key, encode(&asked));
        self.store.commit(txn).await?;
        Ok(plans)
    }
}
