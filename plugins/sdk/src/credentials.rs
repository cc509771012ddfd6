//! Texts with credentials in them, and signatures. `wit/plugin-0.2.0/credentials.wit` explains them.

pub use crate::bindings::portolan::plugin::credentials::{
    Algorithm, Encoding, Error, Hash, HmacChain, HmacStep, Part, Secret, Word,
};
use crate::dns;

impl Part {
    /// A part that the host replaces with the value of the named credential.
    pub fn secret(name: &str, encoding: Encoding) -> Self {
        Self::Secret(Secret { name: name.to_owned(), encoding })
    }
}

impl From<&str> for Part {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

impl HmacChain {
    /// A chain of HMAC-SHA256 over these messages. The credential is the key of the first step, and each result is the
    /// key of the next.
    pub fn sha256(credential: &str, steps: Vec<Vec<u8>>) -> Self {
        let step =
            |message| HmacStep { message: vec![Part::Bytes(message)], encoding: Encoding::Raw };
        Self {
            hash: Hash::Sha256,
            key: vec![Part::secret(credential, Encoding::Raw)],
            steps: steps.into_iter().map(step).collect(),
        }
    }

    /// Puts a text before the key of the chain's first step, such as `AWS4`.
    #[must_use]
    pub fn prefixed(mut self, prefix: &str) -> Self {
        self.key.insert(0, prefix.into());
        self
    }
}

impl From<Error> for dns::Error {
    fn from(error: Error) -> Self {
        match error {
            Error::Denied(text) => Self::Denied(text),
            Error::Invalid(text) => Self::Invalid(text),
        }
    }
}
