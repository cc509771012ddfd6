//! Downloads, uploads and streams of events. They pass through unbuffered, within the API's own limits.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::response::Response;
use http::{HeaderValue, Method, header};

use crate::api::Api;
use crate::failure::Failure;
use crate::session::refuse;
use crate::url;
use crate::visitor::Visitor;

type Shared = State<Arc<Api>>;

/// `GET /ui/backups/download`: downloads a snapshot of the store.
pub(crate) async fn backup(State(api): Shared, visitor: Visitor) -> Response {
    relay(&api, &visitor, "/api/v1/snapshot", None).await
}

/// `GET /ui/dns/export?zone=&format=`: downloads the records of a zone.
pub(crate) async fn zone(State(api): Shared, visitor: Visitor) -> Response {
    let path = "/api/v1/dns/zones/{zone}/export?format={format?}";
    relay(&api, &visitor, path, None).await
}

/// `GET /ui/kv/download?key=`: downloads the value of a key as a file.
pub(crate) async fn value(State(api): Shared, visitor: Visitor) -> Response {
    let mut response = relay(&api, &visitor, "/api/v1/kv/{key}", None).await;
    if response.status().is_success() {
        let as_file = HeaderValue::from_static("attachment");
        response.headers_mut().insert(header::CONTENT_DISPOSITION, as_file);
    }
    response
}

/// `GET /ui/kv/watch?prefix=&from=`: streams the changes of keys.
pub(crate) async fn watch(State(api): Shared, visitor: Visitor) -> Response {
    let path = "/api/v1/kv/watch?prefix={prefix}&from={from}";
    relay(&api, &visitor, path, None).await
}

/// `POST /ui/plugins/install?name=`: installs a plugin. The body is the WebAssembly component.
pub(crate) async fn install(State(api): Shared, visitor: Visitor, body: Body) -> Response {
    relay(&api, &visitor, "/api/v1/plugins/{name}", Some(body)).await
}

async fn relay(api: &Api, visitor: &Visitor, path: &str, upload: Option<Body>) -> Response {
    match request(visitor, path, upload) {
        Ok(request) => api.send(request).await,
        Err(failure) => refuse(visitor, &failure, "").await,
    }
}

fn request(
    visitor: &Visitor,
    path: &str,
    upload: Option<Body>,
) -> Result<http::Request<Body>, Failure> {
    let path = url::fill(path, |name| visitor.parameter(name));
    let mut request = match upload {
        Some(body) => {
            visitor.require_origin()?;
            visitor.request(Method::PUT, &path)?.map(|_| body)
        }
        None => visitor.request(Method::GET, &path)?,
    };
    for name in ["content-length", "content-type", "last-event-id", "portolan-signature"] {
        if let Some(value) = visitor.header(name).and_then(|value| value.parse().ok()) {
            request.headers_mut().insert(name, value);
        }
    }
    Ok(request)
}
