//! Finds out whether the replicas of a target have what their master has. The source deletes its keys when the slots get
//! their new owner, so from then on only those replicas can replace the master.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use portolan_engine::{NodeId, Peer, Role, SlotSet};
use tokio::time::{Instant, sleep, timeout_at};

use super::Mover;
use super::observation::{Copies, End};
use crate::model::{Cluster, Node, Shard};

/// How long a replica may take to catch up, and how long if it is making progress.
const CATCH_UP: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(10));
const LOOK_AGAIN: Duration = Duration::from_millis(2);
/// How long the other replicas are awaited once one has caught up, so that a frozen one does not slow every step.
pub(super) const STRAGGLERS: Duration = Duration::from_millis(100);

impl Mover<'_> {
    /// The most that any replica of a shard has of what its master has just shown.
    pub(super) async fn best_copy(
        &self,
        cluster: &Cluster,
        index: usize,
        master: &End,
        slots: &SlotSet,
    ) -> Copies {
        let copies = self.copies(cluster, index, master, slots, Duration::ZERO).await;
        let has_replicas = cluster.shards[index].nodes.len() > 1;
        let none = if has_replicas { Copies::Silent } else { Copies::Confirmed };
        copies.into_iter().map(|(_, it)| it).max().unwrap_or(none)
    }

    /// What each replica of a shard has; nothing if its master does not answer. A replica must also know that its master
    /// owns `slots`. Once one has caught up, the others get the time `grace`.
    pub(super) async fn copies(
        &self,
        cluster: &Cluster,
        index: usize,
        master: &End,
        slots: &SlotSet,
        grace: Duration,
    ) -> Vec<(NodeId, Copies)> {
        let (shard, Ok(probe)) = (&cluster.shards[index], &master.probe) else { return vec![] };
        let replicas = Vec::from_iter(shard.nodes.iter().filter(|it| it.role == Role::Slave));
        let mut found = Vec::from_iter(replicas.iter().map(|it| (it.id.clone(), Copies::Silent)));
        let mut asked = FuturesUnordered::new();
        for (at, node) in replicas.into_iter().enumerate().filter(|(_, it)| !it.is_down()) {
            asked.push(async move {
                (at, self.catch_up(cluster, shard, node, (probe.sequence, slots)).await)
            });
        }
        let mut deadline = Instant::now() + 2 * CATCH_UP.1;
        while let Ok(Some((at, copies))) = timeout_at(deadline, asked.next()).await {
            found[at].1 = copies;
            if copies == Copies::Confirmed {
                deadline = deadline.min(Instant::now() + grace);
            }
        }
        found
    }

    async fn catch_up(
        &self,
        cluster: &Cluster,
        shard: &Shard,
        node: &Node,
        (goal, slots): (u64, &SlotSet),
    ) -> Copies {
        let (began, mut last) = (Instant::now(), None);
        let mut deadline = began + CATCH_UP.0;
        while let Ok(probe) = self.nodes.probe(cluster, node).await {
            if node.needs_resync || !shard.is_followed_by(&probe) {
                return Copies::Unlinked;
            }
            if probe.sequence >= goal
                && (probe.is_linked || node.has_synced && !slots.is_empty())
                && self.would_inherit(cluster, shard, node, slots).await
            {
                return Copies::Confirmed;
            }
            if last.replace(probe.sequence).is_some_and(|it| it < probe.sequence.min(goal)) {
                deadline = (Instant::now() + CATCH_UP.0).min(began + CATCH_UP.1);
            }
            match probe.is_linked {
                false => return Copies::Unlinked,
                true if Instant::now() > deadline => return Copies::Behind,
                true => sleep(LOOK_AGAIN.max(began.elapsed() / 4)).await,
            }
        }
        Copies::Silent
    }

    /// Whether a replica knows that its master owns `slots`. It learns that by gossip, apart from the keys, and Valkey
    /// deletes the keys of any other slot when it promotes the replica.
    async fn would_inherit(
        &self,
        cluster: &Cluster,
        shard: &Shard,
        replica: &Node,
        slots: &SlotSet,
    ) -> bool {
        let Some(master) = shard.master().filter(|_| !slots.is_empty() && cluster.uses_gossip())
        else {
            return true;
        };
        let has_all = |peer: &Peer| peer.id == master.id && slots.without(&peer.slots).is_empty();
        let Ok((engine, access)) = self.nodes.reach(cluster, replica) else { return false };
        // A node without peers takes no part in gossip.
        let peers = self.nodes.in_time(cluster, engine.peers(&access)).await;
        peers.is_ok_and(|peers| peers.is_empty() || peers.iter().any(has_all))
    }
}
