//! Serves metrics, as JSON for the KV compatibility API and in the text format of Prometheus.

use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use http::{HeaderMap, StatusCode, header};
use hyper::body::Body as _;
use portolan_consensus::{Member, MetricsView};
use portolan_types::message;
use prometheus::{IntGauge, Opts, Registry, TextEncoder};
use serde::Serialize;
use serde::de::IgnoredAny;
use serde_json::json;

use crate::accept::Accept;
use crate::openapi::Operation;
use crate::{ApiError, Shared, json};

const JSON: &str = "application/json";
const TEXT: &str = "text/plain";
const OPEN_METRICS: &str = "application/openmetrics-text";

/// The most bytes read from the body of `GET /metrics`. Clients of the KV compatibility API send the body `null` and
/// expect JSON, so a longer body is not from such a client.
const HINT_LIMIT: usize = 4 << 10;

/// `GET /metrics`, which serves both Prometheus and clients of the KV compatibility API. A request that prefers JSON in
/// `Accept`, or has a JSON body, gets JSON. Any other gets the Prometheus text format.
pub(crate) async fn by_accept(
    State(state): Shared,
    request: Request,
) -> Result<Response, ApiError> {
    let wants_json = prefers_json(request.headers()) || carries_json(request).await;
    if wants_json { Ok(raft_json(&state.member)) } else { prometheus_text(&state.registry) }
}

/// `GET /raft/metrics`: the Raft metrics, always as JSON.
pub(crate) async fn raft(State(state): Shared) -> Response {
    raft_json(&state.member)
}

/// Whether the request's headers ask for JSON. Either `Content-Type` is JSON, or `Accept` names JSON explicitly and
/// ranks it at least as high as the text formats.
fn prefers_json(headers: &HeaderMap) -> bool {
    let declared = headers
        .get(header::CONTENT_TYPE)
        .and_then(|value| value.to_str().ok())
        .and_then(|value| value.split(';').next())
        .is_some_and(|media_type| media_type.trim().eq_ignore_ascii_case(JSON));
    let accept = Accept::of(headers);
    let json = accept.named(JSON);
    let text = accept.quality(TEXT).max(accept.quality(OPEN_METRICS));
    declared || (json > 0.0 && json >= text)
}

/// Whether the request has a JSON body, regardless of its `Content-Type`: `curl -X GET -d null` declares a form.
async fn carries_json(request: Request) -> bool {
    if request.body().is_end_stream() {
        return false;
    }
    let body = json::read(request, HINT_LIMIT).await;
    body.is_ok_and(|body| serde_json::from_slice::<IgnoredAny>(&body).is_ok())
}

/// The Raft metrics in the JSON format of the KV compatibility API. `heartbeat` and `replication` appear twice: beside
/// `Ok`, as in the example of that API's specification, and inside `Ok`, as in its original implementation.
fn raft_json(member: &Member) -> Response {
    #[derive(Serialize)]
    struct Answer<'a, Heartbeat, Replication> {
        #[serde(rename = "Ok")]
        ok: &'a MetricsView,
        heartbeat: Heartbeat,
        replication: Replication,
    }
    let view = member.metrics();
    let answer = Answer { ok: &view, heartbeat: view.heartbeat(), replication: view.replication() };
    json::exact(StatusCode::OK, &answer)
}

pub(crate) fn describe_raft(operation: &mut Operation<'_>) {
    let schema = operation.schemas.answer::<MetricsView>();
    let copy = json!({"type": ["object", "null"], "description": "The same as in `Ok`."});
    operation.response(200)["content"][JSON]["schema"] = json!({
        "type": "object",
        "required": ["Ok", "heartbeat", "replication"],
        "properties": {"Ok": schema, "heartbeat": copy, "replication": copy},
    });
}

fn prometheus_text(registry: &Registry) -> Result<Response, ApiError> {
    let text = TextEncoder::new().encode_to_string(&registry.gather()).map_err(|error| {
        ApiError::internal(message!(
            "api-cannot-encode-metrics",
            "cannot encode the metrics: {error}"
        ))
    })?;
    Ok(([(header::CONTENT_TYPE, prometheus::TEXT_FORMAT)], text).into_response())
}

/// Registers the metrics of the process itself: version, CPU time, memory, file descriptors.
pub fn register_process(registry: &Registry) -> Result<(), prometheus::Error> {
    let help = "Constant 1, with the daemon's version.";
    let version = env!("CARGO_PKG_VERSION");
    let build = Opts::new("portolan_build_info", help).const_label("version", version);
    let build = IntGauge::with_opts(build)?;
    build.set(1);
    registry.register(Box::new(build))?;
    #[cfg(target_os = "linux")]
    registry.register(Box::new(prometheus::process_collector::ProcessCollector::for_self()))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use http::HeaderValue;

    use super::*;

    /// Each case gives a request's `Accept`, `Content-Type` and body, and whether the response is JSON.
    #[tokio::test]
    async fn metrics_are_json_or_prometheus_text_depending_on_the_request() {
        let prometheus_scraper = "application/openmetrics-text;version=1.0.0;q=0.5,\
            application/openmetrics-text;version=0.0.1;q=0.4,text/plain;version=0.0.4;q=0.3,*/*;q=0.1";
        for (accept, content_type, body, json) in [
            (None, None, "", false),
            (Some("*/*"), None, "", false),
            (Some(prometheus_scraper), None, "", false),
            (Some("text/plain"), None, "", false),
            (Some("application/*"), None, "", false),
            (Some("application/json"), None, "", true),
            (Some("APPLICATION/JSON; charset=utf-8"), None, "", true),
            (Some("application/json, text/plain, */*"), None, "", true),
            (Some("application/json;q=0.5, text/plain"), None, "", false),
            (Some("application/json;q=0.9, */*;q=0.1"), None, "", true),
            (Some("application/json;q=0"), None, "", false),
            (Some("text/html,application/xhtml+xml,*/*;q=0.8"), None, "", false),
            (Some("*/*"), Some("application/json"), "", true),
            (Some("*/*"), Some("application/json; charset=utf-8"), "null", true),
            (Some("*/*"), Some("application/x-www-form-urlencoded"), "null", true),
            (Some("*/*"), Some("application/x-www-form-urlencoded"), "a=b", false),
            (None, None, "null", true),
        ] {
            let mut request = Request::new(Body::from(body));
            for (name, value) in [(header::ACCEPT, accept), (header::CONTENT_TYPE, content_type)] {
                if let Some(value) = value {
                    request.headers_mut().insert(name, HeaderValue::from_static(value));
                }
            }
            let wants = prefers_json(request.headers()) || carries_json(request).await;
            assert_eq!(wants, json, "accept {accept:?}, type {content_type:?}, body {body:?}");
        }
    }

    #[test]
    fn process_metrics_are_registered() {
        let registry = Registry::new();
        register_process(&registry).unwrap();
        let text = TextEncoder::new().encode_to_string(&registry.gather()).unwrap();
        for family in ["portolan_build_info", "process_resident_memory_bytes", "process_open_fds"] {
            assert!(text.contains(&format!("# HELP {family} ")), "{family} in {text}");
        }
    }
}
