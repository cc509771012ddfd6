//! The possible results of one probe.

use std::time::Duration;

/// An invalid option.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("check option `{option}`: {reason}")]
pub struct ProbeSetupError {
    /// Its name: `extra_ca_file`, `commands.lag`.
    pub option: String,
    pub reason: String,
}

/// A successful probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Probed {
    /// How long it took, without the wait for other probes.
    pub took: Duration,
}

/// Why a probe did not succeed, in a short sentence.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProbeFailure {
    /// The target is at fault: it does not serve.
    #[error("{0}")]
    Down(String),
    /// The member could not run the probe. That says nothing about the target, so it must not vote "down".
    #[error("{0}")]
    Unable(String),
}
