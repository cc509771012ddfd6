//! One DNS query and its response.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use hickory_proto::op::{Message as DnsMessage, MessageType};
use portolan_types::{Message, ToMessage as _, message};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UdpSocket;
use tokio::time::timeout;

use crate::Egress;

/// The maximum size of a DNS datagram. This size avoids fragmentation on practically all networks (DNS flag day 2020).
pub const DATAGRAM_BYTES: u16 = 1232;
/// How often a UDP query is sent, so that one lost datagram is tolerated.
const ATTEMPTS: u32 = 2;

/// Sends a query over UDP, and again over TCP if the response is truncated. Each transport may take up to `patience`.
/// The caller must check that the server may be contacted.
///
/// # Errors
/// A short reason if no response arrives.
pub async fn exchange(
    server: SocketAddr,
    query: &DnsMessage,
    patience: Duration,
) -> Result<DnsMessage, Message> {
    exchange_from(&Egress::default(), server, query, patience).await
}

/// Like [`exchange`], but through the interface or from the source address of `egress`.
///
/// # Errors
/// A short reason if no response arrives.
pub async fn exchange_from(
    egress: &Egress,
    server: SocketAddr,
    query: &DnsMessage,
    patience: Duration,
) -> Result<DnsMessage, Message> {
    let bytes = query.to_vec().map_err(Message::verbatim)?;
    let silent = || {
        message!("dial-no-answer-within-ms", "no answer within {ms} ms", ms = patience.as_millis())
    };
    let response = over_udp(egress, server, query, &bytes, patience).await;
    let response = response.map_err(|error| error.to_message())?;
    let response = response.ok_or_else(silent)?;
    if !response.metadata.truncation {
        return Ok(response);
    }
    let whole = match timeout(patience, over_tcp(egress, server, query, &bytes)).await {
        Ok(response) => response.map_err(|error| error.to_message()),
        Err(_) => Err(silent()),
    };
    whole.map_err(|why| {
        message!(
            "dial-answer-too-long-datagram-tcp",
            "its answer is too long for a datagram, and TCP fails: {why}"
        )
    })
}

async fn over_udp(
    egress: &Egress,
    server: SocketAddr,
    query: &DnsMessage,
    bytes: &[u8],
    patience: Duration,
) -> io::Result<Option<DnsMessage>> {
    let socket = egress.udp(server).await?;
    for _ in 0..ATTEMPTS {
        socket.send(bytes).await?;
        if let Ok(response) = timeout(patience / ATTEMPTS, receive(&socket, query)).await {
            return response.map(Some);
        }
    }
    Ok(None)
}

/// Waits for the DNS response to `query` on this socket, and ignores any other datagram.
async fn receive(socket: &UdpSocket, query: &DnsMessage) -> io::Result<DnsMessage> {
    let mut buffer = [0; DATAGRAM_BYTES as usize];
    loop {
        let length = socket.recv(&mut buffer).await?;
        if let Some(response) = response_to(query, &buffer[..length]) {
            return Ok(response);
        }
    }
}

async fn over_tcp(
    egress: &Egress,
    server: SocketAddr,
    query: &DnsMessage,
    bytes: &[u8],
) -> io::Result<DnsMessage> {
    let length = u16::try_from(bytes.len()).map_err(io::Error::other)?;
    let mut stream = egress.tcp(server).await?;
    let framed = [&length.to_be_bytes(), bytes].concat();
    stream.write_all(&framed).await?;
    let mut response = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut response).await?;
    response_to(query, &response).ok_or_else(|| {
        io::Error::other(message!("dial-answers-another-query", "it answers another query"))
    })
}

fn response_to(query: &DnsMessage, bytes: &[u8]) -> Option<DnsMessage> {
    DnsMessage::from_vec(bytes).ok().filter(|message| {
        message.metadata.message_type == MessageType::Response
            && message.metadata.id == query.metadata.id
            && message.queries == query.queries
    })
}
