//! TLS handshakes: detects a caller's protocol, tells members from clients, and limits concurrent handshakes.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_tls::{CertificateInfo, MEMBER_ALPN};
use rustls::server::Acceptor;
use tokio::net::TcpStream;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;

use super::certificates::Certificates;

/// The protocol that the first bytes of a connection indicate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Opening {
    /// The connection begins with a TLS handshake record.
    Tls,
    /// The preface of HTTP/2 with prior knowledge (RFC 9113, 3.3).
    Http2,
    /// Anything that is neither TLS nor the HTTP/2 preface.
    Http1,
}

impl Opening {
    /// Detects the protocol by peeking at the first bytes, which stay in the stream. Returns `None` if the stream ends
    /// first.
    pub async fn of(stream: &TcpStream) -> Option<Self> {
        /// The polling interval while the first bytes are ambiguous. `peek` returns at once while bytes are unread, so
        /// it cannot wait for more.
        const LOOKS_AGAIN: Duration = Duration::from_millis(50);
        let mut first = [0; 3];
        loop {
            let length = stream.peek(&mut first).await.ok()?;
            match &first[..length] {
                [] => return None,
                [0x16, ..] => return Some(Self::Tls),
                b"PRI" => return Some(Self::Http2),
                b"P" | b"PR" => tokio::time::sleep(LOOKS_AGAIN).await,
                _ => return Some(Self::Http1),
            }
        }
    }
}

/// A connection after its TLS handshake, classified as a member or a client.
pub enum Caller {
    /// Another member, with a certificate of a trusted authority.
    Member(TlsStream<TcpStream>),
    /// A client of the API.
    Client(TlsStream<TcpStream>),
}

/// Why a handshake failed.
pub struct HandshakeError {
    /// The server name that the caller asked for, if it tried to connect as a member.
    pub as_member: Option<String>,
    /// The error of the TLS handshake.
    pub error: io::Error,
}

/// Performs the TLS handshake, with the configuration for members or for clients depending on the caller's ALPN
/// protocol.
pub async fn shake(
    stream: TcpStream,
    certificates: &Certificates,
) -> Result<Caller, HandshakeError> {
    let of_client = |error| HandshakeError { as_member: None, error };
    let start = LazyConfigAcceptor::new(Acceptor::default(), stream).await;
    let start = start.map_err(of_client)?;
    let hello = start.client_hello();
    let is_member =
        hello.alpn().is_some_and(|mut protocols| protocols.any(|protocol| protocol == MEMBER_ALPN));
    if !is_member {
        let accepted = start.into_stream(certificates.for_clients()).await;
        return accepted.map(Caller::Client).map_err(of_client);
    }
    let wanted = hello.server_name().unwrap_or("any member").to_owned();
    let of_member = |error| HandshakeError { as_member: Some(wanted), error };
    match certificates.for_members() {
        Some(config) => {
            let accepted = start.into_stream(config).await;
            accepted.map(Caller::Member).map_err(of_member)
        }
        None => Err(of_member(io::Error::other("this daemon has no certificate of a group yet"))),
    }
}

/// The common name in the certificate of a client that has presented one.
pub fn common_name(stream: &TlsStream<TcpStream>) -> Option<Arc<str>> {
    let (_, connection) = stream.get_ref();
    let own = connection.peer_certificates()?.first()?;
    Some(CertificateInfo::of(own).ok()?.common_name?.into())
}

/// Whether the client has chosen HTTP/2.
pub fn is_http2(stream: &TlsStream<TcpStream>) -> bool {
    let (_, connection) = stream.get_ref();
    connection.alpn_protocol() == Some(b"h2".as_slice())
}

/// An IPv6 /64 network has one shared connection limit. Once that is reached, each address in the network may still
/// open this many connections.
const RESERVED: usize = 4;
/// The hard cap on connections from one IPv6 /64, as a multiple of the normal limit. Once a /64 reaches the normal
/// limit, each address in it may still open a few connections (`RESERVED`). Without this cap, one host could open any
/// number by changing its address.
const CROWDED: usize = 4;

/// Limits the connections from each network (an IPv4 address or an IPv6 /64), such as those still in their handshake.
/// So one abusive client cannot lock out other networks. Other addresses in its own network still get a few connections
/// each.
#[derive(Clone)]
pub struct NetworkLimiter {
    /// The maximum number of connections from one network.
    limit: usize,
    networks: Arc<Mutex<HashMap<IpAddr, NetworkCounts>>>,
}

/// The connections from one network.
#[derive(Default)]
struct NetworkCounts {
    all: usize,
    by_address: HashMap<IpAddr, usize>,
}

impl NetworkLimiter {
    /// Creates a limiter that allows `limit` connections per network.
    pub fn new(limit: usize) -> Self {
        Self { limit, networks: Arc::default() }
    }

    /// Returns a permit for one more connection from this address, or `None` if it has too many.
    pub fn admit(&self, from: IpAddr) -> Option<ConnectionPermit> {
        let from = from.to_canonical();
        let mut networks = self.networks.lock();
        let network = networks.entry(network(from)).or_default();
        let own = network.by_address.get(&from).copied().unwrap_or_default();
        let is_kept =
            own < RESERVED.min(self.limit) && network.all < self.limit.saturating_mul(CROWDED);
        if network.all >= self.limit && !is_kept {
            return None;
        }
        network.all += 1;
        network.by_address.insert(from, own + 1);
        Some(ConnectionPermit { waiting: self.clone(), from })
    }
}

/// Counts a connection against the limit of its network, until it is dropped.
pub struct ConnectionPermit {
    waiting: NetworkLimiter,
    from: IpAddr,
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut networks = self.waiting.networks.lock();
        let Entry::Occupied(mut network) = networks.entry(network(self.from)) else {
            return;
        };
        let NetworkCounts { all, by_address } = network.get_mut();
        *all -= 1;
        if let Some(own) = by_address.get_mut(&self.from) {
            *own -= 1;
            if *own == 0 {
                by_address.remove(&self.from);
            }
        }
        if *all == 0 {
            network.remove();
        }
    }
}

/// The network that an address is counted under: its /64 for IPv6, because one host can use all of it, and the address
/// itself for IPv4.
fn network(ip: IpAddr) -> IpAddr {
    match ip.to_canonical() {
        IpAddr::V6(ip) => {
            let [a, b, c, d, ..] = ip.segments();
            IpAddr::from([a, b, c, d, 0, 0, 0, 0])
        }
        v4 => v4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_address_at_its_limit_does_not_block_others() {
        let waiting = NetworkLimiter::new(3);
        let [stranger, other] = ["10.0.0.2", "10.0.0.1"].map(|it| it.parse().unwrap());
        let mut permits: Vec<_> = (0..3).map(|_| waiting.admit(stranger).unwrap()).collect();
        assert!(waiting.admit(stranger).is_none());
        assert!(waiting.admit(other).is_some());
        permits.pop();
        assert!(waiting.admit(stranger).is_some());
        drop(permits);
        assert!(waiting.networks.lock().is_empty());
    }

    #[test]
    fn a_full_network_still_admits_a_few_connections_per_address() {
        const LIMIT: usize = 8;
        let waiting = &NetworkLimiter::new(LIMIT);
        let host = |number: u16| IpAddr::from([0x2001, 0xdb8, 0, 0, 0, 0, 0, number]);
        let admitted = |number| std::iter::from_fn(move || waiting.admit(host(number)));
        let mut permits: Vec<_> = admitted(1).collect();
        assert_eq!(permits.len(), LIMIT);
        permits.extend(admitted(2));
        assert_eq!(permits.len(), LIMIT + RESERVED);
        // Each further address gets a few connections beyond the limit, but only until the whole /64 reaches its hard
        // cap.
        permits.extend((3..99).flat_map(admitted));
        assert_eq!(permits.len(), LIMIT * CROWDED);
    }
}
