//! The properties of a server's certificate that decide whether a client accepts it.

use portolan_types::now_ms;
use rustls::client::danger::ServerCertVerifier;
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use sha2::{Digest as _, Sha256};
use x509_parser::prelude::{FromDer as _, ParsedExtension, X509Certificate};

use super::excerpt;

/// The properties of a server's certificate, as seen by a client that connects for one host name.
#[derive(Debug, Clone)]
pub struct Certificate {
    /// Whether this member's TLS verifier accepts the certificate.
    pub is_trusted: bool,
    /// Whether the certificate is valid for the visited host name.
    pub has_name: bool,
    /// Whether the certificate's extended key usage allows server authentication.
    pub(super) is_for_servers: bool,
    pub(super) is_self_signed: bool,
    /// The name of the certificate's issuer, plus a digest of the issuer's key, because private authorities often have
    /// the same name.
    pub(super) authority: String,
    /// How many unexpired intermediate certificates the server sent with its own.
    pub(super) intermediates: usize,
    /// The seconds since the certificate became valid.
    pub(super) age_s: i64,
    pub(super) left_s: i64,
}

impl Certificate {
    pub(crate) fn read(
        chain: &[CertificateDer<'_>],
        host: &str,
        verifier: Option<&dyn ServerCertVerifier>,
    ) -> Option<Self> {
        let ((own, above), name) = (chain.split_first()?, ServerName::try_from(host).ok()?);
        let ((_, parsed), now_s) =
            (X509Certificate::from_der(own).ok()?, i64::try_from(now_ms() / 1_000).ok()?);
        let is_self_signed = parsed.issuer() == parsed.subject();
        let key_id = parsed.extensions().iter().find_map(|it| match it.parsed_extension() {
            ParsedExtension::AuthorityKeyIdentifier(it) => Some(it.key_identifier.as_ref()?.0),
            _ => None,
        });
        let key = key_id.or(is_self_signed.then(|| parsed.public_key().raw));
        let key = key
            .map(|it| format!(" #{}", hex::encode(&Sha256::digest(it)[..4])))
            .unwrap_or_default();
        Some(Self {
            is_trusted: verifier.is_some_and(|it| {
                it.verify_server_cert(own, above, &name, &[], portolan_tls::now()).is_ok()
            }),
            has_name: ParsedCertificate::try_from(own)
                .is_ok_and(|it| verify_server_name(&it, &name).is_ok()),
            is_for_servers: parsed
                .extended_key_usage()
                .ok()
                .flatten()
                .is_none_or(|it| it.value.server_auth || it.value.any),
            is_self_signed,
            authority: excerpt(&parsed.issuer().to_string()) + &key,
            intermediates: above
                .iter()
                .flat_map(|it| X509Certificate::from_der(it))
                .filter(|(_, it)| {
                    it.issuer() != it.subject() && it.validity().not_after.timestamp() > now_s
                })
                .count(),
            age_s: now_s - parsed.validity().not_before.timestamp(),
            left_s: parsed.validity().not_after.timestamp() - now_s,
        })
    }
}
