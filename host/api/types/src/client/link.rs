//! Sends one HTTP request to one member, and reports every failure as a [`CallError`].

use std::error::Error;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use portolan_types::HANDLER_TIME;
use portolan_types::messages::root_cause;
use reqwest::header::{AUTHORIZATION, HeaderValue};
use reqwest::redirect::Policy;
use reqwest::{Method, RequestBuilder, Response, Url};
use tokio::time::sleep;

use crate::client::authority::{distrust, is_untrusted};
use crate::client::error::{CallError, SetupError};
use crate::client::login::{Login, Token};
use crate::client::server::is_readable_on_the_way;

/// The longest wait for a server that does not answer at all. A server that is busy with a long request still
/// answers [`LIVENESS_PATH`].
const UNRESPONSIVE_AFTER: Duration = Duration::from_secs(5);
/// While a request waits for its response, how often the client checks that the server is still alive.
const LIVENESS_INTERVAL: Duration = Duration::from_secs(2);
/// The timeout of a request to [`LIVENESS_PATH`] or [`READINESS_PATH`].
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// The path that every server answers at once.
const LIVENESS_PATH: &str = "/healthz";
/// The path that answers with success if the member has a leader.
const READINESS_PATH: &str = "/readyz";
/// The time limit of a whole request: longer than the server's own, so that its answer arrives.
const REQUEST_TIMEOUT: Duration = HANDLER_TIME.saturating_add(Duration::from_secs(10));

/// The size limits in MiB of a response that is not a stream, and of an error response.
const MAX_ANSWER_MIB: usize = 512;
const MAX_ERROR_MIB: usize = 1;

const UNKNOWN_OUTCOME: &str = "whether the request took effect is not known";

/// A prepared request, which can be sent to any member.
pub(crate) struct Outgoing {
    pub(crate) method: Method,
    pub(crate) path: String,
    pub(crate) headers: Vec<(&'static str, String)>,
    pub(crate) body: Option<Bytes>,
    /// Whether the response body is a stream, which has no time limit and is read by the caller.
    pub(crate) is_stream: bool,
}

/// A request that has failed at one member.
pub(crate) struct Failure {
    pub(crate) error: CallError,
    /// Whether the request may have reached the member. False if no connection was established.
    pub(crate) was_sent: bool,
}

/// The HTTP client for one member.
#[derive(Debug, Clone)]
pub(crate) struct Link {
    /// The member's URL, without a trailing slash.
    pub(crate) base: String,
    http: reqwest::Client,
    token: Option<HeaderValue>,
    /// Whether the user has named a certificate authority, which replaces the system's.
    has_authority: bool,
}

impl Link {
    pub(crate) fn new(server: &Url, login: &Login) -> Result<Self, SetupError> {
        portolan_tls::install_provider();
        let mut builder = reqwest::Client::builder()
            .redirect(redirects())
            .connect_timeout(UNRESPONSIVE_AFTER)
            .user_agent(concat!("portolan/", env!("CARGO_PKG_VERSION")))
            // Ignore proxy settings: the members are in the operator's own network, which a web proxy does not reach.
            .no_proxy();
        if server.scheme() == "http" {
            // Load no root certificates for plain HTTP, so that the client works on a system that has none.
            builder = builder.tls_certs_only([]);
        } else if let Some(authority) = &login.authority {
            builder = builder.tls_backend_preconfigured(authority.tls()?);
        }
        let http = builder.build().map_err(|error| {
            let reason = root_cause(&error);
            SetupError::Failed(format!("cannot set up the HTTP client: {reason}"))
        })?;
        Ok(Self {
            base: server.as_str().trim_end_matches('/').to_owned(),
            http,
            token: login.token.as_ref().map(Token::header).transpose()?,
            has_authority: login.authority.is_some(),
        })
    }

    /// Sends a request, and keeps waiting for the response as long as the member passes liveness checks. Also returns
    /// the response's body, unless that is a stream.
    pub(crate) async fn send(&self, request: &Outgoing) -> Result<(Response, Vec<u8>), Failure> {
        tokio::select! {
            answer = self.exchange(request) => answer,
            () = self.until_unresponsive() => {
                let seconds = UNRESPONSIVE_AFTER.as_secs();
                let error = self.unreachable_because(format!("no answer within {seconds} s; {UNKNOWN_OUTCOME}"));
                Err(Failure { error, was_sent: true })
            }
        }
    }

    /// Whether the member has a leader; an error if it does not answer.
    pub(crate) async fn is_ready(&self) -> Result<bool, CallError> {
        match self.probe(READINESS_PATH).send().await {
            Ok(response) => Ok(response.status().is_success()),
            Err(error) if error.is_timeout() => {
                let seconds = PROBE_TIMEOUT.as_secs();
                Err(self.unreachable_because(format!("no answer within {seconds} s")))
            }
            Err(error) => Err(self.unreachable(&error)),
        }
    }

    /// Converts a failed HTTP exchange into an `Unreachable` error with a helpful reason.
    pub(crate) fn unreachable(&self, error: &reqwest::Error) -> CallError {
        let reason = if error.is_timeout() && !error.is_connect() {
            format!("no answer in time; {UNKNOWN_OUTCOME}")
        } else if is_untrusted(error) && !self.has_authority {
            let plain = "for a member that runs with `insecure`, write http:// before its address";
            format!("{}; {plain}", distrust(false))
        } else if is_untrusted(error) {
            distrust(true)
        } else {
            root_cause(error)
        };
        let mut causes = std::iter::successors(error.source(), |&it| it.source());
        let cause = causes.find_map(|it| it.downcast_ref::<io::Error>());
        let is_port_closed = cause.is_some_and(|it| it.kind() == io::ErrorKind::ConnectionRefused);
        CallError::Unreachable { server: self.base.clone(), reason, is_port_closed }
    }

    pub(crate) fn unreachable_because(&self, reason: String) -> CallError {
        CallError::Unreachable { server: self.base.clone(), reason, is_port_closed: false }
    }

    async fn exchange(&self, request: &Outgoing) -> Result<(Response, Vec<u8>), Failure> {
        let broke = |error: reqwest::Error| {
            let was_sent = !error.is_connect();
            let error = if was_sent && !error.is_timeout() && request.method != Method::GET {
                self.unreachable_because(format!("{}; {UNKNOWN_OUTCOME}", root_cause(&error)))
            } else {
                self.unreachable(&error)
            };
            Failure { error, was_sent }
        };
        let mut response = self.prepare(request).send().await.map_err(broke)?;
        let status = response.status();
        if !status.is_success() {
            let body = body_of(&mut response, MAX_ERROR_MIB).await;
            let body = body.ok().flatten().unwrap_or_default();
            return Err(Failure {
                error: CallError::refused(status, &String::from_utf8_lossy(&body)),
                was_sent: true,
            });
        }
        if request.is_stream {
            return Ok((response, Vec::new()));
        }
        let body = body_of(&mut response, MAX_ANSWER_MIB).await.map_err(broke)?;
        let body = body.ok_or_else(|| Failure {
            error: self
                .unreachable_because(format!("its answer is longer than {MAX_ANSWER_MIB} MiB")),
            was_sent: true,
        })?;
        Ok((response, body))
    }

    fn prepare(&self, request: &Outgoing) -> RequestBuilder {
        let url = format!("{}{}", self.base, request.path);
        let mut builder = self.http.request(request.method.clone(), url);
        if let Some(token) = &self.token {
            builder = builder.header(AUTHORIZATION, token.clone());
        }
        for (name, value) in &request.headers {
            builder = builder.header(*name, value.as_str());
        }
        if let Some(body) = &request.body {
            builder = builder.body(body.clone());
        }
        match request.is_stream {
            true => builder,
            false => builder.timeout(REQUEST_TIMEOUT),
        }
    }

    /// Builds a health probe. It carries no token, because a wrong one would count as another failed login and delay
    /// the response.
    fn probe(&self, path: &str) -> RequestBuilder {
        let url = format!("{}{path}", self.base);
        self.http.get(url).timeout(PROBE_TIMEOUT)
    }

    /// Completes once the server stops answering [`LIVENESS_PATH`].
    async fn until_unresponsive(&self) {
        loop {
            sleep(LIVENESS_INTERVAL).await;
            if self.probe(LIVENESS_PATH).send().await.is_err() {
                return;
            }
        }
    }
}

/// Reads a response's body. Returns `None` if it exceeds the limit.
async fn body_of(response: &mut Response, limit_mib: usize) -> reqwest::Result<Option<Vec<u8>>> {
    // Collect the pieces separately: a growing buffer could take twice the limit.
    let (mut pieces, mut length) = (Vec::new(), 0);
    while let Some(piece) = response.chunk().await? {
        length += piece.len();
        if length > limit_mib << 20 {
            return Ok(None);
        }
        pieces.push(piece.to_vec());
    }
    Ok(Some(pieces.concat()))
}

/// A policy that follows a proxy's redirects. It refuses a redirect to another origin over plain HTTP, which would
/// expose the request's secrets.
fn redirects() -> Policy {
    Policy::custom(|attempt| {
        let asked = attempt.previous().first().map(Url::origin);
        if is_readable_on_the_way(attempt.url()) && Some(attempt.url().origin()) != asked {
            return attempt.error("it redirects to an address without encryption");
        }
        Policy::default().redirect(attempt)
    })
}
