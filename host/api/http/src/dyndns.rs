//! The dyndns2 protocol, in which routers push the addresses of their site: `GET /nic/update`.
//!
//! A dyndns2 response is one keyword for each host name, or one for the whole request. Only `badauth` has a status
//! other than 200, because clients such as ddclient do not report the keyword of any other status. The reason for an
//! error is in the header `portolan-error` and in the audit.

use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use http::{HeaderValue, StatusCode, Uri, header};
use portolan_access::Scope;
use portolan_dns::{DomainName, SiteCode};
use portolan_health::{DyndnsError, DyndnsUpdate};
use portolan_steering::PushOutcome;
use portolan_types::{ToMessage as _, message};
use schemars::JsonSchema;
use serde_json::json;

use crate::guard::{ErrorCode, Note, Unchanged};
use crate::identity::Client;
use crate::openapi::Operation;
use crate::route::{Route, route};
use crate::{ApiError, Shared};

/// The two routes of the dyndns2 protocol.
#[inline]
pub(crate) fn routes() -> [Route; 2] {
    let paths = [("/nic/update", "Push addresses"), ("/v3/update", "Push addresses under v3")];
    paths.map(|(path, summary)| {
        route(path, Scope::Push).get(update, summary).that_writes().also(describe)
    })
}

/// The query of a dyndns2 update.
#[derive(JsonSchema)]
#[expect(dead_code, reason = "`DyndnsUpdate` reads it, because options may be repeated")]
struct UpdateOptions {
    /// Up to 20 comma-separated host names. Each must begin with the site's code and a dot, or be the name of a service
    /// at the site.
    hostname: Option<String>,
    /// Comma-separated IPv4 or IPv6 addresses. If the request gives no address, the caller's address is used.
    myip: Option<String>,
    /// Comma-separated IPv6 addresses.
    myipv6: Option<String>,
}

fn describe(operation: &mut Operation<'_>) {
    operation.query::<UpdateOptions>();
    operation.answers_with("text/plain");
    operation.response(401)["content"]["text/plain"] = json!({"schema": {"type": "string"}});
}

/// `GET /nic/update`, `GET /v3/update`
async fn update(State(state): Shared, client: Client, uri: Uri) -> Response {
    let site = client.identity.role().site();
    let Some(code) = site.and_then(|code| SiteCode::parse(code).ok()) else {
        return refusal("nohost", &ApiError::not_found("the token belongs to no site"));
    };
    let update = match DyndnsUpdate::parse(uri.query().unwrap_or_default(), client.address) {
        Ok(update) => update,
        Err(error @ DyndnsError::TooManyHosts) => {
            return refusal("numhost", &ApiError::invalid(error.to_message()));
        }
        Err(error) => return failed(&ApiError::invalid(error.to_message())),
    };
    let outcome = match state.steering.addresses.push(&code, &update).await {
        Ok(outcome) => outcome,
        Err(error) => return failed(&error.into()),
    };
    let lines = update.hostnames.iter().map(|name| line(name.as_ref(), &outcome));
    let lines = Vec::from_iter(lines).join("\n");
    if outcome.hostnames.is_empty() {
        let reason = message!(
            "api-site-must-exist-hostname-must",
            "the site {code} must exist, and `hostname` must be {code}.ANY.DOMAIN or the name of a service at the site"
        );
        return refusal(&lines, &ApiError::not_found(reason));
    }
    let mut response = lines.into_response();
    if outcome.before == outcome.after {
        response.extensions_mut().insert(Unchanged);
    } else {
        client.changed(&format!("site/{code}"), &outcome.before, &outcome.after);
    }
    response
}

/// The line of the dyndns2 response for one host name.
fn line(name: Option<&DomainName>, outcome: &PushOutcome) -> String {
    let word = match name {
        None => return "notfqdn".to_owned(),
        Some(name) if !outcome.hostnames.contains(name) => return "nohost".to_owned(),
        Some(_) if outcome.before == outcome.after => "nochg",
        Some(_) => "good",
    };
    let addresses = outcome.after.values().flatten().map(ToString::to_string);
    format!("{word} {}", Vec::from_iter(addresses).join(","))
}

/// Converts an error to a dyndns2 response: `badauth` or `911`. The protocol has no keyword for an invalid address;
/// `911` makes the router retry later.
pub(crate) fn failed(error: &ApiError) -> Response {
    if error.status != StatusCode::UNAUTHORIZED && error.code != "forbidden" {
        return refusal("911", error);
    }
    let mut response = refusal("badauth", error);
    *response.status_mut() = StatusCode::UNAUTHORIZED;
    let challenge = HeaderValue::from_static("Basic realm=\"Portolan\"");
    response.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
    response
}

fn refusal(answer: &str, error: &ApiError) -> Response {
    let mut response = answer.to_owned().into_response();
    let reason = match error.code {
        // Replace the usual messages, which tell clients to send a bearer token. Routers send a password.
        "no_token" | "bad_token" => {
            "the password must be a valid token with the role site:CODE".into()
        }
        _ => error.sentence(),
    };
    let printable = reason.replace(|it: char| !it.is_ascii_graphic(), " ");
    if let Ok(value) = HeaderValue::try_from(&printable) {
        response.headers_mut().insert("portolan-error", value);
    }
    response.extensions_mut().insert(ErrorCode(error.code));
    response.extensions_mut().insert(Note(reason.into_owned()));
    response
}
