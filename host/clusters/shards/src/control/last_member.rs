//! Portolan temporarily blocks replication or writes on database nodes as a precaution. This module lifts those blocks
//! from all nodes when the last member shuts down cleanly, because no leader is left to do so later. The last member
//! may have no quorum, so it reads its local copy of the store.

use std::time::Duration;

use futures_util::stream::{self, FuturesUnordered, StreamExt as _};
use portolan_consensus::Member;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::Readings;
use super::votes::WAY;
use crate::names::ClusterRef;
use crate::nodes::DesiredTopology;
use crate::shards::Shards;

/// The topic of a question that a stopping member asks the others: will you keep running? The last member to stop must
/// lift Portolan's blocks on the database nodes' replication. If several members stop at once, each may lift them,
/// which is harmless.
const STAYS: &str = "shards/stays";
/// How long the cleanup of the database servers may delay this member's shutdown.
const PATIENCE: Duration = Duration::from_secs(4);
const CLUSTERS_AT_ONCE: usize = 256;

pub(super) fn answer(member: &Member, shutdown: &CancellationToken) {
    let shutdown = shutdown.clone();
    member.on_ask(STAYS, move |_| {
        std::future::ready((!shutdown.is_cancelled()).to_string().into_bytes())
    });
}

pub(super) async fn lift_precautions(member: &Member, shards: &Shards) {
    let cluster_refs = shards.store.cluster_refs().await.unwrap_or_default();
    // Portolan restricts database nodes, for example by blocking their writes. Only the last member to shut down lifts
    // those restrictions.
    if cluster_refs.is_empty() || !is_last(member).await {
        return;
    }
    let lifted = stream::iter(cluster_refs)
        .for_each_concurrent(CLUSTERS_AT_ONCE, |cluster_ref| leave(shards, cluster_ref));
    if timeout(PATIENCE, lifted).await.is_err() {
        tracing::warn!(
            "not all nodes were checked for restraints; `portolan node release` lifts them"
        );
    }
}

async fn leave(shards: &Shards, cluster_ref: ClusterRef) {
    let Shards { store, nodes, .. } = shards;
    if let Ok(Some(known)) = store.here(&cluster_ref).await
        && !matches!(
            timeout(PATIENCE / 2, nodes.conclude_failovers(&cluster_ref, &known.document)).await,
            Ok(Ok(()))
        )
    {
        tracing::warn!(cluster = %cluster_ref, "a failover is unfinished, and its old master stays fenced until the group runs again");
    }
    if let Ok(Some(stored)) = store.here(&cluster_ref).await
        && !stored.document.is_watched
        && let Ok(readings) = Readings::load(store, &cluster_ref).await
    {
        nodes.lift_precautions(&DesiredTopology::new(stored.document, vec![]), &readings).await;
    }
}

async fn is_last(member: &Member) -> bool {
    let voters = member.voters();
    let mut answers = FuturesUnordered::new();
    for id in voters.iter().filter(|id| **id != member.id()) {
        answers.push(member.ask(*id, STAYS, Vec::new(), WAY));
    }
    while let Some(answer) = answers.next().await {
        if answer.is_ok_and(|it| it == b"true") {
            return false;
        }
    }
    voters.contains(&member.id())
}
