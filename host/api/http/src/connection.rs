//! How a request reached this member.

use std::net::IpAddr;
use std::sync::Arc;

/// The connection of a request; the server puts it into the extensions of every request.
#[derive(Debug, Clone)]
pub(crate) struct Connection {
    /// The address that the client connected to.
    pub(crate) local: IpAddr,
    /// The client's address.
    pub(crate) remote: IpAddr,
    /// Whether the connection uses TLS.
    pub(crate) is_tls: bool,
    /// The common name in the client's certificate, if it presented one that this member trusts.
    pub(crate) certificate: Option<Arc<str>>,
}
