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
    /// The fully qualified domain name.
    pub name: DomainName,
    /// From 2 to 16 servers. The name points to the first that is healthy.
    pub servers: Vec<FailoverServer>,
    /// The name's zone. Defaults to a zone that a provider serves or an account lists, or else to the name's parent
    /// domain.
    #[serde(default)]
    pub zone: Option<ZoneName>,
    /// The provider of the name's zone. If no provider exists, the provider `local` is created for the embedded DNS
    /// server.
    #[serde(default)]
    pub provider: Option<BindingName>,
    /// The TTL of the name's records. Defaults to the default TTL of services.
    #[serde(default)]
    pub ttl: Option<Ttl>,
    /// Provider attributes of the name's records, such as `proxied`. An attribute that is left out stays unchanged.
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub attributes: Attributes,
    /// The health check. Defaults to the strongest of HTTPS, HTTP and TCP that the preferred server passes.
    #[serde(default)]
    pub check: Option<Check>,
    /// Whether to use no health check, instead of the default one, when `check` is left out.
    #[serde(default)]
    pub no_default_check: bool,
    /// Whether to store nothing unless every server passes the check.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_if_healthy: bool,
    /// Whether to replace all other records at the name that lead clients to a server: other or paused addresses,
    /// addresses of another family or line, a CNAME, an ALIAS, or an HTTPS record with addresses.
    #[serde(default)]
    pub replace: bool,
    /// Whether Portolan manages the zone or only watches it. If left out, the mode stays unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<Mode>,
}

/// A server that a name can fail over to.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FailoverServer {
    /// The server's IP address.
    pub address: IpAddr,
    /// The code of the server's site. Defaults to the site that has the address, or else to a new site such as
    /// `ip-192-0-2-1`.
    #[serde(default)]
    pub site: Option<SiteCode>,
}

/// A domain name that is set up for DNS failover between servers.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct NameFailover {
    /// The domain name.
    pub name: DomainName,
    /// The zone that contains the name.
    pub zone: ZoneName,
    /// The provider that serves the zone.
    pub provider: BindingName,
    /// The service that maintains the name's records.
    pub service: ServiceName,
    /// A readable description of the health check, if the DNS name has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<String>,
    /// How long resolvers cache the provider's answers, in seconds. It may differ from the requested TTL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<u32>,
    /// Whether clients connect to a proxy of the provider, and so follow a failover without waiting for the TTL.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub proxied: bool,
    /// Whether Portolan only watches the DNS zone and never writes to it. The name then does not fail over.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub watched: bool,
    /// The servers, the preferred one first.
    pub servers: Vec<CheckedServer>,
    /// Warnings that still need the operator's attention.
    pub notes: Vec<Message>,
    /// What the name servers answer now.
    pub answers: Vec<Verification>,
}

/// A server, with the result of the health check that the answering member has just run.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct CheckedServer {
    /// The server's site.
    pub site: SiteCode,
    /// The server's IP address.
    pub address: IpAddr,
    /// Why the server failed the health check. Absent if it passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Message>,
}
