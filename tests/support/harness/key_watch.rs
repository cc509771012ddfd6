//! A watch of keys, event by event.

use std::io::{ErrorKind, Result};

use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

/// The answer to `GET /api/v1/kv/watch`.
pub struct KeyWatch {
    /// Its HTTP status.
    pub status: u16,
    /// What is left of its body.
    pub body: BufReader<TcpStream>,
}

/// A server-sent event.
#[derive(Debug, Clone, Default)]
pub struct KeyEvent {
    /// Where to resume; none for `error`.
    pub id: Option<String>,
    /// `put`, `delete`, `progress` or `error`.
    pub name: String,
    /// Its JSON.
    pub data: Value,
}

impl KeyWatch {
    /// Watches a prefix at a member, after the event `last`; from now on if that is empty.
    pub async fn open(address: &str, prefix: &str, last: &str) -> Result<Self> {
        let mut body = BufReader::with_capacity(64 << 10, TcpStream::connect(address).await?);
        // HTTP/1.0 has no chunks.
        let request = format!(
            "GET /api/v1/kv/watch?prefix={prefix} HTTP/1.0\r\nhost: {address}\r\nlast-event-id: {last}\r\n\r\n"
        );
        body.write_all(request.as_bytes()).await?;
        let mut watch = Self { status: 0, body };
        let head = watch.paragraph().await?;
        watch.status = head[9..12].parse().expect("a status");
        Ok(watch)
    }

    /// The next event; an error at the end of the stream.
    pub async fn next(&mut self) -> Result<KeyEvent> {
        let text = self.paragraph().await?;
        let field = |name| text.lines().find_map(|line| line.strip_prefix(name));
        Ok(KeyEvent {
            id: field("id: ").map(str::to_owned),
            name: field("event: ").expect("a name").to_owned(),
            data: field("data: ").expect("data").parse().expect("JSON"),
        })
    }

    async fn paragraph(&mut self) -> Result<String> {
        let mut text = String::new();
        while !text.ends_with("\n\n") && !text.ends_with("\r\n\r\n") {
            if self.body.read_line(&mut text).await? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(text)
    }
}
