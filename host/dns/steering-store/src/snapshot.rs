//! The in-memory snapshot that every member keeps of the stored sites and services, their health, and which sites serve
//! each line.

mod affected;
mod derived;
mod excerpt;
mod feed;
mod health;
mod service_health;
mod service_index;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use bytes::Bytes;
use imbl::OrdMap;
use portolan_consensus::documents::{Stored, decode};
use portolan_consensus::{Consistency, Member, Record, Space, WatchError};
use portolan_dns::{DomainName, Family, LineCode, SiteCode, ZoneName};
use portolan_health::Silence;
use portolan_health::Verdict;
use portolan_lines::targets::TargetId;
use portolan_lines::{
    EvacuatedSite, Figures, LineVerdicts, MasterSites, Owners, PolicyStatus, Service, Site,
    SiteAddresses, host_conflict,
};
use portolan_types::{Document, Message, Revision, ToMessage as _, message, now_ms};

use self::derived::DerivedCache;
pub use self::derived::SiteDocuments;
pub use self::feed::SnapshotFeed;
pub use self::health::SnapshotHealth;
use self::service_index::ServiceIndex;
use super::{DetectedAddresses, MergedActions, keys};
use crate::error::SteeringError;
use crate::{ClientTtls, NameDocument as _, WatchedZone};

/// Documents of one kind, by the part of their keys after the prefix.
type DocumentMap<D> = OrdMap<String, Stored<D>>;

/// The sites, the services, their health, and which sites serve each line, as of one store revision. Cheap to clone.
#[derive(Clone, Default)]
pub struct SteeringSnapshot {
    /// The store revision that the snapshot reflects.
    pub revision: Revision,
    /// The sites, by their code in lower case.
    pub sites: DocumentMap<Site>,
    /// The services, by name.
    pub services: DocumentMap<Service>,
    /// Which sites serve each ISP line, by service name.
    pub owners: DocumentMap<Owners>,
    /// The externally reported traffic demand of each line and load of each site, by service name.
    pub figures: DocumentMap<Figures>,
    /// The failure or warnings of each service's steering policy, by service name.
    pub policy_statuses: DocumentMap<PolicyStatus>,
    /// The voters' verdict (up or down) on each health check target, by target id.
    pub verdicts: DocumentMap<Verdict>,
    /// The health of each check target as seen by the members on each ISP line, by target id.
    pub line_verdicts: DocumentMap<LineVerdicts>,
    /// The detected addresses of each site, by its code in lower case.
    pub detected: DocumentMap<DetectedAddresses>,
    /// By zone: the DNS failover actions that sites took on their own while the Raft group had no quorum.
    pub merged: DocumentMap<MergedActions>,
    /// The site that was evacuated last. The map has at most one entry, under the empty key.
    pub evacuation: DocumentMap<EvacuatedSite>,
    /// The sites that host the masters of each database cluster that a service follows, by the cluster's
    /// `namespace/name`.
    pub masters: DocumentMap<MasterSites>,
    /// The effective TTLs of the names of services, by zone and name.
    pub client_ttls: DocumentMap<ClientTtls>,
    /// The zones that Portolan only watches, by name.
    pub watched: DocumentMap<WatchedZone>,
    /// The keys of documents that cannot be decoded, each with the reason. While there are any, no ISP line may be
    /// moved to another site.
    pub unreadable: OrdMap<String, Message>,
    /// When this member received the current version of each site, detected address or service document, by key. The
    /// wait for the first health check results is measured from this time. Milliseconds since 1970.
    pub arrived_ms: OrdMap<String, u64>,
    /// When this member last received a change of a site, its detected addresses or a service. Milliseconds since 1970.
    pub last_arrival_ms: u64,
    /// The `Owners` document (which sites serve a service's lines) that was decoded last, with its JSON text. Services
    /// that failed over together have identical documents, and share one decoded copy.
    pub last_owners: Option<(Bytes, Owners)>,
    /// [`Self::apply`] keeps this index up to date.
    index: ServiceIndex,
    derived: DerivedCache,
}

impl SteeringSnapshot {
    /// The store key prefixes of all documents in a snapshot.
    pub const PREFIXES: [&str; 13] = [
        keys::SITES,
        keys::SERVICES,
        keys::OWNERS,
        keys::FIGURES,
        keys::POLICY_STATUSES,
        keys::VERDICTS,
        keys::LINE_VERDICTS,
        keys::DETECTED_ADDRESSES,
        keys::SURVIVORS,
        keys::EVACUATION,
        keys::MASTERS,
        ClientTtls::PREFIX,
        keys::WATCHED,
    ];

    /// Reads the documents below these prefixes, as this member has them now.
    pub async fn load(member: &Member, prefixes: &[&str]) -> Result<Self, SteeringError> {
        let state = member.state(Consistency::Stale).await?;
        let mut snapshot = Self { revision: state.revision(), ..Self::default() };
        for prefix in prefixes {
            for (key, record) in state.range(Space::Steering, prefix, "") {
                snapshot.apply(&key, Some(&record));
            }
        }
        Ok(snapshot)
    }

    /// Returns a copy of the snapshot that includes every log entry the member has applied since.
    pub(crate) async fn caught_up(&self, member: &Member) -> Result<Self, SteeringError> {
        let state = member.state(Consistency::Stale).await?;
        if member.own_draft().is_none()
            && let Ok(newer) = self.replayed(member, state.revision())
        {
            return Ok(newer);
        }
        // No watch has the changes, so find the changed documents by their revisions. Reload all if one was deleted.
        let (mut newer, mut stored) = (self.clone(), 0);
        newer.revision = state.revision();
        for prefix in Self::PREFIXES {
            for row in state.list(Space::Steering, prefix) {
                stored += 1;
                if row.modified > self.revision {
                    newer.apply(&row.key, state.get(Space::Steering, &row.key).as_ref());
                }
            }
        }
        match newer.count() == stored {
            true => Ok(newer),
            false => Self::load(member, &Self::PREFIXES).await,
        }
    }

    /// A copy of the snapshot with the store's changes up to the revision `until`.
    fn replayed(&self, member: &Member, until: Revision) -> Result<Self, WatchError> {
        let mut changes = member.watch(Space::Steering, "", self.revision);
        let mut newer = Self { revision: until, ..self.clone() };
        while let Some(change) = changes.try_next()?.filter(|it| it.revision <= until) {
            newer.apply(&change.key, change.record.as_ref());
        }
        Ok(newer)
    }

    fn count(&self) -> usize {
        let each: [usize; Self::PREFIXES.len()] = [
            self.sites.len(),
            self.services.len(),
            self.owners.len(),
            self.figures.len(),
            self.policy_statuses.len(),
            self.verdicts.len(),
            self.line_verdicts.len(),
            self.detected.len(),
            self.merged.len(),
            self.evacuation.len(),
            self.masters.len(),
            self.client_ttls.len(),
            self.watched.len(),
        ];
        each.into_iter().sum()
    }

    /// Sets or deletes a document in this snapshot only, without writing to the store, to preview the effects.
    pub fn assume(&mut self, key: &str, value: Option<Bytes>) {
        let record =
            value.map(|value| Record { value, created: self.revision, modified: self.revision });
        self.apply(key, record.as_ref());
    }

    /// All services, by name. Fails if one cannot be read.
    pub fn all_services(&self) -> Result<impl Iterator<Item = &Stored<Service>>, SteeringError> {
        match self.unreadable.iter().find(|(key, _)| key.starts_with(keys::SERVICES)) {
            Some((key, reason)) => {
                Err(SteeringError::Document { key: key.clone(), message: reason.clone() })
            }
            None => Ok(self.services.values()),
        }
    }

    /// Fails if a document cannot be read.
    pub fn check_readable(&self) -> Result<(), SteeringError> {
        self.unreadable.iter().next().map_or(Ok(()), |(key, reason)| {
            Err(SteeringError::Document {
                key: key.clone(),
                message: message!(
                    "dns-until-repaired-no-line-moves",
                    "{reason}; until this is repaired, no line moves"
                ),
            })
        })
    }

    /// Whether Portolan only watches a zone.
    pub fn is_watched(&self, zone: &ZoneName) -> bool {
        self.watched.contains_key(zone.as_str())
    }

    /// The site that is evacuated now.
    pub fn evacuated(&self) -> Option<&EvacuatedSite> {
        self.evacuation.get("").map(|it| &it.document).filter(|it| !it.has_returned)
    }

    /// The site with this code, ignoring case.
    pub fn site(&self, code: &str) -> Option<&Site> {
        self.sites.get(&code.to_ascii_lowercase()).map(|it| &it.document)
    }

    /// Whether another snapshot has the same health check targets and the same effective TTLs. The TTLs matter because
    /// they determine how long a check waits for an unresponsive server.
    pub fn has_same_targets(&self, other: &Self) -> bool {
        self.sites.ptr_eq(&other.sites)
            && self.services.ptr_eq(&other.services)
            && self.detected.ptr_eq(&other.detected)
            && self.client_ttls.ptr_eq(&other.client_ttls)
    }

    /// Whether another snapshot has the same inputs for assigning lines to sites, so that only the passing of time
    /// could change a decision.
    pub fn has_same_decisions(&self, other: &Self) -> bool {
        self.has_same_targets(other)
            && self.owners.ptr_eq(&other.owners)
            && self.verdicts.ptr_eq(&other.verdicts)
            && self.line_verdicts.ptr_eq(&other.line_verdicts)
            && self.evacuation.ptr_eq(&other.evacuation)
            && self.masters.ptr_eq(&other.masters)
    }

    /// Updates this in-memory snapshot after the store key `key` has changed. `record` is the new value, or `None` if
    /// the key was deleted.
    pub fn apply(&mut self, key: &str, record: Option<&Record>) {
        let checked = [keys::SITES, keys::DETECTED_ADDRESSES, keys::SERVICES];
        if checked.iter().any(|prefix| key.starts_with(prefix)) {
            self.last_arrival_ms = now_ms();
            match record {
                Some(_) => self.arrived_ms.insert(key.to_owned(), self.last_arrival_ms),
                None => self.arrived_ms.remove(key),
            };
        }
        let decoded = if let Some(rest) = key.strip_prefix(keys::SITES) {
            update(&mut self.sites, rest, key, record)
        } else if let Some(rest) = key.strip_prefix(keys::SERVICES) {
            self.update_service(rest, key, record)
        } else if let Some(rest) = key.strip_prefix(keys::OWNERS) {
            self.update_owners(rest, key, record)
        } else if let Some(rest) = key.strip_prefix(keys::FIGURES) {
            // Ignore an unreadable document of reported load, policy status or effective TTLs. No failover depends on
            // these, so they must not block one.
            return drop(update(&mut self.figures, rest, key, record));
        } else if let Some(rest) = key.strip_prefix(keys::POLICY_STATUSES) {
            return drop(update(&mut self.policy_statuses, rest, key, record));
        } else if let Some(rest) = key.strip_prefix(ClientTtls::PREFIX) {
            return drop(update(&mut self.client_ttls, rest, key, record));
        } else if let Some(rest) = key.strip_prefix(keys::VERDICTS) {
            update(&mut self.verdicts, rest, key, record)
        } else if let Some(rest) = key.strip_prefix(keys::LINE_VERDICTS) {
            update(&mut self.line_verdicts, rest, key, record)
        } else if let Some(rest) = key.strip_prefix(keys::DETECTED_ADDRESSES) {
            update(&mut self.detected, rest, key, record)
        } else if let Some(rest) = key.strip_prefix(keys::SURVIVORS) {
            update(&mut self.merged, rest, key, record)
        } else if let Some(rest) = key.strip_prefix(keys::WATCHED) {
            update(&mut self.watched, rest, key, record)
        } else if key == keys::EVACUATION {
            update(&mut self.evacuation, "", key, record)
        } else if let Some(rest) = key.strip_prefix(keys::MASTERS) {
            update(&mut self.masters, rest, key, record)
        } else {
            return;
        };
        match decoded {
            Ok(()) => self.unreadable.remove(key),
            Err(reason) => self.unreadable.insert(key.to_owned(), reason),
        };
    }

    fn update_service(
        &mut self,
        name: &str,
        key: &str,
        record: Option<&Record>,
    ) -> Result<(), Message> {
        if let Some(before) = self.services.get(name) {
            self.index.remove(name, &before.document);
        }
        let updated = update(&mut self.services, name, key, record);
        if let Some(after) = self.services.get(name) {
            self.index.insert(name, &after.document);
        }
        updated
    }

    fn update_owners(
        &mut self,
        service: &str,
        key: &str,
        record: Option<&Record>,
    ) -> Result<(), Message> {
        if let Some((record, (text, owners))) = record.zip(self.last_owners.as_ref())
            && record.value == *text
        {
            insert(&mut self.owners, service, record, owners.clone());
            return Ok(());
        }
        update(&mut self.owners, service, key, record)?;
        let decoded = record.zip(self.owners.get(service));
        self.last_owners = decoded.map(|(record, it)| (record.value.clone(), it.document.clone()));
        Ok(())
    }

    /// The known addresses of some sites.
    pub fn addresses_at<'a>(&self, sites: impl IntoIterator<Item = &'a Site>) -> SiteAddresses {
        let mut known = BTreeMap::new();
        for site in sites {
            for family in Family::ALL {
                let addresses = self.addresses_of(site, family);
                if !addresses.is_empty() {
                    known.insert((site.code.clone(), family), addresses.to_vec());
                }
            }
        }
        known
    }

    fn addresses_of<'a>(&'a self, site: &'a Site, family: Family) -> &'a [IpAddr] {
        match site.fixed(family) {
            [] if site.detects(family) => {
                let key = site.code.as_str().to_ascii_lowercase();
                let found = self.detected.get(&key);
                found.map_or(&[], |found| found.document.addresses(family))
            }
            fixed => fixed,
        }
    }

    /// All sites, by code.
    pub fn all_sites(&self) -> Vec<Site> {
        let sites = self.sites.values();
        sites.map(|stored| stored.document.clone()).collect()
    }

    /// The only sites that can matter to a service, by code: those at which it may run, and those that serve its lines
    /// now.
    pub fn sites_of(&self, service: &Service) -> Vec<&Site> {
        match self.site_keys(service) {
            Some(keys) => {
                keys.iter().filter_map(|it| Some(&self.sites.get(it)?.document)).collect()
            }
            None => self.sites.values().map(|it| &it.document).collect(),
        }
    }

    /// [`Self::sites_of`] a service, in the form that line assignment takes. A service that runs at every site borrows
    /// the copy of [`Self::all_sites`] that `all` returns.
    pub fn site_list_of<'a>(
        &self,
        service: &Service,
        all: impl FnOnce() -> &'a [Site],
    ) -> Cow<'a, [Site]> {
        match service.own_sites() {
            Some(_) => self.sites_of(service).into_iter().cloned().collect(),
            None => Cow::Borrowed(all()),
        }
    }

    /// The keys of [`Self::sites_of`] in the map of sites. `None` if the service runs at every site.
    fn site_keys(&self, service: &Service) -> Option<BTreeSet<String>> {
        let lines = self.owners.get(service.name.as_str()).map(|it| it.document.lines.values());
        let serving =
            lines.into_iter().flatten().flat_map(|it| it.values()).flat_map(|it| &it.sites);
        let codes = service.own_sites()?.into_iter().chain(serving);
        Some(codes.map(|it| it.as_str().to_ascii_lowercase()).collect())
    }

    /// The services that run at a site, by name. Fails if any service cannot be read.
    pub fn services_at(&self, code: &SiteCode) -> Result<Vec<&Service>, SteeringError> {
        self.all_services().map(drop)?;
        let names = BTreeSet::from_iter(self.index.all_at(code));
        let services =
            names.into_iter().filter_map(|name| Some(&self.services.get(name)?.document));
        Ok(services.filter(|it| it.runs_at(code)).collect())
    }

    /// The services that run at a site and have a health check there.
    pub fn checked_services_at(&self, code: &SiteCode) -> impl Iterator<Item = &Service> {
        let names = self.index.at(code, true);
        let services = names.filter_map(|name| Some(&self.services.get(name)?.document));
        services.filter(|it| it.check_at(code).is_some() && it.runs_at(code))
    }

    fn services_named(&self, domain: &DomainName) -> impl Iterator<Item = &Service> {
        self.index.named(domain).filter_map(|it| Some(&self.services.get(it)?.document))
    }

    /// Whether a service with this domain name runs at a site.
    pub fn is_served_at(&self, domain: &DomainName, code: &SiteCode) -> bool {
        self.services_named(domain).any(|it| it.runs_at(code))
    }

    /// Why a service cannot run at one of its sites that has a host name, if it cannot.
    pub fn host_conflict(&self, service: &Service) -> Option<Message> {
        host_conflict(service, |it| self.sites_of(it), |it| self.services_named(it).collect())
    }

    /// The sites that belong to a member of the group.
    pub fn sites_with_members(&self) -> Vec<&Site> {
        self.sites.values().map(|it| &it.document).filter(|it| it.member.is_some()).collect()
    }

    /// The weights of the sites that have one.
    pub fn weights(&self) -> BTreeMap<SiteCode, u32> {
        let sites = self.sites.values().map(|it| &it.document);
        sites.filter_map(|site| Some((site.code.clone(), site.weight?))).collect()
    }

    /// For how many seconds after a change the clients of a service may reach the old site.
    pub fn client_ttl(&self, service: &Service) -> u32 {
        let learnt = || {
            let key = keys::at_name("", &service.zone, &service.domain().ok()?);
            self.client_ttls.get(&key)?.document.seconds.values().copied().max()
        };
        (!self.client_ttls.is_empty()).then(learnt).flatten().unwrap_or(service.ttl.seconds())
    }

    /// Whether clients reach a service through its provider's proxy. Only then does a change reach them without a TTL.
    pub fn is_proxied(&self, service: &Service) -> bool {
        service.ttl.seconds() > 0 && self.client_ttl(service) == 0
    }

    /// For how many seconds a service tolerates a server that does not answer its checks before it fails over.
    pub fn patience_s(&self, service: &Service) -> u32 {
        Silence::patience_s(self.client_ttl(service))
    }

    /// The Raft voters' verdict (up or down) on a health check target, if there is one yet.
    pub fn verdict(&self, target: &TargetId) -> Option<&Verdict> {
        self.verdicts.get(&target.0).map(|it| &it.document)
    }

    /// The health of a check target as seen by the members on each ISP line.
    pub fn observed(&self, target: &TargetId) -> Option<&LineVerdicts> {
        self.line_verdicts.get(&target.0).map(|it| &it.document)
    }

    /// Whether a check target is up or down for the clients of a line. The verdict of the members on that line applies
    /// if it is in force, and otherwise that of the Raft voters.
    pub fn verdict_on(&self, line: Option<&LineCode>, target: &TargetId) -> Option<&Verdict> {
        let observed = line.and_then(|line| self.observed(target)?.verdict(line));
        observed.or_else(|| self.verdict(target))
    }

    /// Whether any health check target is down as seen from some ISP line, according to the members that probe from
    /// inside that line.
    pub fn is_down_on_a_line(&self) -> bool {
        let all = self.line_verdicts.values();
        let mut found = all.flat_map(|it| it.document.lines.values());
        found.any(|it| it.in_force().is_some_and(|verdict| !verdict.up))
    }
}

fn update<D: Document + Clone>(
    documents: &mut DocumentMap<D>,
    rest: &str,
    key: &str,
    record: Option<&Record>,
) -> Result<(), Message> {
    let Some(record) = record else {
        documents.remove(rest);
        return Ok(());
    };
    let document = decode(key, &record.value).map_err(|error| error.to_message())?;
    insert(documents, rest, record, document);
    Ok(())
}

fn insert<D: Clone>(documents: &mut DocumentMap<D>, rest: &str, record: &Record, document: D) {
    let stored = Stored { document, created: record.created, modified: record.modified };
    documents.insert(rest.to_owned(), stored);
}
