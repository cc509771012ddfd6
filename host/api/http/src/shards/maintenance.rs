//! The routes that drain, resume and adopt a node. `{id}` is the node's id or its address.

use std::time::Duration;

use axum::extract::State;
use portolan_api_types::clusters::{
    AdoptNodeBody, DrainNodeBody, MAX_RESUME_TIMEOUT_MS, ResumeNodeBody,
};
use portolan_types::message;

use super::envelope::{Data, OptionalBody, Shared, as_400, done};
use crate::ApiError;
use crate::identity::Client;
use crate::params::Names;

/// `POST /api/v1/namespaces/{namespace}/clusters/{cluster}/nodes/{id}/drain`
pub(crate) async fn drain_node(
    State(state): Shared,
    client: Client,
    Names((namespace, cluster, id)): Names<(String, String, String)>,
    OptionalBody(DrainNodeBody { force }): OptionalBody<DrainNodeBody>,
) -> Result<Data, ApiError> {
    client.changed("drain force", false, force);
    state.shards.failovers.drain_node(&namespace, &cluster, &id, force).await?;
    Ok(done(None))
}

/// `POST /api/v1/namespaces/{namespace}/clusters/{cluster}/nodes/{id}/resume`
pub(crate) async fn resume_node(
    State(state): Shared,
    client: Client,
    Names((namespace, cluster, id)): Names<(String, String, String)>,
    OptionalBody(ResumeNodeBody { timeout_ms, force }): OptionalBody<ResumeNodeBody>,
) -> Result<Data, ApiError> {
    if timeout_ms > MAX_RESUME_TIMEOUT_MS {
        let text = message!(
            "api-most-wait-longer-repeat-request",
            "at most {MAX_RESUME_TIMEOUT_MS}; to wait longer, repeat the request"
        );
        return Err(as_400(ApiError::invalid(text).at("timeout_ms")));
    }
    client.changed("resume force", false, force);
    let timeout = Duration::from_millis(timeout_ms);
    state.shards.failovers.resume_node(&namespace, &cluster, &id, timeout, force).await?;
    Ok(done(None))
}

/// `POST /api/v1/namespaces/{namespace}/clusters/{cluster}/nodes/{id}/adopt`
pub(crate) async fn adopt_node(
    State(state): Shared,
    client: Client,
    Names((namespace, cluster, id)): Names<(String, String, String)>,
    OptionalBody(AdoptNodeBody { keep_data }): OptionalBody<AdoptNodeBody>,
) -> Result<Data, ApiError> {
    client.changed("adopt keep_data", false, keep_data);
    let configurator = &state.shards.configurator;
    Ok(done(match keep_data {
        true => Some(configurator.keep_data_of(&namespace, &cluster, &id).await?),
        false => configurator.adopt_node(&namespace, &cluster, &id).await.map(|()| None)?,
    }))
}
