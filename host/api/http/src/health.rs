//! Liveness, readiness and the front page.
//!
//! Health probes have no token, so everybody gets the HTTP status. Only clients that may read the group's status get
//! details.

mod last_resort;

use axum::extract::{Query, Request, State};
use axum::response::{Html, IntoResponse, Response};
use http::StatusCode;
use portolan_access::LoginError;
use portolan_types::{Message, ToMessage as _, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::accept::Accept;
use crate::guard::may_read_details;
use crate::json::Json;
use crate::openapi::Operation;
use crate::{ApiError, Shared};

#[derive(Serialize, JsonSchema)]
pub(crate) struct Health {
    status: &'static str,
}

/// `GET /healthz`: 200 as long as the process answers. It checks nothing else: an orchestrator restarts a
/// process that is not alive, and a restart does not bring back a lost leader.
pub(crate) async fn healthz() -> Json<Health> {
    Json(Health { status: "alive" })
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct Ready {
    status: &'static str,
    /// Conflicts between member identities, such as another process answering as a member. This member works, but needs
    /// an operator's attention.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<Message>,
}

#[derive(Deserialize, JsonSchema)]
pub(crate) struct ReadyQuery {
    /// Answers 200 even if this member is not ready, as long as no other member is ready. DNS and Sentinel clients get
    /// answers without a leader, so their load balancer should keep the members that still run.
    #[serde(default)]
    last_resort: bool,
}

/// `GET /readyz`: 200 if the member knows a leader and has caught up with it, otherwise 503 with the reason.
pub(crate) async fn readyz(
    State(state): Shared,
    request: Request,
) -> Result<Json<Ready>, ApiError> {
    // Probes may send other parameters, which are ignored.
    let query = Query::<ReadyQuery>::try_from_uri(request.uri());
    let accepts_last_resort =
        query.map_err(|it| ApiError::bad_request(Message::verbatim(it.body_text())))?.last_resort;
    let has_details = may_read_details(&state.access, request).await?;
    let not_ready = |reason: Message| {
        let reason = match has_details {
            true => reason,
            false => message!(
                "api-member-not-ready",
                "this member is not ready; clients that may read the status get the reason"
            ),
        };
        ApiError::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", reason)
    };
    let ready = state.member.lifecycle().ready().await;
    let lacks_tokens = || (!state.access.is_ready()).then(|| LoginError::NotReady.to_message());
    if let Some(reason) = ready.err().map(|it| it.to_message()).or_else(lacks_tokens) {
        return match accepts_last_resort && last_resort::is_needed(&state.member).await {
            true => Ok(Json(Ready { status: "last-resort", warnings: Vec::new() })),
            false => Err(not_ready(reason)),
        };
    }
    let ready = Ready {
        status: "ready",
        warnings: match has_details {
            true => state.member.lifecycle().conflicts(),
            false => Vec::new(),
        },
    };
    Ok(Json(ready))
}

/// `GET /` and `GET /v1`: the version and the member's id, as a line of text. Browsers get a page that redirects to the
/// console.
pub(crate) async fn root(State(state): Shared, request: Request) -> Result<Response, ApiError> {
    let is_browser = Accept::of(request.headers()).named("text/html") > 0.0;
    let version = env!("CARGO_PKG_VERSION");
    let details = match may_read_details(&state.access, request).await? {
        true => format!(" {version}, member {}", state.member.id()),
        false => String::new(),
    };
    if !is_browser {
        return Ok(format!("portolan{details}\n").into_response());
    }
    let page = format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><title>Portolan</title>\
         <meta http-equiv=\"refresh\" content=\"0; url=/ui/\">\
         <h1>Portolan{details}</h1><p><a href=\"/ui/\">Console</a></p></html>\n"
    );
    Ok(Html(page).into_response())
}

pub(crate) fn describe_root(operation: &mut Operation<'_>) {
    operation.answers_with("text/plain");
    operation.answers_with("text/html");
}
