//! The kvrocks-controller-compatible routes of sharded clusters: `/api/v1/namespaces/…`. Success is `{"data":…}`,
//! failure `{"error":{"message",…}}`. After a change of the topology, `pushed` says which nodes have received it.

mod clusters;
mod envelope;
mod events;
mod load;
mod maintenance;
mod members;
mod migrations;
mod plans;
mod settings;

use axum::extract::State;
use http::StatusCode;

pub(crate) use clusters::{
    cluster, clusters, create_cluster, create_namespace, delete_cluster, delete_namespace,
    import_cluster, namespace, namespaces, sync,
};
pub(crate) use envelope::{Data, data};
pub(crate) use events::{events, lag};
pub(crate) use load::load;
pub(crate) use maintenance::{adopt_node, drain_node, resume_node};
pub(crate) use members::{
    change_node, create_node, create_shard, delete_node, delete_shard, failover, node, nodes,
    shard, shards,
};
pub(crate) use migrations::{change_migration, migrate, migrations};
pub(crate) use plans::{
    apply, automatic, cancel_plan, delete_automatic, explain, pause_plan, plan, plan_snapshot,
    plans, put_automatic, rebalance, resume_plan,
};
pub(crate) use settings::{
    change_shard, delete_tls, preview, put_mode, put_password, put_settings, put_tls, settings,
};

use self::envelope::Shared;
use crate::ApiError;

/// `GET /api/v1/controller/leader`: the leader's address.
pub(crate) async fn leader(State(state): Shared) -> Result<Data<String>, ApiError> {
    match state.member.leader_address() {
        Some(address) => Ok(data(address)),
        None => Err(ApiError::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "no_leader",
            "no leader is known: an election is under way, or no majority of members is reachable",
        )),
    }
}
