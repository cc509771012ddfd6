//! Unary gRPC calls, multiplexed on one HTTP/2 connection as etcd's own client does it.
//!
//! Messages are ready-made bytes, and replies are not decoded. The protocol is described in
//! <https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md>.

use std::io::{Error, Result};

use bytes::Bytes;
use h2::client::{Builder, SendRequest};
use hyper::header::{CONTENT_TYPE, HeaderValue, TE};
use hyper::http::uri::{Authority, Scheme};
use hyper::{HeaderMap, Method, Request, Uri};

use super::{Endpoint, Stream};

/// Large enough that flow control never holds a reply back.
const WINDOW_BYTES: u32 = 16 << 20;

/// The bytes of a call: the path of its method, a newline, and the message in its frame.
pub(crate) fn call(path: &str, message: &[u8]) -> Vec<u8> {
    const UNCOMPRESSED: &[u8] = &[0];
    let length = u32::try_from(message.len()).expect("a message is less than 4 GiB");
    let length = length.to_be_bytes();
    [path.as_bytes(), b"\n", UNCOMPRESSED, &length, message].concat()
}

/// A handle to a connection. Its clones share the connection, which ends with the last of them.
#[derive(Debug, Clone)]
pub(super) struct Channel {
    sender: SendRequest<Bytes>,
    scheme: Scheme,
    authority: Authority,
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
        Ok(Self {
            sender,
            scheme: match endpoint.tls {
                Some(_) => Scheme::HTTPS,
                None => Scheme::HTTP,
            },
            authority: endpoint.address.parse().map_err(Error::other)?,
        })
    }

    /// Makes a [`call`], and returns whether it has succeeded. Appends the reply's frame to `reply`, or else the
    /// server's reason.
    pub(super) async fn round_trip(&mut self, call: &[u8], reply: &mut Vec<u8>) -> Result<bool> {
        let newline = call.iter().position(|byte| *byte == b'\n');
        let newline = newline.ok_or_else(|| Error::other("not a gRPC call"))?;
        let head = self.head(&call[..newline]).map_err(Error::other)?;
        let frame = Bytes::copy_from_slice(&call[newline + 1..]);
        let trailers = self.exchange(head, frame, reply).await;
        let trailers = trailers.map_err(Error::other)?;
        let has_succeeded = trailers.get("grpc-status").is_some_and(|code| code == "0");
        if !has_succeeded {
            reply.extend(format!("{trailers:?}").bytes());
        }
        Ok(has_succeeded)
    }

    fn head(&self, path: &[u8]) -> hyper::http::Result<Request<()>> {
        let uri = Uri::builder()
            .scheme(self.scheme.clone())
            .authority(self.authority.clone())
            .path_and_query(path)
            .build()?;
        Request::builder()
            .method(Method::POST)
            .uri(uri)
            .header(CONTENT_TYPE, HeaderValue::from_static("application/grpc"))
            .header(TE, HeaderValue::from_static("trailers"))
            .body(())
    }

    /// Returns the trailers. A call that fails at once has them in its head.
    async fn exchange(
        &mut self,
        head: Request<()>,
        frame: Bytes,
        reply: &mut Vec<u8>,
    ) -> std::result::Result<HeaderMap, h2::Error> {
        std::future::poll_fn(|context| self.sender.poll_ready(context)).await?;
        let (response, mut request) = self.sender.send_request(head, false)?;
        request.send_data(frame, true)?;
        let (head, mut body) = response.await?.into_parts();
        while let Some(data) = body.data().await {
            let data = data?;
            body.flow_control().release_capacity(data.len())?;
            reply.extend_from_slice(&data);
        }
        Ok(body.trailers().await?.unwrap_or(head.headers))
    }
}
