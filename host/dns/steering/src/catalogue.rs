//! The desired state, as operators configure and see it. Each change is validated here, and then stored.

mod attributes;
mod bindings;
mod conflicts;
mod input;
mod lines;
mod new_service;
mod ownership;
mod records;
mod revert;
mod services;
mod sites;

use std::sync::Arc;
use std::time::Duration;

use portolan_plugins::Adopter;
use portolan_steering_store::SteeringStore;

pub use self::bindings::{AccountZones, BindingSpec, BindingView, Bindings};
pub use self::bindings::{GRANT_FIELDS, changed_grant};
pub use self::records::{
    EditCounts, EditOptions, EditSpec, Edited, EditsSpec, KeySpec, RecordSetPage, RecordSetView,
    RecordSpec, Records, RecordsSpec, RecordsView, RefusalView, SetAddress, SetFilter, SetPatch,
    SetSource, SetSpec, ValueSpec,
};
pub use self::services::{
    OwnerView, ReleasedLines, ServiceServer, ServiceServers, ServiceSpec, ServiceView, Services,
};
pub use self::services::{ServicePage, ServiceQuery};
pub use self::sites::{SiteOrder, SiteSpec, SiteView, Sites};
use crate::HealthMonitor;
use crate::connections::Connections;
use crate::policies::Policies;

/// How long a request waits for providers to validate a change. After that the change is accepted, and the reconciler
/// reports any problem.
const ASKS_WITHIN: Duration = Duration::from_secs(3);

/// The API for reading and changing the DNS configuration: providers, records, sites and services. It works on any
/// member, and changes nothing but the store.
pub struct Catalogue {
    /// Providers with their settings, credentials and zones.
    pub bindings: Bindings,
    /// The record sets that operators define themselves.
    pub records: Records,
    /// The sites: places with public addresses that serve DNS lines.
    pub sites: Sites,
    /// The services: names whose records follow the health of sites or a database cluster.
    pub services: Services,
}

impl Catalogue {
    pub(crate) fn new(
        store: &SteeringStore,
        connections: &Arc<Connections>,
        policies: &Policies,
        adopter: &Adopter,
        health: &Arc<HealthMonitor>,
    ) -> Self {
        Self {
            bindings: Bindings {
                adopter: adopter.clone(),
                store: store.clone(),
                connections: Arc::clone(connections),
            },
            records: Records { store: store.clone(), connections: Arc::clone(connections) },
            sites: Sites {
                health: Arc::clone(health),
                store: store.clone(),
                connections: Arc::clone(connections),
            },
            services: Services {
                policies: policies.clone(),
                health: Arc::clone(health),
                adopter: adopter.clone(),
                store: store.clone(),
                connections: Arc::clone(connections),
            },
        }
    }
}
