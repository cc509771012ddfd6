//! Connections through a binding's proxy.
//!
//! All traffic goes through a tunnel, even plain HTTP. A proxy failure therefore happens before any request is sent,
//! and every response comes from the service itself. The proxy is given exactly the address that was checked, unless
//! the operator lets it resolve names.

mod connect;
mod socks;

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use portolan_types::{Message, ToMessage, message};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_rustls::{TlsConnector, client::TlsStream};
use url::Host;

use super::ClientSetup;
use super::resolve::{NoAddress, NotPublic, addresses, checked};
use crate::access::{Login, Protocol};
use crate::{AccessError, Grants, Proxy};

/// A connection of any kind.
pub(super) type Stream = Box<dyn Duplex>;

pub(super) trait Duplex: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Duplex for T {}

/// Opens tunnels through the proxy of one binding.
pub(super) struct Tunnels {
    proxy: Proxy,
    login: Option<Login>,
    grants: Arc<Grants>,
    setup: Arc<ClientSetup>,
}

/// Why a tunnel through the proxy could not be opened.
#[derive(Debug, thiserror::Error, ToMessage)]
pub(super) enum TunnelError {
    /// The target's host name resolves to a private address.
    #[error("{0}")]
    NotPublic(NotPublic),
    /// The proxy's host name resolves to a private address.
    #[error("{0}")]
    ProxyNotPublic(NotPublic),
    #[error("{0}")]
    Failed(Message),
}

/// Why the proxy did not open a tunnel. No variant contains text from the proxy, which could echo the login.
#[derive(Debug, thiserror::Error, ToMessage)]
enum Refusal {
    #[error("cannot be reached: {0}")]
    #[message("plugin-cannot-be-reached", error)]
    Unreachable(io::Error),
    #[error("demands a login; set `proxy_login`")]
    #[message("plugin-demands-login")]
    NoLogin,
    #[error("refuses the login")]
    #[message("plugin-refuses-login")]
    WrongLogin,
    #[error("opens no tunnel to {target}: {reason}")]
    #[message("plugin-opens-no-tunnel")]
    Target { target: String, reason: Message },
    #[error("does not answer in {0}; check its scheme and its port")]
    #[message("plugin-not-answer-check-scheme-port", name)]
    Garbled(&'static str),
    #[error("has opened no tunnel in time (`connect_ms`)")]
    #[message("plugin-opened-no-tunnel-time-connect")]
    Late,
}

impl Tunnels {
    /// The tunnel opener for a binding. `None` if the binding has no proxy.
    pub(super) fn of(
        grants: &Arc<Grants>,
        setup: &Arc<ClientSetup>,
    ) -> Result<Option<Self>, AccessError> {
        let login = Login::of(grants)?;
        Ok(grants.access.proxy.clone().map(|proxy| Self {
            proxy,
            login,
            grants: grants.clone(),
            setup: setup.clone(),
        }))
    }

    /// Opens a tunnel to a host. The caller has checked that a grant covers the host.
    pub(super) async fn open(&self, host: &Host, port: u16) -> Result<Stream, TunnelError> {
        let targets = self.targets(host).await?;
        let proxies = self.proxies().await?;
        let end = Instant::now() + self.setup.connect;
        let attempt = |target| self.open_to(&proxies, target, port, end);
        let opened = first_of(&targets, end, attempt).await;
        opened.map_err(|refusal| self.failed(&refusal))
    }

    /// The targets to request from the proxy, in order: the host's checked addresses, or its name if the proxy resolves
    /// names.
    async fn targets(&self, host: &Host) -> Result<Vec<Host>, TunnelError> {
        let name = match host {
            Host::Domain(name) if !self.proxy.gets_names() => name.clone(),
            _ => return Ok(vec![host.clone()]),
        };
        let found = addresses(&self.grants, &*self.setup.lookup, name).await;
        let mut ips = found.map_err(|error| match error {
            NoAddress::NotPublic(refused) => TunnelError::NotPublic(refused),
            NoAddress::Unknown(error) => TunnelError::Failed(message!(
                "plugin-if-only-proxy-can-resolve",
                "{error}; if only the proxy can resolve names, set `proxy.resolves`"
            )),
        })?;
        // Try IPv4 first, which every proxy has. The resolver's order reflects this machine's routes, not the proxy's.
        ips.sort_by_key(IpAddr::is_ipv6);
        let host = |ip| match ip {
            IpAddr::V4(ip) => Host::Ipv4(ip),
            IpAddr::V6(ip) => Host::Ipv6(ip),
        };
        Ok(ips.into_iter().map(host).collect())
    }

    /// Resolves the proxy's addresses. As with granted hosts, a name may resolve to private addresses only if that is
    /// allowed.
    async fn proxies(&self) -> Result<Vec<IpAddr>, TunnelError> {
        let name = match &self.proxy.url.host {
            Host::Ipv4(ip) => return Ok(vec![(*ip).into()]),
            Host::Ipv6(ip) => return Ok(vec![(*ip).into()]),
            Host::Domain(name) => name,
        };
        let is_open = self.proxy.private || name == "localhost";
        let found = checked(is_open, &*self.setup.lookup, name.clone()).await;
        found.map_err(|error| match error {
            NoAddress::NotPublic(refused) => TunnelError::ProxyNotPublic(refused),
            NoAddress::Unknown(error) => self.failed(&Refusal::Unreachable(error)),
        })
    }

    async fn open_to(
        &self,
        proxies: &[IpAddr],
        target: &Host,
        port: u16,
        end: Instant,
    ) -> Result<Stream, Refusal> {
        let stream = first_of(proxies, end, |ip| self.dial(*ip)).await?;
        match self.proxy.url.protocol.is_socks() {
            true => socks::open(stream, target, port, self.login.as_ref()).await,
            false => connect::open(stream, target, port, self.login.as_ref()).await,
        }
    }

    async fn dial(&self, ip: IpAddr) -> Result<Stream, Refusal> {
        let url = &self.proxy.url;
        let stream = TcpStream::connect((ip, url.port)).await;
        let stream = stream.map_err(Refusal::Unreachable)?;
        let _ = stream.set_nodelay(true);
        if url.protocol != Protocol::Https {
            return Ok(Box::new(stream));
        }
        // Connect to the proxy with this member's own TLS settings. The CAs and client certificate configured for the
        // plugin apply only to its target hosts.
        let mut tls = self.setup.tls.clone();
        tls.alpn_protocols.clear();
        let secured = secure(Box::new(stream), &url.host, tls.into()).await;
        Ok(Box::new(secured.map_err(Refusal::Unreachable)?))
    }

    fn failed(&self, refusal: &Refusal) -> TunnelError {
        let text = message!("plugin-proxy", "the proxy {url} {refusal}", url = self.proxy.url);
        // Log the failure: `wasi:http` errors cannot carry this text, so a plugin may be unable to pass it on.
        tracing::warn!(binding = self.grants.binding, error = text.as_str(), "proxy failed");
        TunnelError::Failed(text)
    }
}

impl Refusal {
    fn of_login(login: Option<&Login>) -> Self {
        login.map_or(Self::NoLogin, |_| Self::WrongLogin)
    }
}

/// Tries to connect to each address in order. Every attempt but the last may use half of the time that is left.
async fn first_of<'a, A, F: Future<Output = Result<Stream, Refusal>>>(
    addresses: &'a [A],
    end: Instant,
    attempt: impl Fn(&'a A) -> F,
) -> Result<Stream, Refusal> {
    let mut last = Refusal::Late;
    for (index, address) in addresses.iter().enumerate() {
        let shares = if index + 1 < addresses.len() { 2 } else { 1 };
        let limit = end.saturating_duration_since(Instant::now()) / shares;
        match timeout(limit, attempt(address)).await {
            Ok(Ok(stream)) => return Ok(stream),
            // Try no further address if the proxy rejects the login, because repeating a wrong password could lock the
            // account.
            Ok(Err(refusal @ (Refusal::NoLogin | Refusal::WrongLogin))) => return Err(refusal),
            Ok(Err(refusal)) => last = refusal,
            Err(_) => last = Refusal::Late,
        }
    }
    Err(last)
}

/// Performs the TLS handshake with a host over an open stream.
pub(super) async fn secure(
    stream: Stream,
    host: &Host,
    tls: Arc<ClientConfig>,
) -> io::Result<TlsStream<Stream>> {
    let name = match host {
        Host::Domain(name) => ServerName::try_from(name.clone()).map_err(io::Error::other)?,
        Host::Ipv4(ip) => IpAddr::V4(*ip).into(),
        Host::Ipv6(ip) => IpAddr::V6(*ip).into(),
    };
    TlsConnector::from(tls).connect(name, stream).await
}
