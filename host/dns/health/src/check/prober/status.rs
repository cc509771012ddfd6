//! Asks an HTTP server for nothing but the status of its answer. Most checks need no more, and setting up a full HTTP
//! client for each probe would cost more than everything else that the daemon does for that probe.

use std::mem::MaybeUninit;

use http::{Request, StatusCode};
use httparse::{ParserConfig, Status};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use super::request::{MAX_HEAD, broken_connection, closed_early, not_http};
use crate::check::probe::ProbeFailure;

/// The most headers that an answer may have.
const MAX_HEADERS: usize = 100;
/// How many bytes are read at once. A short answer is read whole, because the server gets a reset if a connection is
/// closed with unread data.
const READ_BYTES: usize = 8 << 10;

/// Sends a request without a body, and returns the status once the whole head of the final answer has arrived.
pub(super) async fn ask<B>(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    request: Request<B>,
) -> Result<StatusCode, ProbeFailure> {
    let mut bytes = encode(request);
    stream.write_all(&bytes).await.map_err(|error| broken_connection(&error))?;
    stream.flush().await.map_err(|error| broken_connection(&error))?;
    bytes.clear();
    loop {
        let known = bytes.len();
        if stream.read_buf(&mut bytes).await.map_err(|error| broken_connection(&error))? == 0 {
            return Err(closed_early());
        }
        // Parse again only after the end of a line, so that a server that sends single bytes costs little.
        if known == 0 || bytes[known..].contains(&b'\n') {
            while let Some((status, length)) = parse(&bytes)? {
                if !status.is_informational() || status == StatusCode::SWITCHING_PROTOCOLS {
                    return Ok(status);
                }
                bytes.drain(..length);
            }
        }
        if bytes.len() >= MAX_HEAD {
            return Err(not_http("message head is too large"));
        }
    }
}

fn encode<B>(request: Request<B>) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(READ_BYTES);
    let path = request.uri().path_and_query().map_or("/", |it| it.as_str());
    for part in [request.method().as_str(), " ", path, " HTTP/1.1\r\n"] {
        bytes.extend_from_slice(part.as_bytes());
    }
    for (name, value) in request.headers() {
        for part in [name.as_str().as_bytes(), b": ", value.as_bytes(), b"\r\n"] {
            bytes.extend_from_slice(part);
        }
    }
    bytes.extend_from_slice(b"\r\n");
    bytes
}

/// The status and the length of the head with which `bytes` begin. `None` if that head is incomplete.
fn parse(bytes: &[u8]) -> Result<Option<(StatusCode, usize)>, ProbeFailure> {
    let mut headers = [const { MaybeUninit::uninit() }; MAX_HEADERS];
    let mut head = httparse::Response::new(&mut []);
    let parser = ParserConfig::default();
    let parsed = parser.parse_response_with_uninit_headers(&mut head, bytes, &mut headers);
    let Status::Complete(length) = parsed.map_err(not_http)? else {
        return Ok(None);
    };
    let status = StatusCode::from_u16(head.code.unwrap_or_default()).map_err(not_http)?;
    Ok(Some((status, length)))
}

#[cfg(test)]
mod tests {
    use tokio::io::duplex;

    use super::*;

    /// What `ask` makes of an answer that arrives in pieces of `piece` bytes.
    async fn status_of(answer: &str, piece: usize) -> Result<u16, String> {
        let (mut client, mut server) = duplex(piece);
        let request = Request::get("/a?b=c").header("Host", "shop.test").body(()).unwrap();
        let serving = async move {
            let mut asked = [0; 40];
            server.read_exact(&mut asked).await.unwrap();
            assert_eq!(&asked, b"GET /a?b=c HTTP/1.1\r\nhost: shop.test\r\n\r\n");
            let _ = server.write_all(answer.as_bytes()).await;
        };
        let (status, ()) = tokio::join!(async move { ask(&mut client, request).await }, serving);
        status.map(|it| it.as_u16()).map_err(|it| it.to_string())
    }

    #[tokio::test]
    async fn the_final_status_is_found_however_the_answer_is_cut() {
        let hints = "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n";
        let after_hints = format!("{hints}HTTP/1.1 503 Busy\r\nRetry-After: 1\r\n\r\nlater");
        for piece in [1, 2, 7, 4_096] {
            assert_eq!(status_of("HTTP/1.0 204\n\n", piece).await, Ok(204));
            assert_eq!(status_of(&after_hints, piece).await, Ok(503));
            for unfinished in [hints, "HTTP/1.1 200 OK\r\nServer: a\r\n"] {
                assert_eq!(status_of(unfinished, piece).await, Err(closed_early().to_string()));
            }
            for other in ["220 mail.test\r\n", "HTTP/1.1 000 None\r\n\r\n"] {
                assert!(status_of(other, piece).await.unwrap_err().starts_with("not an HTTP"));
            }
        }
    }

    #[tokio::test]
    async fn a_head_beyond_the_limit_is_no_answer() {
        let with_header = |bytes| format!("HTTP/1.1 200 OK\r\nA: {}\r\n\r\n", "a".repeat(bytes));
        assert_eq!(status_of(&with_header(MAX_HEAD - 100), 4_096).await, Ok(200));
        let refusal = status_of(&with_header(2 * MAX_HEAD), 4_096).await.unwrap_err();
        assert!(refusal.contains("too large"), "{refusal}");
    }
}
