//! The planner: reads a zone, and compares it with the desired record sets. It changes nothing.

mod basis;
mod clusters;
mod comparison;
mod draft;
mod learnt;
mod ownership;
mod wildcards;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use portolan_consensus::Consistency::{self, Stale};
use portolan_dns::{
    Attributes, Caps, Desired, DnsProvider as _, DomainName, LineCode, Observation, Ownership,
    Plan, RecordKey, Refusal, ServiceName, ZoneName,
};
use portolan_lines::{Composed, Served, compose, mirror_limits};
use portolan_quota::Priority;
use portolan_steering_store::{
    AttributesAt, BindingIdentity, ClientTtls, DesiredSets, NameDocuments, NameWrite, Scope,
    ServicesAt, SteeringError, SteeringSnapshot, SteeringStore, ZoneCopy, ZoneRecords,
    ZoneServices, keys, revision_of,
};
use portolan_types::{Revision, message};
use tokio::task::JoinError;

use self::basis::Basis;
pub use self::clusters::{Clusters, NoClusters, NodesUnknown, PlacedNode, RESOURCE_STATES};
use self::comparison::{Compared, Comparer};
pub use self::draft::ZoneDraft;
use self::learnt::Learnt;
pub(crate) use self::ownership::OwnershipIndex;
pub(crate) use self::wildcards::is_below_wildcard;
use crate::connections::{BindingWatch, Connections, CopyBinding, ProviderCalls, Ticket};
use crate::survivor::{MovePermit, SurvivorSupervisor};

/// The most stray record sets (whose names are outside their zone) that a plan warns about.
const STRAYS_NAMED: usize = 10;

/// The planned record changes for a zone, or for some of its names, and everything that they are based on.
pub(crate) struct Survey {
    pub(crate) copy: ZoneCopy,
    /// Whether other providers serve the zone too.
    pub(crate) is_mirrored: bool,
    pub(crate) origin: BindingIdentity,
    pub(crate) provider: ProviderCalls,
    pub(crate) caps: Caps,
    pub(crate) index: OwnershipIndex,
    /// The zone as it was read from the provider.
    pub(crate) observed: Observation,
    pub(crate) plan: Plan,
    /// The attributes that operators have set for the record sets that are planned to change.
    pub(crate) requested_attributes: BTreeMap<RecordKey, Attributes>,
    /// Pending store writes that save the provider-specific record attributes just read from the provider.
    /// Reconciliation commits them.
    pub(crate) attributes: Vec<NameWrite<AttributesAt>>,
    pub(crate) client_ttls: Vec<NameWrite<ClientTtls>>,
    /// The services, each with the name of its records.
    pub(crate) services: Vec<(DomainName, ServiceName)>,
    /// The desired record sets at the names that have services.
    pub(crate) desired: Vec<Desired>,
    /// The record sets that stay as they are, because their desired state is not known.
    pub(crate) kept: Vec<RecordKey>,
    /// Maps the DNS provider's line codes to Portolan's codes for nested ISP lines, such as `CT-gd`. The keys of the
    /// planned record changes use the provider's codes.
    pub(crate) nested_lines: BTreeMap<LineCode, LineCode>,
    /// Whether any record set is desired.
    pub(crate) has_records: bool,
    /// Whether verification at the name servers is enabled for the provider.
    pub(crate) is_verified: bool,
    pub(crate) basis: Basis,
    /// The leader's time-limited permission to move ISP lines to other sites. A site that is cut off from the Raft
    /// group may take over lines by itself. Only such lines need the permission.
    pub(crate) permit: MovePermit,
}

/// Lists the DNS services in these documents. Each comes with the domain name at which it publishes its records.
fn service_names(documents: &NameDocuments<ServicesAt>) -> Vec<(DomainName, ServiceName)> {
    let mut names = Vec::new();
    for (at, document) in documents.iter() {
        for name in &document.services {
            names.push((at.clone(), name.clone()));
        }
    }
    names
}

/// The error for a task that panicked while reading and planning a zone.
pub(crate) fn ended_abnormally(error: &JoinError) -> SteeringError {
    SteeringError::Unavailable(message!(
        "dns-reading-zone-ended-abnormally",
        "reading the zone ended abnormally: {error}"
    ))
}

/// The desired record sets of a part of a zone, as far as they can be computed without a request to the vendor.
pub(crate) struct Composition {
    /// Each service, together with the domain name of its records.
    pub(crate) names: Vec<(DomainName, ServiceName)>,
    pub(crate) composed: Composed,
    /// In a zone with several providers: the record sets of services that need a line or weights which this provider
    /// does not support.
    pub(crate) unheld: Vec<Desired>,
    services: Vec<Served>,
    provider: ProviderCalls,
    pub(crate) caps: Caps,
    snapshot: Arc<SteeringSnapshot>,
    basis: Basis,
}

/// Plans the changes of zones, for the reconciler, for verification and for operators.
pub struct Planner {
    pub(crate) store: SteeringStore,
    pub(crate) connections: Arc<Connections>,
    /// Looks up the addresses of database cluster nodes, for services whose DNS records point to them.
    pub clusters: Arc<dyn Clusters>,
    /// The failover that runs without a Raft quorum. It reports the ISP lines that a site has taken over while cut off
    /// from the group. The leader must not move those lines.
    pub(crate) survivor: Arc<SurvivorSupervisor>,
}

impl Planner {
    /// Reads a zone at one provider, or some of its names, and plans the changes. It changes nothing.
    pub(crate) async fn survey(
        &self,
        copy: &ZoneCopy,
        scope: Scope,
        consistency: Consistency,
    ) -> Result<Survey, SteeringError> {
        self.survey_with(Ticket::of(Priority::Plan), copy, scope, consistency).await
    }

    /// Reads a zone at one provider and plans the changes, with the priority of `ticket` for the provider calls.
    pub(crate) async fn survey_with(
        &self,
        ticket: Arc<Ticket>,
        copy: &ZoneCopy,
        scope: Scope,
        consistency: Consistency,
    ) -> Result<Survey, SteeringError> {
        loop {
            let held = self.connections.binding_at(copy, consistency).await?;
            let watch = BindingWatch::new(&self.store.member, &held.name, held.stored.modified);
            // If the provider's configuration changes while the zone is read, the result is useless. Start again,
            // unless the provider was deleted.
            let survey = Box::pin(self.survey_at(Arc::clone(&ticket), copy, &scope, &held));
            if let Some(survey) = watch.unless_changed(survey).await {
                return survey;
            }
        }
    }

    async fn survey_at(
        &self,
        ticket: Arc<Ticket>,
        copy: &ZoneCopy,
        scope: &Scope,
        held: &CopyBinding,
    ) -> Result<Survey, SteeringError> {
        let (zone, binding) = (&copy.zone, &held.stored);
        if *scope == Scope::Zone {
            self.check_desired(zone).await?;
        }
        let Composition { names, services, composed, unheld, provider, caps, snapshot, basis } =
            self.compose(zone, scope, held).await?;
        let (provider, origin) = (provider.with_ticket(ticket), held.identity());
        let mut index = OwnershipIndex::load(&self.store, copy, scope, &origin).await?;
        let is_watched = self.store.is_watched(zone);
        if is_watched {
            index.inherit_all();
        }

        let failed = |error| provider.failed("read", error);
        let permit = self.survivor.permit_to_move(zone).await;
        let read = || provider.observe(zone, scope);
        let mut observed = read().await.map_err(failed)?;
        // If the provider lists none of the record sets that Portolan owns, read the zone again: a vendor or plugin may
        // report a failed read as an empty list. Trusting that list would recreate every set, and lose track of the
        // sets that are to be deleted.
        if has_lost_all(&index.owned, &observed) {
            drop(observed);
            observed = read().await.map_err(failed)?;
        }
        let learnt = Learnt::load(&self.store, copy, scope).await?;
        let comparer = Comparer {
            learnt: &learnt,
            zone,
            held,
            provider: &provider,
            caps: &caps,
            services: &services,
            snapshot: &snapshot,
            pinned: &permit.pinned,
        };
        let declared = index.still_declared(&composed.desired, &names);
        let Compared { mut plan, attributes, mut desired, kept, nested_lines } =
            comparer.compare(composed, &mut observed, &index.owned).await?;
        // Normally keep the record sets that Portolan wrote through the zone's previous provider, because clients may
        // still depend on them. The exception is a managed zone with several providers. A provider may be removed from
        // such a zone and added back. Sets that were deleted in the meantime must then be deleted there too.
        if is_watched || !held.is_mirrored {
            index.spare_inherited(&mut plan, &declared);
        }
        let unheld = unheld.iter().map(|set| mirror_limits::warning(set, &caps.features));
        plan.warnings.extend(unheld);
        let strays = observed.strays.iter().take(STRAYS_NAMED);
        plan.warnings.extend(strays.map(|key| Refusal {
            key: key.clone(),
            reason: message!("dns-provider-lists-zone-name-outside", "the provider lists it in the zone {zone}, but its name is outside of that zone: it has no \
                 effect, and is left alone"),
        }));
        let has_records = !desired.is_empty();
        let changed = HashSet::<&RecordKey>::from_iter(plan.changes().map(|it| &it.key));
        let requested =
            desired.iter().filter(|it| !it.attributes.is_empty() && changed.contains(&it.key));
        let requested_attributes =
            requested.map(|it| (it.key.clone(), it.attributes.clone())).collect();
        desired.retain(|desired| basis.services.contains_key(&desired.key.name));
        desired.shrink_to_fit();
        Ok(Survey {
            attributes,
            requested_attributes,
            client_ttls: learnt.client_ttls(&services, &observed, &plan, held.is_mirrored),
            copy: copy.clone(),
            is_mirrored: held.is_mirrored,
            services: names,
            desired,
            kept: kept.into_keys().collect(),
            nested_lines,
            has_records,
            is_verified: binding.document.verify.enabled,
            origin,
            provider,
            caps,
            index,
            observed,
            plan,
            basis,
            permit,
        })
    }

    /// Loads the desired records and services for the domain names in `scope`. `held` is the zone's provider
    /// configuration. The loaded data is at least as recent as `held`.
    pub(crate) async fn compose(
        &self,
        zone: &ZoneName,
        scope: &Scope,
        held: &CopyBinding,
    ) -> Result<Composition, SteeringError> {
        let (store, name, binding) = (&self.store, &held.name, &held.stored);
        let records = store.at_names::<DesiredSets>(zone, scope, Stale).await?;
        let services = store.at_names::<ServicesAt>(zone, scope, Stale).await?;
        let mut basis = Basis {
            zone: zone.clone(),
            binding: (keys::binding(name), binding.modified),
            desired: records.revisions(),
            services: services.revisions(),
            others: HashMap::new(),
        };
        let names = service_names(&services);
        let cnames = wildcards::cnames(store, zone, scope, &records, &services).await?;
        let services = self.served_at(&names, &mut basis.others).await?;
        let provider = self.connections.connect(name, binding)?;
        let caps = provider.describe().await;
        let caps = caps.map_err(|error| provider.failed("describe", error))?;
        let own = records.into_documents().flat_map(|it| it.records).chain(cnames).collect();
        let mut snapshot = self.store.snapshot();
        // Reload the sites if a service is newer than the snapshot. The service may have been stored together with new
        // sites, whose addresses its records need.
        let mut read = basis.others.values().flatten();
        if read.any(|(_, revision)| *revision > snapshot.revision) {
            let prefixes = [keys::SITES, keys::DETECTED_ADDRESSES];
            snapshot = Arc::new(SteeringSnapshot::load(&store.member, &prefixes).await?);
        }
        let (addresses, weights) = (snapshot.addresses(), snapshot.weights());
        let compose_for = |own, caps: &Caps| compose(own, &services, &addresses, &weights, caps);
        let composed = compose_for(own, &caps);
        let full = mirror_limits::with_lines_and_weights(&caps).filter(|_| held.is_mirrored);
        let unheld = full.map_or_else(Vec::new, |full| {
            mirror_limits::unheld(compose_for(Vec::new(), &full), &composed, &caps.features)
        });
        Ok(Composition { names, composed, unheld, services, provider, caps, snapshot, basis })
    }

    /// Fails if no desired records or services were ever set for the zone, because then nothing says what to do with
    /// its owned record sets. An empty list of records counts as set.
    pub(crate) async fn check_desired(&self, zone: &ZoneName) -> Result<(), SteeringError> {
        let (records, services) = (keys::zone(zone), keys::zone_services(zone));
        let records = self.store.load::<ZoneRecords>(&records, Stale).await?;
        let services = self.store.load::<ZoneServices>(&services, Stale).await?;
        if records.is_none() && services.is_none() {
            return Err(SteeringError::NotFound(message!(
                "dns-no-records-ever-set-zone",
                "no records were ever set for the zone {zone}"
            )));
        }
        Ok(())
    }

    /// Loads the DNS services at these domain names, with the inputs for their records. The inputs are the sites that
    /// serve each ISP line, and the database nodes that the records point to. The revisions of the loaded documents are
    /// added to `read`.
    async fn served_at(
        &self,
        names: &[(DomainName, ServiceName)],
        read: &mut HashMap<DomainName, Vec<(String, Revision)>>,
    ) -> Result<Vec<Served>, SteeringError> {
        let snapshot = self.store.snapshot();
        let mut services = Vec::with_capacity(names.len());
        for (at, name) in names {
            let (service_key, owners_key) = (keys::service(name), keys::owners(name));
            let known = snapshot.services.get(name.as_str());
            let service = self.store.load_or_copy(&service_key, known, Stale).await?;
            let known = snapshot.owners.get(name.as_str());
            let owners = self.store.load_or_copy(&owners_key, known, Stale).await?;
            read.entry(at.clone())
                .or_default()
                .extend([(service_key, revision_of(&service)), (owners_key, revision_of(&owners))]);
            let Some(service) = service.map(|stored| stored.document) else {
                continue;
            };
            let nodes =
                self.clusters.answers(&service.target).await.map(|it| it.map_err(|it| it.0));
            services.push(Served {
                service,
                owners: owners.map(|stored| stored.document).unwrap_or_default(),
                nodes,
            });
        }
        Ok(services)
    }
}

/// Whether all record sets that Portolan owns are missing from the provider's listing of the zone, although Portolan
/// has written at least one.
fn has_lost_all(owned: &Ownership, observed: &Observation) -> bool {
    owned.values().any(|set| set.last.is_some())
        && !owned.keys().any(|key| observed.sets.contains_key(key))
}
