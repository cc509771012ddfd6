//! Nodes that were removed from a cluster while they were unreachable. They still believe that they belong to
//! it: a former master accepts writes, and a former replica follows its master. They are detached as soon as
//! they answer.

use std::time::Duration;

use portolan_consensus::documents::Stored;
use portolan_consensus::{Consistency, Worker};
use portolan_engine::NodeError;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::until_needed;
use crate::error::ShardsError;
use crate::keys;
use crate::model::{Cluster, Node};
use crate::names::ClusterRef;
use crate::nodes::Nodes;
use crate::store::ClusterStore;

/// The pause between two attempts to detach a removed node.
const TRY_AGAIN: Duration = Duration::from_secs(2);
/// How long one attempt to detach a removed node may take.
const PATIENCE: Duration = Duration::from_secs(2);

/// Detaches removed nodes until `ended` is cancelled.
pub(super) async fn run(
    store: &ClusterStore,
    nodes: &Nodes,
    cluster_ref: &ClusterRef,
    ended: &CancellationToken,
    worker: Worker,
) {
    while !ended.is_cancelled() {
        worker.report(&Box::pin(try_detach_all(store, nodes, cluster_ref)).await);
        let needed =
            until_needed(store, cluster_ref, TRY_AGAIN, &worker, |it| !it.leaving.is_empty());
        ended.run_until_cancelled(needed).await;
    }
}

/// Tries to detach each removed node. Returns the first error.
async fn try_detach_all(
    store: &ClusterStore,
    nodes: &Nodes,
    cluster_ref: &ClusterRef,
) -> Result<(), ShardsError> {
    let Some(stored) = store.here(cluster_ref).await? else {
        return Ok(());
    };
    let mut result = Ok(());
    for node in &stored.document.leaving {
        let detached = match try_detach(store, nodes, cluster_ref, &stored.document, node).await {
            Ok(true) => store.clear_leaving(cluster_ref, std::slice::from_ref(&node.id)).await,
            other => other.map(drop),
        };
        result = result.and(detached);
    }
    result
}

/// Tries to detach a removed node. Returns true if no further attempt is needed: the node is detached, or another
/// server runs at its address.
async fn try_detach(
    store: &ClusterStore,
    nodes: &Nodes,
    cluster_ref: &ClusterRef,
    cluster: &Cluster,
    node: &Node,
) -> Result<bool, ShardsError> {
    let key = keys::address(&node.addr);
    let owner: Option<Stored<ClusterRef>> = store.load(&key, Consistency::Linearizable).await?;
    if owner.is_some() {
        return Ok(true);
    }
    match nodes.probe(cluster, node).await {
        Ok(probe) if probe.id.as_ref() == Some(&node.id) => {}
        Ok(_) | Err(NodeError::Stranger(_)) => {
            return Ok(nodes.lift_quarantine(cluster, node).await.is_ok());
        }
        Err(_) => return Ok(false),
    }
    let rest = nodes.desired(cluster_ref, cluster).await?;
    let gone = nodes.detach(node, &rest);
    match timeout(PATIENCE, gone).await {
        Ok(Ok(())) => {
            tracing::info!(addr = %node.addr, "detached a removed node");
            Ok(true)
        }
        Ok(Err(
            ShardsError::Node { error: NodeError::Unreachable(_), .. }
            | ShardsError::Unavailable(_),
        ))
        | Err(_) => Ok(false),
        Ok(Err(error)) => Err(error),
    }
}
