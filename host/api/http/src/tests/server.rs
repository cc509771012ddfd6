//! The server, over real connections.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, HttpBody as _, to_bytes};
use axum::routing::{get, post};
use portolan_consensus::Tls;
use portolan_tls::TlsFiles;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::Daemon;
use crate::{Certificates, Security, StartupGate, serve};

pub(super) struct Server {
    pub(super) address: SocketAddr,
    pub(super) gate: StartupGate,
    stop: CancellationToken,
    task: JoinHandle<()>,
}

impl Server {
    /// Starts a server that serves plain HTTP as well as TLS.
    async fn start() -> Self {
        Self::start_with(true, Tls::default()).await
    }

    pub(super) async fn start_with(is_open: bool, tls: Tls) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (gate, stop) = (StartupGate::new(), CancellationToken::new());
        let certificates = Certificates::open(tls, TlsFiles::default()).unwrap();
        let task = tokio::spawn(serve(
            listener,
            gate.clone(),
            Security::new(is_open, Arc::new(certificates), 256),
            || 1_024,
            stop.clone(),
        ));
        Self { address, gate, stop, task }
    }

    /// Sends one request on a connection that stays open, and returns the part of the response that one read yields.
    pub(super) async fn exchange(&self, stream: &mut TcpStream, head: &str) -> String {
        stream.write_all(head.as_bytes()).await.unwrap();
        let mut buffer = vec![0; 4096];
        let read = tokio::time::timeout(Duration::from_secs(5), stream.read(&mut buffer));
        let length = read.await.expect("an answer").unwrap();
        String::from_utf8_lossy(&buffer[..length]).into_owned()
    }

    pub(super) async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.address).await.unwrap()
    }
}

const GET_HEALTH: &str = "GET /healthz HTTP/1.1\r\nhost: a\r\n\r\n";
const GET_READY: &str = "GET /readyz HTTP/1.1\r\nhost: a\r\n\r\n";
const GET_SLOW: &str = "GET /slow HTTP/1.1\r\nhost: a\r\n\r\n";

fn slow(time: Duration) -> Router {
    Router::new().route(
        "/slow",
        get(move || async move {
            tokio::time::sleep(time).await;
            "done"
        }),
    )
}

#[tokio::test]
async fn a_starting_daemon_answers_healthz_and_refuses_other_requests() {
    let server = Server::start().await;
    let mut stream = server.connect().await;
    let answer = server.exchange(&mut stream, GET_HEALTH).await;
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    let answer = server.exchange(&mut stream, GET_READY).await;
    assert!(answer.starts_with("HTTP/1.1 503") && answer.contains("\"starting\""), "{answer}");
    assert!(answer.contains("retry-after: 1"), "{answer}");

    server.gate.open(slow(Duration::ZERO));
    let answer = server.exchange(&mut stream, GET_SLOW).await;
    assert!(answer.ends_with("done"), "the same connection finds the gate open: {answer}");
}

#[tokio::test]
async fn shutdown_finishes_running_requests_and_closes_idle_connections() {
    let server = Server::start().await;
    server.gate.open(slow(Duration::from_millis(300)));
    let mut idle = server.connect().await;
    server.exchange(&mut idle, GET_SLOW).await;
    let _never_used = server.connect().await;
    let mut running = server.connect().await;
    running.write_all(GET_SLOW.as_bytes()).await.unwrap();
    tokio::time::sleep(Duration::from_millis(100)).await;

    let began = Instant::now();
    server.stop.cancel();
    let mut answer = String::new();
    running.read_to_string(&mut answer).await.unwrap();
    assert!(answer.ends_with("done"), "{answer}");
    server.task.await.unwrap();
    assert!(began.elapsed() < Duration::from_secs(2), "took {:?}", began.elapsed());
    assert!(TcpStream::connect(server.address).await.is_err(), "nobody listens any more");
}

#[tokio::test(start_paused = true)]
async fn shutdown_cuts_off_requests_after_ten_seconds() {
    let server = Server::start().await;
    server.gate.open(slow(Duration::from_secs(3600)));
    let mut running = server.connect().await;
    running.write_all(GET_SLOW.as_bytes()).await.unwrap();
    // This test does real I/O under Tokio's paused clock. Sleep so that the server reads the request first: the clock
    // advances only once the server has nothing left to read.
    tokio::time::sleep(Duration::from_millis(100)).await;

    let began = tokio::time::Instant::now();
    server.stop.cancel();
    server.task.await.unwrap();
    assert!(began.elapsed() >= Duration::from_secs(10), "took {:?}", began.elapsed());
    assert!(began.elapsed() < Duration::from_secs(11), "took {:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn an_incomplete_request_head_times_out_and_closes_the_connection() {
    let server = Server::start().await;
    let mut stream = server.connect().await;
    stream.write_all(b"GET / HTT").await.unwrap();
    let mut rest = Vec::new();
    let read = tokio::time::timeout(Duration::from_secs(600), stream.read_to_end(&mut rest));
    read.await.expect("the server closes the connection").unwrap();
}

#[tokio::test]
async fn a_peer_request_without_the_upgrade_header_gets_426() {
    let daemon = Daemon::start().await;
    let server = Server::start().await;
    server.gate.open(daemon.router.clone());
    let mut stream = server.connect().await;
    let answer =
        server.exchange(&mut stream, "GET /raft/peer HTTP/1.1\r\nhost: localhost\r\n\r\n").await;
    assert!(answer.starts_with("HTTP/1.1 426"), "{answer}");
    assert!(answer.contains("upgrade: portolan-peer/1"), "{answer}");
    daemon.member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test]
async fn an_upgraded_peer_connection_does_not_delay_shutdown() {
    let daemon = Daemon::start().await;
    let server = Server::start().await;
    server.gate.open(daemon.router.clone());
    let mut stream = server.connect().await;
    let head = "GET /raft/peer HTTP/1.1\r\nhost: localhost\r\nconnection: upgrade\r\n\
                upgrade: portolan-peer/1\r\n\r\n";
    let answer = server.exchange(&mut stream, head).await;
    assert!(answer.starts_with("HTTP/1.1 101"), "{answer}");
    assert!(answer.contains("upgrade: portolan-peer/1"), "{answer}");

    let began = Instant::now();
    server.stop.cancel();
    server.task.await.unwrap();
    assert!(began.elapsed() < Duration::from_secs(2), "took {:?}", began.elapsed());
    daemon.member.lifecycle().shutdown().await.unwrap();
}

/// The status line of the server's answer.
async fn asked(server: &Server, request: &str) -> String {
    let answer = server.exchange(&mut server.connect().await, request).await;
    answer.lines().next().unwrap_or_default().to_owned()
}

#[tokio::test]
async fn the_listener_answers_to_its_address_and_its_names_alone() {
    let daemon = Daemon::start().await;
    let server = Server::start().await;
    server.gate.open(daemon.router.clone());
    let here = server.address;
    for request in [
        format!("GET /read-all HTTP/1.1\r\nhost: {here}\r\n\r\n"),
        "GET /read-all HTTP/1.0\r\n\r\n".to_owned(),
        format!("GET http://{here}/read-all HTTP/1.1\r\nhost: localhost\r\n\r\n"),
        "GET /healthz HTTP/1.1\r\nhost: evil.example\r\n\r\n".to_owned(),
    ] {
        assert!(asked(&server, &request).await.contains(" 200 "), "{request}");
    }
    for (request, status) in [
        ("GET /read-all HTTP/1.1\r\nhost: evil.example\r\n\r\n", " 421 "),
        ("GET /read-all HTTP/1.0\r\nhost: evil.example\r\n\r\n", " 421 "),
        ("GET /read-all HTTP/1.1\r\nhost: 192.0.2.1\r\n\r\n", " 421 "),
        ("GET /read-all HTTP/1.1\r\n\r\n", " 400 "),
        ("GET /read-all HTTP/1.1\r\nhost: localhost\r\nhost: localhost\r\n\r\n", " 400 "),
        ("GET http://evil.example/read-all HTTP/1.1\r\nhost: localhost\r\n\r\n", " 421 "),
    ] {
        assert!(asked(&server, request).await.contains(status), "{request}");
    }
    daemon.member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test]
async fn a_client_that_sends_its_whole_body_first_still_gets_the_error() {
    let daemon = Daemon::start().await;
    let server = Server::start().await;
    server.gate.open(daemon.router.clone());
    let body = vec![b' '; 48 << 20];
    let chunk = format!("{:x}\r\n", body.len());
    for (path, head, prefix, end, status) in [
        ("/write", format!("content-length: {}", body.len()), "", "", " 413 "),
        ("/write", "transfer-encoding: chunked".to_owned(), &*chunk, "\r\n0\r\n\r\n", " 413 "),
        ("/no-such-thing", format!("content-length: {}", body.len()), "", "", " 404 "),
        ("/write", format!("content-length: {}\r\nconnection: close", body.len()), "", "", " 413 "),
        (
            "/write",
            format!("content-length: {}\r\nexpect: 100-continue", body.len()),
            "",
            "",
            " 413 ",
        ),
    ] {
        let mut stream = server.connect().await;
        let head = format!("POST {path} HTTP/1.1\r\nhost: localhost\r\n{head}\r\n\r\n");
        for part in [head.as_bytes(), prefix.as_bytes(), &body, end.as_bytes()] {
            let sent = stream.write_all(part).await;
            sent.unwrap_or_else(|error| panic!("{head}: {error}"));
        }
        let answer = server.exchange(&mut stream, "").await;
        assert!(answer.starts_with(&format!("HTTP/1.1{status}")), "{head}: {answer}");
    }
    daemon.member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test]
async fn an_oversized_request_with_expect_continue_gets_413_at_once() {
    let daemon = Daemon::start().await;
    let server = Server::start().await;
    server.gate.open(daemon.router.clone());
    let mut stream = server.connect().await;
    let head = "POST /write HTTP/1.1\r\nhost: localhost\r\ncontent-length: 99999999\r\n\
                expect: 100-continue\r\n\r\n";
    let answer = server.exchange(&mut stream, head).await;
    assert!(answer.starts_with("HTTP/1.1 413"), "{answer}");
    daemon.member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test]
async fn a_starting_daemon_refuses_in_the_error_format_of_each_route() {
    let server = Server::start().await;
    for (path, body) in [
        ("/write", "\"Err\""),
        ("/read", "{\"err\":\"the daemon is starting"),
        ("/read-all", "{\"err\":\"the daemon is starting"),
        ("/add-learner", "{\"Err\":{\"code\":\"starting\""),
        ("/change-membership", "{\"Err\":{\"code\":\"starting\""),
        ("/metrics", "{\"Err\":{\"code\":\"starting\""),
        ("/api/v1/namespaces", "{\"error\":{\"code\":\"starting\""),
    ] {
        let request =
            format!("POST {path} HTTP/1.1\r\nhost: localhost\r\ncontent-length: 0\r\n\r\n");
        let answer = server.exchange(&mut server.connect().await, &request).await;
        assert!(answer.starts_with("HTTP/1.1 503"), "{path}: {answer}");
        assert!(answer.contains(&format!("\r\n\r\n{body}")), "{path}: {answer}");
    }
}

/// The bytes of an HTTP/2 connection that posts `/write`, with a frame for each piece of the body (RFC 9113, RFC 7541).
fn posted_over_http2(more_headers: &[u8], pieces: &[&str]) -> Vec<u8> {
    let frame = |kind: u8, flags: u8, stream: u8, content: &[u8]| {
        [&[0, 0, content.len() as u8, kind, flags, 0, 0, 0, stream], content].concat()
    };
    let headers = [b"\x83\x86\x04\x06/write\x01\x01a", more_headers].concat();
    let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    bytes.extend([frame(4, 0, 0, &[]), frame(1, 4, 1, &headers)].concat());
    for (number, piece) in (1..).zip(pieces) {
        bytes.extend(frame(0, u8::from(number == pieces.len()), 1, piece.as_bytes()));
    }
    bytes
}

/// The server must know the length of the request body. It handles a request on the listener's thread only if it knows
/// that the body is short.
#[tokio::test]
async fn a_body_that_comes_whole_with_its_head_over_http2_has_a_known_length() {
    const LENGTH_6: &[u8] = b"\x0f\x0d\x016";
    let server = Server::start().await;
    let measure = async |body: Body| {
        let known = body.size_hint().exact();
        format!("{known:?} {:?} end", to_bytes(body, usize::MAX).await.unwrap())
    };
    server.gate.open(Router::new().route("/write", post(measure)));
    for (request, known) in [
        (posted_over_http2(&[], &["abcdef"]), "Some(6)"),
        (posted_over_http2(&[], &["abc", "def"]), "None"),
        (posted_over_http2(LENGTH_6, &["abc", "def"]), "Some(6)"),
    ] {
        let (mut stream, mut reply) = (server.connect().await, Vec::new());
        stream.write_all(&request).await.unwrap();
        while !String::from_utf8_lossy(&reply).contains(" end") {
            assert_ne!(stream.read_buf(&mut reply).await.unwrap(), 0);
        }
        let reply = String::from_utf8_lossy(&reply);
        assert!(reply.contains(&format!(r#"{known} b"abcdef" end"#)), "{reply}");
    }
}
