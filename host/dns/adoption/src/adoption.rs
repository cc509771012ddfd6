//! The state of adoption on a member, and how it finds and reads the providers of a zone.

use std::sync::Arc;

use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::documents::Stored;
use portolan_dns::{BindingName, Observation, ZoneName};
use portolan_steering::connections::{Connections, CopyBinding};
use portolan_steering::{Steering, ZoneDraft};
use portolan_steering_store::{Binding, Scope, SteeringError, SteeringStore, ZoneCopy, keys};
use portolan_types::message;
use tokio::sync::Mutex;

use crate::AdoptionError;
use crate::managed::ManagedSets;
use crate::readings::{Reading, ReadingKey, Readings};

/// Up to this many names are read one by one, and more with their whole zone.
const FEW_NAMES: usize = 4;

/// Lists what providers have, and takes it over. It works on any member, and only reads at providers.
#[derive(Clone)]
pub struct Adoption {
    pub(crate) steering: Arc<Steering>,
    pub(crate) accounts: Readings<Vec<ZoneName>>,
    zones: Readings<ReadZone>,
}

/// What the client of a request has the right to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientRight {
    /// The zone that the request names.
    OneZone,
    /// All of DNS, with accounts and sites.
    AllZones,
}

/// A zone as it was read at a provider.
pub(crate) struct ReadZone {
    pub(crate) observed: Observation,
    pub(crate) managed: Mutex<ManagedSets>,
}

/// The providers at which a request looks.
pub(crate) struct Holders {
    /// At least one. The one that the request names comes first.
    pub(crate) all: Vec<(ZoneCopy, CopyBinding)>,
    /// Whether they serve the zone already. If not, there is only one.
    pub(crate) is_served: bool,
}

impl Adoption {
    /// The same readings, on top of steering through another handle.
    #[must_use]
    pub fn over(&self, steering: &Arc<Steering>) -> Self {
        Self { steering: Arc::clone(steering), ..self.clone() }
    }

    /// Adoption on top of a member's steering.
    pub fn new(steering: &Arc<Steering>) -> Self {
        Self {
            steering: Arc::clone(steering),
            accounts: Readings::default(),
            zones: Readings::default(),
        }
    }

    pub(crate) fn store(&self) -> &SteeringStore {
        &self.steering.store
    }

    pub(crate) fn connections(&self) -> &Connections {
        &self.steering.connections
    }

    /// The providers that serve a zone. If none does, the one that is named, or else the one whose account has it.
    pub(crate) async fn holders(
        &self,
        zone: &ZoneName,
        provider: Option<&str>,
        right: ClientRight,
    ) -> Result<Holders, AdoptionError> {
        let named = keys::provider_filter(provider)?;
        let mut all = self.serving(zone).await?;
        if all.is_empty() {
            if right == ClientRight::OneZone {
                let reason = message!(
                    "adopt-no-provider-serves-zone-yet",
                    "no provider serves the zone {zone} yet"
                );
                return Err(AdoptionError::BeyondZone(reason));
            }
            let (name, stored) = match named {
                Some(name) => self.binding(name).await?,
                None => self.account_with(zone).await?,
            };
            let held = CopyBinding { name, stored: Arc::new(stored), is_mirrored: false };
            let all = vec![(ZoneCopy::first(zone), held)];
            return Ok(Holders { all, is_served: false });
        }
        if let Some(named) = named {
            all.sort_by_key(|(_, held)| held.name != named);
            let first = &all[0].1.name;
            if *first != named {
                let reason = message!(
                    "adopt-is-served-by-and-not",
                    "{zone} is served by {first}, and not by {named}"
                );
                return Err(SteeringError::invalid("provider", reason).into());
            }
        }
        Ok(Holders { all, is_served: true })
    }

    /// The providers that serve a zone, if any.
    pub(crate) async fn serving(
        &self,
        zone: &ZoneName,
    ) -> Result<Vec<(ZoneCopy, CopyBinding)>, SteeringError> {
        let mut all = Vec::new();
        for active in self.store().copies_of(zone, Linearizable).await? {
            if active.binding.is_some() {
                let held = self.connections().binding_at(&active.copy, Stale).await?;
                all.push((active.copy, held));
            }
        }
        Ok(all)
    }

    pub(crate) async fn binding(
        &self,
        name: BindingName,
    ) -> Result<(BindingName, Stored<Binding>), SteeringError> {
        match self.store().load_binding(&name, Linearizable).await? {
            Some(stored) => Ok((name, stored)),
            None => Err(SteeringError::NotFound(message!(
                "adopt-no-provider-called-get-api",
                "no provider is called {name}; `portolan dns provider list` shows them"
            ))),
        }
    }

    /// A whole zone at a provider.
    pub(crate) async fn reading(
        &self,
        zone: &ZoneName,
        held: &CopyBinding,
        must_be_new: bool,
    ) -> Result<Arc<Reading<ReadZone>>, SteeringError> {
        let key = ReadingKey::new(&held.name, &held.stored.document, Some(zone));
        let (provider, zone) =
            (self.connections().connect(&held.name, &held.stored)?, zone.clone());
        let read = async move {
            let _room = provider.queue.enter_for_plan().await;
            let observed = provider.observe(&zone, &Scope::Zone).await;
            let observed = observed.map_err(|error| provider.failed("read", error))?;
            let (count, managed) = (observed.sets.len(), Mutex::default());
            Ok((ReadZone { observed, managed }, count))
        };
        self.zones.get(key, must_be_new, read).await
    }

    /// A part of a zone at each provider, as the store and the provider have it now.
    pub(crate) async fn drafts(
        &self,
        holders: Vec<(ZoneCopy, CopyBinding)>,
        scope: &Scope,
    ) -> Result<Vec<ZoneDraft>, SteeringError> {
        let mut drafts = Vec::new();
        for (copy, held) in holders {
            // The store comes first. The other way round, a set that a round deletes in between would seem unmanaged.
            let mut draft = self.steering.planner.draft(copy, held, scope).await?;
            let (zone, held) = (&draft.copy.zone, &draft.held);
            draft.observed = match scope {
                Scope::Names(names) if names.len() <= FEW_NAMES => {
                    let provider = self.connections().connect(&held.name, &held.stored)?;
                    let observed = provider.observe(zone, scope).await;
                    observed.map_err(|error| provider.failed("read", error))?
                }
                _ => {
                    let reading = self.reading(zone, held, true).await?;
                    let whole = &reading.content.observed;
                    let sets = scope.entries(&whole.sets);
                    Observation {
                        sets: sets.map(|(key, set)| (key.clone(), set.clone())).collect(),
                        foreign: if *scope == Scope::Zone { whole.foreign } else { 0 },
                        strays: Vec::new(),
                    }
                }
            };
            drafts.push(draft);
        }
        Ok(drafts)
    }
}
