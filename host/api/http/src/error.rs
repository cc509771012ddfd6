//! A failed request, and its answer.
//!
//! Every handler fails with an [`ApiError`]. By default it is sent in the native format,
//! `{"error":{"code","message","at"?}}`. The compatibility routes wrap it in their own formats, in
//! [`crate::kv_contract`] and [`crate::cluster`].

mod domains;

use std::borrow::Cow;

use axum::response::{IntoResponse, Response};
use http::{HeaderValue, StatusCode, header};
use portolan_types::Message;
use portolan_types::messages::json::message_with_id;
use schemars::JsonSchema;
use serde::Serialize;

use crate::answer::{answer, exact};
use crate::guard::ErrorCode;

/// A failed request: an HTTP status, a code for programs and a message for people.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct ApiError {
    /// The answer's status.
    #[serde(skip)]
    pub status: StatusCode,
    /// A stable word in snake case that a program can match on.
    pub code: &'static str,
    /// What was wrong, what it concerns, and what to do.
    #[serde(flatten, with = "message_with_id")]
    #[schemars(with = "message_with_id::Fields")]
    pub message: Message,
    /// Where in the request the error is: a position such as `line 1 column 8`, a field's path or a record's key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    /// The path of the invalid field, such as `[1].x`. It is set when `at` does not name the field, because `at` is
    /// only a line and column or the whole query string.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
    /// The oldest revision from which a watch can begin.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oldest: Option<u64>,
    /// A more detailed version of this error that names a database cluster. Only clients that may read that cluster get
    /// it.
    #[serde(skip)]
    pub(crate) fuller: Option<Box<FullerError>>,
}

/// A more detailed version of an error, which names a cluster. It is carried in the HTTP response's extensions. If the
/// client may read that cluster, it gets this error instead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FullerError {
    pub(crate) cluster: String,
    pub(crate) error: ApiError,
}

impl ApiError {
    /// An error that concerns the request as a whole.
    pub fn new(status: StatusCode, code: &'static str, message: impl Into<Message>) -> Self {
        Self {
            status,
            code,
            message: message.into(),
            at: None,
            field: None,
            oldest: None,
            fuller: None,
        }
    }

    /// Sets the position in the request that the error refers to.
    #[must_use]
    pub fn at(mut self, place: impl Into<String>) -> Self {
        self.at = Some(place.into());
        self
    }

    /// A 404 error: the named resource does not exist.
    pub fn not_found(message: impl Into<Message>) -> Self {
        Self::new(StatusCode::NOT_FOUND, "not_found", message)
    }

    /// A 422 error: the request is well-formed, but its content is not acceptable.
    pub fn invalid(message: impl Into<Message>) -> Self {
        Self::new(StatusCode::UNPROCESSABLE_ENTITY, "invalid", message)
    }

    /// The path, the query or a header is malformed.
    pub(crate) fn bad_request(message: impl Into<Message>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "bad_request", message)
    }

    /// A 500 error: a failure of this member, which the client cannot fix.
    pub(crate) fn internal(message: impl Into<Message>) -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, "internal", message)
    }

    /// The message followed by its position in the request, for response formats that have no field for the position.
    pub fn sentence(&self) -> Cow<'_, str> {
        match &self.at {
            Some(at) => format!("{} (at {at})", self.message).into(),
            None => self.message.as_str().into(),
        }
    }

    /// A response with this error's status and headers, but with a custom body.
    pub fn respond_with<T: Serialize + ?Sized>(&self, body: &T) -> Response {
        self.head(exact(self.status, body))
    }

    fn head(&self, mut response: Response) -> Response {
        response.extensions_mut().insert(ErrorCode(self.code));
        if let Some(fuller) = &self.fuller {
            response.extensions_mut().insert(FullerError::clone(fuller));
        }
        let headers = response.headers_mut();
        // Send `Retry-After` with 503 and 429, because the same request may succeed in a moment.
        if let StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS = self.status {
            headers.insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        if self.status == StatusCode::UNAUTHORIZED {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        response
    }
}

#[derive(Serialize)]
struct Native<'a> {
    error: &'a ApiError,
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        self.head(answer(self.status, &Native { error: &self }))
    }
}

/// Converts `reason` to a header value. Escapes all but printable ASCII, and truncates a very long text.
pub(crate) fn header_safe(reason: &str) -> HeaderValue {
    const LONGEST: usize = 1024;
    let mut safe = String::with_capacity(reason.len().min(LONGEST));
    for c in reason.chars() {
        if safe.len() >= LONGEST {
            safe.push_str("...");
            break;
        }
        match c {
            ' '..='~' => safe.push(c),
            c => safe.extend(c.escape_default()),
        }
    }
    HeaderValue::from_str(&safe)
        .unwrap_or_else(|_| HeaderValue::from_static("the reason cannot be sent in a header"))
}

#[cfg(test)]
mod tests {
    use portolan_access::LoginError;
    use portolan_consensus::Error as StoreError;

    use super::*;

    #[test]
    fn reasons_survive_as_header_values() {
        assert_eq!(header_safe("no leader, try again"), "no leader, try again");
        assert_eq!(header_safe("key \"é\"\r\nset-cookie: a"), "key \"\\u{e9}\"\\r\\nset-cookie: a");
        let long = header_safe(&"x".repeat(5000));
        assert_eq!(long.len(), 1024 + 3);
    }

    #[test]
    fn a_write_with_an_unknown_outcome_is_reported_as_unknown() {
        let what = || "the write".to_owned();
        for error in [
            StoreError::Interrupted {
                what: Message::verbatim(what()),
                reason: "this member is shutting down".into(),
            },
            StoreError::UnknownOutcome { what: Message::verbatim(what()), waited_ms: 9 },
        ] {
            let told = ApiError::from(error);
            assert_eq!((told.status.as_u16(), told.code), (504, "unknown_outcome"));
            assert!(told.message.contains("may or may not have happened"));
        }
    }

    #[test]
    fn a_transient_error_has_retry_after() {
        let busy = ApiError::new(StatusCode::SERVICE_UNAVAILABLE, "no_leader", "no leader");
        assert_eq!(busy.into_response().headers()[header::RETRY_AFTER], "1");
        let gone = ApiError::not_found("no provider named x").into_response();
        assert!(!gone.headers().contains_key(header::RETRY_AFTER));
    }

    #[test]
    fn login_errors_have_www_authenticate_or_retry_after() {
        let stranger = ApiError::from(LoginError::Missing).into_response();
        assert_eq!(stranger.status(), StatusCode::UNAUTHORIZED);
        assert_eq!(stranger.headers()[header::WWW_AUTHENTICATE], "Bearer");
        let starting = ApiError::from(LoginError::NotReady).into_response();
        assert_eq!(starting.headers()[header::RETRY_AFTER], "1");
    }
}
