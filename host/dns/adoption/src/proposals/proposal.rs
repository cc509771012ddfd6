//! A proposal, and what an operator may choose in it.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

use portolan_dns::{DomainName, LineCode, RecordKey, ServiceName, SiteCode, Ttl};
use portolan_health::Check;
use portolan_lines::{Owners, Service, Site};
use portolan_types::Message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What an operator wants otherwise than it is proposed.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ServiceChoices {
    /// The service's name. Defaults to the name of its records.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceName>,
    /// The TTL of its records. Defaults to the shortest that they have.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Ttl>,
    /// Its health check. Defaults to a TCP connection to port 443.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check: Option<Check>,
    /// Whether it has no check of its own if `check` is left out.
    pub no_default_check: bool,
    /// Other codes for new sites, by the proposed ones.
    pub sites: BTreeMap<SiteCode, SiteCode>,
    /// Whether to go ahead although record sets would change at a provider.
    pub allow_changes: bool,
}

/// The sites and the service that answer a name as its records do.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ServiceProposal {
    /// The name.
    pub name: DomainName,
    /// The service.
    pub service: Service,
    /// The service's health check in words, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check: Option<String>,
    /// Its sites.
    pub sites: Vec<ProposedSite>,
    /// The record sets that it stands for.
    pub replaces: Vec<RecordKey>,
    /// What to know before accepting it.
    pub notes: Vec<Message>,
    /// The sites that serve each line as long as all are healthy.
    #[serde(skip)]
    pub owners: Owners,
}

/// A site of a proposed service.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ProposedSite {
    /// Its code.
    pub code: SiteCode,
    /// The addresses that the name has there.
    pub addresses: Vec<IpAddr>,
    /// The lines that get them.
    pub lines: Vec<LineCode>,
    /// The site, if it does not exist yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub new: Option<Site>,
}

/// The names of a zone that have different addresses per line, and no service.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Proposals {
    /// How many there are.
    pub total: usize,
    /// The proposals for some of them, by name.
    pub proposals: Vec<ServiceProposal>,
}

impl Proposals {
    /// Whether there is no such name.
    pub fn is_empty(&self) -> bool {
        self.total == 0
    }
}

impl fmt::Display for Proposals {
    /// For a terminal. Nothing if there is no proposal.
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
