//! Request and response bodies in the format of the kvrocks-controller-compatible cluster routes.

use std::sync::Arc;

use axum::extract::{FromRequest, Request, State};
use http::StatusCode;
use portolan_api_types::clusters::Envelope;
use portolan_shards::PushReport;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::json::{self, Json};
use crate::openapi::{Argument, Operation};
use crate::replies::Created;
use crate::{ApiError, ApiState};

/// The size limit of an optional request body.
const OPTIONAL_LIMIT: usize = 64 << 10;

pub(super) type Shared = State<Arc<ApiState>>;

/// A request's JSON body on the kvrocks-controller-compatible routes, which answer any invalid body with 400.
pub(crate) struct Body<T>(pub(super) T);

impl<S: Sync, T: DeserializeOwned> FromRequest<S> for Body<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, state: &S) -> Result<Self, ApiError> {
        match Json::<T>::from_request(request, state).await {
            Ok(Json(body)) => Ok(Self(body)),
            Err(error) => Err(as_400(error)),
        }
    }
}

pub(super) fn as_400(mut error: ApiError) -> ApiError {
    if error.status == StatusCode::UNPROCESSABLE_ENTITY {
        error.status = StatusCode::BAD_REQUEST;
    }
    error
}

impl<T: JsonSchema> Argument for Body<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.takes::<T>();
    }
}

/// A [`Body`] that may be left out.
pub(crate) struct OptionalBody<T>(pub(super) T);

impl<S: Sync, T: DeserializeOwned + Default> FromRequest<S> for OptionalBody<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, _state: &S) -> Result<Self, ApiError> {
        let bytes = json::read(request, OPTIONAL_LIMIT).await?;
        match bytes.is_empty() {
            true => Ok(Self(T::default())),
            false => json::parse(&bytes, "").map(Self).map_err(as_400),
        }
    }
}

impl<T: JsonSchema> Argument for OptionalBody<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.may_take::<T>();
    }
}

/// A 200 response of the form `{"data":…}`.
pub(crate) type Data<T = &'static str> = Json<Envelope<T>>;
/// A 201 response with the body `{"data":"created"}`.
pub(super) type Made = Created<Envelope<&'static str>>;

pub(crate) fn data<T>(data: T) -> Data<T> {
    Json(Envelope { data, pushed: None })
}

pub(super) fn created(pushed: Option<PushReport>) -> Made {
    Created(Envelope { data: "created", pushed })
}

pub(super) fn done(pushed: Option<PushReport>) -> Data {
    Json(Envelope { data: "ok", pushed })
}

/// `?secrets=true` shows passwords.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct SecretsQuery {
    pub(super) secrets: bool,
}
