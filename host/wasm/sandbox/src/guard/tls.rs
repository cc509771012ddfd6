//! A binding's own certificate authorities, and its client certificate.

use std::sync::Arc;

use portolan_tls::{Identity, read_certificates};
use portolan_types::{Message, message};
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore};
use secrecy::{ExposeSecret as _, SecretString};

use super::ClientSetup;
use crate::{AccessError, Grants};

/// The maximum size of a PEM field, in bytes.
const LONGEST_PEM: usize = 64 << 10;

impl ClientSetup {
    /// The TLS client configuration for the hosts that a plugin may reach under `grants`.
    pub(crate) fn tls_of(&self, grants: &Grants) -> Result<ClientConfig, AccessError> {
        let mut tls = self.tls.clone();
        // Give each configured instance of a plugin its own TLS session cache. A resumed session keeps the trust
        // settings and client identity of the instance that began it.
        tls.resumption = Resumption::default();
        if let Some(ca) = &grants.access.ca {
            let mut roots = RootCertStore::empty();
            for certificate in certificates("ca", ca)? {
                let added = roots.add(certificate);
                added.map_err(|error| AccessError::new("ca", Message::verbatim(error)))?;
            }
            let provider = tls.crypto_provider().clone();
            let verifier = WebPkiServerVerifier::builder_with_provider(roots.into(), provider);
            let verifier =
                verifier.build().map_err(|it| AccessError::new("ca", Message::verbatim(it)))?;
            tls.dangerous().set_certificate_verifier(verifier);
        }
        let missing = |at| {
            AccessError::new(
                at,
                message!(
                    "plugin-missing-client",
                    "is missing; a client certificate and its key go together"
                ),
            )
        };
        match (&grants.access.client_certificate, &grants.client_key) {
            (Some(chain), Some(key)) => {
                let identity = SingleCertAndKey::from(identity(chain, key)?);
                tls.client_auth_cert_resolver = Arc::new(identity);
            }
            (Some(_), None) => return Err(missing("client_key")),
            (None, Some(_)) => return Err(missing("client_certificate")),
            (None, None) => {}
        }
        Ok(tls)
    }
}

fn certificates(at: &str, pem: &str) -> Result<Vec<CertificateDer<'static>>, AccessError> {
    if pem.len() > LONGEST_PEM {
        let reason = message!(
            "plugin-more-than-kib-give-only",
            "has more than 64 KiB; give only the certificates that this service needs"
        );
        return Err(AccessError::new(at, reason));
    }
    if pem.contains("PRIVATE KEY") {
        let reason = message!(
            "plugin-private-key-shown",
            "has a private key, which would be shown; give only certificates here"
        );
        return Err(AccessError::new(at, reason));
    }
    read_certificates(pem.as_bytes())
        .map_err(|error| AccessError::new(at, Message::verbatim(error)))
}

/// Loads a client certificate and its key. Parser errors are omitted, because they may quote the key.
fn identity(chain: &str, key: &SecretString) -> Result<Arc<CertifiedKey>, AccessError> {
    certificates("client_certificate", chain)?;
    let wrong = |reason| AccessError::new("client_key", Message::verbatim(reason));
    let key = key.expose_secret().as_bytes();
    if key.len() > LONGEST_PEM || PrivateKeyDer::from_pem_slice(key).is_err() {
        return Err(wrong(
            "must be a private key in PEM, of at most 64 KiB and without a passphrase",
        ));
    }
    let identity = Identity::from_pem(chain.as_bytes(), key).and_then(|it| it.certified());
    identity.map_err(|_| {
        wrong(
            "is not the key of the first certificate, or that is no X.509 version 3 certificate for RSA, \
             ECDSA or Ed25519",
        )
    })
}
