//! A forward proxy that speaks both HTTP (`CONNECT`, RFC 9110) and SOCKS5 (RFC 1928, RFC 1929) on one port.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader,
};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_util::task::AbortOnDropHandle;

/// A proxy on loopback. Whatever host it is asked for, it connects to that port of 127.0.0.1.
pub struct ForwardProxy {
    address: SocketAddr,
    rules: Arc<Rules>,
    _accepting: AbortOnDropHandle<()>,
}

struct Rules {
    login: Option<String>,
    targets: Mutex<Vec<String>>,
}

trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

type Client = BufReader<Box<dyn Duplex>>;

impl ForwardProxy {
    /// Starts one that demands this `USER:PASSWORD`, and perhaps TLS.
    pub async fn start(login: Option<&str>, tls: Option<TlsAcceptor>) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let rules = Arc::new(Rules { login: login.map(str::to_owned), targets: Mutex::default() });
        let (address, shared) = (listener.local_addr().unwrap(), rules.clone());
        let accepting = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(shared.clone().serve(stream, tls.clone()));
            }
        });
        Self { address, rules, _accepting: AbortOnDropHandle::new(accepting) }
    }

    /// Its URL with this scheme.
    pub fn url(&self, scheme: &str) -> String {
        format!("{scheme}://{}", self.address)
    }

    /// Its port.
    pub fn port(&self) -> u16 {
        self.address.port()
    }

    /// Each `HOST:PORT` that it was asked for with the right login, since the last call.
    pub fn take_targets(&self) -> Vec<String> {
        std::mem::take(&mut self.rules.targets.lock().unwrap())
    }
}

impl Rules {
    async fn serve(self: Arc<Self>, stream: TcpStream, tls: Option<TlsAcceptor>) -> Option<()> {
        let stream: Box<dyn Duplex> = match tls {
            Some(tls) => Box::new(tls.accept(stream).await.ok()?),
            None => Box::new(stream),
        };
        let mut client = BufReader::new(stream);
        let is_socks = client.fill_buf().await.ok()?.first() == Some(&5);
        let target = match is_socks {
            true => self.socks(&mut client).await?,
            false => self.connect(&mut client).await?,
        };
        let port: u16 = target.rsplit_once(':')?.1.parse().ok()?;
        self.targets.lock().unwrap().push(target);
        let server = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await;
        let reply: &[u8] = match (is_socks, server.is_ok()) {
            (true, true) => &[5, 0, 0, 1, 0, 0, 0, 0, 0, 0],
            (true, false) => &[5, 5, 0, 1, 0, 0, 0, 0, 0, 0],
            (false, true) => b"HTTP/1.0 200 Connection established\r\n\r\n",
            (false, false) => b"HTTP/1.1 502 Bad Gateway\r\ncontent-length: 0\r\n\r\n",
        };
        client.write_all(reply).await.ok()?;
        let copied = tokio::io::copy_bidirectional(&mut client, &mut server.ok()?).await;
        copied.ok().map(drop)
    }

    async fn connect(&self, client: &mut Client) -> Option<String> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            client.read_line(&mut head).await.ok().filter(|it| *it > 0)?;
        }
        let mut lines = head.lines();
        let target = lines.next()?.strip_prefix("CONNECT ")?.split(' ').next()?;
        let given = lines.find_map(|it| it.strip_prefix("Proxy-Authorization: Basic "));
        let given = String::from_utf8(STANDARD.decode(given.unwrap_or_default()).ok()?).ok()?;
        if self.login.as_ref().is_some_and(|login| *login != given) {
            // A careless proxy repeats what it was given.
            let refusal = format!("HTTP/1.1 407 Not {given}\r\ncontent-length: 0\r\n\r\n");
            return client.write_all(refusal.as_bytes()).await.ok().and(None);
        }
        Some(target.to_owned())
    }

    async fn socks(&self, client: &mut Client) -> Option<String> {
        client.read_u8().await.ok()?;
        let method = if self.login.is_some() { 2 } else { 0 };
        if !word(client).await?.contains(&method) {
            return client.write_all(&[5, 0xff]).await.ok().and(None);
        }
        client.write_all(&[5, method]).await.ok()?;
        if let Some(login) = &self.login {
            client.read_u8().await.ok()?;
            let given = [word(client).await?, word(client).await?].join(&b':');
            if given != login.as_bytes() {
                return client.write_all(&[1, 1]).await.ok().and(None);
            }
            client.write_all(&[1, 0]).await.ok()?;
        }
        let host = match client.read_u32().await.ok()?.to_be_bytes() {
            [5, 1, 0, 1] => Ipv4Addr::from(client.read_u32().await.ok()?).to_string(),
            [5, 1, 0, 3] => String::from_utf8(word(client).await?).ok()?,
            _ => return None,
        };
        Some(format!("{host}:{}", client.read_u16().await.ok()?))
    }
}

/// Bytes after their length.
async fn word(client: &mut Client) -> Option<Vec<u8>> {
    let mut bytes = vec![0; client.read_u8().await.ok()?.into()];
    client.read_exact(&mut bytes).await.ok()?;
    Some(bytes)
}
