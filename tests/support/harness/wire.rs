//! The leanest connection that can load a server: HTTP/1.1, HTTP/2, or gRPC.
//!
//! The benchmark shares two cores with the servers that it measures: CPU time that the client uses is
//! missing for the servers. So requests are ready-made bytes, and a response is scanned for its status and
//! its end only. Everything but load uses [`crate::Client`].

pub(crate) mod http2;

use std::io::{Error, ErrorKind, Result};
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use rustls::ClientConfig;
use rustls::client::Resumption;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use self::http2::{Channel, Replies};
use crate::tls::{secure, trust};

/// Where a server listens, and how its clients are let in.
#[derive(Debug, Clone)]
pub struct Endpoint {
    address: String,
    /// Whom to trust there; plain HTTP without it.
    tls: Option<Arc<ClientConfig>>,
    /// The value of the header with the token.
    authorization: Option<String>,
    dialect: Dialect,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Dialect {
    Http1,
    Http2,
    Grpc,
}

impl Endpoint {
    /// Plain HTTP at `host:port`.
    pub fn new(address: impl Into<String>) -> Self {
        Self { address: address.into(), tls: None, authorization: None, dialect: Dialect::Http1 }
    }

    /// gRPC in clear at `host:port`.
    pub(crate) fn grpc(address: impl Into<String>) -> Self {
        Self { dialect: Dialect::Grpc, ..Self::new(address) }
    }

    /// HTTP/2 in place of HTTP/1.1.
    #[must_use]
    pub fn multiplexed(mut self) -> Self {
        if self.dialect == Dialect::Http1 {
            self.dialect = Dialect::Http2;
        }
        if let Some(config) = &mut self.tls {
            Arc::make_mut(config).alpn_protocols = vec![b"h2".to_vec()];
        }
        self
    }

    /// Whether all clients of a process share one connection.
    pub(crate) fn is_multiplexed(&self) -> bool {
        self.dialect != Dialect::Http1
    }

    /// Speaks TLS, and trusts the authority in this directory. No connection resumes the session of an earlier one:
    /// each is that of a new client.
    #[must_use]
    pub fn trusting(mut self, certificates: &Path) -> Self {
        let mut config = trust(certificates).expect("read the certificates to trust");
        config.resumption = Resumption::disabled();
        if self.is_multiplexed() {
            config.alpn_protocols = vec![b"h2".to_vec()];
        }
        self.tls = Some(Arc::new(config));
        self
    }

    /// Shows this token with every request.
    #[must_use]
    pub fn with_token(mut self, token: &str) -> Self {
        self.authorization = Some(format!("Bearer {token}"));
        self
    }

    /// The bytes of a JSON request.
    pub fn request(&self, method: &str, path: &str, body: &str) -> Vec<u8> {
        if self.is_multiplexed() {
            return [method, "\n", path, "\n", body].concat().into_bytes();
        }
        let token = self.authorization.as_ref();
        format!(
            "{method} {path} HTTP/1.1\r\nhost: {}\r\n{}content-type: application/json\r\n\
             content-length: {}\r\n\r\n{body}",
            self.address,
            token.map_or_else(String::new, |it| format!("authorization: {it}\r\n")),
            body.len()
        )
        .into_bytes()
    }
}

/// One client's keep-alive connection, or its share of a multiplexed one.
#[derive(Debug)]
pub struct Connection {
    protocol: Protocol,
    /// The last response.
    buffer: Vec<u8>,
}

#[derive(Debug)]
enum Protocol {
    Http1(Stream),
    Http2(Box<Channel>),
}

#[derive(Debug)]
enum Stream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

impl Connection {
    /// Connects, and shakes hands if the endpoint speaks TLS.
    pub async fn open(endpoint: &Endpoint) -> Result<Self> {
        let stream = TcpStream::connect(&endpoint.address).await?;
        stream.set_nodelay(true)?;
        let stream = match &endpoint.tls {
            None => Stream::Plain(stream),
            Some(config) => {
                let secured = secure(stream, &endpoint.address, Arc::clone(config)).await;
                Stream::Tls(Box::new(secured.map_err(Error::other)?))
            }
        };
        Ok(Self::new(match endpoint.is_multiplexed() {
            true => Protocol::Http2(Channel::open(stream, endpoint).await?.into()),
            false => Protocol::Http1(stream),
        }))
    }

    /// Connects `clients` clients: with a connection each, or with one for all if it is multiplexed.
    pub(crate) async fn open_many(endpoint: &Endpoint, clients: usize) -> Result<Vec<Self>> {
        let mut all: Vec<Self> = vec![];
        for _ in 0..clients {
            all.push(match all.first().map(|first| &first.protocol) {
                Some(Protocol::Http2(channel)) => Self::new(Protocol::Http2(channel.clone())),
                _ => Self::open(endpoint).await?,
            });
        }
        Ok(all)
    }

    fn new(protocol: Protocol) -> Self {
        Self { protocol, buffer: Vec::with_capacity(4096) }
    }

    /// Begins a call whose replies go on, on a multiplexed connection.
    pub async fn stream(self, request: &[u8]) -> Result<Replies> {
        match self.protocol {
            Protocol::Http1(_) => Err(ErrorKind::Unsupported.into()),
            Protocol::Http2(mut channel) => channel.send(request).await.map_err(Error::other),
        }
    }

    /// Sends a whole request and reads the whole response: its status and its body (as chunks, where
    /// the server sent chunks). The status of a gRPC call is 200 if it has succeeded, and 500 otherwise.
    pub async fn round_trip(&mut self, request: &[u8]) -> Result<(u16, &[u8])> {
        let buffer = &mut self.buffer;
        buffer.clear();
        match &mut self.protocol {
            Protocol::Http1(stream) => stream.round_trip(request, buffer).await,
            Protocol::Http2(channel) => Ok((channel.round_trip(request, buffer).await?, buffer)),
        }
    }
}

impl Stream {
    /// One exchange of HTTP/1.1.
    async fn round_trip<'a>(
        &mut self,
        request: &[u8],
        buffer: &'a mut Vec<u8>,
    ) -> Result<(u16, &'a [u8])> {
        self.write_all(request).await?;
        self.flush().await?;
        let head_end = loop {
            if let Some(at) = find(buffer, b"\r\n\r\n") {
                break at + 4;
            }
            self.read_more(buffer).await?;
        };
        let head = Head::parse(&buffer[..head_end])?;
        match head.length {
            Some(length) => {
                while buffer.len() < head_end + length {
                    self.read_more(buffer).await?;
                }
            }
            None => {
                while !buffer[head_end..].ends_with(b"0\r\n\r\n") {
                    self.read_more(buffer).await?;
                }
            }
        }
        Ok((head.status, &buffer[head_end..]))
    }

    async fn read_more(&mut self, buffer: &mut Vec<u8>) -> Result<()> {
        match self.read_buf(buffer).await? {
            0 => Err(Error::new(ErrorKind::UnexpectedEof, "the server closed the connection")),
            _ => Ok(()),
        }
    }

    fn writer(&mut self) -> Pin<&mut (dyn AsyncWrite + Unpin)> {
        match self {
            Self::Plain(stream) => Pin::new(stream),
            Self::Tls(stream) => Pin::new(stream),
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_read(context, buffer),
            Self::Tls(stream) => Pin::new(stream).poll_read(context, buffer),
        }
    }
}

/// Without vectored writes: with them, `h2` makes a system call for each message of 256 bytes or more, instead of one
/// for all calls that wait.
impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<Result<usize>> {
        self.get_mut().writer().poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        self.get_mut().writer().poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        self.get_mut().writer().poll_shutdown(context)
    }
}

/// What a response's head says: status, and length where the body is not chunked.
struct Head {
    status: u16,
    length: Option<usize>,
}

impl Head {
    fn parse(head: &[u8]) -> Result<Self> {
        let malformed = || Error::new(ErrorKind::InvalidData, "malformed response head");
        let text = std::str::from_utf8(head).map_err(|_| malformed())?;
        let status = text.get(9..12).and_then(|code| code.parse().ok()).ok_or_else(malformed)?;
        for line in text.lines().skip(1) {
            let Some((name, value)) = line.split_once(':') else {
                continue;
            };
            if name.eq_ignore_ascii_case("content-length") {
                let length = value.trim().parse().map_err(|_| malformed())?;
                return Ok(Self { status, length: Some(length) });
            }
            if name.eq_ignore_ascii_case("transfer-encoding") {
                return Ok(Self { status, length: None });
            }
        }
        Err(malformed())
    }
}

fn find(haystack: &[u8], needle: &[u8]) -> Option<usize> {
    haystack.windows(needle.len()).position(|window| window == needle)
}
