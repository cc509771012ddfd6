//! The TLS server configuration for clients of the API.

use std::sync::Arc;

use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use rustls::server::{NoServerSessionStorage, ResolvesServerCert, WebPkiClientVerifier};

use crate::members::trust;
use crate::{TlsError, provider};

/// A TLS server configuration for HTTP/2 and HTTP/1.1, with the certificate that `resolver` chooses. With `client_ca`,
/// clients may present a certificate that one of these authorities has issued.
///
/// # Errors
/// When an authority's certificate is damaged.
pub fn for_clients(
    resolver: Arc<dyn ResolvesServerCert>,
    client_ca: &[CertificateDer<'static>],
) -> Result<ServerConfig, TlsError> {
    let builder = crate::time::server_builder()
        .with_safe_default_protocol_versions()
        .map_err(TlsError::setup)?;
    let builder = match client_ca.is_empty() {
        true => builder.with_no_client_auth(),
        false => {
            let roots = Arc::new(trust(client_ca)?);
            let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider())
                .allow_unauthenticated()
                .build()
                .map_err(TlsError::setup)?;
            builder.with_client_cert_verifier(verifier)
        }
    };
    let mut config = builder.with_cert_resolver(resolver);
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    if !client_ca.is_empty() {
        // Disable session resumption: a resumed session presents no certificate, so a client whose certificate has
        // expired would be accepted.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
    }
    Ok(config)
}

#[cfg(test)]
mod tests {
    use rustls::HandshakeKind;
    use rustls::pki_types::ServerName;
    use rustls::sign::SingleCertAndKey;

    use super::*;
    use crate::testing::shake;
    use crate::{ANY_MEMBER, Authority, Fingerprint, Identity, pinned};

    #[test]
    fn a_certificate_of_a_client_is_checked_for_every_connection() {
        let clients = Authority::found("clients").unwrap();
        let own = Identity::self_signed("server", &[]).unwrap();
        for (client_ca, second) in [
            (vec![], HandshakeKind::Resumed),
            (vec![clients.certificate().clone()], HandshakeKind::Full),
        ] {
            let resolver = SingleCertAndKey::from(own.certified().unwrap());
            let server = Arc::new(for_clients(Arc::new(resolver), &client_ca).unwrap());
            let mut client = pinned(Fingerprint::of(own.certificate())).unwrap();
            let identity = clients.issue("ops.example", &[]).unwrap();
            let presented = SingleCertAndKey::from(identity.certified().unwrap());
            client.client_auth_cert_resolver = Arc::new(presented);
            let client = Arc::new(client);
            let connect = || {
                let name = ServerName::try_from(ANY_MEMBER).unwrap();
                shake(Arc::clone(&client), name, Arc::clone(&server)).unwrap()
            };
            assert_eq!(connect().handshake_kind(), Some(HandshakeKind::Full));
            assert_eq!(connect().handshake_kind(), Some(second));
        }
    }
}
