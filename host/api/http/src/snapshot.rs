//! `GET /api/v1/snapshot`: a backup of everything in the store.

use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use http::header;

use crate::{ApiError, Shared};

/// Streams a backup that contains every write acknowledged before the request. The handler timeout covers only the
/// response head, so the download may take longer.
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
