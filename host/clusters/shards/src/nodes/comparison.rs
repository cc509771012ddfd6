//! Compares replicas with their master: whether they receive its writes, and whether they could serve its clients in
//! the same way.

use std::time::Duration;

use futures_util::future::join_all;
use portolan_engine::{Difference, EngineKind, NodeError, NodeId, Probe, Role, Severity};
use portolan_types::{Message, message};
use tokio::time::{Instant, sleep};

use super::Nodes;
use crate::model::{Cluster, Node, Shard};
use crate::probed::KEY_BYTES;

/// How long a replica may take to reach its master's probed sequence number, and how often it is polled.
const CATCH_UP: (Duration, Duration) = (Duration::from_secs(1), Duration::from_millis(50));
/// After this many seconds without an acknowledgement, a Redis or Valkey replica's link counts as broken. A replica
/// acknowledges every second, and its master counts whole seconds.
const UNHEARD_S: u64 = 3;
/// After this many seconds without contact, a Kvrocks replica's link counts as broken. An idle Kvrocks master pings
/// every two to three seconds.
const UNPINGED_S: u64 = 6;

/// The result of comparing a replica with its master.
#[derive(Debug, Clone)]
pub struct Comparison {
    pub replica: NodeId,
    /// Whether the replica receives its master's writes and has its data.
    pub link: Link,
    /// All differences between the replica and its master, the worst first, including those that the operator has
    /// accepted.
    pub differences: Vec<Difference>,
}

/// The state of a replica's replication. The message in a variant is worded to complete a sentence whose subject is the
/// replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Link {
    /// The replica has all data that its master had a moment ago.
    Live,
    /// The replica is linked, but did not catch up with its master in time.
    Slow(Message),
    /// The replica does not receive its master's writes, or has lost some.
    Broken(Message),
}

impl Comparison {
    /// The differences that the cluster's operator has not accepted, the worst first.
    pub fn unaccepted<'a>(&'a self, cluster: &'a Cluster) -> impl Iterator<Item = &'a Difference> {
        unaccepted(&self.differences, cluster)
    }
}

fn unaccepted<'a>(
    all: &'a [Difference],
    cluster: &'a Cluster,
) -> impl Iterator<Item = &'a Difference> {
    let accepted = &cluster.settings.accepted_differences;
    all.iter().filter(|it| it.severity == Severity::NoRoom || !accepted.contains(&it.name))
}

impl Nodes {
    /// Compares each replica that answers with its master. Shards whose master does not answer are skipped.
    pub(crate) async fn compare(&self, cluster: &Cluster) -> Vec<Comparison> {
        let shards = cluster.shards.iter().filter(|it| it.nodes.len() > 1);
        let compared = join_all(shards.map(|it| self.compare_shard(cluster, it))).await;
        compared.into_iter().flatten().flatten().collect()
    }

    /// The ways in which a replica differs from its master that speak against promoting it, the worst first.
    /// Differences that the operator has accepted are left out.
    pub(crate) async fn objections(
        &self,
        cluster: &Cluster,
        master: &Node,
        replica: &Node,
    ) -> Result<Vec<Difference>, NodeError> {
        let (master, replica) = tokio::try_join!(
            self.door(cluster).profile(master),
            self.door(cluster).profile(replica)
        )?;
        Ok(Vec::from_iter(unaccepted(&replica.differences_from(&master), cluster).cloned()))
    }

    async fn compare_shard(&self, cluster: &Cluster, shard: &Shard) -> Option<Vec<Comparison>> {
        let master = shard.master()?;
        let seen = &self.probe(cluster, master).await.ok()?;
        let profile = &self.door(cluster).profile(master).await.ok()?;
        let replicas = shard.nodes.iter().filter(|it| it.role == Role::Slave);
        let compared = replicas.map(|replica| async move {
            let link = self.link(cluster, shard, seen, replica).await?;
            let unheard = profile.silence_of(&replica.addr).filter(|it| *it >= UNHEARD_S);
            Some(Comparison {
                replica: replica.id.clone(),
                link: match (link, unheard) {
                    (Link::Live | Link::Slow(_), Some(seconds)) => silent_for(seconds),
                    (link, _) => link,
                },
                differences: self
                    .door(cluster)
                    .profile(replica)
                    .await
                    .ok()?
                    .differences_from(profile),
            })
        });
        Some(join_all(compared).await.into_iter().flatten().collect())
    }

    /// Checks whether a replica's replication works, by waiting for it to reach the master's position in the probe
    /// result `before`. `None` if a node does not answer.
    async fn link(
        &self,
        cluster: &Cluster,
        shard: &Shard,
        before: &Probe,
        replica: &Node,
    ) -> Option<Link> {
        let deadline = Instant::now() + CATCH_UP.0;
        let copy = loop {
            let copy = self.probe(cluster, replica).await.ok()?;
            if !copy.is_linked || !shard.is_followed_by(&copy) {
                let text = message!(
                    "cluster-not-linked-master-gets-no",
                    "is not linked to its master, so it gets no writes: see its log, and check its `masterauth`"
                );
                return Some(Link::Broken(text.to_owned()));
            }
            if copy.sequence >= before.sequence {
                break copy;
            }
            if Instant::now() > deadline {
                let (lag, unit) = (before.sequence - copy.sequence, cluster.engine.unit_of_lag());
                return Some(Link::Slow(message!(
                    "cluster-still-lacks-master-second-ago",
                    "still lacks {lag} {unit} that its master had a second ago"
                )));
            }
            sleep(CATCH_UP.1).await;
        };
        if let (EngineKind::Kvrocks, Some(seconds @ UNPINGED_S..)) =
            (cluster.engine, copy.last_contact_s)
        {
            return Some(silent_for(seconds));
        }
        let keys = |probe: &Probe| probe.lineage.as_ref().map_or(0, |it| it.keys);
        if keys(&copy) >= keys(before) {
            return Some(Link::Live);
        }
        // Before reporting that the replica lacks keys, probe the master again. Recent writes and deletions on the
        // master may explain the difference.
        let after = self.probe(cluster, shard.master()?).await.ok()?;
        let written = after.sequence.saturating_sub(copy.sequence) / KEY_BYTES;
        Some(match keys(&after).saturating_sub(keys(&copy) + written) {
            0 => Link::Live,
            keys => Link::Broken(message!(
                "cluster-lacks-least-keys-master",
                "lacks at least {keys} keys of its master: have it copy the data anew"
            )),
        })
    }
}

fn silent_for(seconds: u64) -> Link {
    Link::Broken(message!(
        "cluster-no-contact-master-check-network",
        "has had no contact with its master for {seconds} s: check the network between them"
    ))
}
