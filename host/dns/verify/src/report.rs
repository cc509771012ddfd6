//! The verification result for a name, as operators see it.

use std::net::IpAddr;

use portolan_dns::{DomainName, Family, LineCode, ServiceName};
use portolan_types::Message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Whether clients get the desired addresses. A worse verdict compares as greater.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "AnswerVerdict")]
pub enum Verdict {
    /// Clients get the desired addresses.
    Right,
    /// It could not be determined what clients get.
    NotVerified,
    /// Clients get other answers than the desired ones.
    Wrong,
}

/// The verification of a name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "VerifiedName")]
pub struct NameReport {
    /// The name.
    pub name: DomainName,
    /// The services at this name.
    pub services: Vec<ServiceName>,
    /// The worst verdict on any of the name's lines and name servers.
    pub verdict: Verdict,
    /// Unless the verdict is `right`: which clients get which answer, why, and what to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<Message>,
    /// The results for each line and address family.
    pub lines: Vec<LineReport>,
}

/// The result of verifying the DNS answers for one name, on one ISP line and in one address family.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "VerifiedLine")]
pub struct LineReport {
    /// The ISP line whose answers were verified.
    pub line: LineCode,
    /// The address family (IPv4 or IPv6) whose answers were verified.
    pub family: Family,
    /// The desired addresses. Empty if the line has no desired record set.
    pub desired: Vec<IpAddr>,
    /// The addresses that the provider has for the line. Left out if the provider cannot be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_provider: Option<Vec<IpAddr>>,
    /// The target of the CNAME that is desired in place of addresses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub desired_cname: Option<String>,
    /// The target of the CNAME that the provider has for the line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cname_at_provider: Option<String>,
    /// The answers of the name servers. Empty if none can be queried as a client of this line.
    pub answered: Vec<Answer>,
    /// The worst verdict on any answer for this line.
    pub verdict: Verdict,
}

/// The answer that one name server gives to the query for one client subnet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ServerAnswer")]
pub struct Answer {
    /// The name server that was queried.
    pub server: Message,
    /// The client subnet in the query.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subnet: Option<String>,
    /// The addresses in the server's answer.
    pub addresses: Vec<IpAddr>,
    /// What the server sent instead of addresses, or why it could not be queried.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<Message>,
    /// Whether this answer is the desired one.
    pub verdict: Verdict,
}
