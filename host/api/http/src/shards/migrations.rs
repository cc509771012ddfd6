//! Migrations of slots from one shard to another.

use axum::extract::State;
use portolan_api_types::clusters::{
    AllMigrations, MigrateBody, NumberOrText, OneMigration, Queued,
};
use portolan_engine::parse_ranges;
use portolan_shards::{JobAction, MigrationRequest, Terms};
use portolan_types::{ToMessage as _, message};

use super::envelope::{Body, Data, Shared, as_400, data};
use crate::ApiError;
use crate::json::Json;
use crate::params::Names;

/// `POST /api/v1/namespaces/{namespace}/clusters/{cluster}/migrate`
pub(crate) async fn migrate(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
    Body(body): Body<MigrateBody>,
) -> Result<Json<Queued>, ApiError> {
    let text = match body.slot {
        NumberOrText::Number(slot) => slot.to_string(),
        NumberOrText::Text(text) => text,
    };
    let ranges = parse_ranges(&text)
        .map_err(|error| as_400(ApiError::invalid(error.to_message()).at("slot")))?;
    let request = MigrationRequest {
        target: body.target,
        slot_only: body.slot_only.is_true() || body.slot_only_of_kvctl.is_true(),
        force: body.force,
        is_of_contract: body.accept.is_none(),
        terms: Terms {
            accept: body.accept.unwrap_or_default(),
            max_bytes_per_s: body.max_bytes_per_s,
        },
    };
    let queued =
        state.shards.migrator.migrate_slots(&namespace, &cluster, &ranges, request).await?;
    Ok(Json(Queued { data: "ok".into(), migrations: queued.ids, warnings: queued.warnings }))
}

/// `GET /api/v1/namespaces/{namespace}/clusters/{cluster}/migrations`
pub(crate) async fn migrations(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
) -> Result<Data<AllMigrations>, ApiError> {
    let jobs = state.shards.migrator.migrations(&namespace, &cluster).await?;
    Ok(data(AllMigrations { migrations: jobs }))
}

/// `POST /api/v1/namespaces/{namespace}/clusters/{cluster}/migrations/{id}/{action}`
pub(crate) async fn change_migration(
    State(state): Shared,
    Names((namespace, cluster, id, action)): Names<(String, String, u64, String)>,
) -> Result<Data<OneMigration>, ApiError> {
    let action = match action.as_str() {
        "cancel" => JobAction::Cancel,
        "pause" => JobAction::Pause,
        "resume" => JobAction::Resume,
        other => {
            return Err(ApiError::not_found(message!(
                "api-migration-can-cancelled-paused-resumed",
                "a migration can be cancelled, paused and resumed: write cancel, pause or resume, not \
                 {other:?}"
            )));
        }
    };
    let job = state.shards.migrator.change_migration(&namespace, &cluster, id, action).await?;
    Ok(data(OneMigration { migration: job }))
}
