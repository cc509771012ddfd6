//! JSON answers.

use axum::body::Body;
use axum::response::Response;
use http::{HeaderValue, StatusCode, header};
use portolan_types::messages::json::{Written, for_clients_filling};
use serde::Serialize;

tokio::task_local! {
    /// The database cluster that a request is about, for the commands that its answer advises.
    pub(crate) static CLUSTER: String;
}

/// A JSON response that ends with a newline, so that the shell prompt after `curl` starts on its own line.
pub(crate) fn answer<T: Serialize + ?Sized>(status: StatusCode, value: &T) -> Response {
    write(status, value, "\n")
}

/// A JSON response without a trailing newline, for the compatibility routes, whose contracts specify the exact body.
pub(crate) fn exact<T: Serialize + ?Sized>(status: StatusCode, value: &T) -> Response {
    write(status, value, "")
}

fn write<T: Serialize + ?Sized>(status: StatusCode, value: &T, end: &str) -> Response {
    let filling = CLUSTER.try_with(|name| ("NS/NAME", name.clone())).ok();
    let (json, messages) = for_clients_filling(filling, || serde_json::to_vec(value));
    match json {
        Ok(mut body) => {
            body.extend_from_slice(end.as_bytes());
            let mut response = raw(status, body);
            if !messages.is_empty() {
                response.extensions_mut().insert(Written::from(messages));
            }
            response
        }
        Err(error) => {
            tracing::error!(%error, "cannot encode an answer as JSON");
            raw(
                StatusCode::INTERNAL_SERVER_ERROR,
                &b"{\"error\":{\"code\":\"internal\",\
                \"message\":\"the answer could not be written as JSON; see the log\"}}"[..],
            )
        }
    }
}

/// A response whose body is already encoded as JSON.
pub(crate) fn raw(status: StatusCode, body: impl Into<Body>) -> Response {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    let json = HeaderValue::from_static("application/json");
    response.headers_mut().insert(header::CONTENT_TYPE, json);
    response
}
