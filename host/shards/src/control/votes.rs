//! Asks the voters whether they reach a node: that the leader cannot reach a master is not enough to replace
//! it.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_engine::NodeId;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::health::Health;
use crate::model::{Cluster, Node, Shard};
use crate::names::{Name, Place};
use crate::shards::Shards;

const TOPIC: &str = "shards/reach";
/// Time for the round trip to a voter in another city, in addition to the probe itself.
const WAY: Duration = Duration::from_millis(1_000);
/// Votes that have waited for longer are asked for again: the node may be back.
const FRESH: Duration = Duration::from_millis(100);

#[derive(Serialize, Deserialize)]
struct Question {
    namespace: Name,
    cluster: Name,
    node: NodeId,
}

/// Whether a voter reaches the node; none if it does not know the node.
#[derive(Serialize, Deserialize)]
struct Answer {
    reaches: Option<bool>,
}

/// The voters' answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Votes {
    /// How many voters cannot reach the node, the leader included.
    pub(super) down: usize,
    /// The number of all voters, whether they answered or not.
    pub(super) voters: usize,
}

impl Votes {
    pub(super) fn is_majority(self) -> bool {
        self.down > self.voters / 2
    }
}

/// The votes that are under way, by master, each with the time of its end.
pub(super) struct Ballots(HashMap<NodeId, AbortOnDropHandle<(Votes, Instant)>>);

impl Ballots {
    /// The votes against a master, if they are a majority and fresh.
    pub(super) async fn count(&mut self, master: &NodeId) -> Option<Votes> {
        let (votes, ended) = self.0.remove(master)?.await.ok()?;
        (votes.is_majority() && ended.elapsed() <= FRESH).then_some(votes)
    }
}

impl Shards {
    /// Asks about the masters that are down if they miss one more probe. So the voters wait for one that hangs
    /// together with the leader, and not after it.
    pub(super) fn ask_early(
        self: &Arc<Self>,
        place: &Place,
        cluster: &Cluster,
        health: &Health,
    ) -> Ballots {
        let all_but_one = self.options.with(&cluster.settings).failover_after.max(2) - 1;
        let masters = cluster.shards.iter().filter_map(Shard::master);
        let suspects = masters.filter(|master| health.silent_for(&master.id) == all_but_one);
        let ballots = suspects.map(|master| {
            let (shards, place, id) = (Arc::clone(self), place.clone(), master.id.clone());
            let ballot = async move { (shards.votes(&place, &id).await, Instant::now()) };
            (
                master.id.clone(),
                AbortOnDropHandle::new(tokio::spawn(ballot)),
            )
        });
        Ballots(ballots.collect())
    }

    /// Makes this member answer when others ask whether it reaches a node.
    pub(super) fn answer_votes(self: &Arc<Self>) {
        let shards = Arc::downgrade(self);
        self.member.on_ask(TOPIC, move |question| {
            let shards = shards.clone();
            async move {
                let reaches = match (shards.upgrade(), serde_json::from_slice(&question)) {
                    (Some(shards), Ok(question)) => shards.reaches(question).await,
                    _ => None,
                };
                // A plain struct: serde_json cannot fail on it.
                serde_json::to_vec(&Answer { reaches }).unwrap_or_default()
            }
        });
    }

    async fn reaches(&self, question: Question) -> Option<bool> {
        let place = (question.namespace, question.cluster);
        let mut cluster = self.here(&place).await.ok()??.document;
        // Its replicas are probed too: they can tell whether it still has its data.
        let is_asked_for = |node: &Node| node.id == question.node;
        cluster
            .shards
            .retain(|shard| shard.nodes.iter().any(is_asked_for));
        let at = cluster.nodes().position(|(_, node)| is_asked_for(node))?;
        let seen = self.probe_all(&cluster).await.swap_remove(at);
        Some(!seen.is_err_and(|error| error.is_absence()))
    }

    /// Asks all other voters whether they reach a node that this member does not.
    pub(super) async fn votes(&self, place: &Place, node: &NodeId) -> Votes {
        let question = Question {
            namespace: place.0.clone(),
            cluster: place.1.clone(),
            node: node.clone(),
        };
        let question = serde_json::to_vec(&question).unwrap_or_default();
        let voters = self.member.voters();
        let others = voters.iter().filter(|id| **id != self.member.id());
        let answers = others.map(|id| {
            let timeout = self.options.probe_timeout() + WAY;
            let answer = self.member.ask(*id, TOPIC, question.clone(), timeout);
            async move {
                let answer = answer.await.ok()?;
                serde_json::from_slice::<Answer>(&answer).ok()?.reaches
            }
        });
        let answers = join_all(answers).await;
        let down = answers.iter().filter(|answer| **answer == Some(false));
        Votes {
            down: down.count() + usize::from(voters.contains(&self.member.id())),
            voters: voters.len(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_is_more_than_half_of_all_voters() {
        let majority = |down, voters| Votes { down, voters }.is_majority();
        assert!(majority(1, 1));
        assert!(!majority(1, 2) && majority(2, 2));
        assert!(!majority(1, 3) && majority(2, 3));
        assert!(!majority(2, 4) && majority(3, 4));
    }

    #[tokio::test(start_paused = true)]
    async fn early_votes_count_only_as_a_fresh_majority() {
        let master = NodeId::random();
        for (down, age, counts) in [(2, FRESH, true), (1, FRESH, false), (2, 2 * FRESH, false)] {
            let ended = std::future::ready((Votes { down, voters: 3 }, Instant::now()));
            let ballot = AbortOnDropHandle::new(tokio::spawn(ended));
            tokio::time::advance(age).await;
            let mut ballots = Ballots([(master.clone(), ballot)].into());
            assert_eq!(ballots.count(&master).await.is_some(), counts);
        }
    }
}
