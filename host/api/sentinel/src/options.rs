//! The section `[sentinel]` of the configuration.

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;

use ipnet::IpNet;
use portolan_access::Pattern;
use serde::{Deserialize, Serialize};

/// The options of the port for Sentinel's clients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SentinelOptions {
    /// The listen address. Without it, the port is off.
    pub listen: Option<SocketAddr>,
    /// The `host:port` of this Sentinel port that the other members give to their clients.
    pub advertise: Option<String>,
    /// The networks whose clients may connect without TLS, such as `["10.1.0.0/16"]`. With the password in
    /// `password_file`, they see all replica sets.
    pub clear_text_networks: Vec<IpNet>,
    /// A file that holds only the password for clients in `clear_text_networks`. Do not use an API token.
    pub password_file: Option<PathBuf>,
    /// The replica sets that clients in `clear_text_networks` see without a password, such as
    /// `["shop/cache", "blog/*"]`.
    pub public_sets: Vec<Pattern>,
    /// How long this member keeps telling Sentinel clients its stored masters after its last contact with the Raft
    /// quorum, in milliseconds.
    pub quorum_timeout_ms: u64,
    /// What this member tells Sentinel clients after `quorum_timeout_ms` without contact to the Raft quorum. If true,
    /// it names no masters. If false, it still names a master as long as all of that master's replicas follow it.
    pub require_quorum: bool,
    /// The maximum number of open connections.
    pub max_connections: usize,
    /// How long a client may take to log in, to send a complete command, and to read a reply or an event.
    pub client_timeout_ms: u64,
}

impl Default for SentinelOptions {
    fn default() -> Self {
        Self {
            listen: None,
            advertise: None,
            clear_text_networks: Vec::new(),
            password_file: None,
            public_sets: Vec::new(),
            quorum_timeout_ms: 5_000,
            require_quorum: false,
            max_connections: 20_000,
            client_timeout_ms: 10_000,
        }
    }
}

/// What is wrong in `[sentinel]`.
#[derive(Debug, thiserror::Error)]
pub enum SentinelOptionError {
    /// A number is out of its range.
    #[error("sentinel.{option} must be from {} to {}", range.start(), range.end())]
    OutOfRange {
        /// The name of the option.
        option: &'static str,
        range: RangeInclusive<u64>,
    },
    /// The settings for Sentinel connections without TLS are incomplete.
    #[error(
        "sentinel.clear_text_networks needs sentinel.password_file or sentinel.public_sets, and each of those needs the networks"
    )]
    ClearText,
    /// An entry of `public_sets` can match no replica set.
    #[error(
        "sentinel.public_sets: \"{0}\" is no replica set; write NAMESPACE/CLUSTER, or NAMESPACE/* for several"
    )]
    ReplicaSet(Pattern),
}

impl SentinelOptions {
    /// Checks the options.
    ///
    /// # Errors
    /// The first invalid option.
    pub fn check(&self) -> Result<(), SentinelOptionError> {
        if let Some(wrong) = self.public_sets.iter().find(|it| !it.to_string().contains(['/', '*']))
        {
            return Err(SentinelOptionError::ReplicaSet(wrong.clone()));
        }
        let admits_nobody = self.password_file.is_none() && self.public_sets.is_empty();
        if self.clear_text_networks.is_empty() != admits_nobody {
            return Err(SentinelOptionError::ClearText);
        }
        let within = |option, value, range: RangeInclusive<u64>| match range.contains(&value) {
            true => Ok(()),
            false => Err(SentinelOptionError::OutOfRange { option, range }),
        };
        within("quorum_timeout_ms", self.quorum_timeout_ms, 500..=86_400_000)?;
        within("max_connections", self.max_connections as u64, 1..=1_000_000)?;
        within("client_timeout_ms", self.client_timeout_ms, 100..=600_000)
    }

    /// The address at which clients reach the Sentinel port, given its `bound` address and the member's own advertised
    /// address.
    pub fn advertised(&self, bound: SocketAddr, member: &str) -> String {
        match (&self.advertise, member.rsplit_once(':')) {
            (Some(address), _) => address.clone(),
            (None, Some((host, _))) if bound.ip().is_unspecified() => {
                format!("{host}:{}", bound.port())
            }
            (None, _) => bound.to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_on_all_addresses_is_advertised_at_the_host_of_its_member() {
        let options = SentinelOptions::default();
        let of = |bound: &str| options.advertised(bound.parse().unwrap(), "[2001:db8::1]:8420");
        assert_eq!(of("[::]:26379"), "[2001:db8::1]:26379");
        assert_eq!(of("192.0.2.1:26379"), "192.0.2.1:26379");
    }
}
