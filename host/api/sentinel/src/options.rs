//! The section `[sentinel]` of the configuration.

use std::net::SocketAddr;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

/// The options of the port for Sentinel's clients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SentinelOptions {
    /// The listen address. Without it, the port is off.
    pub listen: Option<SocketAddr>,
    /// `host:port` under which the other members name this port to their clients.
    pub advertise: Option<String>,
    /// How long after its last contact with the quorum this member still names masters.
    pub quorum_timeout_ms: u64,
    /// The most open connections.
    pub max_connections: usize,
    /// How long a client may take to log in, to finish a command, and to take a reply or an event.
    pub client_timeout_ms: u64,
}

impl Default for SentinelOptions {
    fn default() -> Self {
        Self {
            listen: None,
            advertise: None,
            quorum_timeout_ms: 5_000,
            max_connections: 20_000,
            client_timeout_ms: 10_000,
        }
    }
}

/// An option of `[sentinel]` that is out of its range.
#[derive(Debug, thiserror::Error)]
#[error("sentinel.{option} must be from {} to {}", range.start(), range.end())]
pub struct SentinelOptionError {
    option: &'static str,
    range: RangeInclusive<u64>,
}

impl SentinelOptions {
    /// Checks the numbers.
    ///
    /// # Errors
    /// The first one that is out of its range.
    pub fn check(&self) -> Result<(), SentinelOptionError> {
        let within = |option, value, range: RangeInclusive<u64>| match range.contains(&value) {
            true => Ok(()),
            false => Err(SentinelOptionError { option, range }),
        };
        within(
            "quorum_timeout_ms",
            self.quorum_timeout_ms,
            500..=86_400_000,
        )?;
        within(
            "max_connections",
            self.max_connections as u64,
            1..=1_000_000,
        )?;
        within("client_timeout_ms", self.client_timeout_ms, 100..=600_000)
    }

    /// Where clients reach a port that is bound to `bound`, on a member that advertises `member`.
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
