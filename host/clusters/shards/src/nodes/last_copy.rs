//! Decides whether Portolan can safely unblock a replica's replication. It is unsafe if the replica has the last copy
//! of some data, which copying its master would overwrite. The decision uses only fresh probes and the store.

use portolan_engine::{LogComparison, NodeError, Probe};
use tokio::time::timeout;

use super::Nodes;
use crate::control::{COMPARE, Readings, Restarted};
use crate::model::{Loss, Node};
use crate::probed::ProbedShard;

/// Whether a replica's data would be overwritten if it were allowed to copy its master.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Danger {
    None,
    /// Copying the master might overwrite the last copy of some data on the replica. This is uncertain because one of
    /// the nodes does not answer.
    Possible,
    /// The replica's data would probably be overwritten: both the replica and its master answer, and nothing shows that
    /// the master has the replica's data.
    Evident,
}

/// The inputs for judging whether a replica has the last copy of some data: the shard's probe results, and the master's
/// last stored replication position.
#[derive(Clone, Copy)]
pub(super) struct Copies<'a> {
    pub(super) nodes: &'a Nodes,
    pub(super) shard: ProbedShard<'a>,
    pub(super) readings: &'a Readings,
}

impl Copies<'_> {
    /// Rates the risk of letting a replica connect to its master. The replica may hold the only copy of some data, and
    /// could lose it.
    pub(super) async fn danger_to(self, node: &Node, replica: &Probe) -> Danger {
        if replica.is_linked || replica.is_empty() {
            return Danger::None;
        }
        if self.shard.shard.is_kept_by(node) {
            return Danger::Evident;
        }
        if self.shard.shard.loss.as_ref().is_some_and(Loss::is_keeper_given_up) {
            return Danger::None;
        }
        match self.shard.master() {
            Some((master, Ok(now))) => match self.lacks((master, now), (node, replica)).await {
                Ok(true) | Err(_) => Danger::Evident,
                Ok(false) => Danger::None,
            },
            Some((_, Err(NodeError::Stranger(_)))) => Danger::Evident,
            Some((_, Err(_))) | None => Danger::Possible,
        }
    }

    /// Rates how risky it is to let the master send full copies of its data again. A full copy overwrites a replica,
    /// and that replica may hold the last copy of some data. A replica is not at risk while its replication is stopped.
    pub(super) async fn danger_from(self, master: &Probe) -> Danger {
        let has_lost = match &self.shard.shard.loss {
            Some(loss) if loss.is_keeper_given_up() => false,
            Some(loss) if !loss.is_accepted => true,
            _ => master.is_empty(),
        };
        let mut worst = Danger::None;
        for (node, seen) in Vec::from_iter(self.shard.replicas()) {
            worst = worst.max(match seen {
                Ok(replica) if !replica.is_held => self.danger_to(node, replica).await,
                Ok(_) | Err(NodeError::Stranger(_)) => Danger::None,
                Err(_) if !node.has_synced => Danger::None,
                Err(_) if has_lost => Danger::Evident,
                Err(_) => Danger::Possible,
            });
        }
        worst
    }

    /// Whether the master is missing writes that a replica has, or it cannot be proven that the master has them.
    async fn lacks(
        self,
        (master, now): (&Node, &Probe),
        (node, replica): (&Node, &Probe),
    ) -> Result<bool, NodeError> {
        let (nodes, cluster) = (self.nodes, self.shard.cluster);
        let (engine, access) = nodes.reach(cluster, master)?;
        let known = self.readings.of(&master.id);
        match now.lineage.as_ref().zip(replica.lineage.as_ref()) {
            // The master still runs under its stored process id, so it lacks none of the replica's data. The leader
            // stores a process id only after it has checked that process's data.
            Some(_) if known.as_ref().is_some_and(|it| it.process == now.process) => Ok(false),
            Some((ours, theirs)) if ours.id == theirs.id => Ok(replica.sequence > now.sequence),
            // The master's earlier replication position is not stored. Assume that it lacks the replica's data, unless
            // its replication history reaches the replica's offset.
            Some((ours, theirs)) if known.is_none() => {
                Ok(ours.continues_up_to(theirs) < replica.written().max(1))
            }
            Some((lineage, _)) => {
                let since_start = nodes.in_time(cluster, engine.since_start(&access)).await.ok();
                let restarted = Restarted {
                    now: lineage,
                    sequence: now.sequence,
                    known: known.as_ref(),
                    since_start,
                    has_migrated: false,
                };
                Ok(restarted.lacks(replica, None).is_some())
            }
            None if replica.sequence > now.sequence => Ok(true),
            None => {
                let (_, follower) = nodes.reach(cluster, node)?;
                let compared =
                    timeout(COMPARE, engine.compare(&access, &follower, replica.sequence));
                let compared = compared.await.map_err(|_| NodeError::timed_out(COMPARE))?;
                Ok(matches!(compared?, Some(LogComparison::Diverged { .. })))
            }
        }
    }
}
