//! Detects which public addresses a site has. A member does this only for its own sites, each through the site's
//! [`Uplink`]. For a site without a member, the site's router can report the addresses ([`DyndnsUpdate`]).
//!
//! An operator lists address detection methods ([`Detection`]) in the order in which they are tried. The first that
//! finds an address wins. Every method looks for an address of one family and connects only over that family. Only
//! global addresses count, unless a method sets `allow_private`. Two external services that report the client's address
//! must agree, so a single one that lies or returns something other than an address changes nothing.
//!
//! After a detection, [`settle`] decides whether the known address changes. A new address replaces it only after being
//! found repeatedly.

mod admissible;
mod agree;
mod command;
mod dns;
mod dyndns;
mod error;
mod interface;
mod known;
mod lookup;
mod method;
mod page;
mod sources;
#[cfg(test)]
mod tests;
mod uplink;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use portolan_dns::Family;
use portolan_outbound::{Egress, Outbound, PrivateNetworks, Reach, SetupError};
use portolan_types::{Message, ToMessage as _, message};
use serde::{Deserialize, Serialize};

pub use self::dyndns::{DyndnsError, DyndnsUpdate};
pub use self::error::{DetectError, FailedMethod, Failure, SourceAnswer};
pub use self::known::{KnownAddresses, Warning, settle};
use self::lookup::Lookups;
pub use self::method::{
    AddressRecord, ByCommand, ByDns, ByInterface, ByPush, BySources, Detection, Reflector,
    validate_methods,
};
pub use self::uplink::{UPLINK_UP_AFTER, Uplink, UplinkTally};

/// The options for address detection in a member's configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DetectOptions {
    /// The commands that the method `command` may run, by name: the program and its arguments, run without a
    /// shell.
    pub commands: BTreeMap<String, Vec<String>>,
    /// How long one web page, name server or command may take to report the site's address. Milliseconds.
    pub timeout_ms: u64,
    /// A PEM file with certificates that are trusted in addition to the operating system's.
    pub extra_ca_file: Option<PathBuf>,
    /// The private networks in which address detection with `allow_private` may contact web pages and name servers; all
    /// if there is no list.
    pub private_networks: PrivateNetworks,
}

impl Default for DetectOptions {
    fn default() -> Self {
        Self {
            commands: BTreeMap::new(),
            timeout_ms: 5_000,
            extra_ca_file: None,
            private_networks: PrivateNetworks::default(),
        }
    }
}

/// Detects the public addresses of this member's sites. Cheap to clone.
#[derive(Clone)]
pub struct Detector(Arc<Inner>);

struct Inner {
    commands: BTreeMap<String, Vec<String>>,
    timeout: Duration,
    outbound: Outbound,
    lookups: Lookups,
    /// The private networks in which address detection may contact web pages and name servers.
    networks: PrivateNetworks,
}

/// The settings for one method of detecting a site's public IP address. The method queries web pages or name servers
/// that tell a client its own address.
struct Asking<'a> {
    detector: &'a Inner,
    family: Family,
    allow_private: bool,
    egress: Egress,
}

impl Asking<'_> {
    fn reach(&self) -> Reach {
        Reach {
            family: Some(self.family),
            private: self.allow_private,
            networks: self.detector.networks.clone(),
        }
    }

    /// Resolves a host to the addresses that detection is allowed to connect to.
    async fn resolve(&self, host: &str) -> Result<Vec<IpAddr>, Message> {
        let Inner { lookups, timeout, .. } = self.detector;
        let found = lookups.addresses(host, *timeout).await?;
        self.reach().admit(host, found).map_err(|error| error.to_message())
    }
}

impl Detector {
    /// Creates a detector. Fails with the name of the option if one is invalid.
    pub fn new(options: DetectOptions) -> Result<Self, SetupError> {
        for (name, command) in &options.commands {
            if command.first().is_none_or(String::is_empty) {
                return Err(SetupError::option(
                    format!("commands.{name}"),
                    message!(
                        "check-names-no-program",
                        "names no program; write [\"/path/to/program\", \"argument\", …]"
                    ),
                ));
            }
        }
        if options.timeout_ms == 0 {
            return Err(SetupError::option(
                "timeout_ms",
                message!(
                    "check-nothing-could-ever-answer-time",
                    "is 0, so nothing could ever answer in time; write 5000 for five seconds"
                ),
            ));
        }
        let timeout = Duration::from_millis(options.timeout_ms);
        let outbound = Outbound::new(options.extra_ca_file.as_deref())?;
        let networks = options.private_networks;
        let inner = Inner {
            commands: options.commands,
            timeout,
            outbound,
            lookups: Lookups::default(),
            networks,
        };
        Ok(Self(Arc::new(inner)))
    }

    /// Tries the methods in order until one finds an address. The result is sorted and has at least one
    /// address. The error lists what each method reported.
    pub async fn detect(
        &self,
        family: Family,
        methods: &[Detection],
    ) -> Result<Vec<IpAddr>, DetectError> {
        let mut tried = Vec::new();
        for method in methods {
            match self.try_method(family, method).await {
                Ok(mut addresses) => {
                    addresses.sort();
                    addresses.dedup();
                    return Ok(addresses);
                }
                Err(failure) => tried.push(FailedMethod { method: method.to_message(), failure }),
            }
        }
        Err(DetectError { family, tried })
    }

    async fn try_method(&self, family: Family, method: &Detection) -> Result<Vec<IpAddr>, Failure> {
        let inner = &*self.0;
        let egress = method.via().map(Uplink::egress).transpose();
        let egress = egress.map_err(Failure::Nothing)?.unwrap_or_default();
        let asking = |allow_private| Asking {
            detector: inner,
            family,
            allow_private,
            egress: egress.clone(),
        };
        let found = match method {
            Detection::Interface(by) => interface::detect(family, by)?,
            Detection::Sources(by) => sources::detect(&asking(by.allow_private), by).await?,
            Detection::Dns(by) => dns::detect(&asking(by.allow_private), by).await?,
            Detection::Command(by) => return command::detect(&asking(by.allow_private), by).await,
            Detection::Push(_) => {
                return Err(Failure::Nothing(message!(
                    "check-only-router-knows",
                    "only the router knows it"
                )));
            }
        };
        Ok(vec![found])
    }
}
