//! Namespaces and clusters.

use axum::extract::State;
use portolan_api_types::clusters::{
    ClusterBody, Clusters, ImportBody, NamespaceBody, Namespaces, OneCluster,
};
use portolan_shards::{NewCluster, NewNodes};
use schemars::JsonSchema;
use serde::Deserialize;

use super::envelope::{Body, Data, Made, Shared, as_400, created, data, done};
use crate::ApiError;
use crate::params::{Names, Params};

/// `?secrets=true` shows passwords, `?status=true` asks each node for its current state.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ClusterQuery {
    secrets: bool,
    status: bool,
}

/// `?force=true` overwrites a node's topology, whatever its version; `?adopt=true` takes over the nodes'
/// topology instead.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct SyncQuery {
    force: bool,
    adopt: bool,
}

/// `POST /api/v1/namespaces`
pub(crate) async fn create_namespace(
    State(state): Shared,
    Body(body): Body<NamespaceBody>,
) -> Result<Made, ApiError> {
    state.shards.namespaces.create_namespace(&body.namespace).await?;
    Ok(created(None))
}

/// `GET /api/v1/namespaces`
pub(crate) async fn namespaces(State(state): Shared) -> Result<Data<Namespaces>, ApiError> {
    let namespaces = state.shards.namespaces.namespaces().await?;
    Ok(data(Namespaces { namespaces }))
}

/// `GET /api/v1/namespaces/{namespace}`
pub(crate) async fn namespace(
    State(state): Shared,
    Names(namespace): Names,
) -> Result<Data, ApiError> {
    state.shards.namespaces.check_namespace(&namespace).await?;
    Ok(done(None))
}

/// `DELETE /api/v1/namespaces/{namespace}`
pub(crate) async fn delete_namespace(
    State(state): Shared,
    Names(namespace): Names,
) -> Result<Data, ApiError> {
    state.shards.namespaces.delete_namespace(&namespace).await?;
    Ok(done(None))
}

/// `POST /api/v1/namespaces/{namespace}/clusters`
pub(crate) async fn create_cluster(
    State(state): Shared,
    Names(namespace): Names,
    Body(body): Body<ClusterBody>,
) -> Result<Made, ApiError> {
    if body.replica != body.replicas && body.replica.min(body.replicas) > 0 {
        let text = "it is another name for `replicas`, and they differ: give one of them";
        return Err(as_400(ApiError::invalid(text).at("replica")));
    }
    let request = NewCluster {
        name: body.name,
        nodes: NewNodes {
            nodes: body.nodes,
            username: body.username,
            password: body.password,
            placement: body.placement,
        },
        replicas: body.replicas.max(body.replica),
        engine: body.engine,
        mode: body.mode,
        tls: body.tls,
        spread: body.spread,
    };
    let pushed = state.shards.provisioner.create_cluster(&namespace, request).await?;
    Ok(created(Some(pushed)))
}

/// `GET /api/v1/namespaces/{namespace}/clusters`
pub(crate) async fn clusters(
    State(state): Shared,
    Names(namespace): Names,
) -> Result<Data<Clusters>, ApiError> {
    let clusters = state.shards.inventory.clusters(&namespace).await?;
    Ok(data(Clusters { clusters }))
}

/// `POST /api/v1/namespaces/{namespace}/clusters/{cluster}/import`
pub(crate) async fn import_cluster(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
    Body(body): Body<ImportBody>,
) -> Result<Made, ApiError> {
    let reached =
        state.shards.provisioner.import_cluster(&namespace, &cluster, body.into()).await?;
    Ok(created(Some(reached)))
}

/// `GET /api/v1/namespaces/{namespace}/clusters/{cluster}`
pub(crate) async fn cluster(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
    Params(ClusterQuery { secrets, status }): Params<ClusterQuery>,
) -> Result<Data<OneCluster>, ApiError> {
    let view = if status {
        state.shards.inventory.cluster_with_status(&namespace, &cluster, secrets).await?
    } else {
        state.shards.inventory.cluster(&namespace, &cluster, secrets).await?
    };
    Ok(data(OneCluster { cluster: view }))
}

/// `DELETE /api/v1/namespaces/{namespace}/clusters/{cluster}`
pub(crate) async fn delete_cluster(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
) -> Result<Data, ApiError> {
    Ok(done(state.shards.provisioner.delete_cluster(&namespace, &cluster).await?))
}

/// `POST /api/v1/namespaces/{namespace}/clusters/{cluster}/sync`: pushes the stored topology to the nodes, or with
/// `?adopt=true` adopts theirs.
pub(crate) async fn sync(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
    Params(SyncQuery { force, adopt }): Params<SyncQuery>,
) -> Result<Data, ApiError> {
    let pushed = match (force, adopt) {
        (true, true) => {
            return Err(as_400(ApiError::invalid(
                "force overwrites the nodes' topology, adopt takes it over: use only one of them",
            )));
        }
        (force, false) => state.shards.provisioner.sync(&namespace, &cluster, force).await?,
        (false, true) => state.shards.provisioner.adopt(&namespace, &cluster).await?,
    };
    Ok(done(Some(pushed)))
}
