//! A certificate with its private key.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use portolan_types::group_clock;
use rcgen::KeyPair;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::sign::CertifiedKey;
use zeroize::{Zeroize as _, Zeroizing};

use crate::authority::params;
use crate::{Fingerprint, TlsError, pem_text, provider, read_certificates};

/// The lifetime of a self-signed certificate. A daemon uses such a certificate only until a group adds it as a member.
const SELF_SIGNED_LIFETIME: Duration = Duration::from_secs(10 * 365 * 86_400);
const ENCRYPTED: &[u8] = b"ENCRYPTED";

/// Why a text has no usable private key. The parser's own error is left out, because it may quote the key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyFault {
    /// The key is encrypted.
    #[error("it has a passphrase; remove that with `openssl pkey`")]
    Encrypted,
    /// The key is missing or damaged.
    #[error("there is no whole key in PEM")]
    Missing,
}

impl From<KeyFault> for TlsError {
    fn from(fault: KeyFault) -> Self {
        Self::Unreadable { what: "private key", reason: fault.to_string() }
    }
}

/// Reads a private key from PEM.
///
/// # Errors
/// If the key is missing, damaged or encrypted.
pub fn read_key(pem: &[u8]) -> Result<PrivateKeyDer<'static>, KeyFault> {
    // PKCS #8 says so in its label, and the older formats in a header.
    let is_encrypted = pem.windows(ENCRYPTED.len()).any(|it| it == ENCRYPTED);
    let fault = if is_encrypted { KeyFault::Encrypted } else { KeyFault::Missing };
    PrivateKeyDer::from_pem_slice(pem).map_err(|_| fault)
}

/// A certificate with its private key. `Debug` does not show the key.
pub struct Identity {
    /// The certificate chain, starting with the identity's own certificate. Never empty.
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
}

impl Identity {
    /// Creates an identity from a certificate chain, which must not be empty, and its key.
    pub(crate) fn new(chain: Vec<CertificateDer<'static>>, key: &KeyPair) -> Self {
        Self { chain, key: PrivatePkcs8KeyDer::from(key.serialize_der()).into() }
    }

    /// Generates a self-signed identity. Others can trust it only by its fingerprint.
    ///
    /// # Errors
    /// When a name is not ASCII.
    pub fn self_signed(common_name: &str, names: &[String]) -> Result<Self, TlsError> {
        let key = KeyPair::generate()?;
        let until = group_clock::now() + SELF_SIGNED_LIFETIME;
        let certificate = params(common_name, names, until)?.self_signed(&key)?;
        Ok(Self::new(vec![certificate.into()], &key))
    }

    /// Reads a chain and its key from PEM.
    ///
    /// # Errors
    /// When the chain or the key is damaged, or they do not belong together.
    pub fn from_pem(chain: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        Self::with_key(chain, read_key(key)?)
    }

    /// Reads the chain of a key from PEM.
    pub(crate) fn with_key(chain: &[u8], key: PrivateKeyDer<'static>) -> Result<Self, TlsError> {
        let identity = Self { chain: read_certificates(chain)?, key };
        identity.certified()?;
        Ok(identity)
    }

    /// The certificates as PEM.
    pub fn chain_pem(&self) -> String {
        pem_text::write_certificates(&self.chain)
    }

    /// The private key as PEM. Only for keys that this crate has made, which are PKCS #8.
    pub fn key_pem(&self) -> Zeroizing<String> {
        Zeroizing::new(pem_text::write("PRIVATE KEY", self.key.secret_der()))
    }

    /// The identity's own certificate, the first in its chain.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.chain[0]
    }

    /// The certificate chain without this identity's own certificate: only those of its issuers.
    pub(crate) fn above(&self) -> &[CertificateDer<'static>] {
        &self.chain[1..]
    }

    /// The fingerprint of the issuing authority's certificate. `None` if the identity is self-signed.
    pub fn issuer(&self) -> Option<Fingerprint> {
        self.chain.get(1).map(|issuer| Fingerprint::of(issuer))
    }

    /// The identity as the `CertifiedKey` that rustls presents.
    ///
    /// # Errors
    /// When key and certificate do not belong together.
    pub fn certified(&self) -> Result<Arc<CertifiedKey>, TlsError> {
        let key = self.key.clone_key();
        CertifiedKey::from_der(self.chain.clone(), key, &provider())
            .map(Arc::new)
            .map_err(TlsError::setup)
    }
}

impl Drop for Identity {
    fn drop(&mut self) {
        self.key.zeroize();
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Identity({})", Fingerprint::of(self.certificate()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_identity_reads_back_and_only_with_its_own_key() {
        let names = ["a.example".to_owned()];
        let [one, other] = [(); 2].map(|()| Identity::self_signed("a", &names).unwrap());
        let read = |key: &Identity| {
            Identity::from_pem(one.chain_pem().as_bytes(), key.key_pem().as_bytes())
        };
        assert_eq!(read(&one).unwrap().certificate(), one.certificate());
        assert!(read(&other).is_err());
        assert!(Identity::from_pem(b"", one.key_pem().as_bytes()).is_err());
    }

    #[test]
    fn debug_does_not_show_the_key() {
        let identity = Identity::self_signed("a", &[]).unwrap();
        let shown = format!("{identity:?}");
        assert!(shown.starts_with("Identity(sha256:") && shown.len() < 100);
    }
}
