//! The operator's own certificates, as PEM files.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use portolan_types::text::Kind;
use rustls::pki_types::CertificateDer;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::identity::read_key;
use crate::{Identity, TlsError, read_certificates};

/// The paths of the operator's certificate files. Without them, a member presents the group's certificate.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TlsFiles {
    /// The certificate that clients of the API see, followed by its intermediate certificates.
    pub certificate: Option<PathBuf>,
    /// The private key of `certificate`.
    pub key: Option<PathBuf>,
    /// The authorities that are trusted to issue client certificates.
    pub client_ca: Option<PathBuf>,
    /// The certificate that other members see, followed by its intermediate certificates.
    pub member_certificate: Option<PathBuf>,
    /// The private key of `member_certificate`.
    pub member_key: Option<PathBuf>,
    /// The authorities that are trusted to issue the certificates of other members.
    pub member_ca: Option<PathBuf>,
}

/// The contents of the operator's certificate files. They are compared to see whether the TLS configuration must be
/// rebuilt.
#[derive(PartialEq, Eq)]
pub struct OperatorPem {
    /// The files for connections from clients of the API.
    pub clients: PemSet,
    /// The files for connections between members.
    pub members: PemSet,
}

/// The contents of the certificate, key and authority files for one kind of connection.
#[derive(PartialEq, Eq)]
pub struct PemSet {
    certificate: Option<PemFile>,
    key: Option<PemFile>,
    ca: Option<PemFile>,
}

#[derive(PartialEq, Eq)]
struct PemFile {
    option: &'static str,
    path: PathBuf,
    text: Zeroizing<Vec<u8>>,
}

/// The certificate that one end of a connection presents, and the authorities that it trusts.
#[derive(Debug, Clone, Default)]
pub struct CertificateSet {
    /// The certificate and key that this end presents.
    pub identity: Option<Arc<Identity>>,
    /// The certificates of the authorities that this end trusts.
    pub authorities: Vec<CertificateDer<'static>>,
}

impl TlsFiles {
    /// Reads the files.
    ///
    /// # Errors
    /// If a file cannot be read. The error names the option and the file.
    pub fn read(&self) -> Result<OperatorPem, TlsError> {
        let read = |option, path: &Option<PathBuf>| {
            let file = path.as_deref().map(|path| PemFile::read(option, path));
            file.transpose()
        };
        Ok(OperatorPem {
            clients: PemSet {
                certificate: read("tls.certificate", &self.certificate)?,
                key: read("tls.key", &self.key)?,
                ca: read("tls.client_ca", &self.client_ca)?,
            },
            members: PemSet {
                certificate: read("tls.member_certificate", &self.member_certificate)?,
                key: read("tls.member_key", &self.member_key)?,
                ca: read("tls.member_ca", &self.member_ca)?,
            },
        })
    }
}

impl PemSet {
    /// Parses the certificates and the key in the files.
    ///
    /// # Errors
    /// If a file is damaged, or the certificate and the key do not match. The error names the option and the file.
    pub fn parse(&self) -> Result<CertificateSet, TlsError> {
        let mut set = CertificateSet::default();
        if let (Some(chain), Some(key)) = (&self.certificate, &self.key) {
            let key = key.parse(|key| Ok(read_key(key)?))?;
            let identity = chain.parse(|chain| Identity::with_key(chain, key))?;
            set.identity = Some(Arc::new(identity));
        }
        if let Some(ca) = &self.ca {
            set.authorities = ca.parse(read_certificates)?;
        }
        Ok(set)
    }
}

impl PemFile {
    fn read(option: &'static str, path: &Path) -> Result<Self, TlsError> {
        let text = portolan_types::text::read(path, Kind::Key);
        let text = text.map_err(|error| wrong(option, path, &error))?;
        Ok(Self { option, path: path.to_owned(), text: Zeroizing::new(text.into_bytes()) })
    }

    fn parse<T>(&self, parse: impl FnOnce(&[u8]) -> Result<T, TlsError>) -> Result<T, TlsError> {
        parse(&self.text).map_err(|error| wrong(self.option, &self.path, &error))
    }
}

fn wrong(option: &'static str, path: &Path, reason: &dyn std::fmt::Display) -> TlsError {
    TlsError::File { option, path: path.to_owned(), reason: reason.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_parse_to_an_identity_or_an_error_that_names_the_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let [one, other] = [(); 2].map(|()| Identity::self_signed("a", &[]).unwrap());
        std::fs::write(path("chain.pem"), one.chain_pem()).unwrap();
        std::fs::write(path("key.pem"), one.key_pem().as_bytes()).unwrap();
        let files = TlsFiles {
            certificate: Some(path("chain.pem")),
            key: Some(path("key.pem")),
            ..TlsFiles::default()
        };
        let pem = files.read().unwrap();
        let set = pem.clients.parse().unwrap();
        assert_eq!(set.identity.unwrap().certificate(), one.certificate());
        assert!(set.authorities.is_empty());

        std::fs::write(path("key.pem"), other.key_pem().as_bytes()).unwrap();
        let changed = files.read().unwrap();
        assert!(changed != pem);
        let error = changed.clients.parse().unwrap_err().to_string();
        assert!(error.contains("tls.certificate") && error.contains("chain.pem"), "{error}");
        let header = "PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\n";
        for encrypted in [
            one.key_pem().replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY"),
            one.key_pem().replacen("PRIVATE KEY-----\n", header, 1),
        ] {
            std::fs::write(path("key.pem"), encrypted).unwrap();
            let error = files.read().unwrap().clients.parse().unwrap_err().to_string();
            assert!(error.contains("key.pem") && error.contains("passphrase"), "{error}");
        }
        std::fs::remove_file(path("key.pem")).unwrap();
        let error = files.read().err().unwrap().to_string();
        assert!(error.contains("tls.key"), "{error}");
    }
}
