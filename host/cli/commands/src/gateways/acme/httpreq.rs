//! The protocol of lego's provider `httpreq`.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::routing::post;
use http::{HeaderMap, StatusCode};
use serde::Deserialize;

use super::challenge::Challenge;
use super::solver::Solver;
use crate::gateways::daemon::Daemon;
use crate::gateways::error::GatewayError;
use crate::gateways::log::log;
use crate::gateways::server::{Protocol, content_type, parse};

#[derive(Deserialize)]
#[serde(untagged, expecting = "it needs `fqdn` and `value`, or `domain` and `keyAuth`")]
enum Message {
    Default {
        fqdn: String,
        value: String,
    },
    Raw {
        domain: String,
        #[serde(rename = "keyAuth")]
        key_auth: String,
    },
}

pub(super) fn protocol<D: Daemon>(solver: Solver<D>) -> Protocol {
    let routes =
        Router::new().route("/present", post(present::<D>)).route("/cleanup", post(cleanup::<D>));
    Protocol {
        routes: routes.with_state(Arc::new(solver)),
        not_found: "the routes are POST /present and POST /cleanup",
        body_limit: 4 << 10,
    }
}

async fn present<D: Daemon>(
    State(solver): State<Arc<Solver<D>>>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<String, GatewayError> {
    let challenge = challenge(&headers, &body)?;
    solver.present(&challenge).await?;
    Ok(logged(&format!("challenge presented at {}", challenge.name), &challenge))
}

async fn cleanup<D: Daemon>(
    State(solver): State<Arc<Solver<D>>>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<String, GatewayError> {
    let challenge = challenge(&headers, &body)?;
    solver.cleanup(&challenge).await?;
    Ok(logged(&format!("challenge removed from {}", challenge.name), &challenge))
}

/// Logs what was done, and returns it as the response body. The body includes the quoted TXT value, because acme.sh
/// looks for it.
fn logged(done: &str, challenge: &Challenge) -> String {
    log(done);
    format!("{done}: {}\n", challenge.content)
}

fn challenge(headers: &HeaderMap, body: &[u8]) -> Result<Challenge, GatewayError> {
    // Require JSON to block cross-site requests: an HTML form cannot send this content type.
    let media_type = content_type(headers).split(';').next().unwrap_or_default();
    if !media_type.trim().eq_ignore_ascii_case("application/json") {
        return Err(GatewayError::Rejected(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "the content type must be application/json",
        ));
    }
    match parse(body)? {
        Message::Default { fqdn, value } => Challenge::new(&fqdn, &value),
        Message::Raw { domain, key_auth } => Challenge::from_key_auth(&domain, &key_auth),
    }
}
