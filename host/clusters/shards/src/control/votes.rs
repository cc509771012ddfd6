//! Asks the voters whether they reach a node. A master is not replaced merely because the leader cannot reach it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::Member;
use portolan_engine::NodeId;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::confirmations::masters_in_doubt;
use super::health::ProbeHistory;
use crate::group::{DownVotes, Group, REACH, ReachReply, ReachRequest};
use crate::model::{Cluster, Node};
use crate::names::ClusterRef;
use crate::options::ShardsOptions;
use crate::shards::Shards;

/// Time for the round trip to a voter in another city, in addition to the probe itself.
pub(super) const WAY: Duration = Duration::from_millis(1_000);
/// How long the voters' answers on whether they reach a database node stay valid. Older answers are requested again,
/// because the node may be back.
const FRESH: Duration = Duration::from_millis(100);

/// The requests of one probe round that ask the other voters whether they reach a node.
pub(super) struct VoteRequests {
    group: Arc<dyn Group>,
    cluster_ref: ClusterRef,
    patience: Duration,
    /// The running requests that ask the Raft voters whether they can reach a master. One is started for each master
    /// that is about to count as down. Each returns the votes and the time at which it finished.
    early: parking_lot::Mutex<BTreeMap<NodeId, AbortOnDropHandle<(DownVotes, Instant)>>>,
}

impl VoteRequests {
    /// Asks the voting Raft members to probe each database master that the leader is about to declare down. Their
    /// probes then time out in parallel with the leader's, which speeds up failover.
    pub(super) fn open(
        group: &Arc<dyn Group>,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        options: &ShardsOptions,
        health: &ProbeHistory,
    ) -> Self {
        let patience = options.probe_timeout() + WAY;
        let early = masters_in_doubt(cluster, options, health).map(|master| {
            let (group, cluster_ref, id) =
                (Arc::clone(group), cluster_ref.clone(), master.id.clone());
            let ballot =
                async move { (group.votes(&cluster_ref, &id, patience).await, Instant::now()) };
            (master.id.clone(), AbortOnDropHandle::new(tokio::spawn(ballot)))
        });
        Self {
            early: parking_lot::Mutex::new(early.collect()),
            group: Arc::clone(group),
            cluster_ref: cluster_ref.clone(),
            patience,
        }
    }

    /// Counts the voters that cannot reach a master.
    pub(super) async fn count(&self, master: &NodeId) -> DownVotes {
        let early = self.early.lock().remove(master);
        match fresh_majority(early).await {
            Some(votes) => votes,
            None => self.group.votes(&self.cluster_ref, master, self.patience).await,
        }
    }
}

async fn fresh_majority(
    early: Option<AbortOnDropHandle<(DownVotes, Instant)>>,
) -> Option<DownVotes> {
    let (votes, ended) = early?.await.ok()?;
    (votes.is_majority() && ended.elapsed() <= FRESH).then_some(votes)
}

/// Makes a member answer when others ask whether it reaches a node.
pub(super) fn answer(member: &Member, shards: &Arc<Shards>) {
    let shards = Arc::downgrade(shards);
    member.on_ask(REACH, move |question| {
        let shards = shards.clone();
        async move {
            let reaches = match (shards.upgrade(), serde_json::from_slice(&question)) {
                (Some(shards), Ok(ReachRequest { cluster_ref, node })) => {
                    reaches(&shards, &cluster_ref, &node).await
                }
                _ => None,
            };
            // A plain struct: serde_json cannot fail on it.
            serde_json::to_vec(&ReachReply { reaches }).unwrap_or_default()
        }
    });
}

pub(super) async fn reaches(
    shards: &Shards,
    cluster_ref: &ClusterRef,
    id: &NodeId,
) -> Option<bool> {
    let mut cluster = shards.store.here(cluster_ref).await.ok()??.document;
    // Probe the node's whole shard, because comparing a master with its replicas can show whether the master still has
    // its data.
    let is_asked_for = |node: &Node| node.id == *id;
    cluster.shards.retain(|shard| shard.nodes.iter().any(is_asked_for));
    let at = cluster.nodes().position(|(_, node)| is_asked_for(node))?;
    let seen = shards.nodes.probe_all(&cluster).await.swap_remove(at);
    Some(!seen.is_err_and(|error| error.is_outage()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn early_votes_count_only_as_a_fresh_majority() {
        for (down, age, counts) in [(2, FRESH, true), (1, FRESH, false), (2, 2 * FRESH, false)] {
            let ended = std::future::ready((DownVotes { down, voters: 3 }, Instant::now()));
            let ballot = AbortOnDropHandle::new(tokio::spawn(ended));
            tokio::time::advance(age).await;
            assert_eq!(fresh_majority(Some(ballot)).await.is_some(), counts);
        }
    }
}
