//! Resolves the names of nodes and opens connections to them. Nothing else in this crate touches the network, except
//! the handshakes of `tls`. In tests, a simulated world that is installed on this thread takes the place of the network.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;

use futures_util::future::select_ok;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, lookup_host};

use crate::names::NodeAddr;

/// A connection to a node, in plaintext or over TLS.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {
    /// The address of the other end.
    fn peer(&self) -> Option<SocketAddr>;

    /// Makes dropping this connection discard the bytes that have not reached the other end yet.
    fn abort_on_drop(&self);
}

impl Stream for TcpStream {
    fn peer(&self) -> Option<SocketAddr> {
        self.peer_addr().ok()
    }

    fn abort_on_drop(&self) {
        // Setting the linger time fails only for a connection that has already ended.
        let _ = self.set_zero_linger();
    }
}

impl Stream for tokio_rustls::client::TlsStream<TcpStream> {
    fn peer(&self) -> Option<SocketAddr> {
        self.get_ref().0.peer()
    }

    fn abort_on_drop(&self) {
        self.get_ref().0.abort_on_drop();
    }
}

impl NodeAddr {
    /// The socket addresses to which this address points now; none if its name does not resolve.
    pub async fn sockets(&self) -> BTreeSet<SocketAddr> {
        resolve(self).await.into_iter().flatten().collect()
    }
}

/// The socket addresses of a node, in the resolver's order.
pub(crate) async fn resolve(addr: &NodeAddr) -> io::Result<Vec<SocketAddr>> {
    #[cfg(any(test, feature = "testing"))]
    if let Some(world) = crate::simulated::World::installed() {
        return Ok(vec![world.resolve(addr)?]);
    }
    Ok(lookup_host((addr.host(), addr.port())).await?.collect())
}

async fn connect(socket: SocketAddr) -> io::Result<Box<dyn Stream>> {
    #[cfg(any(test, feature = "testing"))]
    if let Some(world) = crate::simulated::World::installed() {
        return world.stream(socket).await;
    }
    let stream = TcpStream::connect(socket).await?;
    // Several tasks share a connection. Nagle's algorithm would hold one's request back for a round trip after another's.
    stream.set_nodelay(true)?;
    Ok(Box::new(stream))
}

/// Connects without TLS. All addresses of a host name are tried at once, because one of them may drop packets.
pub(crate) async fn dial(addr: &NodeAddr) -> io::Result<Box<dyn Stream>> {
    let attempts = Vec::from_iter(resolve(addr).await?.into_iter().map(|it| Box::pin(connect(it))));
    match attempts.is_empty() {
        true => Err(io::ErrorKind::AddrNotAvailable.into()),
        false => Ok(select_ok(attempts).await?.0),
    }
}
