//! `GET /api/v1/status`: the state of the whole system, and its current problems.

use axum::extract::State;
use portolan_troubles::Status;

use crate::Shared;
use crate::json::Json;

/// `GET /api/v1/status`
pub(crate) async fn show(State(state): Shared) -> Json<Status> {
    Json(state.monitor.status().await)
}
