//! The group's certificate authorities, as the store has them, and how they are rotated.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use portolan_seal::ClusterKey;
use portolan_store::{ClusterId, MemberId};
use portolan_tls::{Authority, Fingerprint, TlsError};
use portolan_types::{Document, Message};
use rustls::pki_types::CertificateDer;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::error::StartError;

/// The group's certificate authorities, with their sealed keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authorities {
    /// The id of the group that these certificate authorities were created for. After `portolan recover` the group has
    /// a new id, so a mismatch shows that they belong to the old group.
    pub(crate) cluster: ClusterId,
    /// The certificate authority that currently issues members' certificates.
    pub(crate) signing: Fingerprint,
    /// The authorities that members trust, oldest first; never empty. There are two during a rotation.
    trusted: Vec<SealedAuthority>,
    /// How many certificate authorities the group has created so far.
    founded: u32,
}

/// A certificate authority with its encrypted private key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct SealedAuthority {
    fingerprint: Fingerprint,
    certificate: Encoded,
    /// The authority's private key, sealed with the cluster key and encoded as Base64.
    key: String,
}

impl Document for Authorities {}

/// What a member reports of its certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CertificateReport {
    /// The authority that has issued the member's certificate.
    pub issuer: Fingerprint,
    pub expires_ms: u64,
    /// The authorities that the member trusts.
    pub trusts: Vec<Fingerprint>,
}

impl Document for CertificateReport {}

/// The certificate report of each member of the group; `None` for a member that has not reported.
pub(crate) type CertificateReports = BTreeMap<MemberId, Option<CertificateReport>>;

impl Authorities {
    /// The key of the only document of this kind, in the space `system`.
    pub const KEY: &'static str = "tls/authority";

    /// The authorities' encrypted private keys as Base64, each with the associated data of its encryption. They are
    /// encrypted again when the cluster key is rotated.
    pub fn sealed_keys(&mut self) -> impl Iterator<Item = (String, &mut String)> {
        let authorities = self.trusted.iter_mut();
        authorities.map(|it| (context(it.fingerprint), &mut it.key))
    }

    /// Creates the first certificate authority of a group.
    pub(crate) fn found(cluster: ClusterId, key: &ClusterKey) -> Result<Self, TlsError> {
        let first = SealedAuthority::found(cluster, 1, key)?;
        Ok(Self { cluster, signing: first.fingerprint, trusted: vec![first], founded: 1 })
    }

    /// Begins a rotation: adds an authority that does not issue certificates yet.
    pub(crate) fn with_successor(&self, key: &ClusterKey) -> Result<Self, TlsError> {
        let mut next = self.clone();
        next.founded += 1;
        let successor = SealedAuthority::found(self.cluster, next.founded, key)?;
        next.trusted.push(successor);
        Ok(next)
    }

    pub(crate) fn certificates(&self) -> Vec<CertificateDer<'static>> {
        let certificates = self.trusted.iter();
        certificates.map(|it| CertificateDer::from(it.certificate.0.clone())).collect()
    }

    /// The newest authority, which remains after a rotation.
    pub(crate) fn newest(&self) -> Fingerprint {
        self.trusted.last().map_or(self.signing, |it| it.fingerprint)
    }

    pub(crate) fn is_rotating(&self) -> bool {
        self.trusted.len() > 1
    }

    /// The certificate authority that currently issues certificates, with its private key.
    pub(crate) fn signer(&self, key: &ClusterKey) -> Result<Authority, StartError> {
        let sealed = self.trusted.iter().find(|it| it.fingerprint == self.signing);
        let broken = |reason: Message| StartError::Certificates { reason };
        let sealed =
            sealed.ok_or_else(|| broken("the authority is missing in the store".into()))?;
        let sealed_key =
            STANDARD.decode(&sealed.key).map_err(|error| broken(Message::verbatim(error)))?;
        let opened = key
            .open(&context(sealed.fingerprint), &sealed_key)
            .map_err(|error| broken(Message::verbatim(error)))?;
        let certificate = CertificateDer::from(sealed.certificate.0.clone());
        Ok(Authority::load(certificate, &opened)?)
    }

    /// The authorities after the next step of a rotation; `None` if there is no rotation, or members are not ready for
    /// the step.
    pub(crate) fn next_step(&self, reports: &CertificateReports) -> Option<Self> {
        if !self.is_rotating() || !self.waits_for(reports).is_empty() {
            return None;
        }
        let newest = self.newest();
        let mut next = self.clone();
        match self.signing == newest {
            true => next.trusted.retain(|it| it.fingerprint == newest),
            false => next.signing = newest,
        }
        Some(next)
    }

    /// The members that a rotation waits for. First all must trust the new authority, then all must have a certificate
    /// issued by it.
    pub(crate) fn waits_for(&self, reports: &CertificateReports) -> Vec<MemberId> {
        let newest = self.newest();
        let is_ready = |report: &CertificateReport| match self.signing == newest {
            true => report.issuer == newest,
            false => report.trusts.contains(&newest),
        };
        let late = reports.iter().filter(|(_, report)| !report.as_ref().is_some_and(is_ready));
        late.map(|(id, _)| *id).collect()
    }
}

impl SealedAuthority {
    fn found(cluster: ClusterId, number: u32, key: &ClusterKey) -> Result<Self, TlsError> {
        // The name must fit into 64 characters, the limit of a common name in X.509.
        let authority = Authority::found(&format!("Portolan group {cluster}, CA {number}"))?;
        let fingerprint = Fingerprint::of(authority.certificate());
        Ok(Self {
            fingerprint,
            certificate: Encoded(authority.certificate().to_vec()),
            key: STANDARD.encode(key.seal(&context(fingerprint), &authority.key())),
        })
    }
}

/// The associated data with which a certificate authority's private key is encrypted.
fn context(fingerprint: Fingerprint) -> String {
    format!("{}/{fingerprint}", Authorities::KEY)
}

/// Bytes that are serialised as Base64.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Encoded(Vec<u8>);

impl Serialize for Encoded {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Encoded {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        STANDARD.decode(text).map(Self).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::documents::{decode, encode};

    fn fingerprints(authorities: &Authorities) -> Vec<Fingerprint> {
        let trusted = authorities.trusted.iter();
        trusted.map(|it| it.fingerprint).collect()
    }

    fn report(issuer: Fingerprint, authorities: &Authorities) -> Option<CertificateReport> {
        Some(CertificateReport { issuer, expires_ms: 0, trusts: fingerprints(authorities) })
    }

    #[test]
    fn an_authority_is_replaced_only_when_every_member_has_followed() {
        let key = ClusterKey::random();
        let first = Authorities::found(ClusterId::random(), &key).unwrap();
        let (old, alone) = (first.signing, first.clone());
        let mut members =
            CertificateReports::from([(1, report(old, &alone)), (2, report(old, &alone))]);
        assert_eq!(first.next_step(&members), None);

        // All members must trust the new authority first, or they would refuse its certificates.
        let both = first.with_successor(&key).unwrap();
        assert_eq!(both.signing, old);
        members.insert(1, report(old, &both));
        assert_eq!(both.waits_for(&members), [2]);
        assert_eq!(both.next_step(&members), None);
        members.insert(2, report(old, &both));
        let signing = both.next_step(&members).unwrap();
        let new = signing.signing;
        assert!(new != old && signing.is_rotating());

        // The old authority stays trusted while any member has a certificate from it, or has not reported.
        members.insert(1, report(new, &both));
        members.insert(3, None);
        assert_eq!(signing.waits_for(&members), [2, 3]);
        members.insert(2, report(new, &both));
        members.remove(&3);
        let last = signing.next_step(&members).unwrap();
        assert_eq!(fingerprints(&last), [new]);
        assert_eq!(last.next_step(&members), None);
    }

    #[test]
    fn an_authority_key_survives_the_store_and_needs_the_cluster_key() {
        let key = ClusterKey::random();
        let authorities = Authorities::found(ClusterId::random(), &key).unwrap();
        let stored: Authorities = decode(Authorities::KEY, &encode(&authorities)).unwrap();
        assert_eq!(stored, authorities);
        let identity = stored.signer(&key).unwrap().issue("member", &[]).unwrap();
        assert_eq!(identity.issuer(), Some(authorities.signing));
        assert!(stored.signer(&ClusterKey::random()).is_err());
    }
}
