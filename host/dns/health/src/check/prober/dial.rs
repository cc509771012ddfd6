//! TCP connections, and who is at fault when one fails.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

use tokio::net::TcpStream;

use crate::check::probe::ProbeFailure;

/// Any port works to ask for a route. This one is "discard" (RFC 863).
const ROUTE_PORT: u16 = 9;

/// Opens a new connection.
pub(super) async fn connect(address: IpAddr, port: u16) -> Result<TcpStream, ProbeFailure> {
    let stream =
        TcpStream::connect((address, port)).await.map_err(|error| unreachable(address, &error))?;
    match is_self_connected(&stream) {
        true => Err(ProbeFailure::Down("connection refused".to_owned())),
        false => Ok(stream),
    }
}

/// A socket that connects to this very host may get the port that it dials as its own. TCP then connects it
/// with itself although nobody listens (simultaneous open, RFC 9293 §3.5).
fn is_self_connected(stream: &TcpStream) -> bool {
    matches!((stream.local_addr(), stream.peer_addr()), (Ok(own), Ok(peer)) if own == peer)
}

/// Decides who is at fault when nothing could be sent to `address`. An error that is not known to come from
/// the other side counts as this host's: no descriptors left, forbidden by a firewall, no such address
/// family.
pub(super) fn unreachable(address: IpAddr, error: &io::Error) -> ProbeFailure {
    match error.kind() {
        ErrorKind::ConnectionRefused
        | ErrorKind::ConnectionReset
        | ErrorKind::ConnectionAborted
        | ErrorKind::TimedOut => ProbeFailure::Down(words(error)),
        // Either a router on the way reports this, or this host has no route and sent nothing.
        ErrorKind::NetworkUnreachable | ErrorKind::HostUnreachable => match has_route(address) {
            true => ProbeFailure::Down(words(error)),
            false => ProbeFailure::Unable(format!("this member has no route to {address}")),
        },
        _ => ProbeFailure::Unable(format!("this member cannot reach out: {error}")),
    }
}

/// Whether this host has a route to `address`. Connecting a datagram socket looks up the route and sends
/// nothing.
fn has_route(address: IpAddr) -> bool {
    let any: IpAddr = match address {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    UdpSocket::bind((any, 0)).and_then(|socket| socket.connect((address, ROUTE_PORT))).is_ok()
}

/// A connection error in few words.
pub(super) fn words(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::ConnectionRefused => "connection refused".to_owned(),
        ErrorKind::ConnectionReset | ErrorKind::ConnectionAborted | ErrorKind::BrokenPipe => {
            "connection reset".to_owned()
        }
        ErrorKind::TimedOut => "connection timed out".to_owned(),
        ErrorKind::NetworkUnreachable => "network unreachable".to_owned(),
        ErrorKind::HostUnreachable => "host unreachable".to_owned(),
        ErrorKind::UnexpectedEof => "connection closed".to_owned(),
        _ => error.to_string(),
    }
}
