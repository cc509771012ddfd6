//! Support for enum values that a newer release sends and this release does not know. A parsed API response keeps such
//! a value as text, so that a client can still show it.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

/// The maximum length in bytes of an unknown enum value. Such values are interned and never freed, so `MAX_WORDS` also
/// limits their number.
const MAX_BYTES: usize = 64;
const MAX_WORDS: usize = 1_024;

/// An enum value that only a later release knows, as it was received. Each is interned for the life of the process, so
/// that enums stay `Copy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(transparent)]
pub struct LaterWord(&'static str);

impl LaterWord {
    /// The enum value as it was received.
    pub fn as_str(self) -> &'static str {
        self.0
    }
}

impl<'de> Deserialize<'de> for LaterWord {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        static WORDS: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
        let word = String::deserialize(json)?;
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        if word.len() > MAX_BYTES || !word.bytes().all(is_plain) {
            return Err(D::Error::custom("expected a word"));
        }
        let mut words = WORDS.lock().unwrap_or_else(PoisonError::into_inner);
        if words.len() < MAX_WORDS && !words.contains(word.as_str()) {
            words.insert(word.clone().leak());
        }
        Ok(Self(words.get(word.as_str()).unwrap_or(&"unknown")))
    }
}
