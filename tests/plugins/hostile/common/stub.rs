//! A server that misbehaves as the path of a request says.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use serde_json::json;
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader},
    net::TcpListener,
};
use tokio_rustls::TlsAcceptor;

use super::TOKEN;

/// A small HTTP server on loopback that records what it receives.
pub(crate) struct Stub {
    pub(crate) address: SocketAddr,
    pub(crate) received: Arc<Mutex<Vec<String>>>,
}

impl Stub {
    pub(crate) async fn start() -> Self {
        let (stub, listener) = Self::bind().await;
        let received = stub.received.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, received.clone()));
            }
        });
        stub
    }

    /// The same with TLS.
    pub(crate) async fn start_tls(acceptor: TlsAcceptor) -> Self {
        let (stub, listener) = Self::bind().await;
        let received = stub.received.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (acceptor, received) = (acceptor.clone(), received.clone());
                tokio::spawn(async move {
                    // A client that does not trust the server ends the handshake.
                    serve(acceptor.accept(stream).await.ok()?, received).await
                });
            }
        });
        stub
    }

    async fn bind() -> (Self, TcpListener) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stub = Self { address: listener.local_addr().unwrap(), received: Arc::default() };
        (stub, listener)
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    pub(crate) fn grant(&self) -> String {
        format!("http://{}", self.address)
    }

    pub(crate) fn port(&self) -> u16 {
        self.address.port()
    }

    pub(crate) fn received(&self) -> Vec<String> {
        self.received.lock().unwrap().clone()
    }
}

/// Answers one request according to its path.
async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    received: Arc<Mutex<Vec<String>>>,
) -> Option<()> {
    let mut stream = BufReader::new(stream);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if stream.read_line(&mut head).await.ok()? == 0 {
            return None;
        }
    }
    let length = head
        .lines()
        .filter_map(|line| line.to_ascii_lowercase().strip_prefix("content-length: ")?.parse().ok())
        .next()
        .unwrap_or(0);
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await.ok()?;
    let request = format!("{head}{}", String::from_utf8_lossy(&body));
    received.lock().unwrap().push(request.clone());

    let target = head.split(' ').nth(1)?.to_owned();
    let (path, query) = target.split_once('?').unwrap_or((&target, ""));
    let stream = stream.get_mut();
    match path {
        "/echo" => {
            // Echo again in base64 and in a header, as careless servers do.
            use base64::{Engine, engine::general_purpose::STANDARD};
            let key =
                head.lines().find_map(|line| line.strip_prefix("x-api-key: ")).unwrap_or("none");
            let body = format!("{request}\nbase64: {}", STANDARD.encode(format!("user:{key}")));
            reply(stream, "200 OK", &format!("x-echo: {key}\r\n"), &body).await
        }
        "/redirect" => reply(stream, "307 Temporary", &format!("location: {query}\r\n"), "").await,
        "/see-other" => reply(stream, "303 See Other", &format!("location: {query}\r\n"), "").await,
        "/circle" => reply(stream, "302 Found", "location: /circle\r\n", "").await,
        "/bomb" => {
            stream.write_all(b"HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n").await.ok()?;
            while stream.write_all(&[b'x'; 64 << 10]).await.is_ok() {}
            None
        }
        "/login" => {
            let body =
                json!({ "access_token": TOKEN, "expires_in": query.parse().unwrap_or(3600) });
            reply(stream, "200 OK", "", &body.to_string()).await
        }
        "/expired" => reply(stream, "401 Unauthorized", "", "").await,
        "/encode" => {
            use base64::{
                Engine,
                engine::general_purpose::{STANDARD, URL_SAFE},
            };
            let text = String::from_utf8_lossy(&body);
            let json = json!(text).to_string().replace('/', "\\/");
            let echoes = [
                hex::encode_upper(&body),
                STANDARD.encode(&body),
                URL_SAFE.encode(&body),
                text.to_uppercase(),
                json,
            ];
            reply(stream, "200 OK", "", &echoes.join(" ")).await
        }
        "/gzip" => {
            // 100 MB in 100 KB.
            let mut gzip = tokio::process::Command::new("sh");
            gzip.args(["-c", "head -c 1000000 /dev/zero | gzip"]);
            let bomb = gzip.output().await.ok()?.stdout.repeat(100);
            stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-encoding: gzip\r\n\r\n").await.ok()?;
            stream.write_all(&bomb).await.ok()
        }
        "/drip" => {
            stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.ok()?;
            loop {
                stream.write_all(b"x").await.ok()?;
                tokio::time::sleep(std::time::Duration::from_millis(50)).await;
            }
        }
        "/silent" => std::future::pending().await,
        "/hangup" => None,
        "/cut" => {
            stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\nhalf").await.ok()
        }
        _ => reply(stream, "404 Not Found", "", "no such path").await,
    }
}

async fn reply(
    stream: &mut (impl AsyncWrite + Unpin),
    status: &str,
    headers: &str,
    body: &str,
) -> Option<()> {
    let length = body.len();
    let text = format!(
        "HTTP/1.1 {status}\r\n{headers}content-length: {length}\r\nconnection: close\r\n\r\n{body}"
    );
    stream.write_all(text.as_bytes()).await.ok()?;
    stream.shutdown().await.ok()
}
