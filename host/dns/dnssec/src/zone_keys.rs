//! The document with the keys of a signed zone: `local-keys/<zone>` in the space `steering`.

use hickory_proto::rr::rdata::NULL;
use hickory_proto::rr::{RData, RecordType};
use portolan_consensus::Space;
use portolan_dns::{ZoneName, from_key_part, to_key_part};
use portolan_keyring::{Sealed, SealedDocuments, Secrets};
use portolan_types::{Document, Message};
use serde::{Deserialize, Serialize};

use crate::key::ZoneKey;
use crate::parent::ParentDs;
use crate::phase::SigningPhase;

/// Lists the documents that hold encrypted private keys, so that a rotation of the cluster key can encrypt them again.
pub const SEALED: [SealedDocuments; 1] = [SealedDocuments::of::<ZoneKeys>()];

/// The CDS and the CDNSKEY that ask the parent to remove the DS (RFC 8078 §4).
const DELETE_DS: [u8; 5] = [0; 5];
const DELETE_DNSKEY: [u8; 5] = [0, 0, 3, 0, 0];

/// The DNSSEC keys of a zone, with all the state that a new Raft leader needs to continue enabling, rolling over or
/// disabling them. A zone is signed as long as this document exists.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZoneKeys {
    pub(crate) phase: SigningPhase,
    /// The key that signs the zone's data.
    pub(crate) active: ZoneKey,
    /// The key that will replace the active key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) incoming: Option<ZoneKey>,
    /// The key that the active key has replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) outgoing: Option<ZoneKey>,
    /// When the records of the previous phase will have expired from all resolver caches. `None` until all members
    /// answer with the records of the current phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) until_ms: Option<u64>,
    /// When the wait until `until_ms` began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since_ms: Option<u64>,
    /// The name servers to ask for the zone's DS records. They replace the parent zone's servers in the public DNS.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parent_servers: Vec<String>,
    /// The parent's DS records at the last successful query.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) parent: Option<ParentDs>,
    /// Why the last query for the zone's DS records at the parent zone failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) parent_error: Option<Message>,
    /// The longest TTL that a DS of the zone has had, in seconds. It is stored because it cannot be queried once the
    /// parent has removed the DS.
    pub(crate) ds_ttl: u32,
    /// Whether an operator has confirmed the DS records in the parent zone. This is needed when Portolan cannot query
    /// the parent zone itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_confirmed: bool,
    /// The members that have not confirmed the zone's current DNSSEC keys. The wait for old answers to expire from
    /// resolver caches starts only after all have confirmed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) awaited: Vec<u64>,
    /// The problems that keep members from serving the zone signed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) faults: Vec<Message>,
}

impl Document for ZoneKeys {}

impl Sealed for ZoneKeys {
    const SPACE: Space = Space::Steering;
    const PREFIX: &'static str = Self::KEYS;

    fn visit(&mut self, zone: &str, secrets: &mut Secrets<'_>) {
        let others = self.incoming.iter_mut().chain(&mut self.outgoing);
        for key in others.chain([&mut self.active]) {
            key.visit(&from_key_part(zone), secrets);
        }
    }
}

impl ZoneKeys {
    /// The prefix of the store keys under which the DNSSEC keys of zones are stored.
    pub const KEYS: &'static str = "local-keys/";

    /// The store key of the document with a zone's DNSSEC keys.
    pub fn key(zone: &ZoneName) -> String {
        format!("{}{}", Self::KEYS, to_key_part(zone.as_str()))
    }

    /// The zone that a store key below `local-keys/` belongs to.
    pub fn zone_of(key: &str) -> Option<ZoneName> {
        ZoneName::parse(&from_key_part(key.strip_prefix(Self::KEYS)?)).ok()
    }

    pub fn phase(&self) -> SigningPhase {
        self.phase
    }

    /// Whether signing is being disabled.
    pub fn is_ending(&self) -> bool {
        self.phase.is_ending()
    }

    /// Each phase of a DNSSEC key change waits for resolver caches to expire. Returns when the current wait ends, in
    /// milliseconds since 1970, or `None` if it has not begun.
    pub fn until_ms(&self) -> Option<u64> {
        self.until_ms
    }

    /// All published keys, the active one first.
    pub(crate) fn all(&self) -> impl Iterator<Item = &ZoneKey> {
        let others = self.incoming.iter().chain(&self.outgoing);
        std::iter::once(&self.active).chain(others)
    }

    /// Whether a key with this tag is published.
    pub fn has_tag(&self, tag: u16) -> bool {
        self.all().any(|key| key.tag() == tag)
    }

    /// The DNSSEC key whose DS record the parent zone should have now, if any.
    pub(crate) fn wanted(&self) -> Option<&ZoneKey> {
        let is_wanted = self.phase != SigningPhase::Signing && !self.phase.is_ending();
        is_wanted.then_some(&self.active)
    }

    /// The zone's DNSKEY, CDS or CDNSKEY records, possibly an empty list. `None` for any other record type.
    pub fn records(&self, zone: &ZoneName, rtype: RecordType) -> Option<Vec<RData>> {
        let datas = match (rtype, self.phase.is_ending()) {
            (RecordType::DNSKEY, _) => self.all().map(ZoneKey::dnskey).collect(),
            (RecordType::CDS, true) => vec![DELETE_DS.to_vec()],
            (RecordType::CDNSKEY, true) => vec![DELETE_DNSKEY.to_vec()],
            (RecordType::CDS, false) => Vec::from_iter(self.wanted().map(|key| key.ds(zone))),
            (RecordType::CDNSKEY, false) => Vec::from_iter(self.wanted().map(ZoneKey::dnskey)),
            _ => return None,
        };
        Some(datas.into_iter().map(|data| opaque(rtype, data)).collect())
    }
}

/// Wraps bytes as record data that is sent without further encoding.
pub(crate) fn opaque(code: RecordType, data: Vec<u8>) -> RData {
    let rdata = NULL::with(data);
    RData::Unknown { code, rdata }
}
