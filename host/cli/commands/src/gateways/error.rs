//! Why the ACME or external-dns gateway, or a request to it, failed.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use http::StatusCode;
use portolan_api_types::client::CallError;
use portolan_dns::{DomainName, ZoneName};

/// Why the ACME or external-dns gateway, or a request to it, failed.
#[derive(Debug, thiserror::Error)]
pub enum GatewayError {
    /// The command line or the request is wrong.
    #[error("{0}")]
    Invalid(String),
    /// The client is not allowed to use the gateway, or its request is not part of the gateway's protocol.
    #[error("{1}")]
    Rejected(StatusCode, &'static str),
    /// The domain name is in none of the zones that this gateway may change.
    #[error("{0} is in none of the zones; see --zone and `portolan dns provider list`")]
    NoZone(DomainName),
    /// Records were not written, for these reasons.
    #[error("{0}")]
    NotWritten(String),
    /// The time limit has passed.
    #[error("gave up after {}: {reason}", humantime::format_duration(*.after))]
    TimedOut {
        /// The time limit.
        after: Duration,
        /// What the request was still waiting for when the time ran out.
        reason: String,
    },
    /// A request to the daemon failed.
    #[error(transparent)]
    Daemon(#[from] CallError),
    /// The daemon returned a zone's records without an `ETag`, so they cannot be changed by compare-and-set.
    #[error("the records of {0} have no ETag: does a proxy remove it?")]
    NoTag(ZoneName),
    /// The address cannot be bound.
    #[error("cannot listen on {0}: {1}")]
    Listen(SocketAddr, io::Error),
    /// The process cannot wait for signals.
    #[error("cannot install the signal handlers: {0}")]
    Signals(io::Error),
}

impl GatewayError {
    /// Whether the request to the daemon may succeed in a moment: an election, a restart, a provider that is busy.
    pub(crate) fn is_transient(&self) -> bool {
        matches!(self, Self::Daemon(error) if error.is_transient() || matches!(error.status(), Some(429 | 502)))
    }

    /// Whether the daemon has refused a request with this status.
    pub(crate) fn is_refusal(&self, status: StatusCode) -> bool {
        matches!(self, Self::Daemon(error) if error.status() == Some(status.as_u16()))
    }

    /// The HTTP status for this error. external-dns retries only after a status from 500 to 510, so every error that
    /// can go away without restarting external-dns gets such a status, even if the daemon answered 4xx.
    pub(crate) fn status(&self) -> StatusCode {
        match self {
            Self::Invalid(_) => StatusCode::BAD_REQUEST,
            Self::Rejected(status, _) => *status,
            Self::NoZone(_) => StatusCode::FORBIDDEN,
            Self::Daemon(_) | Self::NoTag(_) => StatusCode::BAD_GATEWAY,
            Self::TimedOut { .. } => StatusCode::GATEWAY_TIMEOUT,
            Self::NotWritten(_) | Self::Listen(..) | Self::Signals(_) => {
                StatusCode::INTERNAL_SERVER_ERROR
            }
        }
    }
}
