//! An operator's certificate authority for database servers and their clients.

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use std::{fmt, fs};

use portolan_tls::{Authority, Identity, write_certificates};
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, RootCertStore};
use serde_json::{Value, json};

const YEAR: Duration = Duration::from_secs(365 * 86_400);

/// The settings that name a server's files, and their names in its home.
pub(super) const TLS_FILES: [(&str, &str); 3] =
    [("tls-ca-cert-file", "ca.pem"), ("tls-cert-file", "node.pem"), ("tls-key-file", "node.key")];

/// Certifies servers and clients. Clones are the same authority.
#[derive(Clone)]
pub struct NodeAuthority {
    authority: Arc<Authority>,
    client: Arc<ClientConfig>,
}

impl NodeAuthority {
    /// The DNS name in each server's certificate, beside its IP address.
    pub const SERVER_NAME: &str = "db.example.test";

    /// A new authority with this common name.
    pub fn new(name: &str) -> Self {
        let authority = Authority::found(name).expect("found an authority");
        let mut roots = RootCertStore::empty();
        roots.add(authority.certificate().clone()).expect("trust the authority");
        let identity = issue(&authority, "application", &[], YEAR);
        let key = SingleCertAndKey::from(identity.certified().expect("load the key"));
        let client = ClientConfig::builder_with_provider(portolan_tls::provider())
            .with_safe_default_protocol_versions()
            .expect("the default versions")
            .with_root_certificates(roots)
            .with_client_cert_resolver(Arc::new(key));
        Self { authority: Arc::new(authority), client: Arc::new(client) }
    }

    /// Its own certificate in PEM.
    pub fn ca(&self) -> String {
        write_certificates(&[self.authority.certificate().clone()])
    }

    /// A cluster's `tls` for the API: `ca`, and a new client `certificate` with its `key`.
    pub fn settings(&self) -> Value {
        self.settings_valid_for(YEAR)
    }

    /// The same, with a client certificate that expires after `lifetime`.
    pub fn settings_valid_for(&self, lifetime: Duration) -> Value {
        let identity = issue(&self.authority, "portolan", &[], lifetime);
        json!({"ca": self.ca(), "certificate": identity.chain_pem(), "key": *identity.key_pem()})
    }

    pub(super) fn client(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.client)
    }

    /// Writes the [`TLS_FILES`] of a server at `host`.
    pub(super) fn certify(&self, host: IpAddr, home: &Path) {
        let names = [Self::SERVER_NAME.to_owned(), host.to_string()];
        let identity = issue(&self.authority, "node", &names, YEAR);
        let texts = [self.ca(), identity.chain_pem(), identity.key_pem().to_string()];
        for ((_, file), text) in TLS_FILES.iter().zip(texts) {
            fs::write(home.join(file), text).expect("write a certificate");
        }
    }
}

impl fmt::Debug for NodeAuthority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeAuthority").finish_non_exhaustive()
    }
}

fn issue(authority: &Authority, subject: &str, names: &[String], lifetime: Duration) -> Identity {
    let issued = authority.issue_until(subject, names, SystemTime::now() + lifetime);
    issued.expect("issue a certificate")
}
