//! The fields and types of the contract, neither more nor fewer.
//!
//! A field that a sender leaves out has Go's zero value. A list can also be null, because Go writes a list
//! that was never set like that. Null says nothing; an empty list says "none".

use std::fmt;

use chrono::{DateTime, FixedOffset, SecondsFormat, Utc};
use schemars::JsonSchema;
use secrecy::{ExposeSecret, SecretString};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Stands for a secret in answers. In a request it means "keep the stored secret".
const MASK: &str = "***";

/// The body of both calls. A bare node with its `cocoaSecret` is accepted too.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct NodeCall {
    /// The secret of the node that is called.
    pub cocoa_secret: Hidden,
    /// What the caller pushes.
    pub cocoa_basic: ClusterInfo,
}

/// The answer of both calls.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeAnswer {
    /// The result: the HTTP status is always 200.
    pub status_code: u16,
    /// The result in words.
    #[serde(default)]
    pub status_string: String,
    /// What the node knows.
    #[serde(default)]
    pub cocoa_basic: ClusterInfo,
}

impl NodeAnswer {
    /// The call has succeeded.
    pub const DONE: u16 = 200;
    /// The node has not joined a deployment, and waits for a push.
    pub const WAITING: u16 = 201;
    /// The call does not have the node's secret.
    pub const WRONG_SECRET: u16 = 401;
    /// A leader takes no pushes.
    pub const LEADER: u16 = 405;

    /// An answer with a code, and the words that the earlier daemon has for it.
    pub fn new(status_code: u16) -> Self {
        let words = match status_code {
            Self::DONE => "MafuMafu~",
            Self::WAITING => "Mafu?",
            Self::WRONG_SECRET => "Unauthorized! You are not Cocoa!",
            Self::LEADER => {
                "Not Allowed! Cocoa is soooo kawaii, Do you still sure you really want to eat Cocoa???"
            }
            _ => "",
        };
        Self { status_code, status_string: words.to_owned(), cocoa_basic: ClusterInfo::default() }
    }
}

/// `cocoaBasic`: a node, and everything that it knows.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ClusterInfo {
    /// The port on which it listens.
    pub api_port: i64,
    /// Its name for people.
    pub node_name: String,
    /// Its name for programs.
    pub node_code: String,
    /// The URL at which other nodes reach it.
    pub node_address: String,
    /// `leader` or `follower`.
    pub work_mode: String,
    /// The secret that other nodes must send to it.
    pub cocoa_secret: Hidden,
    /// Whether it is behind a reverse proxy.
    pub reverse_proxy: bool,
    /// All nodes, including this one.
    pub other_cocoa_syncer: Option<Vec<NodeInfo>>,
    /// All services.
    pub cocoa_managed_service: Option<Vec<ManagedService>>,
    /// The accounts at DNS providers.
    pub cloud_platform_info: Option<Vec<CloudPlatform>>,
    /// After how many minutes of silence a node counts as lost.
    pub timeout: i64,
    /// The kind of database.
    #[serde(rename = "DataBaseType")]
    pub data_base_type: String,
    /// How to connect to the database. This is a secret, because it can contain a password.
    #[serde(rename = "Dsn")]
    pub dsn: Hidden,
    /// When the data was created.
    pub created_at: Timestamp,
    /// When the data last changed.
    pub updated_at: Timestamp,
    /// Whether the node has been set up.
    pub config_imported: bool,
}

impl ClusterInfo {
    /// Returns `secret`, which the request itself has sent, as this node's own secret. A command line that
    /// adds a node keeps the secret that it reads here, and uses it for later pushes.
    pub fn echo_secret(&mut self, secret: &Hidden) {
        let secret = Hidden { is_echoed: true, ..secret.clone() };
        let own = &self.node_code;
        let nodes = self.other_cocoa_syncer.iter_mut().flatten();
        for node in nodes.filter(|node| node.node_code == *own) {
            node.cocoa_secret = secret.clone();
        }
        self.cocoa_secret = secret;
    }
}

/// A node: a place that serves lines.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct NodeInfo {
    /// Its name for people.
    pub node_name: String,
    /// Its name for programs.
    pub node_code: String,
    /// The URL at which other nodes reach it.
    pub node_address: String,
    /// `leader` or `follower`.
    pub work_mode: String,
    /// The secret that other nodes must send to it.
    pub cocoa_secret: Hidden,
    /// Its lines: `default`, `CT`, `CU`, `CMCC`, `CNEdu`, `OverSea`, or `None` alone.
    #[serde(rename = "ISPs")]
    pub isps: Option<Vec<String>>,
    /// `IPV4`, `IPV6` or `Both`; empty if it was never set.
    pub network_type: String,
    /// 200: it is alive; 504: it does not answer; 0: it was never checked.
    pub status_code: i64,
    /// When it last reported.
    pub watch_dog: Timestamp,
    /// The services that run there.
    pub cocoa_managed_service: Option<Vec<ManagedService>>,
}

/// A service: a name whose records follow nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ManagedService {
    /// Its name.
    pub service_name: String,
    /// The zone.
    pub domain: String,
    /// The name of the records within the zone.
    pub record: String,
    /// The platform that serves the zone.
    pub platform_provider: String,
}

/// An account at a DNS provider.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct CloudPlatform {
    /// `Ali`.
    pub platform_provider: String,
    /// The name of the key.
    pub access_key: Hidden,
    /// The key.
    pub access_secret: Hidden,
}

/// A text that is read from requests and not shown in answers: in JSON it is `***`, or empty if there is
/// none. The only exception is a secret that the request itself has sent ([`ClusterInfo::echo_secret`]).
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(from = "SecretString")]
#[schemars(with = "String", !from)]
pub struct Hidden {
    text: SecretString,
    is_echoed: bool,
}

impl From<SecretString> for Hidden {
    fn from(text: SecretString) -> Self {
        let is_echoed = false;
        Self { text, is_echoed }
    }
}

impl Hidden {
    /// A secret that exists, without its text: answers say no more.
    pub fn masked() -> Self {
        Self::from(SecretString::from(MASK))
    }

    /// A secret that exists, or none.
    pub fn masked_if(masked: bool) -> Self {
        if masked { Self::masked() } else { Self::default() }
    }

    /// The text, which no answer shows.
    pub fn expose(&self) -> &str {
        self.text.expose_secret()
    }

    /// Whether it is masked, which means "keep the stored secret".
    pub fn is_masked(&self) -> bool {
        self.expose() == MASK
    }

    /// The text, if there is one and it is not masked.
    pub fn given(&self) -> Option<&str> {
        Some(self.expose()).filter(|text| !text.is_empty() && *text != MASK)
    }
}

impl Serialize for Hidden {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(match self.expose() {
            "" => "",
            text if self.is_echoed => text,
            _ => MASK,
        })
    }
}

/// A time as RFC 3339 with its offset: `2023-09-18T22:54:22.0765568+08:00`. Go's zero time is
/// `0001-01-01T00:00:00Z`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, JsonSchema)]
#[schemars(with = "String", extend("format" = "date-time"))]
pub struct Timestamp(DateTime<FixedOffset>);

impl Timestamp {
    /// From milliseconds since 1970, in UTC.
    pub fn of_ms(ms: u64) -> Self {
        let time = i64::try_from(ms).ok().and_then(DateTime::from_timestamp_millis);
        time.map_or_else(Self::default, |time| Self(time.fixed_offset()))
    }
}

/// Seconds from the year 1 to 1970.
const GO_ZERO: i64 = -62_135_596_800;

impl Default for Timestamp {
    fn default() -> Self {
        let zero: DateTime<Utc> = DateTime::from_timestamp(GO_ZERO, 0).unwrap_or_default();
        Self(zero.fixed_offset())
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.to_rfc3339_opts(SecondsFormat::AutoSi, false))
    }
}

impl fmt::Debug for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl Serialize for Timestamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Timestamp {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        DateTime::parse_from_rfc3339(&text).map(Self).map_err(|_| {
            serde::de::Error::custom(format!(
                "`{text}` is not a time; write RFC 3339 with an offset: 2023-09-18T22:54:22+08:00"
            ))
        })
    }
}

#[cfg(test)]
mod tests;
