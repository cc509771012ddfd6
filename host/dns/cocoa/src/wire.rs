//! The fields and types of CocoaSyncer's API `/v1`, with nothing added or left out.
//!
//! A field that a sender leaves out has Go's zero value. A list can also be null, which is how Go writes a list that
//! was never set. A null list means "no information"; an empty list means "none".

use std::fmt;

use chrono::{DateTime, FixedOffset, SecondsFormat, Utc};
use schemars::JsonSchema;
use secrecy::{ExposeSecret, SecretString};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Stands for a secret in answers. In a request it means "keep the stored secret".
const MASK: &str = "***";

/// The request body of the two API calls of CocoaSyncer, an earlier DNS failover tool. A bare node object with its
/// `cocoaSecret` is accepted too.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct NodeCall {
    /// The shared secret of the receiving node, in the API of CocoaSyncer (an earlier DNS failover tool).
    pub cocoa_secret: Hidden,
    /// The configuration that the caller pushes: its nodes, services and DNS accounts. The caller is a node of
    /// CocoaSyncer, an earlier DNS failover tool, whose protocol names this field `cocoaBasic`.
    pub cocoa_basic: ClusterInfo,
}

/// The response body of the two API calls copied from CocoaSyncer, a DNS failover tool.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeAnswer {
    /// The result code of the call. The HTTP status is always 200.
    pub status_code: u16,
    /// The result in words.
    #[serde(default)]
    pub status_string: String,
    /// The answering node, and the nodes, services and DNS accounts that it knows.
    #[serde(default)]
    pub cocoa_basic: ClusterInfo,
}

impl NodeAnswer {
    /// The call has succeeded.
    pub const DONE: u16 = 200;
    /// Status code in the API of CocoaSyncer, an earlier DNS failover tool. The node has not joined a deployment, and
    /// waits for a leader to send its configuration.
    pub const WAITING: u16 = 201;
    /// The request does not contain the node's secret.
    pub const WRONG_SECRET: u16 = 401;
    /// The result code for a configuration that was pushed to a leader. In CocoaSyncer (an earlier DNS failover tool),
    /// only followers accept pushed configurations.
    pub const LEADER: u16 = 405;

    /// An answer with a result code, and the status text that CocoaSyncer sends for that code.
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

/// `cocoaBasic`: a CocoaSyncer node, with the nodes, services and DNS accounts that it knows.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ClusterInfo {
    /// The port on which the node listens.
    pub api_port: i64,
    /// The node's display name.
    pub node_name: String,
    /// The node's unique code.
    pub node_code: String,
    /// The URL at which other nodes reach this node.
    pub node_address: String,
    /// The node's role: `leader` or `follower`.
    pub work_mode: String,
    /// The secret that other nodes must send to this node.
    pub cocoa_secret: Hidden,
    /// Whether the node is behind a reverse proxy.
    pub reverse_proxy: bool,
    /// All nodes, including this one.
    pub other_cocoa_syncer: Option<Vec<NodeInfo>>,
    /// All services.
    pub cocoa_managed_service: Option<Vec<ManagedService>>,
    /// The accounts at DNS providers.
    pub cloud_platform_info: Option<Vec<CloudPlatform>>,
    /// After how many minutes without contact CocoaSyncer (an earlier DNS failover tool) counts a node as lost.
    pub timeout: i64,
    /// A field of the API of CocoaSyncer, an earlier DNS failover tool: the kind of database in which a node stores its
    /// own state.
    #[serde(rename = "DataBaseType")]
    pub data_base_type: String,
    /// How to connect to the database. This is a secret, because it can contain a password.
    #[serde(rename = "Dsn")]
    pub dsn: Hidden,
    /// When the data was created.
    pub created_at: Timestamp,
    /// When the data last changed.
    pub updated_at: Timestamp,
    /// Whether the node has been set up, as reported in the API of CocoaSyncer (an earlier DNS failover tool).
    pub config_imported: bool,
}

impl ClusterInfo {
    /// Puts the caller's own secret into the response, unmasked, as the secret of the responding node. CocoaSyncer, an
    /// earlier DNS failover tool, needs this when its command line adds a node. It saves the returned secret for later
    /// configuration pushes.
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

/// A node of CocoaSyncer (an earlier DNS failover tool): a place that serves DNS lines. It corresponds to a Portolan
/// site.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct NodeInfo {
    /// The node's display name.
    pub node_name: String,
    /// The node's unique code.
    pub node_code: String,
    /// The URL at which other nodes reach this node.
    pub node_address: String,
    /// The node's role: `leader` or `follower`.
    pub work_mode: String,
    /// The secret that other nodes of CocoaSyncer (an earlier DNS failover tool) must send to this node.
    pub cocoa_secret: Hidden,
    /// The node's ISP lines: any of `default`, `CT`, `CU`, `CMCC`, `CNEdu` and `OverSea`, or the single entry `None`
    /// for no line.
    #[serde(rename = "ISPs")]
    pub isps: Option<Vec<String>>,
    /// The node's address families: `IPV4`, `IPV6` or `Both`; empty if never set.
    pub network_type: String,
    /// The node's health: 200 if it is alive, 504 if it does not answer, 0 if it was never checked.
    pub status_code: i64,
    /// When the node last reported that it is alive. This field belongs to the API of CocoaSyncer, an earlier DNS
    /// failover tool.
    pub watch_dog: Timestamp,
    /// The services that run at the node.
    pub cocoa_managed_service: Option<Vec<ManagedService>>,
}

/// A CocoaSyncer service: a DNS name whose records point to healthy nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ManagedService {
    /// The name of the service.
    pub service_name: String,
    /// The DNS zone of the service.
    pub domain: String,
    /// The name of the records within the zone.
    pub record: String,
    /// The DNS vendor that serves the zone. It is named as in CocoaSyncer, an earlier DNS failover tool whose API
    /// Portolan also serves.
    pub platform_provider: String,
}

/// An account at a DNS provider.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct CloudPlatform {
    /// The DNS platform. The only value that CocoaSyncer defines is `Ali`, for Alibaba Cloud.
    pub platform_provider: String,
    /// The ID of the access key.
    pub access_key: Hidden,
    /// The secret of the access key.
    pub access_secret: Hidden,
}

/// A secret that is read from requests and masked in answers: in JSON it is `***`, or empty if there is none. The only
/// exception is a secret that the request itself has sent ([`ClusterInfo::echo_secret`]).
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
    /// The placeholder `***`, which shows that a secret exists without revealing it.
    pub fn masked() -> Self {
        Self::from(SecretString::from(MASK))
    }

    /// The placeholder `***` if `masked` is true, and otherwise an empty secret.
    pub fn masked_if(masked: bool) -> Self {
        if masked { Self::masked() } else { Self::default() }
    }

    /// The secret in plain text.
    pub fn expose(&self) -> &str {
        self.text.expose_secret()
    }

    /// Whether the value is the placeholder `***`, which means "keep the stored secret".
    pub fn is_masked(&self) -> bool {
        self.expose() == MASK
    }

    /// The secret in plain text, unless it is empty or the placeholder `***`.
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

/// Go's zero time (the start of the year 1), in seconds since 1970.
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
