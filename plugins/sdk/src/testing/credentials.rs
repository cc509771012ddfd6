//! Converts the types of the interface `credentials` to those of the daemon's credential code.

use portolan_credentials::{Algorithm, CredentialError, Encoding, Hash, HmacChain, Part, Word};

use crate::{credentials as wit, http::SendError};

pub(super) fn parts(parts: Vec<wit::Part>) -> Vec<Part> {
    let word = |word| match word {
        wit::Word::Text(text) => Word::Text(text),
        wit::Word::Credential(name) => Word::Credential(name),
    };
    let part = |part| match part {
        wit::Part::Text(text) => Part::Plain(text.into()),
        wit::Part::Bytes(bytes) => Part::Plain(bytes),
        wit::Part::Secret(secret) => Part::Secret(secret.name, encoding(secret.encoding)),
        wit::Part::BasicPair((user, password)) => Part::BasicPair([user, password].map(word)),
    };
    parts.into_iter().map(part).collect()
}

pub(super) fn chain(hash: Hash, key: Vec<wit::Part>, steps: Vec<wit::HmacStep>) -> HmacChain {
    let step = |step: wit::HmacStep| (parts(step.message), encoding(step.encoding));
    HmacChain { hash, key: parts(key), steps: steps.into_iter().map(step).collect() }
}

fn encoding(encoding: wit::Encoding) -> Encoding {
    match encoding {
        wit::Encoding::Raw => Encoding::Raw,
        wit::Encoding::Base64 => Encoding::Base64,
        wit::Encoding::Base64url => Encoding::Base64Url,
        wit::Encoding::Hex => Encoding::Hex,
        wit::Encoding::Json => Encoding::Json,
        wit::Encoding::Form => Encoding::Form,
    }
}

pub(super) fn hash(hash: wit::Hash) -> Hash {
    match hash {
        wit::Hash::Sha1 => Hash::Sha1,
        wit::Hash::Sha256 => Hash::Sha256,
        wit::Hash::Sha384 => Hash::Sha384,
        wit::Hash::Sha512 => Hash::Sha512,
    }
}

pub(super) fn algorithm(algorithm: wit::Algorithm) -> Algorithm {
    match algorithm {
        wit::Algorithm::Rs256 => Algorithm::Rs256,
        wit::Algorithm::Rs512 => Algorithm::Rs512,
        wit::Algorithm::Ps256 => Algorithm::Ps256,
        wit::Algorithm::Es256 => Algorithm::Es256,
        wit::Algorithm::Es384 => Algorithm::Es384,
        wit::Algorithm::Ed25519 => Algorithm::Ed25519,
    }
}

impl From<CredentialError> for wit::Error {
    fn from(error: CredentialError) -> Self {
        match error {
            CredentialError::Invalid(text) => Self::Invalid(text),
            denial => Self::Denied(format!("the plugin {denial}")),
        }
    }
}

impl From<CredentialError> for SendError {
    fn from(error: CredentialError) -> Self {
        match error {
            CredentialError::Invalid(text) => Self::Invalid(text),
            denial => Self::Denied(format!("the plugin {denial}")),
        }
    }
}
