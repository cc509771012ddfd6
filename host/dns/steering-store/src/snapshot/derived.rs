//! Caches the tables that take a pass over all sites or services to compute, until one of those changes.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use portolan_dns::SiteCode;
use portolan_lines::targets::{self, Targets};
use portolan_lines::{Service, Site, SiteAddresses};

use super::{DocumentMap, SteeringSnapshot};
use crate::DetectedAddresses;

/// The tables of the snapshot that has asked last. A snapshot shares this cache with its clones and successors.
#[derive(Clone, Default)]
pub(super) struct DerivedCache {
    tables: Arc<Mutex<Arc<Derived>>>,
    /// The addresses are kept apart, because forecasts ask for those of changed copies. That must not evict the other
    /// tables, which cost far more.
    addresses: Arc<Mutex<(SiteDocuments, Arc<SiteAddresses>)>>,
}

/// A snapshot's sites and their detected addresses. A cache keeps them to tell whether a later snapshot has others.
#[derive(Default)]
pub struct SiteDocuments {
    sites: DocumentMap<Site>,
    detected: DocumentMap<DetectedAddresses>,
}

impl SiteDocuments {
    /// Whether `snapshot` still shares these documents. It compares no contents, so it takes constant time.
    pub fn are_those_of(&self, snapshot: &SteeringSnapshot) -> bool {
        self.sites.ptr_eq(&snapshot.sites) && self.detected.ptr_eq(&snapshot.detected)
    }
}

/// The tables, and the documents from which they are computed when they are first needed.
#[derive(Default)]
struct Derived {
    sites: SiteDocuments,
    services: DocumentMap<Service>,
    targets: OnceLock<Arc<Targets>>,
    values: OnceLock<Arc<HashSet<String>>>,
    sites_at: OnceLock<HashMap<IpAddr, Vec<SiteCode>>>,
}

impl SteeringSnapshot {
    /// The documents on which the sites' addresses and members depend.
    pub fn site_documents(&self) -> SiteDocuments {
        SiteDocuments { sites: self.sites.clone(), detected: self.detected.clone() }
    }

    fn derived(&self) -> Arc<Derived> {
        let mut known = self.derived.tables.lock();
        if !(known.sites.are_those_of(self) && known.services.ptr_eq(&self.services)) {
            *known = Arc::new(Derived {
                sites: self.site_documents(),
                services: self.services.clone(),
                ..Derived::default()
            });
        }
        Arc::clone(&known)
    }

    /// All health check targets, each with descriptions of what it is checked for.
    pub fn purposes(&self) -> Arc<Targets> {
        Arc::clone(self.derived().targets.get_or_init(|| {
            let sites = Vec::from_iter(self.sites.values().map(|it| &it.document));
            let services = self.services.values().map(|it| &it.document);
            Arc::new(targets::all(&sites, services, &self.addresses()))
        }))
    }

    /// The record values that point to a site: its addresses and its host name.
    pub fn values_of(&self, site: &Site) -> Vec<String> {
        let addresses = self.addresses_at([site]).into_values().flatten();
        let host = site.host.as_ref().map(|it| it.name.to_string());
        addresses.map(|it| it.to_string()).chain(host).collect()
    }

    /// The record values that point to any site.
    pub fn site_values(&self) -> Arc<HashSet<String>> {
        Arc::clone(self.derived().values.get_or_init(|| {
            Arc::new(self.sites.values().flat_map(|it| self.values_of(&it.document)).collect())
        }))
    }

    /// The known addresses of all sites.
    pub fn addresses(&self) -> Arc<SiteAddresses> {
        let (documents, table) = &mut *self.derived.addresses.lock();
        if !documents.are_those_of(self) {
            *table = Arc::new(self.addresses_at(self.sites.values().map(|it| &it.document)));
            *documents = self.site_documents();
        }
        Arc::clone(table)
    }

    /// The addresses at which a site may be checked.
    pub(super) fn checked_addresses(&self, site: &Site) -> impl Iterator<Item = IpAddr> + use<> {
        self.addresses_at([site]).into_values().flatten().chain(site.check_address)
    }

    /// The sites that may be checked at one of these addresses.
    pub(super) fn sites_at(
        &self,
        addresses: impl IntoIterator<Item = IpAddr>,
    ) -> BTreeSet<SiteCode> {
        let derived = self.derived();
        let sites_at = derived.sites_at.get_or_init(|| {
            let mut sites_at = HashMap::<_, Vec<_>>::new();
            for site in self.sites.values().map(|it| &it.document) {
                for address in self.checked_addresses(site) {
                    sites_at.entry(address).or_default().push(site.code.clone());
                }
            }
            sites_at
        });
        addresses.into_iter().filter_map(|it| sites_at.get(&it)).flatten().cloned().collect()
    }
}
