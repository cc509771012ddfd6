//! A private certificate authority, and servers with its certificates.

use std::{fs, path::Path, sync::Arc};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::server::{WebPkiClientVerifier, danger::ClientCertVerifier};
use rustls::{RootCertStore, ServerConfig, pki_types::PrivateKeyDer};
use tokio_rustls::TlsAcceptor;

/// A certificate authority that nobody trusts until they are told to.
pub struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    /// With a new key.
    #[expect(clippy::new_without_default, reason = "each one is another")]
    pub fn new() -> Self {
        let mut params = CertificateParams::new([]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    /// Writes the certificate that clients should trust.
    pub fn publish(&self, file: &Path) {
        fs::write(file, self.0.pem()).unwrap();
    }

    /// The same in PEM.
    pub fn pem(&self) -> String {
        self.0.pem()
    }

    /// A new certificate for a client, and its key, in PEM.
    pub fn client(&self) -> (String, String) {
        self.issue("client")
    }

    /// The same for any name or address.
    pub fn issue(&self, name: &str) -> (String, String) {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new([name.to_owned()]).unwrap();
        let certificate = params.signed_by(&key, &self.0).unwrap();
        (certificate.pem(), key.serialize_pem())
    }

    /// TLS for the server called `name`.
    pub fn server(&self, name: &str) -> TlsAcceptor {
        self.verifying(name, WebPkiClientVerifier::no_client_auth())
    }

    /// The same for a server that demands a certificate of this authority.
    pub fn server_for_its_clients(&self, name: &str) -> TlsAcceptor {
        let mut roots = RootCertStore::empty();
        roots.add(self.0.der().clone()).unwrap();
        let provider = portolan_tls::provider();
        let clients = WebPkiClientVerifier::builder_with_provider(roots.into(), provider);
        self.verifying(name, clients.build().unwrap())
    }

    fn verifying(&self, name: &str, clients: Arc<dyn ClientCertVerifier>) -> TlsAcceptor {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new([name.to_owned()]).unwrap();
        let certificate = params.signed_by(&key, &self.0).unwrap();
        let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
        let config = ServerConfig::builder_with_provider(portolan_tls::provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_client_cert_verifier(clients)
            .with_single_cert(vec![certificate.into()], key)
            .unwrap();
        TlsAcceptor::from(Arc::new(config))
    }
}
