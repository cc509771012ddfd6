//! The routes and the media type of the external-dns webhook protocol.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use axum::routing::{get, post};
use http::{HeaderMap, HeaderValue, StatusCode, header};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::endpoint::Endpoint;
use super::provider::Provider;
use crate::gateways::daemon::Daemon;
use crate::gateways::editor::within;
use crate::gateways::error::GatewayError;
use crate::gateways::server::{Protocol, content_type, parse};

/// The media type of the webhook protocol. external-dns compares it byte by byte.
const MEDIA_TYPE: &str = "application/external.dns.webhook+json;version=1";
const WRONG_MEDIA_TYPE: &str =
    "the media type must be application/external.dns.webhook+json;version=1";

type Shared<D> = State<Arc<Provider<D>>>;

pub(super) fn protocol<D: Daemon>(provider: Provider<D>) -> Protocol {
    let routes = Router::new()
        .route("/", get(zones::<D>))
        .route("/records", get(records::<D>).post(apply::<D>))
        .route("/adjustendpoints", post(adjust))
        .route_layer(from_fn(negotiate));
    Protocol {
        routes: routes.with_state(Arc::new(provider)),
        not_found: "the routes are GET /, GET and POST /records, and POST /adjustendpoints",
        // The same size limit as the daemon has for a zone's records.
        body_limit: 32 << 20,
    }
}

/// The configuration of the listener for Kubernetes health probes, which serves only `GET /healthz`.
pub(super) fn probes() -> Protocol {
    Protocol {
        routes: Router::new(),
        not_found: "this address serves only GET /healthz",
        body_limit: 0,
    }
}

/// Returns the domain filter. The protocol's OpenAPI file calls the field `filters`, but external-dns reads `include`.
async fn zones<D: Daemon>(State(provider): Shared<D>) -> String {
    json!({ "include": provider.zones }).to_string()
}

async fn records<D: Daemon>(State(provider): Shared<D>) -> Result<String, GatewayError> {
    Ok(json!(within(provider.timeout, provider.endpoints()).await?).to_string())
}

async fn apply<D: Daemon>(
    State(provider): Shared<D>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<StatusCode, GatewayError> {
    within(provider.timeout, provider.apply(read(&headers, &body)?)).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn adjust(headers: HeaderMap, body: Bytes) -> Result<String, GatewayError> {
    let mut endpoints: Vec<Endpoint> = read(&headers, &body)?;
    endpoints.iter_mut().for_each(Endpoint::adjust);
    Ok(json!(endpoints).to_string())
}

/// Refuses a client that does not accept [`MEDIA_TYPE`], and gives that type to every successful answer.
async fn negotiate(request: Request, next: Next) -> Result<Response, GatewayError> {
    // The `Accept` header is optional, because external-dns omits it in the requests that change records.
    if let Some(accept) = request.headers().get(header::ACCEPT) {
        let mut ranges = accept.to_str().unwrap_or_default().split(',');
        if !ranges.any(|range| is_media_type(range) || range.trim().starts_with("*/*")) {
            return Err(GatewayError::Rejected(StatusCode::NOT_ACCEPTABLE, WRONG_MEDIA_TYPE));
        }
    }
    let mut response = next.run(request).await;
    if response.status().is_success() {
        let media_type = HeaderValue::from_static(MEDIA_TYPE);
        response.headers_mut().insert(header::CONTENT_TYPE, media_type);
    }
    Ok(response)
}

/// Checks the media type and parses a request body. `null` gives the default value, because Go writes an empty list as
/// `null`.
fn read<T: DeserializeOwned + Default>(
    headers: &HeaderMap,
    body: &[u8],
) -> Result<T, GatewayError> {
    if !is_media_type(content_type(headers)) {
        return Err(GatewayError::Rejected(StatusCode::UNSUPPORTED_MEDIA_TYPE, WRONG_MEDIA_TYPE));
    }
    parse(body).map(Option::unwrap_or_default)
}

/// Whether `text` is [`MEDIA_TYPE`], ignoring case, spaces, quotes and further parameters.
fn is_media_type(text: &str) -> bool {
    let text = text.replace([' ', '"'], "").to_ascii_lowercase();
    let Some((essence, parameters)) = text.split_once(';') else {
        return false;
    };
    let mut parameters = parameters.split(';');
    parameters.any(|parameter| MEDIA_TYPE.split_once(';') == Some((essence, parameter)))
}
