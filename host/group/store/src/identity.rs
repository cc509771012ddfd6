//! Identities of groups, of data directories, and of each start of a daemon.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Defines an identity type of 16 random bytes, serialised as raw bytes between members and as hexadecimal for people
/// and files.
macro_rules! drawn {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, Hash, JsonSchema)]
        #[schemars(with = "String")]
        pub struct $name([u8; 16]);

        impl $name {
            /// Generates a new random identity.
            pub fn random() -> Self {
                Self(rand::random())
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&hex::encode(self.0))
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }

        impl FromStr for $name {
            type Err = &'static str;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                let mut bytes = [0; 16];
                hex::decode_to_slice(text, &mut bytes)
                    .map_err(|_| concat!(stringify!($name), " must be 32 hexadecimal digits"))?;
                Ok(Self(bytes))
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                if serializer.is_human_readable() {
                    serializer.collect_str(self)
                } else {
                    self.0.serialize(serializer)
                }
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                if deserializer.is_human_readable() {
                    let text = String::deserialize(deserializer)?;
                    text.parse().map_err(D::Error::custom)
                } else {
                    <[u8; 16]>::deserialize(deserializer).map(Self)
                }
            }
        }
    };
}

drawn! {
    /// A group's identity, generated at random when the group is founded. Members of different groups refuse each
    /// other.
    ClusterId
}

drawn! {
    /// A data directory's identity, generated at random when it is first used. A directory that lost its data is a
    /// different member, because the old one's votes and acknowledged entries are gone.
    Incarnation
}

/// Identifies one start of a member, like the boot id of a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Boot {
    number: u64,
    /// A random number chosen when the daemon starts. It tells apart two copies of one data directory that have been
    /// started the same number of times.
    token: u64,
}

impl Boot {
    /// The identifier of the next start in a data directory whose last start was `last`.
    pub fn after(last: Option<Boot>) -> Self {
        Self { number: last.map_or(0, |last| last.number) + 1, token: rand::random() }
    }

    /// Whether a data directory was restored from an outdated copy. `self` is the last daemon start that the directory
    /// knows of. `known` is the last start that the Raft group has recorded. True if `known` has a higher number, or
    /// the same number but a different `token`.
    pub fn has_forgotten(self, known: Boot) -> bool {
        known.number > self.number || known.number == self.number && known.token != self.token
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_is_told_by_its_number_or_by_its_token() {
        let first = Boot::after(None);
        let second = Boot::after(Some(first));
        let third = Boot::after(Some(second));
        assert!(!second.has_forgotten(first), "the next start");
        assert!(!third.has_forgotten(first), "one that the group never heard of");
        assert!(!second.has_forgotten(second), "told twice");
        assert!(first.has_forgotten(third), "a copy from long ago");
        assert!(Boot::after(Some(first)).has_forgotten(second), "a copy from before this start");
    }
}
