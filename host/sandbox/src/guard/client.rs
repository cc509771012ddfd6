//! The common settings of all bindings' HTTP clients.

use std::{
    fmt::Display,
    path::Path,
    sync::{Arc, OnceLock},
    time::Duration,
};

use reqwest::redirect::Policy;
use rustls::{
    ClientConfig, RootCertStore,
    crypto::CryptoProvider,
    pki_types::{CertificateDer, pem::PemObject as _},
};
use rustls_platform_verifier::Verifier;

use super::{
    resolve::{GuardedResolver, Lookup},
    tape::Tape,
};
use crate::{Grants, SandboxOptions, SetupError};

/// The user agent, if the plugin sets none.
const USER_AGENT: &str = concat!("portolan/", env!("CARGO_PKG_VERSION"));

/// Settings of the guarded HTTP client, which the clients of all bindings share.
pub(crate) struct ClientSetup {
    tls: ClientConfig,
    pub(super) lookup: Arc<dyn Lookup>,
    pub(super) connect: Duration,
    /// From the first byte sent to the last byte received.
    pub(crate) request: Duration,
    pub(crate) redirects: u32,
    pub(crate) server: String,
    pub(crate) tape: OnceLock<Arc<Tape>>,
}

impl ClientSetup {
    pub(crate) fn new(
        options: &SandboxOptions,
        lookup: Arc<dyn Lookup>,
    ) -> Result<Self, SetupError> {
        Ok(Self {
            tls: tls(options.extra_ca_file.as_deref())?,
            lookup,
            connect: Duration::from_millis(options.connect_ms),
            request: Duration::from_millis(options.request_ms),
            redirects: options.redirects,
            server: options.server.clone(),
            tape: OnceLock::new(),
        })
    }

    /// A client that connects only to what `grants` allows. It does not follow redirects, keep
    /// cookies, use proxies, retry or decompress: the guard decides about each of these.
    pub(crate) fn client(&self, grants: &Arc<Grants>) -> Result<reqwest::Client, reqwest::Error> {
        let resolver = GuardedResolver {
            grants: grants.clone(),
            lookup: self.lookup.clone(),
        };
        reqwest::Client::builder()
            .tls_backend_preconfigured(self.tls.clone())
            .dns_resolver(Arc::new(resolver))
            .redirect(Policy::none())
            .retry(reqwest::retry::never())
            .referer(false)
            .no_proxy()
            .user_agent(USER_AGENT)
            .connect_timeout(self.connect)
            .build()
    }
}

/// The cryptography provider for rustls. Also installed once as the process default, for libraries
/// that use that.
fn provider() -> Arc<CryptoProvider> {
    static PROVIDER: OnceLock<Arc<CryptoProvider>> = OnceLock::new();
    PROVIDER
        .get_or_init(|| {
            let provider = rustls::crypto::ring::default_provider();
            // An error means that a default exists already, which is fine.
            let _ = provider.clone().install_default();
            Arc::new(provider)
        })
        .clone()
}

/// A TLS configuration that trusts the operating system's certificates and those in
/// `extra_ca_file`.
fn tls(extra_ca_file: Option<&Path>) -> Result<ClientConfig, SetupError> {
    let builder = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| SetupError::Engine(error.to_string()))?;
    let verifier = match extra_ca_file {
        None => Verifier::new(provider()),
        Some(file) => Verifier::new_with_extra_roots(certificates(file)?, provider()),
    };
    let mut config = match (verifier, extra_ca_file) {
        (Ok(verifier), _) => builder
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_no_client_auth(),
        (Err(error), Some(file)) => return Err(extra_ca(file, &error)),
        (Err(error), None) => {
            tracing::warn!(%error, "no trusted certificates found; every https request will fail");
            builder
                .with_root_certificates(RootCertStore::empty())
                .with_no_client_auth()
        }
    };
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(config)
}

/// The certificates in a PEM file; at least one.
fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, SetupError> {
    let certificates = CertificateDer::pem_file_iter(file)
        .and_then(|certificates| certificates.collect::<Result<Vec<_>, _>>())
        .map_err(|error| extra_ca(file, &error))?;
    if certificates.is_empty() {
        return Err(extra_ca(file, &"holds no certificate in PEM"));
    }
    Ok(certificates)
}

fn extra_ca(file: &Path, reason: &dyn Display) -> SetupError {
    SetupError::Option {
        option: "extra_ca_file",
        reason: format!("{}: {reason}", file.display()),
    }
}
