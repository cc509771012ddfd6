//! Verifies the certificates of nodes against the operator's authorities.
//!
//! Redis does not check names in certificates, so two kinds that browsers refuse are common there: those with only a
//! common name, and self-signed ones that are their own authority. OpenSSL's clients accept both, and so does this
//! verifier.

use portolan_tls::CertificateInfo;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

#[derive(Debug)]
pub(super) struct NodeVerifier {
    trusted: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

impl NodeVerifier {
    pub(super) fn new(trusted: Vec<CertificateDer<'static>>) -> Result<Self, Error> {
        let mut roots = RootCertStore::empty();
        trusted.iter().try_for_each(|it| roots.add(it.clone()))?;
        Ok(Self {
            trusted,
            roots,
            algorithms: portolan_tls::provider().signature_verification_algorithms,
        })
    }
}

impl ServerCertVerifier for NodeVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        let info = CertificateInfo::of(certificate).map_err(|_| CertificateError::BadEncoding)?;
        if !self.trusted.iter().any(|it| it == certificate) {
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &self.roots,
                chain,
                now,
                self.algorithms.all,
            )?;
        } else if now.as_secs() < info.begins_ms / 1_000 {
            return Err(CertificateError::NotValidYet.into());
        } else if now.as_secs() > info.expires_ms / 1_000 {
            return Err(CertificateError::Expired.into());
        }
        let common_name = info.common_name.filter(|_| info.names.is_empty());
        if !common_name.is_some_and(|it| it.eq_ignore_ascii_case(&name.to_str())) {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair, date_time_ymd};

    use super::*;

    fn own_authority(names: &[String], until: i32) -> CertificateDer<'static> {
        let mut params = CertificateParams::new(names).unwrap();
        params.distinguished_name.push(DnType::CommonName, "db.test");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = date_time_ymd(until, 1, 1);
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().into()
    }

    fn accepts(trusted: &CertificateDer<'static>, shown: &CertificateDer<'_>, name: &str) -> bool {
        let verifier = NodeVerifier::new(vec![trusted.clone()]).unwrap();
        verifier
            .verify_server_cert(shown, &[], &name.try_into().unwrap(), &[], UnixTime::now())
            .is_ok()
    }

    #[test]
    fn a_certificate_that_is_its_own_authority_still_needs_its_name_and_time() {
        let (good, old) = (own_authority(&[], 4000), own_authority(&[], 2001));
        assert!(accepts(&good, &good, "db.test"));
        assert!(!accepts(&good, &good, "other.test"));
        assert!(!accepts(&old, &old, "db.test"));
        assert!(!accepts(&good, &own_authority(&[], 4000), "db.test"));
    }

    #[test]
    fn a_common_name_counts_only_without_other_names() {
        let named = own_authority(&["other.test".into()], 4000);
        assert!(accepts(&named, &named, "other.test"));
        assert!(!accepts(&named, &named, "db.test"));
    }
}
