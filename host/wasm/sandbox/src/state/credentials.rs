//! Implements the plugin interface `credentials`. Each call goes to the `Guard`, which holds the secrets that are
//! configured for this use of the plugin.

use std::time::Instant;

use portolan_credentials::{
    Algorithm, CredentialError, Credentials, Encoding, Hash, HmacChain, Part, Word,
};

use super::{Outgoing, State};
use crate::{guard::HttpError, wit::portolan::plugin::credentials as wit};

impl Outgoing {
    fn sign(
        &self,
        compute: impl FnOnce(&Credentials) -> Result<Vec<u8>, CredentialError>,
    ) -> Result<Vec<u8>, wit::Error> {
        let signed = self.binding.guard.sign(&self.budget, compute);
        signed.map_err(|error| match error {
            HttpError::Denied(text) => wit::Error::Denied(text.as_str().into()),
            other => wit::Error::Invalid(other.to_string()),
        })
    }
}

impl wit::Host for State {
    fn names(&mut self) -> Vec<String> {
        self.hooks.budget.credentials.names(Instant::now())
    }

    fn forget(&mut self, token: String) {
        let credentials = &self.hooks.budget.credentials;
        credentials.forget(&token, Instant::now());
    }

    fn hmac(&mut self, asked: wit::HmacChain) -> Result<Vec<u8>, wit::Error> {
        let chain = chain(hash(asked.hash), asked.key, asked.steps);
        self.hooks.sign(|held| held.hmac(&chain))
    }

    fn hmac_md5(
        &mut self,
        key: Vec<wit::Part>,
        steps: Vec<wit::HmacStep>,
    ) -> Result<Vec<u8>, wit::Error> {
        self.hooks.sign(|held| held.hmac(&chain(Hash::Md5, key, steps)))
    }

    fn md5(&mut self, message: Vec<wit::Part>) -> Result<Vec<u8>, wit::Error> {
        self.hooks.sign(|held| held.digest(Hash::Md5, &parts(message)))
    }

    fn digest(&mut self, kind: wit::Hash, message: Vec<wit::Part>) -> Result<Vec<u8>, wit::Error> {
        self.hooks.sign(|held| held.digest(hash(kind), &parts(message)))
    }

    fn sign(
        &mut self,
        credential: String,
        kind: wit::Algorithm,
        data: Vec<u8>,
    ) -> Result<Vec<u8>, wit::Error> {
        self.hooks.sign(|held| held.sign(&credential, algorithm(kind), &data))
    }
}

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

fn chain(hash: Hash, key: Vec<wit::Part>, steps: Vec<wit::HmacStep>) -> HmacChain {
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

fn hash(hash: wit::Hash) -> Hash {
    match hash {
        wit::Hash::Sha1 => Hash::Sha1,
        wit::Hash::Sha256 => Hash::Sha256,
        wit::Hash::Sha384 => Hash::Sha384,
        wit::Hash::Sha512 => Hash::Sha512,
    }
}

fn algorithm(algorithm: wit::Algorithm) -> Algorithm {
    match algorithm {
        wit::Algorithm::Rs256 => Algorithm::Rs256,
        wit::Algorithm::Rs512 => Algorithm::Rs512,
        wit::Algorithm::Ps256 => Algorithm::Ps256,
        wit::Algorithm::Es256 => Algorithm::Es256,
        wit::Algorithm::Es384 => Algorithm::Es384,
        wit::Algorithm::Ed25519 => Algorithm::Ed25519,
    }
}
