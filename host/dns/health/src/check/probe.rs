//! The possible results of one probe.

use std::time::Duration;

use portolan_types::{Message, ToMessage};

/// An invalid option in the configuration of health checks.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
#[error("check option `{option}`: {reason}")]
#[message("check-option")]
pub struct ProbeSetupError {
    /// The name of the option, such as `extra_ca_file` or `commands.lag`.
    pub option: String,
    pub reason: Message,
}

/// A successful probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Probed {
    /// How long the probe took, without the time that it was queued behind other probes.
    pub took: Duration,
    /// When the server's certificate expires, if the check uses TLS. Milliseconds since 1970.
    pub expires_ms: Option<u64>,
}

impl Probed {
    /// A successful probe without TLS that took `took`.
    pub fn after(took: Duration) -> Self {
        Self { took, expires_ms: None }
    }
}

/// Why a probe did not succeed, in a short sentence.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum ProbeFailure {
    /// The target is at fault: it does not serve.
    #[error("{0}")]
    Down(Message),
    /// The target has not answered. It may be dead, busy, or out of this member's reach.
    #[error("{0}")]
    Silent(Message),
    /// The member could not run the probe. That says nothing about the target, so the member must not vote "down".
    #[error("{0}")]
    Unable(Message),
}
