//! `/api/v1/key`: the cluster key and its rotation. Responses show only the ids of keys.

use axum::extract::{Request, State};
use portolan_api_types::group::NewRotation;
use portolan_keyring::KeyStatus;

use crate::json::{self, Json};
use crate::replies::Accepted;
use crate::{ApiError, Shared};

/// The size limit of a request body. It fits any list of members.
const BODY_LIMIT: usize = 64 << 10;

/// `GET /api/v1/key`
pub(crate) async fn show(State(state): Shared) -> Result<Json<KeyStatus>, ApiError> {
    Ok(Json(state.keyring.status().await?))
}

/// `POST /api/v1/key/rotate`, with an optional body such as `{"without":[3]}`. Responds once the rotation has begun.
pub(crate) async fn rotate(
    State(state): Shared,
    request: Request,
) -> Result<Accepted<KeyStatus>, ApiError> {
    let body = json::read(request, BODY_LIMIT).await?;
    let rotation: NewRotation = match body.is_empty() {
        true => NewRotation::default(),
        false => json::parse(&body, r#"{"without":[<id>, ...]}"#)?,
    };
    state.keyring.rotate(&rotation.without).await?;
    let status = state.keyring.status().await?;
    Ok(Accepted(status))
}
