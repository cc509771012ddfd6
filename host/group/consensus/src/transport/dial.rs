//! Opens a connection to a member: over TLS, or in plaintext by an HTTP upgrade.

use std::io::{self, ErrorKind};
use std::sync::Arc;

use bytes::Bytes;
use http::{Request, Response, StatusCode, header};
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use portolan_types::{Message, message};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// The HTTP path at which a plaintext connection is upgraded to the protocol between members.
pub const PEER_PATH: &str = "/raft/peer";
/// The API's error code for a plaintext request to a member that only speaks TLS.
pub const TLS_REQUIRED: &str = "tls_required";
/// The protocol name in the HTTP `Upgrade` header. It covers the framing only; members agree on a protocol version
/// inside the frames.
pub const PEER_PROTOCOL: &str = "portolan-peer/1";
/// The most bytes that are read from the response of a server that refuses the upgrade.
const LONGEST_REFUSAL: usize = 4096;

/// Opens a connection over TLS to the member of this name.
pub(crate) async fn secure(
    addr: &str,
    name: ServerName<'static>,
    config: &Arc<ClientConfig>,
) -> io::Result<TlsStream<TcpStream>> {
    let stream = TcpStream::connect(addr).await?;
    stream.set_nodelay(true)?;
    TlsConnector::from(Arc::clone(config)).connect(name, stream).await
}

/// Whether a TLS connection failed because this side rejected the peer's certificate.
pub(crate) fn is_untrusted(error: &io::Error) -> bool {
    let tls = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
    matches!(tls, Some(rustls::Error::InvalidCertificate(_)))
}

/// Opens a connection and upgrades it to the peers' protocol.
///
/// A member accepts requests only for its own addresses and its configured host names. A joining member may use another
/// name, such as that of a service in front of all members. If that name is refused, the request is repeated with the
/// IP address that it resolved to.
///
/// The error is of the kind [`ErrorKind::Unsupported`] if the member only speaks TLS.
pub(crate) async fn upgrade(addr: &str) -> io::Result<TokioIo<hyper::upgrade::Upgraded>> {
    let stream = TcpStream::connect(addr).await?;
    let behind = stream.peer_addr()?.to_string();
    let mut response = ask_to_upgrade(stream, addr).await?;
    if response.status() == StatusCode::MISDIRECTED_REQUEST {
        let stream = TcpStream::connect(&behind).await?;
        response = ask_to_upgrade(stream, &behind).await?;
    }
    if response.status() != StatusCode::SWITCHING_PROTOCOLS {
        return Err(refusal(response).await);
    }
    let upgraded = hyper::upgrade::on(response).await.map_err(io::Error::other)?;
    Ok(TokioIo::new(upgraded))
}

async fn ask_to_upgrade(stream: TcpStream, host: &str) -> io::Result<Response<Incoming>> {
    stream.set_nodelay(true)?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
        .await
        .map_err(io::Error::other)?;
    tokio::spawn(async move {
        // The connection future ends when the upgrade takes over, or with an error that the request also gets.
        let _ = connection.with_upgrades().await;
    });
    let request = Request::get(PEER_PATH)
        .header(header::HOST, host)
        .header(header::CONNECTION, "upgrade")
        .header(header::UPGRADE, PEER_PROTOCOL)
        .body(Empty::<Bytes>::new())
        .map_err(io::Error::other)?;
    sender.send_request(request).await.map_err(io::Error::other)
}

/// Builds the error for a server that refuses to upgrade the HTTP connection to the protocol between members.
async fn refusal(response: Response<Incoming>) -> io::Error {
    let status = response.status();
    let body = Limited::new(response.into_body(), LONGEST_REFUSAL).collect();
    let body = body.await.map(|body| body.to_bytes()).unwrap_or_default();
    let body: Option<serde_json::Value> = serde_json::from_slice(&body).ok();
    let reason = body.as_ref().and_then(|body| body["error"]["message"].as_str());
    let needs_tls = body.as_ref().is_some_and(|body| body["error"]["code"] == TLS_REQUIRED);
    let kind = match needs_tls {
        true => ErrorKind::Unsupported,
        false => ErrorKind::Other,
    };
    let text = match reason {
        Some(reason) => message!(
            "group-it-answers",
            "it answers {status}: {reason}",
            reason = Message::verbatim(reason)
        ),
        None => message!(
            "group-answers-where-portolan-member-switches",
            "it answers {status} where a portolan member switches to {PEER_PROTOCOL}"
        ),
    };
    io::Error::new(kind, text)
}
