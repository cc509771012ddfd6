//! Secrets that admit a daemon to a group once.

use std::fmt;

use schemars::JsonSchema;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;
use zeroize::Zeroizing;

/// A secret of 256 random bits. It is not shown in debug output.
#[derive(Clone, PartialEq, Eq, JsonSchema)]
#[schemars(with = "String")]
pub(crate) struct Secret(Zeroizing<[u8; 32]>);

impl Secret {
    pub(crate) fn random() -> Self {
        Self(Zeroizing::new(rand::random()))
    }

    /// The SHA-256 hash of the secret in hexadecimal, which is stored in place of the secret.
    pub(crate) fn hash(&self) -> String {
        hex::encode(Sha256::digest(self.0.as_slice()))
    }

    /// Whether this is the secret with this hash, compared in constant time.
    pub(crate) fn is(&self, hash: &str) -> bool {
        self.hash().as_bytes().ct_eq(hash.as_bytes()).into()
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

/// Serialises a secret as hexadecimal digits in JSON, and as bytes in binary formats.
impl Serialize for Secret {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            let digits = Zeroizing::new(hex::encode(self.0.as_slice()));
            serializer.serialize_str(&digits)
        } else {
            self.0.serialize(serializer)
        }
    }
}

impl<'de> Deserialize<'de> for Secret {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut bytes = Zeroizing::new([0; 32]);
        if deserializer.is_human_readable() {
            let digits = Zeroizing::<String>::deserialize(deserializer)?;
            // Replace the decoder's error, so that no part of the secret is quoted.
            hex::decode_to_slice(&*digits, bytes.as_mut_slice())
                .map_err(|_| D::Error::custom("a secret has 64 hexadecimal digits"))?;
        } else {
            *bytes = <[u8; 32]>::deserialize(deserializer)?;
        }
        Ok(Self(bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_known_by_its_hash_and_not_shown() {
        let [one, other] = [(); 2].map(|()| Secret::random());
        assert!(one.is(&one.hash()) && !one.is(&other.hash()) && !one.is(""));
        let json = serde_json::to_string(&one).unwrap();
        assert_eq!(serde_json::from_str::<Secret>(&json).unwrap(), one);
        assert_eq!(format!("{one:?}"), "Secret(…)");
    }
}
