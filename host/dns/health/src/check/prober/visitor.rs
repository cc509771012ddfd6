//! Requests a server's front page, as a visitor would. It accepts any certificate in order to describe it, and
//! therefore sends no secret.

use std::net::SocketAddr;
use std::time::Duration;

use http::header::{ACCEPT, CONNECTION, CONTENT_TYPE, HOST, LOCATION, USER_AGENT};
use http::{Request, Response};
use http_body_util::{BodyExt as _, Empty};
use hyper::body::Incoming;
use portolan_outbound::not_allowed;
use portolan_types::{Message, ToMessage as _, message};
use tokio::time::{Instant, timeout, timeout_at};

use super::Prober;
use super::dial::connect;
use super::request::{AGENT, MAX_BODY, exchange};
use crate::check::probe::ProbeFailure;
use crate::check::spec::TlsCheck;
use crate::visit::{Certificate, Page, Scheme, Visit};

const PATIENCE: Duration = Duration::from_secs(3);
/// How long to wait after connecting for the server to send a greeting. A server that sends data before it gets a
/// request is not a web server.
const GREETING: Duration = Duration::from_millis(300);
/// Well-known ports of protocols other than HTTP. No trial web request is sent to them, because their servers may take
/// it for an attack and ban the member.
const OTHER_PORTS: [u16; 24] = [
    21, 22, 25, 53, 110, 143, 389, 445, 465, 587, 993, 995, 1433, 1521, 1883, 3306, 3389, 5432,
    5672, 6379, 6666, 9092, 11211, 27017,
];

impl Prober {
    /// Requests the front page of `host` from a server, and waits up to three seconds.
    pub async fn visit(&self, server: SocketAddr, host: &str, scheme: Scheme) -> Visit {
        self.visit_path(server, host, scheme, "/").await
    }

    /// Requests the page at `path` of `host` from a server, and waits up to three seconds.
    pub async fn visit_path(
        &self,
        server: SocketAddr,
        host: &str,
        scheme: Scheme,
        path: &str,
    ) -> Visit {
        let (mut certificate, deadline) = (None, Instant::now() + PATIENCE);
        let asked = async {
            if !self.may_reach(server.ip()) {
                return Err(ProbeFailure::Unable(not_allowed(
                    &server.ip(),
                    "checks.private_networks",
                )));
            }
            let authority = if server.port() == scheme.port() {
                host.to_owned()
            } else {
                format!("{host}:{}", server.port())
            };
            let request = Request::get(path)
                .header(HOST, authority)
                .header(USER_AGENT, AGENT)
                .header(ACCEPT, "*/*")
                .header(CONNECTION, "close")
                .body(Empty::new())
                .map_err(|it| ProbeFailure::Unable(Message::verbatim(it)))?;
            let (stream, read) =
                (connect(server.ip(), server.port()).await?, |it| read(it, server, deadline));
            if scheme == Scheme::Http {
                return exchange(stream, request, read).await;
            }
            let (trust, any) = (
                &self.0.trust,
                TlsCheck { danger_accept_any_certificate: true, ..TlsCheck::default() },
            );
            let stream =
                trust.handshake(stream, server.ip(), &any, Some(host), &[b"http/1.1"]).await?;
            let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
            certificate = Certificate::read(chain, host, trust.verifier.as_deref());
            exchange(stream, request, read).await
        };
        let page = match timeout_at(deadline, Box::pin(asked)).await {
            Ok(page) => page.map_err(|it| it.to_message()),
            Err(_) => Err(message!(
                "dial-no-answer-within-ms",
                "no answer within {ms} ms",
                ms = PATIENCE.as_millis()
            )),
        };
        Visit { certificate, page }
    }

    /// Requests the front page at a port whose protocol is unknown, over both HTTPS and HTTP. `None` if the server
    /// speaks neither.
    pub async fn explore(&self, server: SocketAddr, host: &str) -> Option<(Scheme, Visit)> {
        if OTHER_PORTS.contains(&server.port()) || !self.may_reach(server.ip()) {
            return None;
        }
        let stream = timeout(PATIENCE / 3, connect(server.ip(), server.port())).await.ok()?.ok()?;
        if timeout(GREETING, stream.peek(&mut [0])).await.is_ok() {
            return None;
        }
        drop(stream);
        let (secure, plain) =
            (self.visit(server, host, Scheme::Https), self.visit(server, host, Scheme::Http));

        let (plain, secure) = tokio::join!(plain, secure);
        match secure.certificate {
            Some(_) => Some((Scheme::Https, secure)),
            None => plain.page.is_ok().then_some((Scheme::Http, plain)),
        }
    }
}

/// Reads a response. If the body has not ended by `deadline`, uses the part that has arrived.
async fn read(
    response: Response<Incoming>,
    server: SocketAddr,
    deadline: Instant,
) -> Result<Page, ProbeFailure> {
    let ((head, mut body), mut bytes) = (response.into_parts(), Vec::new());
    while bytes.len() < MAX_BODY
        && let Ok(Some(Ok(frame))) = timeout_at(deadline, body.frame()).await
    {
        bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
    }
    bytes.truncate(MAX_BODY);
    let header = |name| head.headers.get(name).and_then(|it| it.to_str().ok()).unwrap_or_default();
    let location = header(LOCATION).replace(&server.ip().to_string(), "ADDRESS");
    Ok(Page::read(head.status.as_u16(), header(CONTENT_TYPE), &location, &bytes))
}
