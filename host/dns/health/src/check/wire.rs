//! The JSON of a check: one flat object, whose `type` decides which fields it may have.

use std::collections::BTreeMap;
use std::fmt;

use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::pace::Pace;
use super::spec::{Check, CheckKind, HttpCheck, Method, TlsCheck};
use super::status::StatusRange;

const HTTP_PORT: u16 = 80;
const HTTPS_PORT: u16 = 443;

/// A health check as one flat object, whose `type` decides which fields are allowed. All other fields are optional
/// here, so that an error can name the invalid field by its path.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct CheckSpec {
    #[serde(rename = "type")]
    kind: Kind,
    #[serde(skip_serializing_if = "Option::is_none")]
    port: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    path: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    host: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    method: Option<Method>,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<Vec<StatusRange>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    body: Option<String>,
    /// Up to 16 additional request headers. They must not contain secrets.
    #[serde(skip_serializing_if = "Option::is_none")]
    headers: Option<BTreeMap<String, String>>,
    /// The names of up to 4 stored credentials to send with the request. Each must be a credential of the site whose
    /// `origin` is `checks`.
    #[serde(skip_serializing_if = "Option::is_none")]
    credentials: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    server_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    danger_accept_any_certificate: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    min_days: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    command: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    interval_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    timeout_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    down_interval_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    down_timeout_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    down_after: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    up_after: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    stable_ms: Option<u64>,
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "CheckKind")]
enum Kind {
    Http,
    Https,
    Tcp,
    Tls,
    #[default]
    Icmp,
    Command,
}

impl fmt::Display for Kind {
    /// Writes the check type as JSON spells it, such as `https`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl TryFrom<CheckSpec> for Check {
    type Error = Message;

    fn try_from(mut spec: CheckSpec) -> Result<Self, Message> {
        let kind = match spec.kind {
            Kind::Http => CheckKind::Http(spec.take_http(None)),
            Kind::Https => {
                let tls = spec.take_tls();
                CheckKind::Http(spec.take_http(Some(tls)))
            }
            Kind::Tcp => CheckKind::Tcp {
                port: spec
                    .port
                    .take()
                    .ok_or(message!("check-tcp-needs-port", "a tcp check needs a `port`"))?,
            },
            Kind::Tls => CheckKind::Tls {
                port: spec.port.take().unwrap_or(HTTPS_PORT),
                tls: spec.take_tls(),
            },
            Kind::Icmp => CheckKind::Icmp,
            Kind::Command => CheckKind::Command {
                name: spec.command.take().ok_or(message!(
                    "check-command-needs-command-name-command",
                    "a command check needs `command`, the name of a command in the members' \
                     configuration"
                ))?,
            },
        };
        spec.refuse_leftovers()?;
        let pace = spec.pace();
        Ok(Self { kind, pace })
    }
}

/// Converts an internationalized host name, with or without a port, to ASCII (RFC 5890). A name that cannot be
/// converted is returned unchanged, for [`Check::validate`] to reject.
fn in_ascii(host: String) -> String {
    let (name, port) = host.split_at(host.rfind(':').unwrap_or(host.len()));
    match url::Host::parse(name) {
        Ok(ascii) if !name.is_ascii() => format!("{ascii}{port}"),
        _ => host,
    }
}

/// Each `take_…` method removes the fields that belong to its check type, so that any field left over can be rejected.
impl CheckSpec {
    fn take_http(&mut self, tls: Option<TlsCheck>) -> HttpCheck {
        let usual_port = match tls {
            Some(_) => HTTPS_PORT,
            None => HTTP_PORT,
        };
        HttpCheck {
            port: self.port.take().unwrap_or(usual_port),
            path: self.path.take().unwrap_or_else(|| "/".to_owned()),
            host: self.host.take().map(in_ascii),
            method: self.method.take().unwrap_or(Method::Get),
            status: self.status.take().unwrap_or_else(|| vec![StatusRange::SUCCESS]),
            body: self.body.take(),
            headers: self.headers.take().unwrap_or_default(),
            credentials: self.credentials.take().unwrap_or_default(),
            tls,
        }
    }

    fn take_tls(&mut self) -> TlsCheck {
        TlsCheck {
            server_name: self.server_name.take().map(in_ascii),
            danger_accept_any_certificate: self
                .danger_accept_any_certificate
                .take()
                .unwrap_or_default(),
            min_days: self.min_days.take(),
        }
    }

    /// Rejects fields that the check's type does not have, because an operator would believe that they have an effect.
    fn refuse_leftovers(&self) -> Result<(), Message> {
        let left = [
            ("port", self.port.is_some()),
            ("path", self.path.is_some()),
            ("host", self.host.is_some()),
            ("method", self.method.is_some()),
            ("status", self.status.is_some()),
            ("body", self.body.is_some()),
            ("headers", self.headers.is_some()),
            ("credentials", self.credentials.is_some()),
            ("server_name", self.server_name.is_some()),
            ("danger_accept_any_certificate", self.danger_accept_any_certificate.is_some()),
            ("min_days", self.min_days.is_some()),
            ("command", self.command.is_some()),
        ];
        match left.iter().find(|(_, given)| *given) {
            None => Ok(()),
            Some((field, _)) => Err(message!(
                "check-means-nothing-type-leave-out",
                "`{field}` means nothing in a check of type {kind}; leave it out",
                kind = self.kind
            )),
        }
    }

    fn pace(&self) -> Pace {
        let usual = Pace::default();
        Pace {
            interval_ms: self.interval_ms.unwrap_or(usual.interval_ms),
            timeout_ms: self.timeout_ms.unwrap_or(usual.timeout_ms),
            down_interval_ms: self.down_interval_ms,
            down_timeout_ms: self.down_timeout_ms,
            down_after: self.down_after.unwrap_or(usual.down_after),
            up_after: self.up_after.unwrap_or(usual.up_after),
            stable_ms: self.stable_ms.unwrap_or(usual.stable_ms),
        }
    }

    fn set_http(&mut self, http: HttpCheck) {
        self.kind = match http.tls {
            Some(_) => Kind::Https,
            None => Kind::Http,
        };
        self.port = Some(http.port);
        self.path = Some(http.path);
        self.host = http.host;
        self.method = Some(http.method);
        self.status = Some(http.status);
        self.body = http.body;
        self.headers = Some(http.headers).filter(|it| !it.is_empty());
        self.credentials = Some(http.credentials).filter(|it| !it.is_empty());
        if let Some(tls) = http.tls {
            self.set_tls(tls);
        }
    }

    fn set_tls(&mut self, tls: TlsCheck) {
        self.server_name = tls.server_name;
        self.danger_accept_any_certificate = Some(tls.danger_accept_any_certificate);
        self.min_days = tls.min_days;
    }
}

/// Writes defaults explicitly, so that a stored check does not change with the daemon's version.
impl From<Check> for CheckSpec {
    fn from(check: Check) -> Self {
        let Check { kind, pace } = check;
        let mut spec = Self {
            interval_ms: Some(pace.interval_ms),
            timeout_ms: Some(pace.timeout_ms),
            down_interval_ms: pace.down_interval_ms,
            down_timeout_ms: pace.down_timeout_ms,
            down_after: Some(pace.down_after),
            up_after: Some(pace.up_after),
            stable_ms: Some(pace.stable_ms),
            ..Self::default()
        };
        match kind {
            CheckKind::Http(http) => spec.set_http(http),
            CheckKind::Tcp { port } => (spec.kind, spec.port) = (Kind::Tcp, Some(port)),
            CheckKind::Tls { port, tls } => {
                (spec.kind, spec.port) = (Kind::Tls, Some(port));
                spec.set_tls(tls);
            }
            CheckKind::Icmp => spec.kind = Kind::Icmp,
            CheckKind::Command { name } => {
                (spec.kind, spec.command) = (Kind::Command, Some(name));
            }
        }
        spec
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_chinese_host_is_sent_and_stored_in_ascii() {
        let given = json!({"type": "https", "host": "例子.中国:8443", "server_name": "例子。中国"});
        let check: Check = serde_json::from_value(given).unwrap();
        check.validate().unwrap();
        let stored = serde_json::to_value(check).unwrap();
        assert_eq!(stored["host"], "xn--fsqu00a.xn--fiqs8s:8443");
        assert_eq!(stored["server_name"], "xn--fsqu00a.xn--fiqs8s");
        let wrong = json!({"type": "http", "host": "例 子/中国"});
        let wrong: Check = serde_json::from_value(wrong).unwrap();
        assert_eq!(wrong.validate().unwrap_err().at, "host");
    }
}
