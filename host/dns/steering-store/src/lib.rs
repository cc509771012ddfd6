//! The documents of DNS steering, and typed access to them. [`keys`] lists all documents. The options and the error
//! type of steering are here too, because all of its parts need them. [`records`] edits and searches record sets.

#![forbid(unsafe_code)]

mod copies;
mod credentials;
mod detected;
mod documents;
mod edit;
mod error;
mod events;
mod former_answers;
mod history;
pub mod keys;
mod merged;
mod options;
mod own_line;
pub mod per_name;
pub mod records;
mod restored;
mod scope;
mod served;
mod snapshot;
mod status;
mod upgrade;
mod watched;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_consensus::documents::{Documents, PutDocument as _, Stored};
use portolan_consensus::{Consistency, Member, Space, Txn};
use portolan_dns::{BindingName, ServiceName, ZoneName};
use portolan_lines::{Owners, Service, Site};
use portolan_types::{Document, Revision};

pub use self::copies::{ActiveCopy, CopyHolder, CopyIndex, MAX_COPIES, Serves, ZoneCopy};
pub use self::credentials::{BindingSecret, seal};
pub use self::detected::DetectedAddresses;
pub use self::documents::{
    ApplyRequest, BindingIdentity, DesiredSets, OwnedSets, ProviderDelay, ServicesAt, ZoneRecords,
    ZoneServices,
};
pub use self::documents::{Binding, SEALED};
pub use self::edit::{SetChange, SetEdit, set_tag, set_texts};
pub use self::error::SteeringError;
pub use self::events::{EventKind, EventLog, SteeringEvent};
pub use self::former_answers::FormerAnswers;
pub use self::history::History;
pub use self::history::{HistoryEntry, ZoneChange, ZoneHistories};
pub use self::keys::{binding_name, zone_name};
pub use self::merged::MergedActions;
pub use self::options::SteeringOptions;
pub use self::per_name::{NameDocument, NameDocuments, NameWrite};
pub use self::restored::restore_zones;
pub use self::scope::Scope;
pub use self::served::{AttributesAt, ClientTtls};
pub use self::snapshot::{SiteDocuments, SnapshotFeed, SnapshotHealth, SteeringSnapshot};
pub use self::status::{ProviderStatus, RecordTrouble, RecordTroubleKind, ZoneState, ZoneStatus};
pub use self::upgrade::split_old_documents;
pub use self::watched::{WatchedZone, takes_place_of, why_unchangeable};
pub use portolan_consensus::documents::revision_of;

/// Steering's documents in the store of a member. Cheap to clone.
#[derive(Clone)]
pub struct SteeringStore {
    /// The member whose store this is.
    pub member: Member,
    documents: Documents,
    /// Keeps the snapshot in memory current.
    pub snapshots: SnapshotFeed,
    /// The last snapshot of this handle's draft, with the revision of the draft's transaction that it includes.
    drafted: Arc<Mutex<Option<(Revision, SteeringSnapshot)>>>,
}

impl std::ops::Deref for SteeringStore {
    type Target = Documents;

    fn deref(&self) -> &Documents {
        &self.documents
    }
}

impl SteeringStore {
    /// Creates the handle through which DNS steering reads and writes its documents in this member's store.
    pub fn new(member: Member) -> Self {
        let documents = Documents::new(member.clone(), Space::Steering);
        Self { member, documents, snapshots: SnapshotFeed::default(), drafted: Arc::default() }
    }

    /// Returns a store that reads and writes through another member handle, and shares the in-memory snapshot.
    #[must_use]
    pub fn through(&self, member: &Member) -> Self {
        Self { snapshots: self.snapshots.clone(), ..Self::new(member.clone()) }
    }

    /// This member's in-memory snapshot of the sites, the services, their health, and which sites serve each line.
    pub fn snapshot(&self) -> Arc<SteeringSnapshot> {
        self.snapshots.latest()
    }

    /// Returns a snapshot that includes every log entry this member has applied. The in-memory snapshot lags slightly
    /// behind that.
    pub async fn current_snapshot(&self) -> Result<SteeringSnapshot, SteeringError> {
        let Some(draft) = self.member.own_draft() else {
            return self.snapshot().caught_up(&self.member).await;
        };
        // An apply asks once for each of its entries, so follow the draft's changes instead of comparing all documents.
        let (last, known) = (draft.last_revision(), self.drafted.lock().take());
        let followed = known.and_then(|(revision, mut snapshot)| {
            for (key, record) in draft.changes_after(Space::Steering, revision)? {
                snapshot.apply(&key, record.as_ref());
            }
            Some(snapshot)
        });
        let snapshot = match followed {
            Some(snapshot) => snapshot,
            None => self.snapshot().caught_up(&self.member).await?,
        };
        *self.drafted.lock() = last.map(|revision| (revision, snapshot.clone()));
        Ok(snapshot)
    }

    /// The events of sites and ISP lines.
    pub fn events(&self) -> EventLog<'_> {
        EventLog(self)
    }

    /// The last changes of each zone.
    pub fn histories(&self) -> ZoneHistories<'_> {
        ZoneHistories { store: self, provider: None }
    }

    /// Loads the stored configuration of a DNS provider.
    pub async fn load_binding(
        &self,
        name: &BindingName,
        consistency: Consistency,
    ) -> Result<Option<Stored<Binding>>, SteeringError> {
        Ok(self.load(&keys::binding(name), consistency).await?)
    }

    /// Loads the stored configurations of all DNS providers, by name.
    pub async fn load_bindings(
        &self,
        consistency: Consistency,
    ) -> Result<BTreeMap<BindingName, Stored<Binding>>, SteeringError> {
        let stored = self.list(keys::BINDINGS, consistency).await?;
        let stored = stored.into_iter().map(|(name, stored)| Ok((binding_name(&name)?, stored?)));
        stored.collect()
    }

    /// All sites, by code, as stored. One document that cannot be read is an error, because DNS failover must not act
    /// on incomplete information.
    pub async fn load_sites(
        &self,
        consistency: Consistency,
    ) -> Result<Vec<Stored<Site>>, SteeringError> {
        let stored = self.list(keys::SITES, consistency).await?;
        let stored = stored.into_iter().map(|(_, stored)| Ok(stored?));
        stored.collect()
    }

    /// The stored sites that a service names, or all sites if it runs at every one, in the order of
    /// [`Self::load_sites`].
    pub async fn load_sites_of(
        &self,
        service: &Service,
        consistency: Consistency,
    ) -> Result<Vec<Site>, SteeringError> {
        let Some(own) = service.own_sites() else {
            let all = self.load_sites(consistency).await?;
            return Ok(all.into_iter().map(|it| it.document).collect());
        };
        let (mut sites, mut consistency) = (Vec::new(), consistency);
        let named = BTreeSet::from_iter(own.into_iter().map(keys::site));
        for key in named {
            sites.extend(self.load::<Site>(&key, consistency).await?.map(|it| it.document));
            // The first read has brought this member's copy of the store up to date, so the remaining reads can be
            // local.
            consistency = Consistency::Stale;
        }
        Ok(sites)
    }

    /// All services, by name, as stored.
    pub async fn load_services(
        &self,
        consistency: Consistency,
    ) -> Result<Vec<Stored<Service>>, SteeringError> {
        let stored = self.list(keys::SERVICES, consistency).await?;
        let stored = stored.into_iter().map(|(_, stored)| Ok(stored?));
        stored.collect()
    }

    /// A service, as stored.
    pub async fn load_service(
        &self,
        name: &ServiceName,
        consistency: Consistency,
    ) -> Result<Option<Stored<Service>>, SteeringError> {
        let key = keys::service(name);
        Ok(self.load(&key, consistency).await?)
    }

    /// Loads which sites serve each ISP line of a service. `None` until the lines have been assigned to sites.
    pub async fn load_owners(
        &self,
        name: &ServiceName,
        consistency: Consistency,
    ) -> Result<Option<Stored<Owners>>, SteeringError> {
        Ok(self.load(&keys::owners(name), consistency).await?)
    }

    /// The provider that has served a zone longest, and the revision of the zone's list of providers.
    pub async fn serving(
        &self,
        zone: &ZoneName,
        consistency: Consistency,
    ) -> Result<Option<(BindingName, Revision)>, SteeringError> {
        let serves = self.load::<Serves>(&keys::serves(zone), consistency).await?;
        Ok(serves.map(|stored| (stored.document.first.binding, stored.modified)))
    }

    /// Returns the provider that has served a zone longest, like [`serving`](Self::serving), but fails if the zone has
    /// none.
    pub async fn served_by(
        &self,
        zone: &ZoneName,
        consistency: Consistency,
    ) -> Result<(BindingName, Revision), SteeringError> {
        let serving = self.serving(zone, consistency).await?;
        serving.ok_or_else(|| SteeringError::not_served(zone))
    }

    /// The zones with desired records, whether set by operators or by services.
    pub async fn desired_zones(
        &self,
        consistency: Consistency,
    ) -> Result<BTreeSet<ZoneName>, SteeringError> {
        let mut zones = BTreeSet::new();
        for prefix in [keys::ZONES, keys::ZONE_SERVICES] {
            let names = self.names(prefix, consistency).await?;
            for name in names.0 {
                zones.insert(zone_name(&name)?);
            }
        }
        Ok(zones)
    }

    /// The desired record set of this type at the zone's apex.
    pub async fn desired_at_apex(
        &self,
        zone: &portolan_dns::ZoneName,
        rtype: &str,
    ) -> Result<Option<portolan_dns::Desired>, SteeringError> {
        let scope = Scope::Names([portolan_dns::DomainName::apex(zone)].into());
        let sets = self.at_names::<DesiredSets>(zone, &scope, Consistency::Stale).await?;
        Ok(sets.into_documents().flat_map(|it| it.records).find(|it| it.key.rtype.is(rtype)))
    }

    /// Loads a zone's per-name documents of the kind `P`, for the names in `scope`.
    pub async fn at_names<P: NameDocument>(
        &self,
        zone: &P::Zone,
        scope: &Scope,
        consistency: Consistency,
    ) -> Result<NameDocuments<P>, SteeringError> {
        let mut documents = BTreeMap::new();
        match scope {
            Scope::Zone => {
                let prefix = keys::names_in(P::PREFIX, zone);
                let stored = self.list::<P>(&prefix, consistency).await?;
                for (name, stored) in stored {
                    // Skip a store key that does not contain a valid domain name. Portolan never writes such a key.
                    if let Some(name) = keys::parse_name(&name) {
                        documents.insert(name, stored?);
                    }
                }
            }
            Scope::Names(names) => {
                let mut consistency = consistency;
                for name in names {
                    let key = keys::at_name(P::PREFIX, zone, name);
                    if let Some(stored) = self.load::<P>(&key, consistency).await? {
                        documents.insert(name.clone(), stored);
                    }
                    // Only the first read needs the requested consistency: later local reads are at least as new.
                    consistency = Consistency::Stale;
                }
            }
        }
        Ok(NameDocuments(documents))
    }
}

/// A transaction that writes a document, if its key is still at the revision `read`.
pub fn put_if(key: String, read: Revision, document: &impl Document) -> Txn {
    Txn::new().put_if(Space::Steering, &key, read, document)
}

/// A transaction that deletes a document, if it is still at the revision `read`.
pub fn delete_if(key: String, read: Revision) -> Txn {
    let txn = Txn::new().guard(Space::Steering, key.as_str(), read);
    txn.delete(Space::Steering, key)
}
