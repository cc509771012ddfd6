//! The route for what the shards and slots of a cluster hold and carry.

use axum::extract::State;
use portolan_api_types::clusters::OneLoad;
use portolan_shards::Measure;
use schemars::JsonSchema;
use serde::Deserialize;

use super::envelope::{Data, Shared, data};
use crate::ApiError;
use crate::params::{Names, Params};

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct LoadQuery {
    /// When the keys are scanned.
    measure: Measure,
    /// Shows the names of the biggest and hottest keys. That needs the right to change the cluster.
    secrets: bool,
}

/// `GET /api/v1/namespaces/{namespace}/clusters/{cluster}/load`
pub(crate) async fn load(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
    Params(LoadQuery { measure, secrets }): Params<LoadQuery>,
) -> Result<Data<OneLoad>, ApiError> {
    let load = state.shards.inventory.load(&namespace, &cluster, measure, secrets).await?;
    Ok(data(OneLoad { load }))
}
