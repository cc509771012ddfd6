//! Opens TCP connections, and decides whether a failure is the target's fault or this member's.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

use portolan_types::{Message, ToMessage as _, message};
use tokio::net::{TcpSocket, TcpStream};

use crate::check::probe::ProbeFailure;

/// The port used to look up a route. Any port works; this one is "discard" (RFC 863).
const ROUTE_PORT: u16 = 9;

/// Opens a new connection.
pub(super) async fn connect(address: IpAddr, port: u16) -> Result<TcpStream, ProbeFailure> {
    connect_with(socket_for(address)?, address, port).await
}

/// Opens a new connection on which the caller sends at once. The last packet of the TCP handshake then carries that
/// data, which saves both sides a packet.
pub(super) async fn connect_to_speak(
    address: IpAddr,
    port: u16,
) -> Result<TcpStream, ProbeFailure> {
    let socket = socket_for(address)?;
    // Ignore a failure: the connection works without the option.
    #[cfg(target_os = "linux")]
    let _ = socket2::SockRef::from(&socket).set_tcp_quickack(false);
    connect_with(socket, address, port).await
}

fn socket_for(address: IpAddr) -> Result<TcpSocket, ProbeFailure> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() };
    socket.map_err(|error| unreachable(address, &error))
}

async fn connect_with(
    socket: TcpSocket,
    address: IpAddr,
    port: u16,
) -> Result<TcpStream, ProbeFailure> {
    let connected = socket.connect((address, port).into()).await;
    let stream = connected.map_err(|error| unreachable(address, &error))?;
    match is_self_connected(&stream, port) {
        true => Err(ProbeFailure::Down(message!("check-connection-refused", "connection refused"))),
        false => Ok(stream),
    }
}

/// Whether a socket is connected to itself. A socket that connects to its own host may get the destination port as its
/// source port, and TCP then connects it although nobody listens (simultaneous open, RFC 9293 §3.5).
fn is_self_connected(stream: &TcpStream, port: u16) -> bool {
    stream.local_addr().is_ok_and(|own| own.port() == port && stream.peer_addr().ok() == Some(own))
}

/// Decides whether an error in reaching `address` is the target's fault or this host's. An error counts as this host's
/// unless it is known to come from the network or the target. Examples of local faults are no free file descriptors, a
/// local firewall rule and an unsupported address family.
pub(super) fn unreachable(address: IpAddr, error: &io::Error) -> ProbeFailure {
    match error.kind() {
        ErrorKind::ConnectionRefused
        | ErrorKind::ConnectionReset
        | ErrorKind::ConnectionAborted => ProbeFailure::Down(words(error)),
        ErrorKind::TimedOut => ProbeFailure::Silent(words(error)),
        // An "unreachable" error either comes from a router on the way, or means that this host has no route and sent
        // nothing.
        ErrorKind::NetworkUnreachable | ErrorKind::HostUnreachable => match has_route(address) {
            true => ProbeFailure::Silent(words(error)),
            false => ProbeFailure::Unable(message!(
                "check-member-no-route",
                "this member has no route to {address}"
            )),
        },
        _ => ProbeFailure::Unable(message!(
            "check-member-cannot-reach-out",
            "this member cannot reach out: {error}"
        )),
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

/// Describes a connection error in a few words, such as "connection refused".
pub(super) fn words(error: &io::Error) -> Message {
    match error.kind() {
        ErrorKind::ConnectionRefused => message!("check-connection-refused", "connection refused"),
        ErrorKind::ConnectionReset | ErrorKind::ConnectionAborted | ErrorKind::BrokenPipe => {
            message!("check-connection-reset", "connection reset")
        }
        ErrorKind::TimedOut => message!("check-connection-timed-out", "connection timed out"),
        ErrorKind::NetworkUnreachable => {
            message!("check-network-unreachable", "network unreachable")
        }
        ErrorKind::HostUnreachable => message!("check-host-unreachable", "host unreachable"),
        ErrorKind::UnexpectedEof => message!("check-connection-closed", "connection closed"),
        _ => error.to_message(),
    }
}
