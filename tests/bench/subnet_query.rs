//! DNS queries with a client subnet, as bytes. They cost next to nothing on the cores that the servers share.

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;

use hickory_proto::rr::RecordType;

pub(crate) fn connect(server: SocketAddr) -> UdpSocket {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("bind a socket");
    socket.connect(server).expect("connect the socket");
    socket.set_read_timeout(Some(Duration::from_secs(5))).expect("set a timeout");
    socket
}

/// `name` ends with a dot.
pub(crate) fn question(name: &str, rtype: RecordType) -> Vec<u8> {
    let labels =
        name.split('.').flat_map(|label| [&[label.len() as u8], label.as_bytes()].concat());
    labels.chain(u16::from(rtype).to_be_bytes()).chain([0, 1]).collect()
}

pub(crate) fn query(id: u16, question: &[u8], client: IpAddr) -> Vec<u8> {
    let subnet = match client {
        IpAddr::V4(client) => [&[0, 1, 24, 0], &client.octets()[..3]].concat(),
        IpAddr::V6(client) => [&[0, 2, 48, 0], &client.octets()[..6]].concat(),
    };
    let length = subnet.len() as u8;
    let opt = [0, 0, 41, 4, 208, 0, 0, 0, 0, 0, length + 4, 0, 8, 0, length];
    [&id.to_be_bytes()[..], &[0, 0, 0, 1, 0, 0, 0, 0, 0, 1], question, &opt, &subnet].concat()
}
