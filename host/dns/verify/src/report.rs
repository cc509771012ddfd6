//! What was found for a name, as operators see it.

use std::net::IpAddr;

use portolan_dns::{DomainName, Family, LineCode, ServiceName};
use portolan_types::Message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Whether clients get the desired addresses. A worse verdict is greater.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "AnswerVerdict")]
pub enum Verdict {
    /// They do.
    Right,
    /// It could not be found out.
    NotVerified,
    /// They get something else.
    Wrong,
}

/// The verification of a name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "VerifiedName")]
pub struct NameReport {
    /// The name.
    pub name: DomainName,
    /// The services that have it.
    pub services: Vec<ServiceName>,
    /// The worst verdict on its lines and its servers.
    pub verdict: Verdict,
    /// Unless it is right: which clients get what, why, and what to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<Message>,
    /// Its lines, for each family.
    pub lines: Vec<LineReport>,
}

/// The verification of one line of a name, in one family.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "VerifiedLine")]
pub struct LineReport {
    /// The line.
    pub line: LineCode,
    /// The family.
    pub family: Family,
    /// The desired addresses. Empty if the line has no desired record set.
    pub desired: Vec<IpAddr>,
    /// Those that the provider has for the line. Left out if the provider cannot be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_provider: Option<Vec<IpAddr>>,
    /// The target of the CNAME that is desired in place of addresses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub desired_cname: Option<String>,
    /// The target of the CNAME that the provider has for the line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cname_at_provider: Option<String>,
    /// The answers of the servers. Empty if none can be asked as a client of this line.
    pub answered: Vec<Answer>,
    /// The worst verdict on them.
    pub verdict: Verdict,
}

/// What one server answers a client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ServerAnswer")]
pub struct Answer {
    /// The server.
    pub server: Message,
    /// The client subnet in the query.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subnet: Option<String>,
    /// The addresses.
    pub addresses: Vec<IpAddr>,
    /// What it sends instead of addresses, or why it cannot be asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<Message>,
    /// Whether that is right.
    pub verdict: Verdict,
}
