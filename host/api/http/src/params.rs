//! Extractors for path parameters and query parameters, with errors in the native format.

use axum::extract::{FromRequestParts, Path, Query};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, header};
use portolan_consensus::{Consistency, Revision};
use portolan_types::Message;
use schemars::JsonSchema;
use serde::de::DeserializeOwned;

use crate::ApiError;
use crate::openapi::{Argument, Operation};

/// Extracts the path parameter, or all path parameters as a tuple.
pub(crate) struct Names<T = String>(pub(crate) T);

impl<S: Send + Sync, T: DeserializeOwned + Send> FromRequestParts<S> for Names<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        let path = Path::<T>::from_request_parts(parts, state).await;
        path.map(|Path(names)| Self(names))
            .map_err(|error| ApiError::bad_request(Message::verbatim(error.body_text())).at("path"))
    }
}

/// Extracts the query parameters as a `T`.
pub(crate) struct Params<T>(pub(crate) T);

impl<S: Send + Sync, T: DeserializeOwned> FromRequestParts<S> for Params<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        let query = Query::<T>::from_request_parts(parts, state).await;
        query.map(|Query(options)| Self(options)).map_err(|error| {
            wrong_query(parts.uri.query().unwrap_or_default(), Message::verbatim(error.body_text()))
        })
    }
}

/// Builds the error for an invalid query. The parameter's name is parsed out of axum's message, which is the only place
/// that has it.
fn wrong_query(query: &str, message: Message) -> ApiError {
    let mut names = query.split('&').filter_map(|pair| pair.split('=').next());
    let named = message.split(": ").nth(1);
    ApiError {
        field: names.find(|name| Some(*name) == named).map(str::to_owned),
        ..ApiError::bad_request(message).at("query")
    }
}

/// Sets `ETag` to a document's revision.
pub(crate) fn set_etag(headers: &mut HeaderMap, revision: Revision) {
    if let Ok(tag) = HeaderValue::from_str(&format!("\"{revision}\"")) {
        headers.insert(header::ETAG, tag);
    }
}

impl<T: JsonSchema> Argument for Names<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.path::<T>();
    }
}

impl<T: JsonSchema> Argument for Params<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.query::<T>();
    }
}

/// `?consistency=stale` reads this member's local copy, and works without a leader.
#[derive(Default, serde::Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Freshness {
    pub(crate) consistency: Consistency,
}

#[cfg(test)]
mod tests {
    use http::{Request, StatusCode};
    use serde::Deserialize;

    use super::*;

    #[tokio::test]
    async fn an_unknown_option_of_the_query_is_refused_by_name() {
        #[derive(Debug, Default, Deserialize)]
        #[serde(default, deny_unknown_fields)]
        struct Options {
            force: bool,
        }
        let parse = async |uri: &str| {
            let (mut parts, ()) = Request::get(uri).body(()).unwrap().into_parts();
            Params::<Options>::from_request_parts(&mut parts, &())
                .await
                .map(|Params(options)| options)
        };
        assert!(!parse("/x").await.unwrap().force);
        assert!(parse("/x?force=true").await.unwrap().force);
        let error = parse("/x?forse=true").await.unwrap_err();
        assert_eq!(error.status, StatusCode::BAD_REQUEST);
        assert!(
            error.message.contains("unknown field `forse`, expected `force`"),
            "{}",
            error.message
        );
    }
}
