//! An HTTP client that connects through proxy tunnels. It does not use reqwest's proxy support, which sends the proxy a
//! host name that may resolve to an address other than the checked one.

use std::error::Error;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use http::header::{ACCEPT, USER_AGENT};
use http::{HeaderMap, HeaderValue, Request, Uri};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use rustls::ClientConfig;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::timeout;
use url::{Host, Position};

use super::client::{self, SendError};
use super::message::Hop;
use super::target::origin;
use super::tunnel::{Stream, Tunnels, secure};

type BoxError = Box<dyn Error + Send + Sync>;

/// The HTTP client for a plugin that is configured to use a proxy. It keeps its proxy tunnels open for further
/// requests.
pub(super) struct TunnelClient(Client<Connector, reqwest::Body>);

#[derive(Clone)]
struct Connector {
    tunnels: Arc<Tunnels>,
    tls: Arc<ClientConfig>,
    handshake: Duration,
}

struct Tunnel {
    stream: Stream,
    is_http2: bool,
}

impl TunnelClient {
    pub(super) fn new(tunnels: Tunnels, tls: ClientConfig, handshake: Duration) -> Self {
        let connector = Connector { tunnels: Arc::new(tunnels), tls: Arc::new(tls), handshake };
        let mut client = Client::builder(TokioExecutor::new());
        Self(client.pool_timer(TokioTimer::new()).build(connector))
    }

    /// Sends a request through a tunnel, with the same default headers as the direct client.
    pub(super) async fn send(
        &self,
        hop: &Hop,
        mut headers: HeaderMap,
    ) -> Result<reqwest::Response, SendError> {
        for (name, usual) in [(ACCEPT, "*/*"), (USER_AGENT, client::USER_AGENT)] {
            let usual = HeaderValue::from_static(usual);
            headers.entry(name).or_insert(usual);
        }
        let path = &hop.url[Position::BeforePath..Position::AfterQuery];
        let mut request = Request::builder()
            .method(hop.method.clone())
            .uri(origin(&hop.url) + path)
            .body(hop.body.clone().into())
            .map_err(|error| SendError::Invalid(error.into()))?;
        *request.headers_mut() = headers;
        match self.0.request(request).await {
            Ok(response) => Ok(response.map(reqwest::Body::wrap).into()),
            Err(error) if error.is_connect() => Err(SendError::NotConnected(error.into())),
            Err(error) => Err(SendError::Interrupted(error.into())),
        }
    }
}

impl Connector {
    async fn connect(self, uri: Uri) -> Result<TokioIo<Tunnel>, BoxError> {
        let host = Host::parse(uri.host().unwrap_or_default())?;
        let is_https = uri.scheme_str() == Some("https");
        let port = uri.port_u16().unwrap_or(if is_https { 443 } else { 80 });
        let (mut stream, mut is_http2) = (self.tunnels.open(&host, port).await?, false);
        if is_https {
            let secured = timeout(self.handshake, secure(stream, &host, self.tls)).await;
            let secured = secured.map_err(|_| "no TLS handshake in time (`connect_ms`)")??;
            is_http2 = secured.get_ref().1.alpn_protocol() == Some(b"h2");
            stream = Box::new(secured);
        }
        Ok(TokioIo::new(Tunnel { stream, is_http2 }))
    }
}

impl tower::Service<Uri> for Connector {
    type Response = TokioIo<Tunnel>;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, BoxError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        Box::pin(self.clone().connect(uri))
    }
}

impl Connection for Tunnel {
    fn connected(&self) -> Connected {
        match self.is_http2 {
            true => Connected::new().negotiated_h2(),
            false => Connected::new(),
        }
    }
}

impl AsyncRead for Tunnel {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Tunnel {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
