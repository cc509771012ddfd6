//! A service proposal, and the choices with which an operator can adjust it.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

use portolan_dns::{DomainName, LineCode, RecordKey, ServiceName, SiteCode, Ttl};
use portolan_health::Check;
use portolan_lines::{Owners, Service, Site};
use portolan_types::Message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The operator's overrides for a proposed service.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ServiceChoices {
    /// The service's name. Defaults to the name of its records.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceName>,
    /// The TTL of the service's records. Defaults to the shortest TTL of the existing records.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Ttl>,
    /// The service's health check. Defaults to a TCP connection to port 443.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check: Option<Check>,
    /// Whether the service gets no health check of its own when `check` is left out.
    pub no_default_check: bool,
    /// Renames new sites: maps each proposed site code to the code to use instead.
    pub sites: BTreeMap<SiteCode, SiteCode>,
    /// Whether to create the proposed service even if that would change record sets at a provider.
    pub allow_changes: bool,
}

/// Sites and a service that give the same DNS answers for a name as its current records.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ServiceProposal {
    /// The domain name.
    pub name: DomainName,
    /// The service.
    pub service: Service,
    /// The service's health check in words, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check: Option<String>,
    /// The sites of the service.
    pub sites: Vec<ProposedSite>,
    /// The record sets that the service replaces.
    pub replaces: Vec<RecordKey>,
    /// Warnings to read before accepting the proposal.
    pub notes: Vec<Message>,
    /// The sites that serve each ISP line as long as all sites are healthy.
    #[serde(skip)]
    pub owners: Owners,
}

/// A site of a proposed service.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ProposedSite {
    /// The site's code.
    pub code: SiteCode,
    /// The name's addresses at this site.
    pub addresses: Vec<IpAddr>,
    /// The ISP lines whose clients get this site's addresses.
    pub lines: Vec<LineCode>,
    /// The site to create, if it does not exist yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub new: Option<Site>,
}

/// The domain names of a zone that could become services: they have different addresses for different ISP lines, and no
/// service manages them yet.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Proposals {
    /// How many domain names could be turned into DNS failover services, counted over all pages.
    pub total: usize,
    /// The proposals on this page, sorted by name.
    pub proposals: Vec<ServiceProposal>,
}

impl Proposals {
    /// Whether no name could become a service.
    pub fn is_empty(&self) -> bool {
        self.total == 0
    }
}

impl fmt::Display for Proposals {
    /// Formats the proposals for a terminal. Writes nothing if there are none.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(first) = self.proposals.first() else {
            return Ok(());
        };
        writeln!(
            f,
            "Names with different addresses per line, which services could keep healthy: {}",
            self.total
        )?;
        for proposal in &self.proposals {
            let sites = proposal.sites.iter().map(|site| {
                let lines: Vec<&str> = site.lines.iter().map(LineCode::as_str).collect();
                format!("{} at {}", lines.join(", "), site.code)
            });
            writeln!(f, "  {}: {}", proposal.name, Vec::from_iter(sites).join("; "))?;
        }
        let (zone, name) = (&first.service.zone, &first.name);
        write!(f, "To see one: portolan dns propose {zone} '{name}'")
    }
}
