//! Compares replicas with their master: whether they get its writes, and whether they would serve as it does.

use std::time::Duration;

use futures_util::future::join_all;
use portolan_engine::{Difference, EngineKind, NodeError, NodeId, Probe, Profile, Role, Severity};
use portolan_types::{Message, message};
use tokio::time::{Instant, sleep};

use super::Nodes;
use crate::model::{Cluster, Node, Shard};
use crate::probed::KEY_BYTES;

/// How long a replica may take to get what its master had, and how often it is asked.
const CATCH_UP: (Duration, Duration) = (Duration::from_secs(1), Duration::from_millis(50));
/// A replica of Redis or Valkey acknowledges every second, and its master counts whole seconds.
const UNHEARD_S: u64 = 3;
/// An idle master of Kvrocks pings every two to three seconds.
const UNPINGED_S: u64 = 6;

/// A replica beside its master.
#[derive(Debug, Clone)]
pub struct Comparison {
    pub replica: NodeId,
    /// Whether it has its master's data.
    pub link: Link,
    /// Those that its operator has not accepted and those that have been, the worst first.
    pub differences: Vec<Difference>,
}

/// The state of a replica's data. Texts are the end of a sentence about the replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Link {
    /// It has all that its master had a moment ago.
    Live,
    /// It is linked, and has not got that in time.
    Slow(Message),
    /// It does not get its master's writes, or has lost some.
    Broken(Message),
}

impl Comparison {
    /// The differences that the operator of its cluster has not accepted, the worst first.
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
    /// Compares all replicas that answer, in the shards whose master does.
    pub(crate) async fn compare(&self, cluster: &Cluster) -> Vec<Comparison> {
        let shards = cluster.shards.iter().filter(|it| it.nodes.len() > 1);
        let compared = join_all(shards.map(|it| self.compare_shard(cluster, it))).await;
        compared.into_iter().flatten().flatten().collect()
    }

    /// What speaks against a replica as the successor of its master, the worst first.
    pub(crate) async fn objections(
        &self,
        cluster: &Cluster,
        master: &Node,
        replica: &Node,
    ) -> Result<Vec<Difference>, NodeError> {
        let (master, replica) =
            tokio::try_join!(self.profile(cluster, master), self.profile(cluster, replica))?;
        Ok(Vec::from_iter(unaccepted(&replica.differences_from(&master), cluster).cloned()))
    }

    /// A profile takes many round trips, so a distant or busy node needs longer for it than a probe may take.
    async fn profile(&self, cluster: &Cluster, node: &Node) -> Result<Profile, NodeError> {
        let (engine, access) = self.reach(cluster, node)?;
        engine.profile(&access).await
    }

    async fn compare_shard(&self, cluster: &Cluster, shard: &Shard) -> Option<Vec<Comparison>> {
        let master = shard.master()?;
        let seen = &self.probe(cluster, master).await.ok()?;
        let profile = &self.profile(cluster, master).await.ok()?;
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
                differences: self.profile(cluster, replica).await.ok()?.differences_from(profile),
            })
        });
        Some(join_all(compared).await.into_iter().flatten().collect())
    }

    /// `before` is a probe of the shard's master. None if a node does not answer.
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
        // The master may have deleted keys since, and written others.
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
