//! The interface to the Raft group: its store, its voters and its clock.

use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, FuturesUnordered, StreamExt};
use portolan_consensus::documents::{DocumentError, Documents};
use portolan_consensus::{
    ClusterKey, Consistency, Feature, Member, Record, Revision, Space, Txn, WatchError,
};
use portolan_engine::NodeId;
use portolan_types::{Message, now_ms};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::events::{Event, EventKind};
use crate::keys;
use crate::model::Cluster;
use crate::names::ClusterRef;

/// The topic of a question between Raft members: can you reach this database node?
pub(crate) const REACH: &str = "shards/reach";
/// Members vote on whether a node is reachable. Once a majority has answered, each further vote is awaited for this
/// long. That way, the resulting event can usually report all votes.
const STRAGGLERS: Duration = Duration::from_millis(50);

/// What cluster management needs from the Raft group. All keys are in the store's `shards` space.
#[async_trait]
pub trait Group: Send + Sync {
    /// Reads one key.
    async fn read(
        &self,
        key: &str,
        consistency: Consistency,
    ) -> Result<Option<Record>, DocumentError>;

    /// The keys that start with `prefix`, with the prefix removed.
    async fn names(
        &self,
        prefix: &str,
        consistency: Consistency,
    ) -> Result<Vec<String>, DocumentError>;

    /// Commits a change, and in the same transaction appends `events` to the journal at the key `journal`.
    async fn commit(
        &self,
        change: Txn,
        journal: &str,
        events: &[(EventKind, Message)],
    ) -> Result<Revision, DocumentError>;

    /// Streams a cluster's events whose numbers are above `after`. `from` is a store revision at which the cluster
    /// existed. The stream ends when the cluster is deleted.
    fn follow(
        &self,
        cluster_ref: &ClusterRef,
        from: Revision,
        after: Option<u64>,
    ) -> BoxStream<'static, Event>;

    /// Asks all other voters whether they reach a node that this member does not.
    async fn votes(&self, cluster_ref: &ClusterRef, node: &NodeId, patience: Duration)
    -> DownVotes;

    /// The addresses of the voters. Empty if they are not known.
    fn voter_addresses(&self) -> Vec<String> {
        vec![]
    }

    /// Returns once a key may have changed after this call.
    fn changed(&self, key: &str) -> BoxFuture<'static, ()>;

    /// Why a member may still run the previous release, which cannot read the steps of this one. `None` if none does.
    fn awaited_upgrade(&self) -> Option<Message>;

    /// The key that encrypts passwords. `None` before this member belongs to a group.
    fn key(&self) -> Option<ClusterKey>;

    /// Runs an action that accompanies a change to the store, such as logging it or updating metrics. A dry run skips
    /// the action.
    fn side_effect(&self, effect: &dyn Fn()) {
        effect();
    }

    /// The current time, in milliseconds since 1970.
    fn now_ms(&self) -> u64;
}

/// The result of asking the voters whether they reach a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DownVotes {
    /// How many voters cannot reach the node, the leader included.
    pub down: usize,
    /// The number of all voters, whether they answered or not.
    pub voters: usize,
}

impl DownVotes {
    pub(crate) fn is_majority(self) -> bool {
        self.down > self.voters / 2
    }
}

/// Asks a voter whether it reaches a node.
#[derive(Serialize, Deserialize)]
pub(crate) struct ReachRequest {
    #[serde(flatten)]
    pub(crate) cluster_ref: ClusterRef,
    pub(crate) node: NodeId,
}

/// A voter's answer to whether it can reach a database node. `reaches` is `None` if the voter does not know the node.
#[derive(Serialize, Deserialize)]
pub(crate) struct ReachReply {
    pub(crate) reaches: Option<bool>,
}

fn documents(member: &Member) -> Documents {
    Documents::new(member.clone(), Space::Shards)
}

#[async_trait]
impl Group for Member {
    async fn read(
        &self,
        key: &str,
        consistency: Consistency,
    ) -> Result<Option<Record>, DocumentError> {
        Ok(self.get(Space::Shards, key, consistency).await?)
    }

    async fn names(
        &self,
        prefix: &str,
        consistency: Consistency,
    ) -> Result<Vec<String>, DocumentError> {
        Ok(documents(self).names(prefix, consistency).await?.0)
    }

    async fn commit(
        &self,
        change: Txn,
        journal: &str,
        events: &[(EventKind, Message)],
    ) -> Result<Revision, DocumentError> {
        documents(self).commit_with(change, journal, events).await
    }

    fn follow(
        &self,
        cluster_ref: &ClusterRef,
        from: Revision,
        after: Option<u64>,
    ) -> BoxStream<'static, Event> {
        let events = documents(self).follow(keys::events(cluster_ref), from, after);
        // Watch the cluster's key too: the event journal cannot show the deletion of a cluster that has no events.
        let is_gone = deleted(self.clone(), keys::cluster(cluster_ref), from);
        events.take_until(Box::pin(is_gone)).boxed()
    }

    async fn votes(
        &self,
        cluster_ref: &ClusterRef,
        node: &NodeId,
        patience: Duration,
    ) -> DownVotes {
        let question = ReachRequest { cluster_ref: cluster_ref.clone(), node: node.clone() };
        let question = serde_json::to_vec(&question).unwrap_or_default();
        let voters = self.voters();
        let others = voters.iter().filter(|id| **id != self.id());
        let answers = others.map(|id| {
            let answer = self.ask(*id, REACH, question.clone(), patience);
            async move {
                let answer = answer.await.ok()?;
                serde_json::from_slice::<ReachReply>(&answer).ok()?.reaches
            }
        });
        let own = usize::from(voters.contains(&self.id()));
        count_votes(DownVotes { down: own, voters: voters.len() }, answers.collect()).await
    }

    fn voter_addresses(&self) -> Vec<String> {
        let mut addresses = self.addresses();
        self.voters().iter().filter_map(|id| addresses.remove(id)).collect()
    }

    fn changed(&self, key: &str) -> BoxFuture<'static, ()> {
        let mut watch = self.watch(Space::Shards, key.to_owned(), Revision::LATEST);
        Box::pin(async move { watch.changed().await })
    }

    fn awaited_upgrade(&self) -> Option<Message> {
        self.why_without(Feature::UndoableSteps)
    }

    fn key(&self) -> Option<ClusterKey> {
        self.cluster_key()
    }

    fn side_effect(&self, effect: &dyn Fn()) {
        Member::side_effect(self, effect);
    }

    fn now_ms(&self) -> u64 {
        now_ms()
    }
}

/// Collects the other voters' answers on whether a database node is down, and adds them to `votes`. Once there is a
/// majority, it waits only briefly for the rest. They may have been lost together with the node.
async fn count_votes(
    mut votes: DownVotes,
    mut answers: FuturesUnordered<impl Future<Output = Option<bool>>>,
) -> DownVotes {
    loop {
        let wait = if votes.is_majority() { STRAGGLERS } else { Duration::MAX };
        match timeout(wait, answers.next()).await {
            Ok(Some(reaches)) => votes.down += usize::from(reaches == Some(false)),
            Ok(None) | Err(_) => return votes,
        }
    }
}

/// Waits until a cluster that existed at a revision is deleted, or this member stops.
async fn deleted(member: Member, key: String, from: Revision) {
    let documents = documents(&member);
    let watch = |from| member.watch(Space::Shards, key.clone(), from);
    let mut changes = watch(from);
    loop {
        match changes.next().await {
            Ok(change) if *change.key == *key && change.record.is_none() => return,
            Ok(_) => {}
            Err(WatchError::Closed) => return,
            // Events were missed because of compaction, so check directly whether the cluster was deleted.
            Err(WatchError::Compacted { oldest }) => {
                let cluster = documents.load::<Cluster>(&key, Consistency::Stale);
                if matches!(cluster.await, Ok(None)) {
                    return;
                }
                changes = watch(oldest);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_is_more_than_half_of_all_voters() {
        let majority = |down, voters| DownVotes { down, voters }.is_majority();
        assert!(majority(1, 1));
        assert!(!majority(1, 2) && majority(2, 2));
        assert!(!majority(1, 3) && majority(2, 3));
        assert!(!majority(2, 4) && majority(3, 4));
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_vote_is_waited_for_only_if_it_decides() {
        for (first, late_ms, down) in [(false, 10, 3), (false, 900, 2), (true, 900, 2)] {
            let answers = [(first, 0), (false, late_ms)].map(async |(reaches, ms)| {
                tokio::time::sleep(Duration::from_millis(ms)).await;
                Some(reaches)
            });
            let votes =
                count_votes(DownVotes { down: 1, voters: 3 }, answers.into_iter().collect());
            assert_eq!(votes.await.down, down);
        }
    }
}
