//! Receives and sends UDP datagrams in batches, with one system call for each batch (`recvmmsg`, `sendmmsg`).

use std::io::{self, IoSlice, IoSliceMut};
use std::net::IpAddr;
use std::os::fd::AsRawFd as _;

use nix::cmsg_space;
use nix::libc::{in_pktinfo, in6_pktinfo};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, MultiHeaders, SockaddrStorage, recvmmsg,
    sendmmsg,
};
use tokio::io::Interest;
use tokio::net::UdpSocket;

const AT_ONCE: usize = 32;
/// The longest query that is read, in bytes. That is ample, because a query has only one question and an OPT record.
const LONGEST_QUERY: usize = 4096;

/// The local address that a query was sent to, as reported by a socket that listens on a wildcard address.
#[derive(Clone, Copy, PartialEq)]
enum Asked {
    V4(in_pktinfo),
    V6(in6_pktinfo),
}

impl Asked {
    /// Extracts the destination address from a control message. The interface index is cleared, so that routing chooses
    /// the interface of the response.
    fn of(message: ControlMessageOwned) -> Option<Self> {
        match message {
            ControlMessageOwned::Ipv4PacketInfo(info) => {
                Some(Self::V4(in_pktinfo { ipi_ifindex: 0, ..info }))
            }
            ControlMessageOwned::Ipv6PacketInfo(info) => {
                Some(Self::V6(in6_pktinfo { ipi6_ifindex: 0, ..info }))
            }
            _ => None,
        }
    }

    /// Returns the `sendmsg` control message that sets this address as a reply's source, and a buffer for encoding that
    /// control message.
    fn as_sender(&self) -> (ControlMessage<'_>, Vec<u8>) {
        match self {
            Self::V4(info) => (ControlMessage::Ipv4PacketInfo(info), cmsg_space!(in_pktinfo)),
            Self::V6(info) => (ControlMessage::Ipv6PacketInfo(info), cmsg_space!(in6_pktinfo)),
        }
    }
}

/// The queries that have arrived together, and their responses.
pub(super) struct Datagrams {
    queries: Vec<u8>,
    /// The length, the source address and the destination address of each query.
    received: Vec<(usize, Option<SockaddrStorage>, Option<Asked>)>,
    responses: [Vec<u8>; AT_ONCE],
}

impl Datagrams {
    pub(super) fn new() -> Self {
        Self {
            queries: vec![0; AT_ONCE * LONGEST_QUERY],
            received: Vec::new(),
            responses: Default::default(),
        }
    }

    /// Waits for one query, and also reads those that are already queued behind it.
    pub(super) async fn receive(&mut self, socket: &UdpSocket) -> io::Result<()> {
        self.received.clear();
        self.responses.iter_mut().for_each(Vec::clear);
        let receive = || {
            let mut headers = MultiHeaders::preallocate(AT_ONCE, Some(cmsg_space!(in6_pktinfo)));
            let buffers = self.queries.chunks_mut(LONGEST_QUERY);
            let mut buffers: Vec<_> = buffers.map(|it| [IoSliceMut::new(it)]).collect();
            let all =
                recvmmsg(socket.as_raw_fd(), &mut headers, &mut buffers, MsgFlags::empty(), None)?;
            self.received.extend(all.map(|it| {
                let asked = it.cmsgs().ok().and_then(|mut all| all.find_map(Asked::of));
                (it.bytes, it.address, asked)
            }));
            Ok(())
        };
        socket.async_io(Interest::READABLE, receive).await
    }

    /// Each query with its sender and the buffer for its response.
    pub(super) fn each(&mut self) -> impl Iterator<Item = (&[u8], IpAddr, &mut Vec<u8>)> {
        let queries = self.received.iter().zip(self.queries.chunks(LONGEST_QUERY));
        queries.zip(&mut self.responses).filter_map(|(((length, sender, _), query), response)| {
            Some((query.get(..*length)?, address(sender.as_ref()?)?, response))
        })
    }

    /// Sends the responses that are not empty. A response that cannot be sent does not hold back the others.
    pub(super) async fn send(&self, socket: &UdpSocket) {
        let mut all = Vec::from_iter(self.responses.iter().zip(&self.received));
        all.retain(|(response, _)| !response.is_empty());
        // Batch the responses by source address, because all datagrams of one system call must have the same source
        // address.
        for batch in all.chunk_by(|(_, one), (_, other)| one.2 == other.2) {
            let (responses, receivers): (Vec<_>, Vec<_>) = batch
                .iter()
                .map(|(response, (_, sender, _))| ([IoSlice::new(response)], *sender))
                .unzip();
            let mut done = 0;
            while done < responses.len() {
                let send = || {
                    let (sender, room) = batch[0].1.2.as_ref().map(Asked::as_sender).unzip();
                    let mut headers = MultiHeaders::preallocate(responses.len() - done, room);
                    let (rest, to) = (&responses[done..], &receivers[done..]);
                    Ok(sendmmsg(
                        socket.as_raw_fd(),
                        &mut headers,
                        rest,
                        to,
                        sender.as_slice(),
                        MsgFlags::empty(),
                    )?
                    .count())
                };
                done += socket.async_io(Interest::WRITABLE, send).await.unwrap_or_else(|error| {
                    tracing::debug!(%error, "a dns answer could not be sent");
                    1
                });
            }
        }
    }
}

fn address(sender: &SockaddrStorage) -> Option<IpAddr> {
    match sender.as_sockaddr_in() {
        Some(v4) => Some(v4.ip().into()),
        None => Some(sender.as_sockaddr_in6()?.ip().into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn each_client_gets_its_own_response_though_others_get_none_or_fail() {
        for host in ["127.0.0.1:0", "[::1]:0"] {
            let server = UdpSocket::bind(host).await.expect(host);
            let mut clients = Vec::new();
            for number in 0..50 {
                let client = UdpSocket::bind(host).await.unwrap();
                client.send_to(&[number], server.local_addr().unwrap()).await.unwrap();
                clients.push((number, client));
            }
            let (mut datagrams, mut seen) = (Datagrams::new(), 0);
            while seen < clients.len() {
                datagrams.receive(&server).await.unwrap();
                for (query, sender, response) in datagrams.each() {
                    assert!(sender.is_loopback());
                    // The third size, 70,000 bytes, is too long for UDP.
                    *response = query.repeat([1, 0, 70_000][usize::from(query[0] % 3)]);
                    seen += 1;
                }
                datagrams.send(&server).await;
            }
            for (number, client) in clients.iter().step_by(3) {
                let mut response = [0xff; 2];
                client.recv(&mut response).await.unwrap();
                assert_eq!(response, [*number, 0xff]);
            }
        }
    }
}
