//! The errors that keep the embedded DNS server from starting.

use std::net::SocketAddr;

use portolan_types::ToMessage;

/// Why the server does not start.
#[derive(Debug, thiserror::Error, ToMessage)]
pub enum StartError {
    /// The address cannot be listened on.
    #[error("[dns] listen: cannot answer {transport} queries on {address}: {source}")]
    Listen {
        /// `UDP` or `TCP`.
        transport: &'static str,
        address: SocketAddr,
        /// The operating system's error.
        source: std::io::Error,
    },
    /// An option has an invalid value.
    #[error("[dns] {0}")]
    Options(String),
    /// The zones could not be read from the store.
    #[error("the zones cannot be read from the store: {0}")]
    #[message("local-zones-cannot-read-store", error)]
    Store(#[from] portolan_consensus::Error),
    /// The metrics cannot be registered.
    #[error("the dns server's metrics cannot be registered: {0}")]
    Metrics(#[from] prometheus::Error),
}
