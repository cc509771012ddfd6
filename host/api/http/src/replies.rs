//! Response types that determine their HTTP status and headers.

use axum::response::{IntoResponse, Response};
use http::{HeaderValue, StatusCode, header};
use portolan_consensus::Revision;
use portolan_types::Message;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::json;

use crate::ApiError;
use crate::answer::answer;
use crate::openapi::{Operation, Reply};
use crate::params::set_etag;

/// 201, with JSON.
pub(crate) struct Created<T>(pub(crate) T);

impl<T: Serialize> IntoResponse for Created<T> {
    fn into_response(self) -> Response {
        answer(StatusCode::CREATED, &self.0)
    }
}

impl<T: JsonSchema> Reply for Created<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.answers::<T>(201);
    }
}

/// An HTTP response with status 202 Accepted and a JSON body.
pub(crate) struct Accepted<T>(pub(crate) T);

impl<T: Serialize> IntoResponse for Accepted<T> {
    fn into_response(self) -> Response {
        answer(StatusCode::ACCEPTED, &self.0)
    }
}

impl<T: JsonSchema> Reply for Accepted<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.answers::<T>(202);
    }
}

/// A document and its revision, which becomes the answer's `ETag`.
pub(crate) struct Document<T>(pub(crate) T, pub(crate) Revision);

/// The result of a request that reads or writes one document.
pub(crate) type Found<T> = Result<Document<T>, ApiError>;

impl<T: Serialize> IntoResponse for Document<T> {
    fn into_response(self) -> Response {
        let mut response = answer(StatusCode::OK, &self.0);
        set_etag(response.headers_mut(), self.1);
        response
    }
}

impl<T: JsonSchema> Reply for Document<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.answers::<T>(200);
        operation.tags_its_answer();
    }
}

/// The reply to a change, with an optional warning about why it cannot work yet. The warning goes into the `Warning`
/// header in the format that Kubernetes uses: `299 - "TEXT"`.
pub(crate) struct Warned<T>(pub(crate) T, pub(crate) Option<Message>);

impl<T: IntoResponse> IntoResponse for Warned<T> {
    fn into_response(self) -> Response {
        let mut response = self.0.into_response();
        let value = self
            .1
            .and_then(|it| HeaderValue::try_from(format!("299 - {}", json!(it.as_str()))).ok());
        response.headers_mut().extend(value.map(|it| (header::WARNING, it)));
        response
    }
}

impl<T: Reply> Reply for Warned<T> {
    fn describe(operation: &mut Operation<'_>) {
        T::describe(operation);
    }
}
