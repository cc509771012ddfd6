//! Binds outgoing connections to a network interface or a source address.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use reqwest::ClientBuilder;
use tokio::net::{TcpSocket, TcpStream, UdpSocket};

/// The interface and the source address of connections. By default, the routing table chooses both.
///
/// A socket that is bound to an interface sends only through that interface, whatever the routes say. This is supported
/// only on Linux; elsewhere, setting an interface is an error.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Egress {
    /// The name of the interface.
    pub interface: Option<String>,
    /// The source address. It must have the same address family as the servers.
    pub source: Option<IpAddr>,
}

impl Egress {
    /// Binds an HTTP client to this interface and source address.
    ///
    /// # Errors
    /// If this system cannot bind sockets to an interface.
    pub fn bind(&self, client: ClientBuilder) -> io::Result<ClientBuilder> {
        let client = client.local_address(self.source);
        match &self.interface {
            None => Ok(client),
            #[cfg(target_os = "linux")]
            Some(name) => Ok(client.interface(name)),
            #[cfg(not(target_os = "linux"))]
            Some(_) => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    /// A UDP socket that is connected to `server`, and so receives datagrams only from it.
    pub(crate) async fn udp(&self, server: SocketAddr) -> io::Result<UdpSocket> {
        let any: IpAddr = match server {
            SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        let socket = UdpSocket::bind((self.source.unwrap_or(any), 0)).await?;
        match &self.interface {
            None => {}
            #[cfg(target_os = "linux")]
            Some(name) => socket.bind_device(Some(name.as_bytes()))?,
            #[cfg(not(target_os = "linux"))]
            Some(_) => return Err(io::ErrorKind::Unsupported.into()),
        }
        socket.connect(server).await?;
        Ok(socket)
    }

    pub(crate) async fn tcp(&self, server: SocketAddr) -> io::Result<TcpStream> {
        let socket = match server {
            SocketAddr::V4(_) => TcpSocket::new_v4()?,
            SocketAddr::V6(_) => TcpSocket::new_v6()?,
        };
        match &self.interface {
            None => {}
            #[cfg(target_os = "linux")]
            Some(name) => socket.bind_device(Some(name.as_bytes()))?,
            #[cfg(not(target_os = "linux"))]
            Some(_) => return Err(io::ErrorKind::Unsupported.into()),
        }
        if let Some(source) = self.source {
            socket.bind((source, 0).into())?;
        }
        socket.connect(server).await
    }
}
