//! A DNSSEC key of a zone. One key signs both the DNSKEY set and the zone's data (RFC 6781 §3.1).

use std::fmt::Display;

use aws_lc_rs::digest::{self, SHA1_FOR_LEGACY_USE_ONLY, SHA256, SHA384};
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as P256, EcdsaKeyPair, KeyPair as _};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use portolan_consensus::ClusterKey;
use portolan_dns::ZoneName;
use portolan_keyring::Secrets;
use portolan_types::message;
use serde::{Deserialize, Serialize};

use crate::error::DnssecError;

/// ECDSA with P-256 and SHA-256 (RFC 6605): every validator has it, and its signatures are short and quick to make.
pub(crate) const ALGORITHM: u8 = 13;
/// The DNSKEY flags (zone key and secure entry point), and below them the DNSKEY protocol number (RFC 4034 §2.1).
const FLAGS: u16 = 257;
const PROTOCOL: u8 = 3;
/// The digest algorithms of DS records, by their type numbers. New DS records use the first.
pub(crate) const DIGESTS: [(u8, &digest::Algorithm); 3] =
    [(2, &SHA256), (4, &SHA384), (1, &SHA1_FOR_LEGACY_USE_ONLY)];

/// A DNSSEC key pair as it is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZoneKey {
    /// The public key in base64, as a DNSKEY record shows it.
    public: String,
    /// The private key in PKCS #8, sealed with the cluster key, in base64.
    sealed: String,
    /// Milliseconds since 1970.
    pub(crate) created_ms: u64,
}

impl ZoneKey {
    /// Generates a random key for a zone.
    ///
    /// # Errors
    /// When the operating system gives no random numbers.
    pub fn generate(
        cluster: &ClusterKey,
        zone: &ZoneName,
        now_ms: u64,
    ) -> Result<Self, DnssecError> {
        let random = SystemRandom::new();
        let failed = || {
            DnssecError::Unavailable(message!(
                "dnssec-member-gets-no-random-numbers",
                "this member gets no random numbers for a key"
            ))
        };
        let private = EcdsaKeyPair::generate_pkcs8(&P256, &random).map_err(|_| failed())?;
        let pair = EcdsaKeyPair::from_pkcs8(&P256, private.as_ref());
        // DNS leaves out the octet that marks an uncompressed point (RFC 6605 §4).
        let public = BASE64.encode(&pair.map_err(|_| failed())?.public_key().as_ref()[1..]);
        Ok(Self {
            sealed: BASE64.encode(cluster.seal(&context(zone, &public), private.as_ref())),
            public,
            created_ms: now_ms,
        })
    }

    /// The private key; none if this member's cluster key does not open it.
    pub(crate) fn open(&self, cluster: &ClusterKey, zone: &ZoneName) -> Option<EcdsaKeyPair> {
        let sealed = BASE64.decode(&self.sealed).ok()?;
        let private = cluster.open(&context(zone, &self.public), &sealed).ok()?;
        EcdsaKeyPair::from_pkcs8(&P256, &private).ok()
    }

    /// Lets a rotation of the cluster key visit the encrypted private key, to encrypt it again.
    pub(crate) fn visit(&mut self, zone: &str, secrets: &mut Secrets<'_>) {
        let tag = self.tag();
        let name = || message!("dnssec-key-of", "the DNSSEC key {tag} of the zone {zone}");
        secrets.visit(name, &context(zone, &self.public), &mut self.sealed);
    }

    /// The data of the key's DNSKEY record.
    pub(crate) fn dnskey(&self) -> Vec<u8> {
        let public = BASE64.decode(&self.public).unwrap_or_default();
        [&FLAGS.to_be_bytes()[..], &[PROTOCOL, ALGORITHM], &public].concat()
    }

    pub(crate) fn dnskey_text(&self) -> String {
        format!("{FLAGS} {PROTOCOL} {ALGORITHM} {}", self.public)
    }

    /// The key tag, by which signatures and DS records refer to the key (RFC 4034, appendix B).
    pub fn tag(&self) -> u16 {
        let octets = self.dnskey().into_iter().zip([8, 0].into_iter().cycle());
        let sum: u32 = octets.map(|(octet, shift)| u32::from(octet) << shift).sum();
        (sum + (sum >> 16)) as u16
    }

    /// The data of the DS record that the parent should have.
    pub(crate) fn ds(&self, zone: &ZoneName) -> Vec<u8> {
        self.ds_with(zone, DIGESTS[0])
    }

    /// The key's DS record as text.
    pub(crate) fn ds_text(&self, zone: &ZoneName) -> String {
        ds_text(&self.ds(zone))
    }

    /// Whether a DS record, as [`ds_text`] writes it, stands for this key. Some registries compute the digest
    /// themselves, with an algorithm of their choice.
    pub(crate) fn matches(&self, zone: &ZoneName, ds: &str) -> bool {
        let mut digests = DIGESTS.into_iter();
        digests.any(|digest| ds_text(&self.ds_with(zone, digest)) == ds)
    }

    fn ds_with(&self, zone: &ZoneName, digest: (u8, &'static digest::Algorithm)) -> Vec<u8> {
        let hash = digest::digest(digest.1, &[zone_on_wire(zone), self.dnskey()].concat());
        let tag = self.tag().to_be_bytes();
        [&tag[..], &[ALGORITHM, digest.0], hash.as_ref()].concat()
    }
}

/// The associated data for encrypting a DNSSEC private key. It ties the ciphertext to its zone and its public key.
fn context(zone: impl Display, public: &str) -> String {
    format!("steering/dnssec/{zone}/{public}")
}

/// The data of a DS record as registrars take it.
pub(crate) fn ds_text(data: &[u8]) -> String {
    match data.split_first_chunk() {
        Some((&[high, low, algorithm, kind], digest)) => {
            let (tag, digest) = (u16::from_be_bytes([high, low]), hex::encode_upper(digest));
            format!("{tag} {algorithm} {kind} {digest}")
        }
        None => format!("\\# {} {}", data.len(), hex::encode(data)),
    }
}

pub(crate) fn zone_on_wire(zone: &ZoneName) -> Vec<u8> {
    name_on_wire(zone.as_str().split('.').map(str::as_bytes))
}

/// A name in canonical form: in lower case, and not compressed (RFC 4034 §6.2).
pub(crate) fn name_on_wire<'a>(labels: impl Iterator<Item = &'a [u8]>) -> Vec<u8> {
    let mut wire = Vec::new();
    for label in labels {
        // A label has at most 63 octets.
        wire.push(label.len() as u8);
        wire.extend(label.iter().map(u8::to_ascii_lowercase));
    }
    wire.push(0);
    wire
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The key and its DS are the example of RFC 6605 §6.1.
    #[test]
    fn key_tag_and_ds_match_the_rfc_example() {
        let key = ZoneKey {
            public: "GojIhhXUN/u4v54ZQqGSnyhWJwaubCvTmeexv7bR6edbkrSqQpF64cYbcB7wNcP+e+MAnLr+Wi9xMWyQLc8NAA==".into(),
            sealed: String::new(),
            created_ms: 0,
        };
        let zone = |name| ZoneName::parse(name).unwrap();
        let ds = "55648 13 2 B4C8C1FE2E7477127B27115656AD6256F424625BF5C1E2770CE6D6E37DF61D17";
        assert_eq!(key.ds_text(&zone("Example.NET")), ds);
        assert!(key.matches(&zone("example.net"), ds) && !key.matches(&zone("example.org"), ds));
    }

    #[test]
    fn a_key_opens_only_in_its_zone_with_its_cluster_key() {
        let [ours, other] = ["a.test", "b.test"].map(|name| ZoneName::parse(name).unwrap());
        let cluster = ClusterKey::random();
        let key = ZoneKey::generate(&cluster, &ours, 0).unwrap();
        assert!(key.open(&cluster, &ours).is_some());
        assert!(key.open(&cluster, &other).is_none());
        assert!(key.open(&ClusterKey::random(), &ours).is_none());
    }
}
