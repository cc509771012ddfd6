//! The stored documents that describe DNS providers and zones. The module `keys` lists all documents of DNS steering.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;

use portolan_dns::{
    BindingName, Desired, DomainName, LineCode, Owned, Ownership, RecordData, RecordKey,
    ServiceName, ZoneName,
};
use portolan_keyring::SealedDocuments;
use portolan_sandbox::{Access, HostGrant};
use portolan_types::Document;
use portolan_verify::VerifySettings;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::copies::ZoneCopy;
use super::history::HistoryEntry;
use super::per_name::NameDocument;

/// The kinds of steering documents that contain encrypted secrets.
pub const SEALED: [SealedDocuments; 1] = [SealedDocuments::of::<Binding>()];

/// The stored configuration of a DNS provider: its plugin, settings, allowed hosts, encrypted credentials and zones.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Binding {
    /// The plugin's name.
    pub plugin: String,
    /// The plugin's settings, as a JSON object.
    pub settings: Map<String, Value>,
    /// The hosts to which the plugin may send requests.
    #[serde(deserialize_with = "HostGrant::stored")]
    pub hosts: Vec<HostGrant>,
    /// The zones that the provider serves.
    pub zones: Vec<ZoneName>,
    /// How many calls may be sent per second, if it differs from the members' configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub calls_per_second: Option<NonZeroU32>,
    /// How the provider's zones are verified at their name servers.
    #[serde(default, skip_serializing_if = "VerifySettings::is_default")]
    pub verify: VerifySettings,
    /// The credentials by name, each sealed with the cluster key and encoded in base64.
    pub credentials: BTreeMap<String, String>,
    /// How to connect to the provider's API.
    #[serde(flatten)]
    pub access: Access,
    /// `USER:PASSWORD` for the provider's proxy, sealed like a credential.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy_login: Option<String>,
    /// The private key of the provider's client certificate, sealed like a credential.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_key: Option<String>,
}

impl Binding {
    /// The ISP lines that the provider serves as split-horizon views (its setting `views`). Each view is a
    /// self-contained zone, so its clients never fall back to the records of the line `default`.
    pub fn views(&self) -> Vec<LineCode> {
        let views = self.settings.get("views").and_then(|it| it.as_object());
        let codes = views.into_iter().flat_map(Map::keys);
        codes.filter_map(|it| LineCode::parse(it).ok()).collect()
    }
}

/// A document that exists for each zone in which operators have defined records. It is rewritten whenever those records
/// change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZoneRecords {
    /// The approximate number of record sets, which the audit log shows. `SteeringStore::count_sets` is exact.
    #[serde(default)]
    pub count: usize,
    /// The zone's desired record sets in the old storage format 1. The current format stores them in [`DesiredSets`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub records: Vec<Desired>,
}

/// The desired record sets at a name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DesiredSets {
    /// The record sets, sorted by key; at least one.
    pub records: Vec<Desired>,
}

/// Marks a zone in which a service (a name with DNS failover) has, or had, records.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZoneServices {
    /// The zone's services in the old storage format 1. The current format stores them in [`ServicesAt`].
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub services: BTreeSet<ServiceName>,
}

/// The services that have records at a name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServicesAt {
    /// The names of the services; never empty.
    pub services: BTreeSet<ServiceName>,
}

/// How long a provider recently took from the start of a reconcile round until all name servers served the change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProviderDelay {
    /// The delay in milliseconds.
    pub delay_ms: u64,
}

/// An operator's request to reconcile a zone at once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApplyRequest {
    /// When the request was made. Milliseconds since 1970.
    pub at_ms: u64,
    /// The provider to reconcile, or `None` for all providers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provider: Option<BindingName>,
}

/// Identifies the provider through which the record sets in [`OwnedSets`] were written. If the zone moves to another
/// provider, Portolan cannot be sure that the record sets there are its own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BindingIdentity {
    pub binding: BindingName,
    /// The revision at which the provider's configuration was created. This distinguishes it from a deleted provider of
    /// the same name.
    pub since: u64,
    pub plugin: String,
}

/// The record sets that Portolan owns at one name. The old storage format 1 had one such document for the whole zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnedSets {
    /// The DNS provider account through which the record sets were written.
    #[serde(rename = "place")]
    pub origin: BindingIdentity,
    sets: Vec<OwnedSet>,
}

/// One record set that Portolan owns: its key and the fields of [`Owned`]. The fields are repeated because serde's
/// `flatten` would make decoding several times slower.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct OwnedSet {
    key: RecordKey,
    last: Option<RecordData>,
    pending: BTreeSet<String>,
    at_ms: u64,
}

impl OwnedSets {
    /// Builds the document for some owned record sets. `None` if there are no sets.
    pub fn new<'a>(
        origin: &BindingIdentity,
        owned: impl Iterator<Item = (&'a RecordKey, &'a Owned)>,
    ) -> Option<Self> {
        let sets = owned.map(|(key, owned)| OwnedSet {
            key: key.clone(),
            last: owned.last.clone(),
            pending: owned.pending.clone(),
            at_ms: owned.at_ms,
        });
        let sets: Vec<OwnedSet> = sets.collect();
        let origin = origin.clone();
        (!sets.is_empty()).then_some(Self { origin, sets })
    }

    /// Splits a zone's list of owned record sets into one document for each domain name.
    pub fn by_name(self) -> BTreeMap<DomainName, Self> {
        let mut names: BTreeMap<DomainName, Self> = BTreeMap::new();
        for set in self.sets {
            let origin = &self.origin;
            let at_name = names.entry(set.key.name.clone());
            let at_name =
                at_name.or_insert_with(|| Self { origin: origin.clone(), sets: Vec::new() });
            at_name.sets.push(set);
        }
        names
    }

    /// Returns the record sets that Portolan owns at the DNS provider `origin`. If they were written through a
    /// different provider, their ownership is marked as uncertain, because `origin` may not have them.
    pub fn at(self, origin: &BindingIdentity) -> Ownership {
        let certain = self.origin == *origin;
        let sets = self.sets.into_iter().map(|set| {
            let owned = Owned { last: set.last, pending: set.pending, at_ms: set.at_ms };
            (set.key, if certain { owned } else { owned.in_doubt() })
        });
        sets.collect()
    }

    /// Updates the last written data of an owned record set after a site changed it without a Raft quorum. Portolan
    /// then still recognises the set as its own. A change is ignored unless it started from the data that Portolan last
    /// wrote.
    pub fn follow(&mut self, change: &HistoryEntry) {
        let set = self.sets.iter_mut().find(|set| set.key == change.key);
        if let Some(set) = set
            && set.last.is_some()
            && set.last == change.before
            && change.after.is_some()
        {
            set.last.clone_from(&change.after);
        }
    }

    /// The number of record sets.
    pub fn count(&self) -> usize {
        self.sets.len()
    }
}

impl NameDocument for DesiredSets {
    type Zone = ZoneName;
    const PREFIX: &'static str = "wanted/";
}
impl NameDocument for ServicesAt {
    type Zone = ZoneName;
    const PREFIX: &'static str = "services-at/";
}
impl NameDocument for OwnedSets {
    type Zone = ZoneCopy;
    const PREFIX: &'static str = "ours/";
}

impl Document for DesiredSets {}
impl Document for ServicesAt {}
impl Document for Binding {}
impl Document for ZoneServices {
    const VERSION: u32 = 2;
}
impl Document for ProviderDelay {}
impl Document for ApplyRequest {}
impl Document for ZoneRecords {
    const VERSION: u32 = 2;
}
impl Document for OwnedSets {}

#[cfg(test)]
mod tests {
    use portolan_dns::RecordValue;

    use super::*;

    #[test]
    fn survivor_change_stays_owned_only_if_it_follows_our_last_write() {
        let key: RecordKey = serde_json::from_value(serde_json::json!(
            {"name": "www.example.com", "type": "A", "line": "default", "set_id": ""}
        ))
        .unwrap();
        let data = |content: &str| RecordData {
            ttl: 60,
            values: vec![RecordValue::plain(content.to_owned())],
        };
        let origin = BindingIdentity {
            binding: BindingName::parse("main").unwrap(),
            since: 1,
            plugin: "powerdns".to_owned(),
        };
        let ours = Owned { last: Some(data("192.0.2.1")), ..Owned::default() };
        let mut owned = OwnedSets::new(&origin, [(&key, &ours)].into_iter()).unwrap();
        let mut change = |before: &str, after: &str| {
            owned.follow(&HistoryEntry {
                at_ms: 1,
                by: 1,
                provider: None,
                action: "update".into(),
                key: key.clone(),
                before: Some(data(before)),
                after: Some(data(after)),
                reason: "survivor mode".into(),
            });
            owned.clone().at(&origin)[&key].last.clone()
        };
        assert_eq!(change("192.0.2.1", "192.0.2.2"), Some(data("192.0.2.2")));
        // `follow` must ignore this change: its old address is not the one that Portolan last wrote.
        assert_eq!(change("192.0.2.1", "192.0.2.3"), Some(data("192.0.2.2")));
    }
}
