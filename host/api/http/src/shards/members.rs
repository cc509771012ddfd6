//! The shards and nodes of a cluster, and which node of a shard is its master.

use axum::extract::State;
use portolan_api_types::clusters::{
    AllNodes, AllShards, Envelope, FailoverBody, NewMaster, NodeBody, NodeChangeBody, NodesBody,
    OneNode, OneShard,
};
use portolan_shards::{FailoverRequest, NewNodes, Placement};

use super::envelope::{
    Body, Data, Made, OptionalBody, SecretsQuery, Shared, as_400, created, data, done,
};
use crate::identity::Client;
use crate::params::{Names, Params};
use crate::{ApiError, json};

/// `POST /api/v1/namespaces/{namespace}/clusters/{cluster}/shards`
pub(crate) async fn create_shard(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
    Body(body): Body<NodesBody>,
) -> Result<Made, ApiError> {
    let pushed = state.shards.provisioner.create_shard(&namespace, &cluster, body.into()).await?;
    Ok(created(Some(pushed)))
}

/// `GET /api/v1/namespaces/{namespace}/clusters/{cluster}/shards`
pub(crate) async fn shards(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
    Params(SecretsQuery { secrets }): Params<SecretsQuery>,
) -> Result<Data<AllShards>, ApiError> {
    let view = state.shards.inventory.cluster(&namespace, &cluster, secrets).await?;
    Ok(data(AllShards { shards: view.shards }))
}

/// `GET /api/v1/namespaces/{namespace}/clusters/{cluster}/shards/{shard}`
pub(crate) async fn shard(
    State(state): Shared,
    Names((namespace, cluster, shard)): Names<(String, String, usize)>,
    Params(SecretsQuery { secrets }): Params<SecretsQuery>,
) -> Result<Data<OneShard>, ApiError> {
    let view = state.shards.inventory.shard(&namespace, &cluster, shard, secrets).await?;
    Ok(data(OneShard { shard: view }))
}

/// `DELETE /api/v1/namespaces/{namespace}/clusters/{cluster}/shards/{shard}`: removes a shard from a database cluster.
pub(crate) async fn delete_shard(
    State(state): Shared,
    Names((namespace, cluster, shard)): Names<(String, String, usize)>,
) -> Result<Data, ApiError> {
    let pushed = state.shards.provisioner.delete_shard(&namespace, &cluster, shard).await?;
    Ok(done(Some(pushed)))
}

/// `POST /api/v1/namespaces/{namespace}/clusters/{cluster}/shards/{shard}/nodes`
pub(crate) async fn create_node(
    State(state): Shared,
    Names((namespace, cluster, shard)): Names<(String, String, usize)>,
    Body(body): Body<NodeBody>,
) -> Result<Made, ApiError> {
    let placement = Placement { site: body.site, priority: body.priority };
    let is_placed = placement != Placement::default();
    let placement = is_placed.then(|| (body.addr.clone(), placement));
    let node = NewNodes {
        nodes: vec![body.addr],
        username: body.username,
        password: body.password,
        placement: placement.into_iter().collect(),
    };
    let pushed =
        state.shards.provisioner.create_node(&namespace, &cluster, shard, node, body.role).await?;
    Ok(created(Some(pushed)))
}

/// `GET /api/v1/namespaces/{namespace}/clusters/{cluster}/shards/{shard}/nodes`
pub(crate) async fn nodes(
    State(state): Shared,
    Names((namespace, cluster, shard)): Names<(String, String, usize)>,
    Params(SecretsQuery { secrets }): Params<SecretsQuery>,
) -> Result<Data<AllNodes>, ApiError> {
    let nodes = state.shards.inventory.nodes(&namespace, &cluster, shard, secrets).await?;
    Ok(data(AllNodes { nodes }))
}

/// `DELETE /api/v1/namespaces/{namespace}/clusters/{cluster}/shards/{shard}/nodes/{id}`
pub(crate) async fn delete_node(
    State(state): Shared,
    Names((namespace, cluster, shard, id)): Names<(String, String, usize, String)>,
) -> Result<Data, ApiError> {
    let pushed = state.shards.provisioner.delete_node(&namespace, &cluster, shard, &id).await?;
    Ok(done(Some(pushed)))
}

/// `GET /api/v1/namespaces/{namespace}/clusters/{cluster}/nodes/{id}`: shows a node. `{id}` may also be its address.
pub(crate) async fn node(
    State(state): Shared,
    Names((namespace, cluster, id)): Names<(String, String, String)>,
) -> Result<Data<OneNode>, ApiError> {
    let node = state.shards.inventory.node_details(&namespace, &cluster, &id).await?;
    Ok(data(OneNode { node }))
}

/// `PATCH /api/v1/namespaces/{namespace}/clusters/{cluster}/nodes/{id}`: changes the node's site and priority, and
/// then its address.
pub(crate) async fn change_node(
    State(state): Shared,
    Names((namespace, cluster, id)): Names<(String, String, String)>,
    Body(body): Body<NodeChangeBody>,
) -> Result<Data, ApiError> {
    let shards = &state.shards;
    if body.site.is_some() || body.priority.is_some() {
        let change = |placement: &mut Placement| {
            if let Some(site) = &body.site {
                placement.site.clone_from(site);
            }
            placement.priority = body.priority.unwrap_or(placement.priority);
        };
        shards.configurator.place_node(&namespace, &cluster, &id, change).await?;
    } else if body.addr.is_none() {
        let text = "nothing is to change: give `addr`, `site` or `priority`";
        return Err(as_400(ApiError::invalid(text)));
    }
    let Some(addr) = &body.addr else {
        return Ok(done(None));
    };
    let pushed = shards.provisioner.readdress_node(&namespace, &cluster, &id, addr).await?;
    Ok(done(Some(pushed)))
}

/// `POST /api/v1/namespaces/{namespace}/clusters/{cluster}/shards/{shard}/failover`; the body may be
/// left out.
pub(crate) async fn failover(
    State(state): Shared,
    client: Client,
    Names((namespace, cluster, shard)): Names<(String, String, usize)>,
    OptionalBody(body): OptionalBody<FailoverBody>,
) -> Result<Data<NewMaster>, ApiError> {
    let options = body.options.unwrap_or_default();
    client.changed("failover force", false, body.force);
    client.changed("failover force_on_timeout", false, options.force_on_timeout);
    let request = FailoverRequest {
        preferred: Some(body.preferred_node_id).filter(|id| !id.is_empty()),
        force: body.force,
        force_on_timeout: options.force_on_timeout,
        sync_timeout_ms: options.sync_timeout_ms,
        pause_timeout_ms: options.pause_timeout_ms,
    };
    let (new_master_id, pushed) =
        state.shards.failovers.fail_over(&namespace, &cluster, shard, &request).await?;
    let data = NewMaster { new_master_id };
    Ok(json::Json(Envelope { data, pushed: Some(pushed) }))
}
