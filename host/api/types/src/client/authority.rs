//! Makes the client trust the private certificate authority of a Portolan group.

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};

use portolan_tls::{Fingerprint, pinned_with_name};
use portolan_types::text::Kind;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{CertificateError, ClientConfig, Error as TlsError, RootCertStore};

use crate::client::error::SetupError;

/// The prefix of a certificate fingerprint.
const SHA256: &str = "sha256:";

/// The certificate authority that must have issued the server's certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Authority {
    /// One of the certificates in a PEM file.
    File(PathBuf),
    /// The certificate with this SHA-256, which the server sends in its chain.
    Fingerprint(Fingerprint),
}

impl Authority {
    /// Reads `sha256:…`, with or without colons between the bytes, or the name of a file.
    pub(crate) fn parse(text: &str) -> Result<Self, SetupError> {
        let Some(digits) = text.strip_prefix(SHA256) else {
            return Ok(Self::File(text.into()));
        };
        match format!("{SHA256}{}", digits.replace(':', "")).parse() {
            Ok(fingerprint) => Ok(Self::Fingerprint(fingerprint)),
            Err(_) => Err(SetupError::Usage(format!(
                "--ca {text:?} is no fingerprint: {SHA256} and 64 hexadecimal digits, as `portolan tls show` \
                 prints them on a member"
            ))),
        }
    }

    /// A TLS configuration that trusts only this authority.
    pub(crate) fn tls(&self) -> Result<ClientConfig, SetupError> {
        let failed = |error: &dyn Error| SetupError::Failed(format!("cannot set up TLS: {error}"));
        let provider = portolan_tls::provider();
        let mut tls = match self {
            Self::File(file) => ClientConfig::builder_with_provider(provider)
                .with_safe_default_protocol_versions()
                .map_err(|error| failed(&error))?
                .with_root_certificates(roots(file)?)
                .with_no_client_auth(),
            Self::Fingerprint(fingerprint) => {
                pinned_with_name(*fingerprint).map_err(|error| failed(&error))?
            }
        };
        tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(tls)
    }
}

fn roots(file: &Path) -> Result<RootCertStore, SetupError> {
    let wrong = |reason: String| {
        let file = file.display();
        SetupError::Usage(format!("cannot use the certificates in {file}: {reason}"))
    };
    let text =
        portolan_types::text::read(file, Kind::Key).map_err(|error| wrong(error.to_string()))?;
    let certificates = CertificateDer::pem_slice_iter(text.as_bytes())
        .collect::<Result<Vec<_>, _>>()
        .map_err(|error| wrong(error.to_string()))?;
    let mut roots = RootCertStore::empty();
    for certificate in certificates {
        roots.add(certificate).map_err(|error| wrong(error.to_string()))?;
    }
    match roots.is_empty() {
        true => Err(wrong("there is none in PEM".to_owned())),
        false => Ok(roots),
    }
}

/// The error text, with a remedy, for a server whose certificate is not trusted.
pub(crate) fn distrust(has_authority: bool) -> String {
    let reason = match has_authority {
        true => "its certificate was not issued by the authority that --ca (PORTOLAN_CA) names",
        false => {
            "its certificate is not publicly trusted: name the group's authority with --ca sha256:FINGERPRINT \
             or --ca FILE (PORTOLAN_CA)"
        }
    };
    format!(
        "{reason}; `portolan init` has printed the fingerprint, and each member has the file tls/ca.pem in its data directory"
    )
}

/// Whether a connection failed because the server's certificate has an unknown issuer.
pub(crate) fn is_untrusted(error: &(dyn Error + 'static)) -> bool {
    let mut next = Some(error);
    while let Some(error) = next {
        if let Some(error) = error.downcast_ref::<TlsError>() {
            let unknown = CertificateError::UnknownIssuer;
            return *error == TlsError::InvalidCertificate(unknown);
        }
        // Unwrap I/O errors with `get_ref`: their `source` skips the wrapped error itself.
        let inner = error.downcast_ref::<io::Error>();
        next = match inner.and_then(io::Error::get_ref) {
            Some(inner) => Some(inner as &(dyn Error + 'static)),
            None => error.source(),
        };
    }
    false
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};

    use super::*;

    fn authority() -> CertifiedIssuer<'static, KeyPair> {
        let mut params = CertificateParams::new([]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
    }

    #[test]
    fn an_authority_is_a_fingerprint_or_a_file() {
        let digits = "AB".repeat(32);
        let with_colons = ["AB"; 32].join(":");
        for text in [digits, with_colons] {
            let parsed = Authority::parse(&format!("sha256:{text}")).unwrap();
            let expected = format!("sha256:{}", "ab".repeat(32)).parse().unwrap();
            assert_eq!(parsed, Authority::Fingerprint(expected));
            parsed.tls().unwrap();
        }
        assert!(matches!(Authority::parse("sha256:ab").unwrap_err(), SetupError::Usage(_)));
        let home = tempfile::tempdir().unwrap();
        let file = home.path().join("ca.pem");
        let parsed = Authority::parse(file.to_str().unwrap()).unwrap();
        assert!(matches!(parsed.tls().unwrap_err(), SetupError::Usage(_)));
        std::fs::write(&file, authority().pem()).unwrap();
        parsed.tls().unwrap();
    }

    #[test]
    fn an_unknown_issuer_is_found_within_io_errors() {
        let tls = TlsError::InvalidCertificate(CertificateError::UnknownIssuer);
        let wrapped = io::Error::other(io::Error::new(io::ErrorKind::InvalidData, tls));
        assert!(is_untrusted(&wrapped));
        assert!(!is_untrusted(&io::Error::other("no route")));
    }
}
