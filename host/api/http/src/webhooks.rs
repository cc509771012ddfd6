//! What webhooks have beyond other resources: a test.

use axum::extract::State;
use axum::response::NoContent;

use crate::params::Names;
use crate::{ApiError, Shared};

/// `POST /api/v1/webhooks/{name}/test`: sends a test message. An error has the answer of the webhook's
/// service.
pub(crate) async fn test(State(state): Shared, Names(name): Names) -> Result<NoContent, ApiError> {
    state.webhooks.test(&name).await?;
    Ok(NoContent)
}
