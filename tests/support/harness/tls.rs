//! TLS for the HTTP clients, with the certificates in a directory.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use portolan_tls::read_certificates;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::client::Failure;

/// Trusts the authority in `directory` or, as long as its member belongs to no group, the certificate in there.
pub(crate) fn trust(directory: &Path) -> Result<ClientConfig, Failure> {
    let trusted = fs::read(directory.join("ca.pem"));
    let trusted = trusted.or_else(|_| fs::read(directory.join("member.pem")))?;
    let mut roots = RootCertStore::empty();
    for certificate in read_certificates(&trusted)? {
        roots.add(certificate)?;
    }
    Ok(ClientConfig::builder_with_provider(portolan_tls::provider())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth())
}

/// Shakes hands with the server at `address`. Its certificate must name that host.
pub(crate) async fn secure(
    stream: TcpStream,
    address: &str,
    config: Arc<ClientConfig>,
) -> Result<TlsStream<TcpStream>, Failure> {
    let (host, _) = address.rsplit_once(':').ok_or("no port")?;
    let name = ServerName::try_from(host.to_owned())?;
    Ok(TlsConnector::from(config).connect(name, stream).await?)
}
