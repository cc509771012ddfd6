//! The settings of the group.

use axum::extract::State;
use portolan_access::GroupSettings;

use crate::json::Json;
use crate::preconditions::Preconditions;
use crate::replies::{Document, Found, Warned};
use crate::{ApiError, Shared};

/// `GET /api/v1/settings`
pub(crate) async fn show(State(state): Shared) -> Found<GroupSettings> {
    let (settings, revision) = state.settings.get().await?;
    Ok(Document(settings, revision))
}

/// `PUT /api/v1/settings`
pub(crate) async fn set(
    State(state): Shared,
    conditions: Preconditions,
    Json(wanted): Json<GroupSettings>,
) -> Result<Warned<Document<GroupSettings>>, ApiError> {
    let (settings, wanted) = (&state.settings, &wanted);
    let current = || async { Ok::<_, ApiError>(Some(settings.stored().await?.1)) };
    let store = |expected| async move { Ok::<_, ApiError>(settings.set(wanted, expected).await?) };
    let (stored, revision) = conditions.apply(current, store).await?;
    let warning = stored.warning();
    Ok(Warned(Document(stored, revision), warning))
}
