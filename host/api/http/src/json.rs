//! Reads JSON request bodies and writes JSON responses, with size limits and errors that give the position.
//!
//! Malformed JSON is 400 with line and column. JSON of the wrong shape is 422 with what was expected. The
//! `Content-Type` is ignored: `curl -d` declares a form, and the routes accept only JSON anyway.

use std::marker::PhantomData;
use std::time::Duration;

use axum::extract::{FromRequest, Request};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::StatusCode;
use portolan_types::messages::in_plain_words;
use portolan_types::text::{Kind, MAX_FIELD_BYTES, bounded_tree_bytes, decode};
use portolan_types::{Objects, message};
use schemars::JsonSchema;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::ApiError;
pub(crate) use crate::answer::{answer, exact, raw};
use crate::identity::Client;
use crate::openapi::{Argument, Operation, Reply};
use crate::upload::receive;

/// The size limit, in bytes, of a request body in Portolan's own API, as opposed to the routes that imitate another
/// program's API.
const NATIVE_LIMIT: usize = 4 << 20;
/// A request body of up to this many bytes needs no memory reservation, because it cannot grow large when it is parsed.
const UNWEIGHED: usize = 512;
/// If receiving a body takes longer than this, the client's rights are checked again.
const SLOW: Duration = Duration::from_millis(100);

/// A request body that is parsed as JSON. A body that does not match `T` is rejected in the error format of Portolan's
/// own API.
#[derive(Debug)]
pub(crate) struct Json<T>(pub(crate) T);

impl<S: Sync, T: DeserializeOwned> FromRequest<S> for Json<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, _state: &S) -> Result<Self, ApiError> {
        let body = read(request, NATIVE_LIMIT).await?;
        parse_naming_field(&body).map(Json)
    }
}

impl<T: Serialize> IntoResponse for Json<T> {
    fn into_response(self) -> Response {
        answer(StatusCode::OK, &self.0)
    }
}

/// A 200 response whose body is a `T` that is already encoded as JSON.
pub(crate) struct Encoded<T>(Response, PhantomData<fn() -> T>);

impl<T: Serialize> Encoded<T> {
    pub(crate) fn of(value: &T) -> Self {
        Self(answer(StatusCode::OK, value), PhantomData)
    }
}

impl<T> IntoResponse for Encoded<T> {
    fn into_response(self) -> Response {
        self.0
    }
}

impl<T: JsonSchema> Reply for Encoded<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.answers::<T>(200);
    }
}

impl<T: JsonSchema> Argument for Json<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.takes::<T>();
    }
}

impl<T: JsonSchema> Reply for Json<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.answers::<T>(200);
    }
}

/// Reads a JSON body of at most `limit` bytes, and converts it to UTF-8 without a byte order mark. Waits until there is
/// memory to parse it.
pub(crate) fn read(
    request: Request,
    limit: usize,
) -> impl Future<Output = Result<Bytes, ApiError>> {
    read_collections(request, limit, &[])
}

/// The paths in a JSON body that may hold any number of items, such as record sets. The limit on memory for parsing
/// applies to each item separately.
type Collections = &'static [&'static [&'static str]];

/// Like [`read`], for a body that may hold any number of documents at the paths in `collections`.
pub(crate) fn read_collections(
    request: Request,
    limit: usize,
    collections: Collections,
) -> impl Future<Output = Result<Bytes, ApiError>> {
    read_as(request, limit, Some(collections))
}

/// Reads a body that is not JSON, of at most `limit` bytes, without converting its encoding.
pub(crate) fn read_exactly(
    request: Request,
    limit: usize,
) -> impl Future<Output = Result<Bytes, ApiError>> {
    read_as(request, limit, None)
}

fn read_as(
    mut request: Request,
    limit: usize,
    json: Option<Collections>,
) -> impl Future<Output = Result<Bytes, ApiError>> {
    let client = request.extensions_mut().remove::<Client>();
    let body = request.into_body();
    async move {
        let supervisor = client.as_ref().and_then(|it| it.supervisor.as_ref());
        let supervised = supervisor.map(|supervisor| (supervisor, Instant::now()));
        let memory = client.as_ref().and_then(|it| it.memory.as_ref());
        let mut received = receive(body, limit, memory).await?;
        if json.is_some() {
            received = as_utf8(received);
        }
        if let Some(collections) = json.filter(|_| received.len() > UNWEIGHED) {
            let bytes = bounded_tree_bytes(&received, collections).map_err(too_many_values)?;
            if let Some(client) = &client {
                client.reserve(bytes).await?;
            }
        }
        // Check the client's rights again after a slow body. Otherwise a client could delay the end of its body and
        // still act after its token is revoked.
        if let Some((supervisor, began)) = supervised
            && began.elapsed() > SLOW
        {
            Box::pin(supervisor.confirm()).await?;
        }
        Ok(received)
    }
}

fn too_many_values(mut path: Vec<String>) -> ApiError {
    path.retain(|name| !name.is_empty());
    let text = message!(
        "api-field-many-values",
        "one part of the request has so many values that reading it would take more than {mebibytes} MiB of memory",
        mebibytes = MAX_FIELD_BYTES >> 20
    );
    let error = ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, "too_large", text);
    if path.is_empty() { error } else { error.at(format!("{:.300}", path.join("."))) }
}

fn as_utf8(received: Bytes) -> Bytes {
    // A body that begins with ASCII has no byte order mark, and needs no conversion or copy.
    if received.first().is_none_or(u8::is_ascii) {
        return received;
    }
    // A body that cannot be decoded is left unchanged, so that the JSON parser reports the position of the error.
    decode(received.to_vec(), Kind::Json).map_or(received, Bytes::from)
}

/// Parses a body. `expected` describes the body that the route takes, in words or by example, for the error
/// message; it is empty if the type's own error is clear.
pub(crate) fn parse<'a, T: Deserialize<'a>>(body: &'a [u8], expected: &str) -> Result<T, ApiError> {
    let mut json = serde_json::Deserializer::from_slice(body);
    let parsed = T::deserialize(Objects(&mut json)).and_then(|value| json.end().map(|()| value));
    parsed.map_err(|unexpected| refusal(body, expected, &unexpected))
}

/// Parses a body so that an error names the invalid field. Tracking the path is too slow for the single-key routes.
pub(crate) fn parse_naming_field<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    let mut json = serde_json::Deserializer::from_slice(body);
    let mut track = serde_path_to_error::Track::new();
    let tracked = serde_path_to_error::Deserializer::new(Objects(&mut json), &mut track);
    let parsed = T::deserialize(tracked).and_then(|value| json.end().map(|()| value));
    parsed.map_err(|unexpected| {
        let (error, path) = (refusal(body, "", &unexpected), track.path().to_string());
        let is_in_field = error.status == StatusCode::UNPROCESSABLE_ENTITY && path != ".";
        ApiError { field: is_in_field.then_some(path), ..error }
    })
}

fn refusal(body: &[u8], expected: &str, unexpected: &serde_json::Error) -> ApiError {
    // Parse the body again to tell malformed JSON from JSON of the wrong shape. The first error cannot tell: serde
    // reports a wrong type before it has read the rest, and reports a wrong start of an enum as bad syntax.
    if let Err(malformed) = serde_json::from_slice::<IgnoredAny>(body) {
        let (reason, place) = reason_and_place(&malformed);
        let text = message!("api-malformed-json", "malformed JSON: {reason}");
        return ApiError::new(StatusCode::BAD_REQUEST, "malformed_json", text).at(place);
    }
    let (reason, place) = reason_and_place(unexpected);
    let text = match expected {
        "" => message!("api-unexpected-json", "unexpected JSON: {reason}"),
        _ => message!(
            "api-unexpected-json-expected",
            "unexpected JSON: {reason}; expected {expected}"
        ),
    };
    ApiError::new(StatusCode::UNPROCESSABLE_ENTITY, "unexpected_json", text).at(place)
}

/// Splits a serde_json error into its message and its position, which the API reports in separate fields.
fn reason_and_place(error: &serde_json::Error) -> (String, String) {
    let place = format!("line {} column {}", error.line(), error.column());
    let text = error.to_string();
    let reason = text.strip_suffix(&format!(" at {place}")).unwrap_or(&text);
    (in_plain_words(reason), place)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Point {
        #[allow(dead_code, reason = "only parsed")]
        x: u8,
    }

    fn error(body: &str) -> ApiError {
        parse::<Point>(body.as_bytes(), "{\"x\":0..255}").unwrap_err()
    }

    #[test]
    fn malformed_json_is_400_with_the_position() {
        for (body, at) in [
            ("", "line 1 column 0"),
            ("{\"x\":", "line 1 column 5"),
            ("{\n \"x\" 1}", "line 2 column 6"),
            ("{\"x\":1} trailing", "line 1 column 9"),
            ("{\"x\":1,}", "line 1 column 8"),
            ("{\"x\":\"1\"", "line 1 column 8"),
        ] {
            let error = error(body);
            assert_eq!(error.status, StatusCode::BAD_REQUEST, "{body:?}");
            assert_eq!(error.code, "malformed_json", "{body:?}");
            assert_eq!(error.at.as_deref(), Some(at), "{body:?}");
            assert!(!error.message.contains("column"), "the place stands once: {}", error.message);
        }
    }

    #[test]
    fn json_of_another_shape_is_422_with_what_was_expected() {
        let wrong = error("{\"x\":\"1\"}");
        assert_eq!(wrong.status, StatusCode::UNPROCESSABLE_ENTITY);
        assert_eq!(wrong.at.as_deref(), Some("line 1 column 8"));
        assert_eq!(
            wrong.message,
            "unexpected JSON: invalid type: string \"1\", expected a whole number from 0 to 255; expected {\"x\":0..255}"
        );
        assert!(error("{\"x\":256}").message.contains("expected a whole number from 0 to 255"));
        assert!(error("{\"y\":1}").message.contains("unknown field `y`, expected `x`"));
        assert!(error("{}").message.contains("missing field `x`"));
    }

    #[test]
    fn a_wrong_field_is_named_beside_its_position() {
        let error = |body: &str| parse_naming_field::<Vec<Point>>(body.as_bytes()).unwrap_err();
        let wrong = error(r#"[{"x":1},{"x":256}]"#);
        assert_eq!(wrong.field.as_deref(), Some("[1].x"));
        assert_eq!(wrong.at.as_deref(), Some("line 1 column 17"));
        assert_eq!(error(r#"[{"x":"#).field, None);
        assert_eq!(error("1").field, None);
    }

    #[test]
    fn an_array_is_not_accepted_in_place_of_an_object() {
        let wrong = error("[1]");
        assert_eq!(wrong.status, StatusCode::UNPROCESSABLE_ENTITY);
        assert!(wrong.message.contains("invalid type: a list"), "{}", wrong.message);
        assert!(parse::<(u8, Point)>(b"[1, {\"x\": 2}]", "").is_ok());
        assert!(parse::<(u8, Point)>(b"[1, [2]]", "").is_err());
    }
}
