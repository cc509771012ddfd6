//! The configuration options of verification.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

/// The options for verifying that a zone's name servers answer with the desired records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct VerifyOptions {
    /// How often the name of each service is queried while nothing changes. Milliseconds.
    pub interval_ms: u64,
    /// The most routine verification queries per second, for all zones together; with many services the interval grows
    /// instead. After a change, ten times as many may be sent.
    pub queries_per_second: u32,
    /// How long an answer may differ from the desired records before it is reported, on top of the time that the
    /// provider needs to apply a change. Milliseconds.
    pub grace_ms: u64,
    /// How long an answer may differ before it is reported, for name servers found through NS records. It is longer
    /// than `grace_ms` because a vendor copies a change to all of its locations. Milliseconds.
    pub propagation_ms: u64,
    /// The resolvers that are asked for NS records, and for the host names of sites. By default those in `/etc/resolv.conf`.
    pub resolvers: Option<Vec<SocketAddr>>,
}

impl Default for VerifyOptions {
    fn default() -> Self {
        Self {
            interval_ms: 30_000,
            queries_per_second: 50,
            grace_ms: 10_000,
            propagation_ms: 60_000,
            resolvers: None,
        }
    }
}

impl VerifyOptions {
    /// Checks that the options which must be positive are not 0.
    ///
    /// # Errors
    /// If an option that must be positive is 0. The error is the option's name.
    pub fn check(&self) -> Result<(), &'static str> {
        match (self.interval_ms, self.queries_per_second) {
            (0, _) => Err("interval_ms"),
            (_, 0) => Err("queries_per_second"),
            _ => Ok(()),
        }
    }
}
