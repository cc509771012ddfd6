//! Addresses and ids of nodes, validated where they enter the system.

use std::fmt;
use std::net::Ipv6Addr;
use std::str::FromStr;
use std::sync::Arc;

use portolan_types::{Message, ToMessage, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The length of a node's id.
const ID_LENGTH: usize = 40;

/// Why a text is not an address or an id.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
#[error("{0}")]
pub struct InvalidName(pub Message);

macro_rules! text_type {
    ($(#[$doc:meta])* $name:ident, $check:ident) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
        #[serde(into = "String", try_from = "String")]
        pub struct $name(Arc<str>);

        impl $name {
            /// The value as a string slice.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl FromStr for $name {
            type Err = InvalidName;

            fn from_str(text: &str) -> Result<Self, InvalidName> {
                $check(text).map(|text| Self(text.into()))
            }
        }

        impl TryFrom<String> for $name {
            type Error = InvalidName;

            fn try_from(text: String) -> Result<Self, InvalidName> {
                text.parse()
            }
        }

        impl From<$name> for String {
            fn from(name: $name) -> String {
                name.as_str().to_owned()
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

text_type! {
    /// The address of a node, `host:port`. IPv6 addresses are in brackets.
    NodeAddr, address
}

text_type! {
    /// A node's id: 40 letters and digits.
    NodeId, node_id
}

impl NodeAddr {
    /// Reads an address in `CLUSTER NODES`: `127.0.0.1:7000@17000,host`. An IPv6 address has no brackets there.
    pub(crate) fn listed(text: &str) -> Option<Self> {
        let text = text.split('@').next()?;
        let (host, port) = text.rsplit_once(':')?;
        match host.parse::<Ipv6Addr>() {
            Ok(host) => format!("[{host}]:{port}").parse().ok(),
            Err(_) => text.parse().ok(),
        }
    }

    /// The host part of the address. An IPv6 address is returned without its brackets.
    pub fn host(&self) -> &str {
        let host = self.0.rsplit_once(':').map_or("", |(host, _)| host);
        host.trim_start_matches('[').trim_end_matches(']')
    }

    /// The port part of the address.
    pub fn port(&self) -> u16 {
        let port = self.0.rsplit_once(':').map(|(_, port)| port.parse());
        port.and_then(Result::ok).unwrap_or_default()
    }
}

impl NodeId {
    /// A new random id.
    pub fn random() -> Self {
        const CHARACTERS: &[u8] = b"0123456789abcdef";
        let id = (0..ID_LENGTH)
            .map(|_| char::from(CHARACTERS[random_bits() as usize % CHARACTERS.len()]));
        Self(id.collect::<String>().into())
    }
}

/// The source of ids and tags. A simulation draws them from its seed, so that it replays exactly.
pub(crate) fn random_bits() -> u32 {
    #[cfg(any(test, feature = "testing"))]
    if let Some(world) = crate::simulated::World::installed() {
        return world.random_bits();
    }
    rand::random()
}

/// The random number by which the servers and the data of one replica set are told from those of another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetTag(pub(crate) u32);

impl SetTag {
    /// The tag for a new replica set, taken from the random id of one of its nodes.
    pub fn of(node: &NodeId) -> Self {
        node.as_str().get(..8).and_then(Self::parse).unwrap_or(Self(0))
    }

    pub(crate) fn parse(digits: &str) -> Option<Self> {
        u32::from_str_radix(digits, 16).ok().map(Self)
    }
}

impl fmt::Display for SetTag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.0)
    }
}

fn address(text: &str) -> Result<String, InvalidName> {
    let wrong = || {
        InvalidName(message!(
            "node-not-address",
            "{text:?} is not a node's address: write `host:port`, e.g. 127.0.0.1:6379 or [::1]:6379"
        ))
    };
    let (host, port) = text.rsplit_once(':').ok_or_else(wrong)?;
    let bare = host.strip_prefix('[').and_then(|h| h.strip_suffix(']'));
    let host_ok = match bare {
        Some(v6) => v6.parse::<Ipv6Addr>().is_ok(),
        None => {
            !host.is_empty()
                && host.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'))
        }
    };
    let port = port.parse::<u16>().ok().filter(|port| *port > 0);
    match port {
        // Normalise the spelling. With two spellings, one address could be registered in two clusters.
        Some(port) if host_ok => match bare.and_then(|host| host.parse::<Ipv6Addr>().ok()) {
            Some(host) => Ok(format!("[{host}]:{port}")),
            None => Ok(format!("{}:{port}", host.to_ascii_lowercase())),
        },
        _ => Err(wrong()),
    }
}

fn node_id(text: &str) -> Result<String, InvalidName> {
    if text.len() == ID_LENGTH && text.chars().all(|c| c.is_ascii_alphanumeric()) {
        Ok(text.to_owned())
    } else {
        Err(InvalidName(message!(
            "node-not-id-letters-digits",
            "{text:?} is not a node's id: it has {ID_LENGTH} letters and digits"
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_host_and_port() {
        let v6: NodeAddr = "[::1]:6379".parse().unwrap();
        assert_eq!((v6.host(), v6.port()), ("::1", 6379));
        let named: NodeAddr = "DB-1.example:7000".parse().unwrap();
        assert_eq!((named.host(), named.port()), ("db-1.example", 7000));
        for (one, other) in [
            ("127.0.0.1:7000", "127.0.0.1:07000"),
            ("[::1]:6379", "[0:0::1]:6379"),
            ("db:1", "DB:1"),
        ] {
            assert_eq!(one.parse::<NodeAddr>(), other.parse(), "{other}");
        }
        for bad in ["", "a", "a:", ":1", "a:0", "a:70000", "::1:5", "a b:1", "[x]:1"] {
            assert!(bad.parse::<NodeAddr>().is_err(), "{bad}");
        }
    }

    #[test]
    fn ids_have_forty_characters() {
        assert!(NodeId::random().as_str().parse::<NodeId>().is_ok());
        assert_ne!(NodeId::random(), NodeId::random());
        for bad in ["", "abc", &"-".repeat(40), &"a".repeat(41)] {
            assert!(bad.parse::<NodeId>().is_err(), "{bad}");
        }
    }
}
