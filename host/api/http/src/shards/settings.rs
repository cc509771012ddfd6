//! An operator's settings for a cluster and for its shards.

use axum::extract::State;
use portolan_api_types::clusters::{
    ChangedShard, Envelope, PasswordBody, SettingsView, TraitsBody,
};
use portolan_shards::{ClusterSettings, ShardsError, TakeoverPreview, TlsSettings};
use portolan_types::message;
use portolan_types::mode::ModeChange;
use schemars::JsonSchema;
use serde::Deserialize;

use super::envelope::{Body, Data, Shared, data, done};
use crate::ApiError;
use crate::json::Json;
use crate::params::{Names, Params};

/// `?force=true` stores the change even if a node cannot be reached with the new TLS settings.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct TlsQuery {
    force: bool,
}

/// `GET /api/v1/namespaces/{namespace}/clusters/{cluster}/settings`
pub(crate) async fn settings(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
) -> Result<Data<SettingsView>, ApiError> {
    let (settings, effective) = state.shards.configurator.settings(&namespace, &cluster).await?;
    Ok(data(SettingsView { settings, effective }))
}

/// `PUT /api/v1/namespaces/{namespace}/clusters/{cluster}/settings`: a setting that is left out follows the
/// daemon's options.
pub(crate) async fn put_settings(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
    Body(settings): Body<ClusterSettings>,
) -> Result<Data<SettingsView>, ApiError> {
    let effective =
        state.shards.configurator.set_settings(&namespace, &cluster, settings.clone()).await?;
    Ok(data(SettingsView { settings, effective }))
}

/// `PUT /api/v1/namespaces/{namespace}/clusters/{cluster}/password`: stores a password that was already changed on the
/// nodes.
pub(crate) async fn put_password(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
    Body(body): Body<PasswordBody>,
) -> Result<Data, ApiError> {
    let username = body.username.as_deref();
    state.shards.configurator.set_password(&namespace, &cluster, username, &body.password).await?;
    Ok(done(None))
}

/// `PUT /api/v1/namespaces/{namespace}/clusters/{cluster}/tls`
pub(crate) async fn put_tls(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
    Params(TlsQuery { force }): Params<TlsQuery>,
    Body(tls): Body<TlsSettings>,
) -> Result<Data, ApiError> {
    state.shards.configurator.set_tls(&namespace, &cluster, Some(tls), force).await?;
    Ok(done(None))
}

/// `DELETE /api/v1/namespaces/{namespace}/clusters/{cluster}/tls`: connects to the nodes without TLS from then on.
pub(crate) async fn delete_tls(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
    Params(TlsQuery { force }): Params<TlsQuery>,
) -> Result<Data, ApiError> {
    state.shards.configurator.set_tls(&namespace, &cluster, None, force).await?;
    Ok(done(None))
}

/// `PATCH /api/v1/namespaces/{namespace}/clusters/{cluster}/shards/{shard}`
pub(crate) async fn change_shard(
    State(state): Shared,
    Names((namespace, cluster, shard)): Names<(String, String, usize)>,
    Body(body): Body<TraitsBody>,
) -> Result<Data<ChangedShard>, ApiError> {
    let pushed = match body.nodes.clone() {
        Some(_) if !body.accept_loss => {
            let text = message!(
                "api-nodes-need-accept-loss",
                "new nodes give up all keys of the shard: confirm that with `--accept-loss` (`\"accept_loss\": true`)"
            );
            return Err(ShardsError::invalid("accept_loss", text).into());
        }
        Some(nodes) => Some(
            state.shards.provisioner.replace_lost_shard(&namespace, &cluster, shard, nodes).await?,
        ),
        None => None,
    };
    if let Some(fate) = body.hidden_keys {
        state.shards.configurator.settle_hidden_keys(&namespace, &cluster, shard, fate).await?;
    }
    if body.accept_loss {
        state.shards.configurator.accept_loss(&namespace, &cluster, shard).await?;
    }
    let traits = state
        .shards
        .configurator
        .change_traits(&namespace, &cluster, shard, |traits| {
            traits.weight = body.weight.unwrap_or(traits.weight);
            if let Some(zone) = &body.zone {
                traits.zone.clone_from(zone);
            }
            if let Some(labels) = &body.labels {
                traits.labels.clone_from(labels);
            }
            traits.draining = body.draining.unwrap_or(traits.draining);
        })
        .await?;
    Ok(Json(Envelope { data: ChangedShard { shard: traits }, pushed }))
}

/// `GET /api/v1/namespaces/{namespace}/clusters/{cluster}/mode`: previews what Portolan would change if it started to
/// manage a cluster that it only watches.
pub(crate) async fn preview(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
) -> Result<Data<TakeoverPreview>, ApiError> {
    Ok(data(state.shards.provisioner.preview(&namespace, &cluster).await?))
}

/// `PUT /api/v1/namespaces/{namespace}/clusters/{cluster}/mode`: sets whether Portolan manages a database cluster or
/// only watches it.
pub(crate) async fn put_mode(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
    Body(body): Body<ModeChange>,
) -> Result<Data, ApiError> {
    Ok(done(state.shards.provisioner.set_mode(&namespace, &cluster, body.mode).await?))
}
