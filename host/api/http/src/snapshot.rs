//! `GET /api/v1/snapshot`: a backup of everything in the store.

use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use http::header;

use crate::{ApiError, Shared};

/// A backup that has everything that was acknowledged before the request. Its body may take longer than other
/// requests: their time limit ends with the head of the answer.
pub(crate) async fn show(State(state): Shared) -> Result<Response, ApiError> {
    let backup = state.backups.begin().await?;
    let revision = backup.header().revision;
    let name = format!("attachment; filename=\"portolan-r{revision}.backup\"");
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream".to_owned()),
        (header::CONTENT_DISPOSITION, name),
    ];
    Ok((headers, Body::from_stream(backup.stream())).into_response())
}
