//! Tests of a listener beyond loopback, which requires TLS from clients and certificates from members.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use http::{Request, Version};
use http_body_util::BodyExt as _;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use portolan_tls::{ANY_MEMBER, Fingerprint, MEMBER_ALPN, pinned};
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::Daemon;
use super::server::Server;

/// Starts a daemon with a TLS-only listener, and waits until its group has a certificate authority.
async fn start() -> (Daemon, Server) {
    let daemon = Daemon::start().await;
    let founded = async {
        while daemon.tls.for_members().is_none() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let founded = tokio::time::timeout(Duration::from_secs(10), founded);
    founded.await.expect("the group has an authority");
    let server = Server::start_with(false, daemon.tls.clone()).await;
    server.gate.admit_members(daemon.member.clone());
    server.gate.open(daemon.router.clone());
    (daemon, server)
}

/// Connects over TLS with this ALPN protocol, and without a client certificate.
async fn connect(daemon: &Daemon, server: &Server, protocol: &[u8]) -> TlsStream<TcpStream> {
    let certified = daemon.tls.certified().unwrap();
    let mut config = pinned(Fingerprint::of(&certified.cert[0])).unwrap();
    config.alpn_protocols = vec![protocol.to_vec()];
    let name = ServerName::try_from(ANY_MEMBER).unwrap();
    let connector = TlsConnector::from(Arc::new(config));
    connector.connect(name, server.connect().await).await.unwrap()
}

fn get(uri: &str) -> Request<Body> {
    Request::get(uri).header("host", "localhost").body(Body::empty()).unwrap()
}

#[tokio::test]
async fn plain_http_gets_only_an_error_that_asks_for_tls() {
    let (daemon, server) = start().await;
    for path in ["/healthz", "/read-all", "/raft/peer"] {
        let request = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n\r\n");
        let answer = server.exchange(&mut server.connect().await, &request).await;
        assert!(answer.starts_with("HTTP/1.1 400"), "{answer}");
        assert!(answer.contains("use https://"), "{answer}");
        assert!(answer.contains("connection: close"), "{answer}");
    }
    daemon.member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test]
async fn clients_speak_either_version_of_http_over_tls() {
    let (daemon, server) = start().await;
    let stream = connect(&daemon, &server, b"http/1.1").await;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    let response = sender.send_request(get("/read-all")).await.unwrap();
    assert_eq!((response.status().as_u16(), response.version()), (200, Version::HTTP_11));
    response.into_body().collect().await.unwrap();
    sender.ready().await.unwrap();
    // A client without a certificate also cannot use an HTTP upgrade to switch to the protocol that members speak to
    // each other.
    let response = sender.send_request(get("/raft/peer")).await.unwrap();
    assert_eq!(response.status(), 403);

    let stream = connect(&daemon, &server, b"h2").await;
    let (mut sender, connection) =
        http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    let request = Request::get("https://localhost/read-all");
    let request = request.body(Body::empty()).unwrap();
    let response = sender.send_request(request).await.unwrap();
    assert_eq!((response.status().as_u16(), response.version()), (200, Version::HTTP_2));
    daemon.member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test]
async fn a_peer_without_a_certificate_is_refused_before_any_frame() {
    let (daemon, server) = start().await;
    let mut stream = connect(&daemon, &server, MEMBER_ALPN).await;
    // In TLS 1.3, the server's refusal arrives after the client's side of the handshake.
    let _ = stream.write_all(&[0; 20]).await;
    let mut answer = Vec::new();
    let ended = stream.read_to_end(&mut answer).await;
    assert!(ended.is_err() && answer.is_empty(), "{ended:?} {answer:?}");
    daemon.member.lifecycle().shutdown().await.unwrap();
}
