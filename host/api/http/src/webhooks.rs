//! The route that tests a webhook. The routes that list, read, write and delete webhooks are shared with other API
//! resources.

use axum::extract::State;
use axum::response::NoContent;

use crate::params::Names;
use crate::{ApiError, Shared};

/// `POST /api/v1/webhooks/{name}/test`: sends a test message. On failure, the error includes the receiving service's
/// response.
pub(crate) async fn test(State(state): Shared, Names(name): Names) -> Result<NoContent, ApiError> {
    state.webhooks.test(&name).await?;
    Ok(NoContent)
}
