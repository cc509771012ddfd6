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

/// The documents with private keys, for a rotation of the cluster key.
pub const SEALED: [SealedDocuments; 1] = [SealedDocuments::of::<ZoneKeys>()];

/// The CDS and the CDNSKEY that ask the parent to remove the DS (RFC 8078 §4).
const DELETE_DS: [u8; 5] = [0; 5];
const DELETE_DNSKEY: [u8; 5] = [0, 0, 3, 0, 0];

/// The keys of a zone, and all that the next leader needs to go on with them. A zone is signed while it has this.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZoneKeys {
    pub(crate) phase: SigningPhase,
    /// Signs the zone's data.
    pub(crate) active: ZoneKey,
    /// The key that will follow it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) incoming: Option<ZoneKey>,
    /// The key that it has followed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) outgoing: Option<ZoneKey>,
    /// When what the phase waits for has expired from all caches. None until all members serve the phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) until_ms: Option<u64>,
    /// The servers to ask for the DS instead of the parent's in the public DNS.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parent_servers: Vec<String>,
    /// What the parent had when it could last be asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) parent: Option<ParentDs>,
    /// Why it could not be asked the last time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) parent_error: Option<Message>,
    /// The longest TTL that a DS of the zone has had. A parent without a DS no longer tells it. Seconds.
    pub(crate) ds_ttl: u32,
    /// Whether an operator vouches for a parent that cannot be asked.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_confirmed: bool,
    /// The members whose silence keeps the phase's wait from beginning.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) awaited: Vec<u64>,
    /// What keeps members from serving the zone signed.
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
    /// What the keys of these documents begin with.
    pub const KEYS: &'static str = "local-keys/";

    /// The key of a zone's document.
    pub fn key(zone: &ZoneName) -> String {
        format!("{}{}", Self::KEYS, to_key_part(zone.as_str()))
    }

    /// The zone that such a key names.
    pub fn zone_of(key: &str) -> Option<ZoneName> {
        ZoneName::parse(&from_key_part(key.strip_prefix(Self::KEYS)?)).ok()
    }

    /// Where the zone stands.
    pub fn phase(&self) -> SigningPhase {
        self.phase
    }

    /// Whether signing is to end.
    pub fn is_ending(&self) -> bool {
        self.phase.is_ending()
    }

    /// When the phase's wait ends, if it has begun. Milliseconds since 1970.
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

    /// The key whose DS the parent should have now.
    pub(crate) fn wanted(&self) -> Option<&ZoneKey> {
        let is_wanted = self.phase != SigningPhase::Signing && !self.phase.is_ending();
        is_wanted.then_some(&self.active)
    }

    /// The zone's DNSKEY, CDS or CDNSKEY records, which may be none. None for any other type.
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

/// The data of a record that is sent as it is.
pub(crate) fn opaque(code: RecordType, data: Vec<u8>) -> RData {
    let rdata = NULL::with(data);
    RData::Unknown { code, rdata }
}
