//! Requests and gRPC calls, multiplexed on one HTTP/2 connection as etcd's own client does it.
//!
//! A request is ready-made bytes: a line each for its method and its path, and its body. gRPC is described in
//! <https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md>.

use std::io::{Error, Result};

use bytes::Bytes;
use h2::RecvStream;
use h2::client::{Builder, SendRequest};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue, TE};
use hyper::http::uri::{Authority, Scheme};
use hyper::{HeaderMap, Request, Response, Uri};

use super::{Dialect, Endpoint, Stream};

/// Large enough that flow control never holds a reply back.
const WINDOW_BYTES: u32 = 16 << 20;

/// The bytes of a gRPC call.
pub(crate) fn grpc_call(path: &str, message: &[u8]) -> Vec<u8> {
    const UNCOMPRESSED: &[u8] = &[0];
    let length = u32::try_from(message.len()).expect("a message is less than 4 GiB");
    let length = length.to_be_bytes();
    [b"POST\n", path.as_bytes(), b"\n", UNCOMPRESSED, &length, message].concat()
}

/// A handle to a connection. Its clones share the connection, which ends with the last of them.
#[derive(Debug, Clone)]
pub(super) struct Channel {
    sender: SendRequest<Bytes>,
    scheme: Scheme,
    authority: Authority,
    headers: HeaderMap,
    is_grpc: bool,
}

impl Channel {
    pub(super) async fn open(stream: Stream, endpoint: &Endpoint) -> Result<Self> {
        let handshake = Builder::new()
            .initial_window_size(WINDOW_BYTES)
            .initial_connection_window_size(WINDOW_BYTES)
            .handshake(stream);
        let (sender, connection) = handshake.await.map_err(Error::other)?;
        // Its errors reach the callers.
        tokio::spawn(connection);
        let (is_grpc, mut headers) = (endpoint.dialect == Dialect::Grpc, HeaderMap::new());
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        if is_grpc {
            headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
            headers.insert(TE, HeaderValue::from_static("trailers"));
        }
        if let Some(token) = &endpoint.authorization {
            headers.insert(AUTHORIZATION, token.parse().map_err(Error::other)?);
        }
        Ok(Self {
            headers,
            is_grpc,
            sender,
            scheme: match endpoint.tls {
                Some(_) => Scheme::HTTPS,
                None => Scheme::HTTP,
            },
            authority: endpoint.address.parse().map_err(Error::other)?,
        })
    }

    /// Returns the status, and appends the body to `reply`. A gRPC call that has failed has 500 and the server's reason.
    pub(super) async fn round_trip(&mut self, request: &[u8], reply: &mut Vec<u8>) -> Result<u16> {
        let mut replies = self.send(request).await.map_err(Error::other)?;
        while let Some(data) = replies.next().await {
            reply.extend_from_slice(&data);
        }
        let (head, mut body) = replies.0.into_parts();
        // A call that fails at once has its trailers in its head.
        let trailers = body.trailers().await.map_err(Error::other)?;
        let trailers = trailers.unwrap_or(head.headers);
        if self.is_grpc && trailers.get("grpc-status").is_none_or(|code| code != "0") {
            reply.extend(format!("{trailers:?}").bytes());
            return Ok(500);
        }
        Ok(head.status.as_u16())
    }

    fn head(&self, method: &[u8], path: &[u8]) -> hyper::http::Result<Request<()>> {
        let uri = Uri::builder()
            .scheme(self.scheme.clone())
            .authority(self.authority.clone())
            .path_and_query(path)
            .build()?;
        let mut request = Request::builder().method(method).uri(uri).body(())?;
        *request.headers_mut() = self.headers.clone();
        Ok(request)
    }

    /// Sends a request, and waits for the head of its answer.
    pub(super) async fn send(&mut self, request: &[u8]) -> std::result::Result<Replies, h2::Error> {
        let mut parts = request.splitn(3, |byte| *byte == b'\n');
        let [method, path, body] = [(); 3].map(|()| parts.next().unwrap_or_default());
        let head = self.head(method, path).expect("a method and a path");
        std::future::poll_fn(|context| self.sender.poll_ready(context)).await?;
        let (response, mut request) = self.sender.send_request(head, body.is_empty())?;
        if !body.is_empty() {
            request.send_data(Bytes::copy_from_slice(body), true)?;
        }
        response.await.map(Replies)
    }
}

/// The body of an answer, as it arrives.
#[derive(Debug)]
pub struct Replies(Response<RecvStream>);

impl Replies {
    /// The next bytes; none once it has ended or broken.
    pub async fn next(&mut self) -> Option<Bytes> {
        let body = self.0.body_mut();
        let data = body.data().await?.ok()?;
        body.flow_control().release_capacity(data.len()).ok()?;
        Some(data)
    }
}
