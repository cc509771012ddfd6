//! Verifies third-party servers, with the operating system's authorities and those that the operator adds.

use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use portolan_types::text::Kind;
use rustls::client::danger::ServerCertVerifier;
use rustls::{ClientConfig, RootCertStore};
use rustls_platform_verifier::Verifier;

use crate::{provider, read_certificates};

/// Why the trusted root certificates cannot be loaded.
#[derive(Debug, Clone, thiserror::Error)]
pub enum RootsError {
    /// The operator's `extra_ca_file` cannot be used.
    #[error("{}: {reason}", path.display())]
    ExtraFile {
        /// The path of the file.
        path: PathBuf,
        reason: String,
    },
    /// The operating system has no authorities, or rustls refuses them.
    #[error(transparent)]
    System(#[from] rustls::Error),
}

/// Trusts what the operating system trusts, and the certificates in `extra_ca_file`.
pub fn public_verifier(
    extra_ca_file: Option<&Path>,
) -> Result<Arc<dyn ServerCertVerifier>, RootsError> {
    // The system's roots are hundreds of files, so they are loaded once and shared by all callers without an extra
    // file.
    static SYSTEM: LazyLock<Result<Arc<Verifier>, rustls::Error>> =
        LazyLock::new(|| Verifier::new(provider()).map(Arc::new));
    let Some(file) = extra_ca_file else {
        return Ok(SYSTEM.clone()?);
    };
    let unusable = |reason: String| RootsError::ExtraFile { path: file.to_owned(), reason };
    let text =
        portolan_types::text::read(file, Kind::Key).map_err(|error| unusable(error.to_string()))?;
    let extra = read_certificates(text.as_bytes()).map_err(|error| unusable(error.to_string()))?;
    let verifier = Verifier::new_with_extra_roots(extra, provider());
    Ok(Arc::new(verifier.map_err(|error| unusable(error.to_string()))?))
}

/// The TLS configuration for HTTPS clients, using [`public_verifier`]. On a system without root certificates, it logs a
/// warning and trusts no server.
///
/// # Errors
/// When `extra_ca_file` cannot be used.
pub fn public_https(extra_ca_file: Option<&Path>) -> Result<ClientConfig, RootsError> {
    let builder = crate::client_builder().with_safe_default_protocol_versions()?;
    let builder = match public_verifier(extra_ca_file) {
        Ok(verifier) => builder.dangerous().with_custom_certificate_verifier(verifier),
        Err(RootsError::System(error)) => {
            tracing::warn!(%error, "no trusted certificates found; every https request will fail");
            builder.with_root_certificates(RootCertStore::empty())
        }
        Err(error) => return Err(error),
    };
    let mut config = builder.with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(config)
}
