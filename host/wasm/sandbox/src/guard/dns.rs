//! DNS messages over TCP to granted servers, signed with credentials that stay in the host.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    pin::Pin,
    task::{Context, Waker},
};

use portolan_credentials::Use;
use portolan_tsig::{Algorithm, Dialogue, Expect, Fault, Key};
use portolan_types::{Message, ToMessage, message};
use secrecy::ExposeSecret;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWriteExt, ReadBuf},
    net::TcpStream,
    time::timeout,
};
use url::Host;

use super::{
    Budget, Guard, HttpError,
    resolve::{NoAddress, addresses},
    tunnel::{Stream, Tunnels},
};
use crate::server::DnsServer;

/// The size of the length field before each message (RFC 1035, section 4.2.2).
const LENGTH: usize = 2;

/// A DNS message that a plugin wants to send.
pub(crate) struct DnsRequest {
    pub(crate) server: String,
    pub(crate) message: Vec<u8>,
    pub(crate) key: Option<TsigKey>,
    pub(crate) expect: Expect,
}

/// The TSIG key for signing a DNS message.
pub(crate) struct TsigKey {
    pub(crate) name: String,
    pub(crate) algorithm: Algorithm,
    pub(crate) credential: String,
}

/// Why a DNS message got no response. Mirrors `portolan:plugin/dns-message.error`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, ToMessage)]
#[error("{0}")]
pub(crate) enum DnsError {
    Denied(Message),
    Invalid(Message),
    Limit(Message),
    NotSent(Message),
    Interrupted(Message),
    KeyRefused(Message),
    #[error("{text}")]
    UnsignedRefusal {
        code: u8,
        text: Message,
    },
    BadSignature(Message),
}

impl DnsError {
    fn kind(&self) -> &'static str {
        match self {
            DnsError::Denied(_) => "denied",
            DnsError::Invalid(_) => "invalid",
            DnsError::Limit(_) => "limit",
            DnsError::NotSent(_) => "not_sent",
            DnsError::Interrupted(_) => "interrupted",
            DnsError::KeyRefused(_) => "key_refused",
            DnsError::UnsignedRefusal { .. } => "unsigned_refusal",
            DnsError::BadSignature(_) => "bad_signature",
        }
    }
}

/// Converts an `HttpError` into the matching `DnsError`. DNS messages share the request budget of HTTP, which reports
/// its errors as `HttpError`.
impl From<HttpError> for DnsError {
    fn from(error: HttpError) -> Self {
        match error {
            HttpError::Denied(text) => Self::Denied(text),
            HttpError::Invalid(text) => Self::Invalid(text),
            HttpError::Limit(text) => Self::Limit(text),
            HttpError::NotSent(text) => Self::NotSent(text),
            HttpError::Interrupted(text) => Self::Interrupted(text),
        }
    }
}

/// The open connection from one plugin call to a DNS server. The call's next DNS message can reuse it (RFC 7766,
/// section 6.2.1).
#[derive(Default)]
pub(crate) struct Connection(Option<(DnsServer, Stream)>);

impl Connection {
    /// Takes the cached connection, if it leads to this DNS server and the server has not closed it.
    fn take(&mut self, server: &DnsServer) -> Option<Stream> {
        let (kept, mut stream) = self.0.take()?;
        let (mut context, mut byte) = (Context::from_waker(Waker::noop()), [0]);
        let read = Pin::new(&mut stream).poll_read(&mut context, &mut ReadBuf::new(&mut byte));
        let is_open = read.is_pending();
        (kept == *server && is_open).then_some(stream)
    }
}

impl Guard {
    /// Sends one message and returns all messages of the response.
    pub(crate) async fn converse(
        &self,
        budget: &Budget,
        connection: &mut Connection,
        request: DnsRequest,
    ) -> Result<Vec<Vec<u8>>, DnsError> {
        let result = self.ask(budget, connection, request).await;
        let outcome = result.as_ref().map_or_else(DnsError::kind, |_| "ok");
        self.metrics.dns(&self.plugin, outcome);
        if let Err(DnsError::Denied(reason)) = &result {
            self.denied(budget, "DNS message", reason);
        }
        result
    }

    async fn ask(
        &self,
        budget: &Budget,
        connection: &mut Connection,
        request: DnsRequest,
    ) -> Result<Vec<Vec<u8>>, DnsError> {
        budget.check()?;
        if self.setup.tape.get().is_some() {
            return Err(DnsError::Invalid(message!(
                "plugin-only-http-can-recorded-replayed",
                "only HTTP can be recorded and replayed"
            )));
        }
        let given = &request.server;
        let server: DnsServer = given.parse().map_err(|reason| {
            DnsError::Invalid(message!(
                "plugin-not-form-host-port",
                "`{given}` is not of the form `host:port`: {reason}"
            ))
        })?;
        self.check_server(&server)?;
        let key = request.key.map(|key| self.key(budget, &key)).transpose()?;
        let id = rand::random();
        let (mut dialogue, bytes) =
            Dialogue::open(&request.message, key, id, now(), request.expect)
                .map_err(|error| DnsError::Invalid(Message::verbatim(error)))?;
        budget.request(LENGTH + bytes.len())?;
        self.turn(budget, &server.to_string(), &[]).await?;
        let mut stream = match connection.take(&server) {
            Some(stream) => stream,
            None => self.dial(&server).await?,
        };
        let limit = self.request_time();
        let heard = timeout(limit, exchange(&mut stream, &bytes, &mut dialogue, budget))
            .await
            .unwrap_or_else(|_| {
                Err(interrupted(message!(
                    "plugin-no-whole-answer-within",
                    "no whole answer within {limit:?}"
                )))
            });
        match heard {
            Ok(messages) => {
                connection.0 = Some((server, stream));
                Ok(messages)
            }
            Err(error) => Err(error.at(&server)),
        }
    }

    fn key(&self, budget: &Budget, asked: &TsigKey) -> Result<Key, DnsError> {
        let name = &asked.credential;
        let secret = budget.credentials.value(name, Use::Hmac);
        let secret = secret.map_err(|error| self.explain(&error))?;
        Key::new(&asked.name, asked.algorithm, secret.expose_secret()).map_err(|error| {
            DnsError::Invalid(message!("plugin-credential", "the credential `{name}`: {error}"))
        })
    }

    /// Connects to the first of the server's addresses that accepts a connection, through the proxy if there is one.
    async fn dial(&self, server: &DnsServer) -> Result<Stream, DnsError> {
        let not_sent = |reason: &dyn ToString| {
            DnsError::NotSent(message!("{server}: {reason}", reason = reason.to_string()))
        };
        if let Some(tunnels) = Tunnels::of(&self.grants, &self.setup).map_err(|it| not_sent(&it))? {
            let opened = tunnels.open(&server.host, server.port).await;
            return opened.map_err(|error| self.no_tunnel(&server.to_string(), &error).into());
        }
        let ips = match &server.host {
            Host::Ipv4(ip) => vec![IpAddr::V4(*ip)],
            Host::Ipv6(ip) => vec![IpAddr::V6(*ip)],
            Host::Domain(name) => {
                let looking = addresses(&self.grants, &*self.setup.lookup, name.clone());
                looking.await.map_err(|error| match error {
                    NoAddress::NotPublic(refused) => self.server_not_public(server, &refused),
                    NoAddress::Unknown(error) => not_sent(&error),
                })?
            }
        };
        let limit = self.setup.connect;
        let mut last = not_sent(&"it has no address");
        for ip in ips {
            let dialling = TcpStream::connect(SocketAddr::new(ip, server.port));
            match timeout(limit, dialling).await {
                Ok(Ok(stream)) => {
                    // Disable Nagle's algorithm, or a message would wait for the acknowledgement of the previous one.
                    let _ = stream.set_nodelay(true);
                    return Ok(Box::new(stream));
                }
                Ok(Err(error)) => last = not_sent(&error),
                Err(_) => last = not_sent(&format!("no connection within {limit:?}")),
            }
        }
        Err(last)
    }
}

impl DnsError {
    /// Adds the DNS server's address to the error's text.
    fn at(mut self, server: &DnsServer) -> Self {
        match &mut self {
            DnsError::Limit(text)
            | DnsError::Interrupted(text)
            | DnsError::KeyRefused(text)
            | DnsError::UnsignedRefusal { text, .. }
            | DnsError::BadSignature(text) => *text = message!("{server}: {text}"),
            DnsError::Denied(_) | DnsError::Invalid(_) | DnsError::NotSent(_) => {}
        }
        self
    }
}

/// Sends an encoded DNS message and reads the response messages, within the plugin call's limits.
async fn exchange(
    stream: &mut Stream,
    bytes: &[u8],
    dialogue: &mut Dialogue,
    budget: &Budget,
) -> Result<Vec<Vec<u8>>, DnsError> {
    let lost = |error: io::Error| interrupted(error.to_message());
    let length = u16::try_from(bytes.len()).unwrap_or(u16::MAX);
    // Send everything in one write: some servers expect the length and the message in one packet.
    let mut framed = length.to_be_bytes().to_vec();
    framed.extend_from_slice(bytes);
    stream.write_all(&framed).await.map_err(lost)?;
    stream.flush().await.map_err(lost)?;
    let mut messages = Vec::new();
    loop {
        let length = stream.read_u16().await.map_err(lost)?;
        budget.receive(LENGTH + usize::from(length))?;
        let mut answer = vec![0; usize::from(length)];
        stream.read_exact(&mut answer).await.map_err(lost)?;
        let heard = dialogue.hear(&answer, now()).map_err(|fault| match fault {
            Fault::Garbled(text) => interrupted(Message::verbatim(text)),
            Fault::BadSignature(text) => DnsError::BadSignature(Message::verbatim(text)),
            Fault::KeyRefused(text) => DnsError::KeyRefused(Message::verbatim(text)),
            Fault::UnsignedRefusal { code, text } => {
                DnsError::UnsignedRefusal { code, text: Message::verbatim(text) }
            }
        })?;
        messages.push(heard.message);
        if heard.last {
            return Ok(messages);
        }
    }
}

fn interrupted(text: Message) -> DnsError {
    DnsError::Interrupted(text)
}

/// Seconds since 1970.
fn now() -> u64 {
    portolan_types::now_ms() / 1_000
}
