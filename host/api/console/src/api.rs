//! Sends requests to the API, and reads its answers.

use std::time::Duration;

use axum::Router;
use axum::body::to_bytes;
use axum::extract::Request;
use axum::response::Response;
use futures_util::StreamExt as _;
use http::{HeaderName, Method, header};
use portolan_types::messages::json::Written;
use serde_json::{Value, json};
use tokio::time::timeout;
use tower::ServiceExt as _;

use crate::failure::Failure;
use crate::messages::Heard;
use crate::visitor::Visitor;

/// The size limit of an API response that a page is built from. It equals the API's limit for the records of a zone.
const ANSWER_BYTES: usize = 32 << 20;
/// The maximum number of bytes of a response that the API explorer shows.
const SAMPLE_BYTES: usize = 256 << 10;
const SAMPLE_TIME: Duration = Duration::from_secs(2);

pub(crate) struct Api(pub(crate) Router);

/// A successful response of the API.
pub(crate) struct Answer {
    /// The response body: parsed if it is JSON, a string if it is other text, and null otherwise.
    pub(crate) body: Value,
    pub(crate) etag: Option<String>,
}

impl Api {
    pub(crate) async fn send(&self, request: Request) -> Response {
        let Ok(response) = self.0.clone().oneshot(request).await;
        response
    }

    pub(crate) async fn get(&self, visitor: &Visitor, path: &str) -> Result<Answer, Failure> {
        read(self.send(visitor.request(Method::GET, path)?).await, &visitor.heard).await
    }

    pub(crate) async fn sign_out(&self, visitor: &Visitor) -> Result<Answer, Failure> {
        read(
            self.send(visitor.request(Method::DELETE, "/api/v1/access/session")?).await,
            &visitor.heard,
        )
        .await
    }

    /// Fetches the visitor's name and role. Fails if the API does not accept the visitor's credentials.
    pub(crate) async fn identify(&self, visitor: &Visitor) -> Result<Value, Failure> {
        Ok(self.get(visitor, "/api/v1/access/me").await?.body)
    }
}

pub(crate) async fn read(mut response: Response, heard: &Heard) -> Result<Answer, Failure> {
    let status = response.status();
    let etag = text_of(&response, header::ETAG);
    let kind = text_of(&response, header::CONTENT_TYPE).unwrap_or_default();
    let messages = response.extensions_mut().remove::<Written>();
    let bytes = to_bytes(response.into_body(), ANSWER_BYTES).await?;
    heard.add(messages.iter().flat_map(Written::take));
    let body = if kind.starts_with("application/json") {
        serde_json::from_slice(&bytes).map_err(axum::Error::new)?
    } else {
        str::from_utf8(&bytes).ok().into()
    };
    if status.is_success() {
        return Ok(Answer { body, etag });
    }
    Err(Failure::refused(status, &body))
}

/// Returns the status, the headers and the start of the body of a response, for the API explorer.
pub(crate) async fn sample(response: Response) -> Value {
    let (head, body) = response.into_parts();
    let mut chunks = body.into_data_stream();
    let mut bytes = Vec::new();
    let reading = async {
        while let Some(chunk) = chunks.next().await {
            let Ok(chunk) = chunk else { return false };
            let room = SAMPLE_BYTES - bytes.len();
            bytes.extend(chunk.iter().take(room));
            if chunk.len() > room {
                return false;
            }
        }
        true
    };
    let is_complete = timeout(SAMPLE_TIME, reading).await.unwrap_or(false);
    let text = match serde_json::from_slice::<Value>(&bytes) {
        Ok(document) => format!("{document:#}"),
        Err(_) => String::from_utf8_lossy(&bytes).into_owned(),
    };
    let headers = head.headers.iter();
    let headers = headers.map(|(name, value)| format!("{name}: {}", value.to_str().unwrap_or("…")));
    json!({
        "status": head.status.to_string(),
        "headers": headers.collect::<Vec<_>>(),
        "text": text,
        "is_complete": is_complete,
    })
}

fn text_of(response: &Response, name: HeaderName) -> Option<String> {
    Some(response.headers().get(name)?.to_str().ok()?.to_owned())
}
