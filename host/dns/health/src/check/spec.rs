//! The definition of a health check: which probe is sent to a target, and how often.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use portolan_types::{Message, ToMessage, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::pace::Pace;
use super::status::StatusRange;
use super::wire::CheckSpec;

/// A health check, as an operator defines it for a site or a service. [`Check::EXAMPLES`] shows each type. It
/// contains no address: the prober is told which one to dial, so one check serves every site and every line
/// of a service.
///
/// Deserializing a check validates its structure; [`Check::validate`] validates its values.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "CheckSpec", into = "CheckSpec")]
pub struct Check {
    /// The type of probe, and its parameters.
    pub kind: CheckKind,
    /// How often the probe runs, its timeout, and how many results in a row change the target's state.
    pub pace: Pace,
}

/// The type of a probe, and which answer counts as healthy.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum CheckKind {
    /// One HTTP/1.1 request over a new connection.
    Http(HttpCheck),
    /// Whether the port accepts connections.
    Tcp { port: u16 },
    /// Checks that a TLS handshake succeeds, and that the server's certificate does not expire too soon.
    Tls {
        port: u16,
        /// Which certificates are accepted.
        tls: TlsCheck,
    },
    /// Whether the address answers an echo request.
    Icmp,
    /// Whether a command ends with status 0. The check only names the command. Each member's own
    /// configuration defines it ([`super::ProbeOptions::commands`]), so that nobody can run programs through
    /// the API.
    Command {
        /// The command's name in the configuration.
        name: String,
    },
}

/// An HTTP health check: the request to send, and the responses that count as healthy.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct HttpCheck {
    /// The port to connect to.
    pub port: u16,
    /// The path, with the query if there is one: `/healthz?deep=1`.
    pub path: String,
    /// The `Host` header. Defaults to the address that is probed.
    pub host: Option<String>,
    /// The HTTP method. Defaults to GET.
    pub method: Method,
    /// The good statuses. Redirects are not followed, so a 301 is good only if it is listed here.
    pub status: Vec<StatusRange>,
    /// A text that the first 64 KiB of the body must contain.
    pub body: Option<String>,
    /// The TLS settings of an `https` check; `None` for plain HTTP.
    pub tls: Option<TlsCheck>,
    /// Additional request headers. They must not contain secrets.
    pub headers: BTreeMap<String, String>,
    /// The names of the sealed credentials that are sent with the request.
    pub credentials: Vec<String>,
}

impl HttpCheck {
    /// Whether an answer with one of these statuses passes the check, whatever its body.
    pub fn accepts_any(&self, mut statuses: Range<u16>) -> bool {
        self.body.is_none() && statuses.any(|it| self.status.iter().any(|good| good.contains(it)))
    }
}

/// The method of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
pub enum Method {
    /// A GET request: the response has a body.
    Get,
    /// A HEAD request: the response has no body.
    Head,
}

/// Which server certificates a health check over TLS accepts.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct TlsCheck {
    /// The name that is requested (SNI) and that the certificate must have. Defaults to the name in the
    /// `Host` header, and without one to the address that is dialled.
    pub server_name: Option<String>,
    /// Accepts any certificate, so the server's identity is not verified.
    pub danger_accept_any_certificate: bool,
    /// How many days the certificate must still be valid. If unset, a certificate passes until it expires, so that a
    /// late renewal takes a site down only if an operator asks for that. Also applies with
    /// `danger_accept_any_certificate`.
    pub min_days: Option<u32>,
}

impl CheckKind {
    /// The TCP port that the check connects to.
    pub fn port(&self) -> Option<u16> {
        match self {
            Self::Http(http) => Some(http.port),
            Self::Tcp { port } | Self::Tls { port, .. } => Some(*port),
            Self::Icmp | Self::Command { .. } => None,
        }
    }

    /// The names of the credentials that the check sends.
    pub fn credentials(&self) -> &[String] {
        match self {
            Self::Http(http) => &http.credentials,
            _ => &[],
        }
    }

    /// Whether the check sends custom headers or credentials.
    pub fn has_headers(&self) -> bool {
        matches!(self, Self::Http(http) if !http.headers.is_empty() || !http.credentials.is_empty())
    }
}

impl Check {
    /// One example of each type, in JSON. Every field but `type` has a default, except the `port` of `tcp`
    /// and the name of a `command`. The last example shows the fields that all types have, with their
    /// defaults. The two `down_…` fields apply while the target is down, and default to `interval_ms` and
    /// `timeout_ms`.
    pub const EXAMPLES: [&str; 6] = [
        r#"{"type": "http", "port": 80, "path": "/healthz", "host": "shop.example.com",
            "method": "GET", "status": ["200-299", "301"], "body": "ok"}"#,
        r#"{"type": "https", "port": 443, "path": "/", "host": "shop.example.com", "method": "HEAD",
            "server_name": "shop.example.com", "danger_accept_any_certificate": false}"#,
        r#"{"type": "tls", "port": 443, "server_name": "shop.example.com", "min_days": 7}"#,
        r#"{"type": "icmp"}"#,
        r#"{"type": "command", "command": "replica-lag"}"#,
        r#"{"type": "tcp", "port": 443, "interval_ms": 1000, "timeout_ms": 1500,
            "down_interval_ms": 1000, "down_timeout_ms": 1500, "down_after": 3, "up_after": 5,
            "stable_ms": 60000}"#,
    ];
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.kind.fmt(f)
    }
}

/// Describes the check for logs and tables: `https :443 /healthz`.
impl ToMessage for CheckKind {
    fn to_message(&self) -> Message {
        match self {
            Self::Http(http) => {
                let scheme = if http.tls.is_some() { "https" } else { "http" };
                // Hide the query string, because it may contain a token.
                let (path, query) =
                    http.path.split_once('?').map_or((http.path.as_str(), ""), |it| (it.0, "?…"));
                Message::verbatim(format_args!("{scheme} :{} {path}{query}", http.port))
            }
            Self::Tcp { port } => Message::verbatim(format_args!("tcp :{port}")),
            Self::Tls { port, .. } => Message::verbatim(format_args!("tls :{port}")),
            Self::Icmp => "icmp".into(),
            Self::Command { name } => message!("check-command", "command {name}"),
        }
    }
}

portolan_types::display_message!(CheckKind);
