//! The server, and the requests that it got.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;

use crate::authority::Authority;

/// One answer of the stub.
#[derive(Debug, Clone)]
pub enum Answer {
    /// A status, extra header lines (each ended by CRLF), and a body.
    Page(u16, String, String),
    /// Takes the request and never answers.
    Hang,
    /// Takes the request and closes the connection.
    Drop,
}

impl Answer {
    /// Status 200 with this body.
    pub fn ok(body: &str) -> Self {
        Self::Page(200, String::new(), body.to_owned())
    }

    /// A status alone.
    pub fn status(status: u16) -> Self {
        Self::Page(status, String::new(), String::new())
    }
}

/// A request that the stub got.
#[derive(Debug, Clone)]
pub struct Asked {
    /// Method, path and version.
    pub line: String,
    /// One a line.
    pub headers: String,
    /// As it came.
    pub body: String,
}

impl Asked {
    /// The body.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap()
    }
}

/// A running server. Dropping it stops it.
pub struct Stub {
    /// Where it listens.
    pub address: SocketAddr,
    asked: Arc<Mutex<Vec<Asked>>>,
    task: JoinHandle<()>,
}

impl Stub {
    /// Gives these answers in turn, the last one again and again.
    pub async fn new(answers: impl IntoIterator<Item = Answer>) -> Self {
        Self::start("127.0.0.1:0", None, answers.into_iter().collect()).await
    }

    /// At another address.
    pub async fn at(address: &str, answer: Answer) -> Self {
        Self::start(address, None, [answer].into()).await
    }

    /// Over TLS as `localhost`, vouched for by a certificate that is written to `ca_file`.
    pub async fn tls(ca_file: &Path, answer: Answer) -> Self {
        let authority = Authority::new();
        authority.publish(ca_file);
        let tls = authority.server("localhost");
        Self::start("127.0.0.1:0", Some(tls), [answer].into()).await
    }

    async fn start(address: &str, tls: Option<TlsAcceptor>, mut answers: VecDeque<Answer>) -> Self {
        let listener = TcpListener::bind(address).await.unwrap();
        let address = listener.local_addr().unwrap();
        let asked = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&asked);
        let task = tokio::spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let answer = match answers.len() {
                    1 => answers[0].clone(),
                    _ => answers.pop_front().unwrap(),
                };
                let (tls, log) = (tls.clone(), Arc::clone(&log));
                tokio::spawn(async move {
                    match tls {
                        None => serve(stream, answer, &log).await,
                        // A client that does not trust us ends the handshake.
                        Some(tls) => match tls.accept(stream).await {
                            Ok(stream) => serve(stream, answer, &log).await,
                            Err(_) => None,
                        },
                    }
                });
            }
        });
        Self { address, asked, task }
    }

    /// The URL of the server.
    pub fn url(&self) -> String {
        format!("http://{}/", self.address)
    }

    /// The requests so far.
    pub fn asked(&self) -> Vec<Asked> {
        self.asked.lock().clone()
    }
}

impl Drop for Stub {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// None if the client went away.
async fn serve(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    answer: Answer,
    log: &Mutex<Vec<Asked>>,
) -> Option<()> {
    let mut bytes = Vec::new();
    let head = loop {
        if let Some(at) = bytes.windows(4).position(|it| it == b"\r\n\r\n") {
            break at;
        }
        more(&mut stream, &mut bytes).await?;
    };
    let text = String::from_utf8(bytes[..head].to_vec()).unwrap();
    let (line, headers) = text.split_once("\r\n").unwrap();
    let length = headers.to_ascii_lowercase().lines().find_map(|header| {
        let length = header.strip_prefix("content-length: ")?;
        length.parse::<usize>().ok()
    });
    while bytes.len() < head + 4 + length.unwrap_or(0) {
        more(&mut stream, &mut bytes).await?;
    }
    log.lock().push(Asked {
        line: line.to_owned(),
        headers: headers.to_owned(),
        body: String::from_utf8(bytes[head + 4..].to_vec()).unwrap(),
    });
    match answer {
        Answer::Page(status, extra, body) => {
            let page = format!(
                "HTTP/1.1 {status} X\r\ncontent-length: {}\r\nconnection: close\r\n{extra}\r\n{body}",
                body.len()
            );
            stream.write_all(page.as_bytes()).await.ok()?;
            stream.shutdown().await.ok()
        }
        Answer::Hang => std::future::pending().await,
        Answer::Drop => None,
    }
}

async fn more(stream: &mut (impl AsyncRead + Unpin), bytes: &mut Vec<u8>) -> Option<()> {
    let read = stream.read_buf(bytes).await.ok()?;
    (read > 0).then_some(())
}
