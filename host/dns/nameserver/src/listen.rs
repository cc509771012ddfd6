//! The addresses that the server listens on, and their sockets.

use std::io;
use std::net::SocketAddr;

use nix::sys::socket::{setsockopt, sockopt};
use serde::{Deserialize, Serialize};
use socket2::{Domain, Socket, Type};
use tokio::net::{TcpListener, UdpSocket};

use crate::StartError;

/// How many ports to try for one that is free for both UDP and TCP.
const PORTS_TRIED: usize = 16;
const BACKLOG: i32 = 1_024;

/// The addresses to listen on, written as a list or as one comma-separated string.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Written", into = "Written")]
pub struct Listen(Vec<SocketAddr>);

#[derive(Serialize, Deserialize)]
#[serde(untagged, expecting = "an address with a port, or a list of them")]
enum Written {
    Text(String),
    List(Vec<String>),
}

impl TryFrom<Written> for Listen {
    type Error = String;

    fn try_from(written: Written) -> Result<Self, String> {
        let text = match written {
            Written::Text(text) => text,
            Written::List(list) => list.join(","),
        };
        let parse = |it: &str| it.trim().parse().map_err(|error| format!("`{it}`: {error}"));
        text.split(',').map(parse).collect::<Result<_, _>>().map(Self)
    }
}

impl From<Listen> for Written {
    fn from(Listen(addresses): Listen) -> Self {
        match &addresses[..] {
            [only] => Self::Text(only.to_string()),
            all => Self::List(all.iter().map(ToString::to_string).collect()),
        }
    }
}

impl From<SocketAddr> for Listen {
    fn from(address: SocketAddr) -> Self {
        Self(vec![address])
    }
}

/// The DNS server's UDP and TCP sockets, in the order of its listen addresses.
#[derive(Default)]
pub(crate) struct Sockets {
    /// The bound addresses. Never empty once the sockets are bound.
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) udp: Vec<UdpSocket>,
    pub(crate) tcp: Vec<TcpListener>,
}

impl Listen {
    /// Binds UDP and TCP to the same port at each address.
    pub(crate) fn bind(&self) -> Result<Sockets, StartError> {
        let mut sockets = Sockets::default();
        for &listen in &self.0 {
            let failed =
                |transport| move |source| StartError::Listen { transport, address: listen, source };
            for attempt in 1.. {
                let udp = self.udp(listen).map_err(failed("UDP"))?;
                let address = udp.local_addr().map_err(failed("UDP"))?;
                match self.tcp(address) {
                    Ok(tcp) => sockets.tcp.push(tcp),
                    // The port that the system picked for UDP is taken for TCP, so try another.
                    Err(_) if listen.port() == 0 && attempt < PORTS_TRIED => continue,
                    Err(error) => return Err(failed("TCP")(error)),
                }
                sockets.udp.push(udp);
                sockets.addresses.push(address);
                break;
            }
        }
        Ok(sockets)
    }

    fn udp(&self, address: SocketAddr) -> io::Result<UdpSocket> {
        let socket = self.socket(address, Type::DGRAM)?;
        // On a wildcard address, ask for each query's destination address, to reply from it. Otherwise the kernel picks
        // the source by its routes, and clients drop a response from another address.
        match (address.ip().is_unspecified(), address.is_ipv4()) {
            (true, true) => setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?,
            (true, false) => setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?,
            (false, _) => {}
        }
        socket.bind(&address.into())?;
        UdpSocket::from_std(socket.into())
    }

    fn tcp(&self, address: SocketAddr) -> io::Result<TcpListener> {
        let socket = self.socket(address, Type::STREAM)?;
        socket.set_reuse_address(true)?;
        socket.bind(&address.into())?;
        socket.listen(BACKLOG)?;
        TcpListener::from_std(socket.into())
    }

    fn socket(&self, address: SocketAddr, kind: Type) -> io::Result<Socket> {
        let socket = Socket::new(Domain::for_address(address), kind, None)?;
        socket.set_nonblocking(true)?;
        // Make the socket IPv6-only, or `[::]` would also take the port from the IPv4 listener.
        if address.is_ipv6() && self.0.iter().any(SocketAddr::is_ipv4) {
            socket.set_only_v6(true)?;
        }
        Ok(socket)
    }
}
