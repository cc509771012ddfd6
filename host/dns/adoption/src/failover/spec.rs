//! The request that makes a name fail over, and its answer.

use std::net::IpAddr;

use portolan_dns::{Attributes, BindingName, DomainName, ServiceName, SiteCode, Ttl, ZoneName};
use portolan_health::Check;
use portolan_steering::Verification;
use portolan_types::Message;
use portolan_types::mode::Mode;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A name, and the servers that it shall point to.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NameFailoverSpec {
    /// The whole domain name.
    pub name: DomainName,
    /// From 2 to 16 servers. The name points to the first that is healthy.
    pub servers: Vec<FailoverServer>,
    /// Its zone. Defaults to one that a provider serves or an account lists, or else to the name's parent.
    #[serde(default)]
    pub zone: Option<ZoneName>,
    /// The provider of that zone. Without any, the provider `local` is created for the embedded DNS server.
    #[serde(default)]
    pub provider: Option<BindingName>,
    /// The TTL of its records. Defaults to that of any service.
    #[serde(default)]
    pub ttl: Option<Ttl>,
    /// Attributes of its records at the provider, such as `proxied`. One that is left out stays as it is.
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub attributes: Attributes,
    /// The health check. Defaults to the strongest of HTTPS, HTTP and TCP that the preferred server passes.
    #[serde(default)]
    pub check: Option<Check>,
    /// Whether there is no check if `check` is left out.
    #[serde(default)]
    pub no_default_check: bool,
    /// Whether to store nothing unless every server passes the check.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_if_healthy: bool,
    /// Whether to replace all else that leads clients to a server: other or paused addresses, those of another family or line,
    /// a CNAME, an ALIAS, or an HTTPS record with addresses.
    #[serde(default)]
    pub replace: bool,
    /// Whether Portolan manages the zone, or only watches it. If left out, that stays as it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<Mode>,
}

/// One of those servers.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FailoverServer {
    /// Its address.
    pub address: IpAddr,
    /// The code of its site. Defaults to the site that has the address, or else to one such as `ip-192-0-2-1`.
    #[serde(default)]
    pub site: Option<SiteCode>,
}

/// A name that fails over.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct NameFailover {
    /// The domain name.
    pub name: DomainName,
    /// Its zone.
    pub zone: ZoneName,
    /// The provider that serves the zone.
    pub provider: BindingName,
    /// The service that keeps its records.
    pub service: ServiceName,
    /// The health check in words, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<String>,
    /// The seconds for which resolvers keep the answers of the provider, which may differ from the TTL that was asked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<u32>,
    /// Whether clients connect to a proxy of the provider, and so follow a failover without waiting for the TTL.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub proxied: bool,
    /// Whether Portolan only watches the zone, so that the name does not move.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub watched: bool,
    /// The servers, the preferred one first.
    pub servers: Vec<CheckedServer>,
    /// What still needs attention.
    pub notes: Vec<Message>,
    /// What the name servers answer now.
    pub answers: Vec<Verification>,
}

/// A server, as the answering member has just found it.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct CheckedServer {
    /// Its site.
    pub site: SiteCode,
    /// Its address.
    pub address: IpAddr,
    /// Why it has failed the check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Message>,
}
