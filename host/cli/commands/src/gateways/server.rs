//! The HTTP server of the ACME and external-dns gateways, with client authentication and limits on connections, time
//! and body size.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{DefaultBodyLimit, Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Router};
use http::{HeaderMap, Method, StatusCode, header};
use http_body_util::LengthLimitError;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use serde::de::DeserializeOwned;
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::gateways::error::GatewayError;
use crate::gateways::guard::Guard;
use crate::gateways::log::log;

/// The most connections that a listener serves at a time; further ones wait. Two listeners stay below the usual limit
/// of 1,024 open files.
const MAX_CONNECTIONS: usize = 256;
/// How long a client may take to send the head of a request, and again for the body.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after a connection could not be accepted, as when no descriptor is left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// How long running requests may go on after a signal. Kubernetes waits 30 s.
const GRACE: Duration = Duration::from_secs(15);

/// The routes of a gateway. Every listener also answers `GET /healthz`.
pub(crate) struct Protocol {
    pub(crate) routes: Router,
    /// The error message for a request that matches no route.
    pub(crate) not_found: &'static str,
    /// The largest body of a request, in bytes.
    pub(crate) body_limit: usize,
}

pub(crate) struct Gateway {
    pub(crate) address: SocketAddr,
    pub(crate) guard: Guard,
    pub(crate) protocol: Protocol,
}

impl Gateway {
    /// Serves until SIGTERM or SIGINT. `what` names the protocol in the log.
    pub(crate) async fn run(self, what: &str) -> Result<(), GatewayError> {
        let stop = stop_signal()?;
        let failed = |error| GatewayError::Listen(self.address, error);
        let listener = TcpListener::bind(self.address).await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        log(&format!("serving {what} on http://{address}"));
        serve(listener, router(self.protocol, self.guard), stop).await;
        Ok(())
    }
}

fn router(protocol: Protocol, guard: Guard) -> Router {
    let not_found = async move || GatewayError::Rejected(StatusCode::NOT_FOUND, protocol.not_found);
    let routes = protocol.routes.fallback(not_found);
    routes
        .method_not_allowed_fallback(not_found)
        // Disable axum's limit on request body size, because the middleware `admit` already enforces this gateway's
        // limit, `protocol.body_limit`.
        .layer(DefaultBodyLimit::disable())
        .layer(from_fn_with_state((Arc::new(guard), protocol.body_limit), admit))
}

/// Serves `router` until `stop`. Unlike `axum::serve`, it limits the number of connections and the time to send a
/// request's headers.
async fn serve(listener: TcpListener, router: Router, stop: impl Future<Output = ()>) {
    let (mut stop, mut connections) = (pin!(stop), JoinSet::new());
    loop {
        tokio::select! {
            () = &mut stop => break,
            Some(_) = connections.join_next() => {}
            accepted = listener.accept(), if connections.len() < MAX_CONNECTIONS => match accepted {
                Ok((stream, peer)) => {
                    connections.spawn(connection(stream, router.clone().layer(Extension(peer))));
                }
                Err(error) => {
                    log(&format!("cannot accept a connection: {error}"));
                    sleep(ACCEPT_PAUSE).await;
                }
            },
        }
    }
    drop(listener);
    if timeout(GRACE, connections.join_all()).await.is_err() {
        log("stopping with requests unanswered");
    }
}

async fn connection(stream: TcpStream, router: Router) {
    // Keep-alive is off: requests are rare, and Go's client does not retry a POST that races with the closing of an
    // idle connection. Connection errors affect only that client, and are ignored.
    let _: hyper::Result<()> = http1::Builder::new()
        .keep_alive(false)
        .timer(TokioTimer::new())
        .header_read_timeout(READ_TIMEOUT)
        .serve_connection(TokioIo::new(stream), TowerToHyperService::new(router))
        .await;
}

/// Middleware that authenticates a request, reads its whole body and passes it on. Logs each request that fails.
async fn admit(
    State((guard, body_limit)): State<(Arc<Guard>, usize)>,
    Extension(peer): Extension<SocketAddr>,
    request: Request,
    next: Next,
) -> Response {
    let (head, body) = request.into_parts();
    if head.method == Method::GET && head.uri.path() == "/healthz" {
        return "ok\n".into_response();
    }
    let asked = format!("{} {}", head.method, head.uri.path());
    let answer = async {
        guard.admit(&head.headers)?;
        let body = read(body, body_limit).await?;
        Ok::<_, GatewayError>(next.run(Request::from_parts(head, body.into())).await)
    };
    let response = answer.await.into_response();
    if let Some(error) = response.extensions().get::<Arc<GatewayError>>() {
        // Log the error here, because external-dns logs only the HTTP status and not the reason.
        log(&format!("{asked} from {peer} failed: {error}"));
    }
    response
}

impl IntoResponse for GatewayError {
    fn into_response(self) -> Response {
        let (status, text) = (self.status(), format!("{self}\n"));
        let scheme = [(header::WWW_AUTHENTICATE, "Basic realm=\"portolan\"")];
        let scheme = (status == StatusCode::UNAUTHORIZED).then_some(scheme);
        (status, scheme, Extension(Arc::new(self)), text).into_response()
    }
}

fn stop_signal() -> Result<impl Future<Output = ()>, GatewayError> {
    let mut terminate = signal(SignalKind::terminate()).map_err(GatewayError::Signals)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(GatewayError::Signals)?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}

async fn read(body: Body, limit: usize) -> Result<Bytes, GatewayError> {
    let body = timeout(READ_TIMEOUT, to_bytes(body, limit)).await;
    let (status, reason) = match body.map(|body| body.map_err(axum::Error::into_inner)) {
        Ok(Ok(body)) => return Ok(body),
        Ok(Err(error)) if error.is::<LengthLimitError>() => {
            (StatusCode::PAYLOAD_TOO_LARGE, "the body is too large")
        }
        Ok(Err(_)) => (StatusCode::BAD_REQUEST, "the body is incomplete"),
        Err(_) => (StatusCode::REQUEST_TIMEOUT, "the body did not arrive in time"),
    };
    Err(GatewayError::Rejected(status, reason))
}

/// The `Content-Type`; empty if there is none.
pub(crate) fn content_type(headers: &HeaderMap) -> &str {
    let value = headers.get(header::CONTENT_TYPE);
    value.and_then(|it| it.to_str().ok()).unwrap_or_default()
}

pub(crate) fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, GatewayError> {
    serde_json::from_slice(body)
        .map_err(|error| GatewayError::Invalid(format!("cannot read the body: {error}")))
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use axum::routing::post;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    /// Serves `POST /length`, which answers with the length of a body of at most 3 MiB.
    async fn start(guard: Guard) -> SocketAddr {
        let length = post(async |body: Bytes| body.len().to_string());
        let protocol = Protocol {
            routes: Router::new().route("/length", length),
            not_found: "only POST /length",
            body_limit: 3 << 20,
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(serve(listener, router(protocol, guard), pending()));
        address
    }

    /// Sends a raw request, and returns all that the server sends before it closes the connection.
    async fn exchange(address: SocketAddr, request: &str) -> String {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        answer
    }

    fn request(line: &str, length: usize) -> String {
        let body = "x".repeat(length);
        format!("{line} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}\r\n\r\n{body}")
    }

    #[tokio::test]
    async fn a_protocol_has_its_own_routes_and_its_own_limit() {
        let address = start(Guard::Loopback).await;
        for (line, length, status, end) in [
            ("POST /length", 3 << 20, " 200 ", "3145728"),
            ("POST /length", (3 << 20) + 1, " 413 ", "too large\n"),
            ("GET /length", 0, " 404 ", "only POST /length\n"),
            ("POST /healthz", 0, " 404 ", "only POST /length\n"),
        ] {
            let answer = exchange(address, &request(line, length)).await;
            assert!(answer.contains(status) && answer.ends_with(end), "{answer}");
        }
    }

    #[tokio::test]
    async fn only_probes_pass_the_guard() {
        let address = start(Guard::Password([0; 32])).await;
        let probe = exchange(address, &request("GET /healthz", 0)).await;
        assert!(probe.ends_with("\r\nok\n"), "{probe}");
        for line in ["POST /length", "GET /length", "GET /other"] {
            let answer = exchange(address, &request(line, 0)).await;
            assert!(answer.contains(" 401 ") && answer.contains("Basic realm"), "{answer}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_sends_nothing_loses_its_connection() {
        assert_eq!(exchange(start(Guard::Open).await, "").await, "");
    }
}
