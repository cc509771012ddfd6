//! HMACs, hashes and signatures with credentials.

#[cfg(test)]
mod tests;

use ::hmac::{Hmac, KeyInit as _, Mac as _};
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{self, EcdsaKeyPair, Ed25519KeyPair, RsaEncoding, RsaKeyPair};
use aws_lc_rs::{digest, hmac};
use md5::{Digest as _, Md5};
use secrecy::ExposeSecret as _;
use zeroize::Zeroizing;

use crate::ask::Use;
use crate::credentials::Credentials;
use crate::error::CredentialError;
use crate::part::{Encoding, Part};

/// The maximum number of steps in a chain of HMACs that computes a request's signature.
const MAX_STEPS: usize = 8;

/// The maximum number of bytes before a credential in the input of HMAC-MD5. This is half an MD5 block, which is too
/// short to construct a hash collision in.
const MAX_MD5_PREFIX: usize = 32;

/// A hash function.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs, reason = "the standard names")]
pub enum Hash {
    Sha1,
    Sha256,
    Sha384,
    Sha512,
    Md5,
}

/// A kind of signature, named and written as in JSON Web Signatures (RFC 7518, RFC 8037).
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs, reason = "the standard names")]
pub enum Algorithm {
    Rs256,
    Rs512,
    Ps256,
    Es256,
    Es384,
    Ed25519,
}

/// A chain of HMACs, in which each result is the key of the next.
#[derive(Clone, Debug)]
pub struct HmacChain {
    /// The hash function of every step.
    pub hash: Hash,
    /// The key of the first HMAC in the chain.
    pub key: Vec<Part>,
    /// The message of each step, and the encoding of its result.
    pub steps: Vec<(Vec<Part>, Encoding)>,
}

impl Hash {
    /// This hash as an HMAC algorithm of AWS-LC; `None` for MD5, which it does not offer.
    fn in_aws_lc(self) -> Option<hmac::Algorithm> {
        match self {
            Self::Sha1 => Some(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY),
            Self::Sha256 => Some(hmac::HMAC_SHA256),
            Self::Sha384 => Some(hmac::HMAC_SHA384),
            Self::Sha512 => Some(hmac::HMAC_SHA512),
            Self::Md5 => None,
        }
    }

    fn digest(self, message: &[u8]) -> Vec<u8> {
        match self.in_aws_lc() {
            Some(hash) => digest::digest(hash.digest_algorithm(), message).as_ref().to_vec(),
            None => Md5::digest(message).to_vec(),
        }
    }

    fn hmac(self, key: &[u8], message: &[u8]) -> Result<Vec<u8>, CredentialError> {
        if let Some(hash) = self.in_aws_lc() {
            return Ok(hmac::sign(&hmac::Key::new(hash, key), message).as_ref().to_vec());
        }
        let mac = Hmac::<Md5>::new_from_slice(key);
        let mac = mac.map_err(|error| CredentialError::Invalid(error.to_string()))?;
        Ok(mac.chain_update(message).finalize().into_bytes().to_vec())
    }
}

impl Credentials {
    /// Computes an HMAC chain, and returns the result of its last step.
    ///
    /// # Errors
    /// If the manifest does not allow this use of a credential, or the number of steps is wrong.
    pub fn hmac(&self, chain: &HmacChain) -> Result<Vec<u8>, CredentialError> {
        // Require at least one step: without any, the result would be the key itself.
        let steps = chain.steps.len();
        if !(1..=MAX_STEPS).contains(&steps) {
            let text = format!("an HMAC chain has 1 to {MAX_STEPS} steps, not {steps}");
            return Err(CredentialError::Invalid(text));
        }
        let mut key = self.hmac_input(chain.hash, &chain.key)?;
        for (message, encoding) in &chain.steps {
            let message = self.hmac_input(chain.hash, message)?;
            let tag = Zeroizing::new(chain.hash.hmac(&key, &message)?);
            key = Zeroizing::new(encoding.apply(&tag));
        }
        Ok(key.to_vec())
    }

    /// Builds the key or a message of an HMAC, with its credentials filled in.
    ///
    /// With MD5, a credential that follows a long prefix needs the permission `digest` as well as `hmac`. An attacker
    /// who chooses the prefix can guess the secret byte by byte with MD5 collisions (the attack on APOP,
    /// CVE-2007-1558). The permission `hmac` alone must not allow that.
    fn hmac_input(
        &self,
        hash: Hash,
        parts: &[Part],
    ) -> Result<Zeroizing<Vec<u8>>, CredentialError> {
        let text = self.join(parts, Use::Hmac)?;
        if matches!(hash, Hash::Md5)
            && let Some(last) = parts.iter().rposition(|it| !it.credentials().is_empty())
            && (matches!(parts[last], Part::BasicPair(_))
                || self.join(&parts[..last], Use::Hmac)?.len() > MAX_MD5_PREFIX)
        {
            return self.join(parts, Use::Digest);
        }
        Ok(text)
    }

    /// Computes a plain hash of a message that may contain credentials.
    ///
    /// # Errors
    /// If the manifest does not allow the use `digest` for a credential.
    pub fn digest(&self, hash: Hash, message: &[Part]) -> Result<Vec<u8>, CredentialError> {
        Ok(hash.digest(&self.join(message, Use::Digest)?))
    }

    /// Signs `data` with the credential `name`, which must be a private key in PEM.
    ///
    /// # Errors
    /// If the manifest does not allow the use `sign`, or the credential is not a private key for this algorithm.
    pub fn sign(
        &self,
        name: &str,
        algorithm: Algorithm,
        data: &[u8],
    ) -> Result<Vec<u8>, CredentialError> {
        let key = pem::parse(self.value(name, Use::Sign)?.expose_secret()).ok();
        let key = key.map(|key| Zeroizing::new(key.into_contents()));
        // The errors of the parsers are left out, because they may quote the key.
        key.and_then(|key| sign(&key, algorithm, data)).ok_or_else(|| {
            CredentialError::Invalid(format!(
                "the credential `{name}` is no private key for {algorithm:?}; give one in PEM, as \
                 `openssl pkcs8 -topk8 -nocrypt` writes it, and for RSA with 2048 to 4096 bits"
            ))
        })
    }
}

fn sign(key: &[u8], algorithm: Algorithm, data: &[u8]) -> Option<Vec<u8>> {
    let random = SystemRandom::new();
    let rsa = |padding: &'static dyn RsaEncoding| {
        let pair = RsaKeyPair::from_pkcs8(key).or_else(|_| RsaKeyPair::from_der(key)).ok()?;
        let mut signature = vec![0; pair.public_modulus_len()];
        pair.sign(padding, &random, data, &mut signature).ok()?;
        Some(signature)
    };
    let ecdsa = |curve| {
        let pair = EcdsaKeyPair::from_pkcs8(curve, key).ok()?;
        Some(pair.sign(&random, data).ok()?.as_ref().to_vec())
    };
    match algorithm {
        Algorithm::Rs256 => rsa(&signature::RSA_PKCS1_SHA256),
        Algorithm::Rs512 => rsa(&signature::RSA_PKCS1_SHA512),
        Algorithm::Ps256 => rsa(&signature::RSA_PSS_SHA256),
        Algorithm::Es256 => ecdsa(&signature::ECDSA_P256_SHA256_FIXED_SIGNING),
        Algorithm::Es384 => ecdsa(&signature::ECDSA_P384_SHA384_FIXED_SIGNING),
        Algorithm::Ed25519 => {
            let pair = Ed25519KeyPair::from_pkcs8_maybe_unchecked(key).ok()?;
            Some(pair.sign(data).as_ref().to_vec())
        }
    }
}
