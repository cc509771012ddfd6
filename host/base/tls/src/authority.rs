//! The certificate authority of a group.

use std::time::{Duration, SystemTime};

use portolan_types::group_clock;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, SerialNumber,
};
use rustls::pki_types::CertificateDer;
use zeroize::Zeroizing;

use crate::{CertificateInfo, Identity, TlsError};

const DAY: Duration = Duration::from_secs(86_400);
/// How long an authority is valid, unless it is rotated earlier.
const AUTHORITY_LIFETIME: Duration = Duration::from_secs(10 * 365 * 86_400);
/// How long a member's certificate is valid.
pub const MEMBER_LIFETIME: Duration = Duration::from_secs(90 * 86_400);

/// A certificate authority with its private key (ECDSA P-256).
pub struct Authority {
    certificate: CertificateDer<'static>,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    /// Creates a certificate authority with a new key. `common_name` must distinguish it from the group's other
    /// authorities.
    ///
    /// # Errors
    /// When the system has no randomness.
    pub fn found(common_name: &str) -> Result<Self, TlsError> {
        let key = KeyPair::generate()?;
        let mut params = params(common_name, &[], group_clock::now() + AUTHORITY_LIFETIME)?;
        // Backdate the certificate: it is never reissued, so it must be valid even if the founder's clock was ahead.
        params.not_before = rcgen::date_time_ymd(2020, 1, 1);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params.extended_key_usages.clear();
        Ok(Self { certificate: params.self_signed(&key)?.into(), issuer: Issuer::new(params, key) })
    }

    /// An authority from its certificate and its key (PKCS #8), both in DER.
    ///
    /// # Errors
    /// When the certificate or the key is damaged.
    pub fn load(certificate: CertificateDer<'static>, key: &[u8]) -> Result<Self, TlsError> {
        // Issued certificates must name their issuer exactly as the authority's own certificate does.
        let common_name = CertificateInfo::of(&certificate)?.common_name.unwrap_or_default();
        let mut params = CertificateParams::default();
        params.distinguished_name = named(&common_name);
        Ok(Self { certificate, issuer: Issuer::new(params, KeyPair::try_from(key)?) })
    }

    /// The authority's certificate, which others must trust.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    /// The authority's private key (PKCS #8) in DER.
    pub fn key(&self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(self.issuer.key().serialize_der())
    }

    /// Issues a certificate with a new key, valid for 90 days as a server and as a client.
    ///
    /// # Errors
    /// When a name is not ASCII.
    pub fn issue(&self, common_name: &str, names: &[String]) -> Result<Identity, TlsError> {
        self.issue_until(common_name, names, group_clock::now() + MEMBER_LIFETIME)
    }

    /// Issues a certificate like [`Authority::issue`], but valid until `until`.
    ///
    /// # Errors
    /// When a name is not ASCII.
    pub fn issue_until(
        &self,
        common_name: &str,
        names: &[String],
        until: SystemTime,
    ) -> Result<Identity, TlsError> {
        let key = KeyPair::generate()?;
        let certificate = params(common_name, names, until)?.signed_by(&key, &self.issuer)?;
        // The authority's certificate is part of the chain, so that a member that joins can compare its
        // fingerprint.
        let chain = vec![CertificateDer::from(certificate), self.certificate.clone()];
        Ok(Identity::new(chain, &key))
    }
}

/// The parameters of a certificate for servers and clients. A name may be an IP address.
pub(crate) fn params(
    common_name: &str,
    names: &[String],
    until: SystemTime,
) -> Result<CertificateParams, TlsError> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name = named(common_name);
    // Backdate the certificate by a day, because the members' clocks may differ.
    params.not_before = (group_clock::now() - DAY).into();
    params.not_after = until.into();
    // Fix the top bits of the random serial number, so that it is positive and has no leading zeros.
    let mut serial: [u8; 16] = rand::random();
    serial[0] = (serial[0] & 0x3f) | 0x40;
    params.serial_number = Some(SerialNumber::from_slice(&serial));
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

fn named(common_name: &str) -> DistinguishedName {
    let mut name = DistinguishedName::new();
    name.push(DnType::CommonName, common_name);
    name
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Fingerprint;

    #[test]
    fn an_authority_is_loaded_again_and_issues_as_before() {
        let founded = Authority::found("Portolan group 00ff, authority 1").unwrap();
        let loaded = Authority::load(founded.certificate().clone(), &founded.key()).unwrap();
        let names = ["a.example".to_owned(), "10.0.0.1".to_owned(), "::1".to_owned()];
        let identity = loaded.issue("member 1", &names).unwrap();
        assert_eq!(identity.issuer(), Some(Fingerprint::of(founded.certificate())));
        let info = CertificateInfo::of(identity.certificate()).unwrap();
        assert_eq!(info.names, names);
        assert_eq!(info.common_name.as_deref(), Some("member 1"));
        let authority = CertificateInfo::of(founded.certificate()).unwrap();
        assert!(authority.expires_ms > info.expires_ms);
    }
}
