//! The ids of cluster keys.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Names a cluster key without revealing it: 16 hexadecimal digits that are derived from the key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
pub struct KeyId([u8; KeyId::BYTES]);

impl KeyId {
    /// The length of a key id in bytes.
    pub const BYTES: usize = 8;

    /// The id with these bytes.
    pub const fn from_bytes(bytes: [u8; KeyId::BYTES]) -> Self {
        Self(bytes)
    }

    /// The raw bytes of the id.
    pub fn as_bytes(&self) -> &[u8; KeyId::BYTES] {
        &self.0
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl fmt::Debug for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for KeyId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut bytes = [0; KeyId::BYTES];
        hex::decode_to_slice(text, &mut bytes)
            .map_err(|_| "the id of a key must be 16 hexadecimal digits")?;
        Ok(Self(bytes))
    }
}

impl TryFrom<String> for KeyId {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<KeyId> for String {
    fn from(id: KeyId) -> Self {
        id.to_string()
    }
}
