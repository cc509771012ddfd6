//! The requests that the simulated operator sends.

use std::sync::Arc;
use std::time::Duration;

use portolan_engine::{EngineKind, NodeAddr, Role, SlotRange};
use portolan_shards::{Cluster, FailoverRequest, JobAction, MigrationRequest, ShardsError};
use rand::RngExt;
use tokio::time::timeout;

use super::{Defect, Driver};
use crate::stage::{CLUSTER, NAMESPACE, Stage, addrs};

const MAX_SHARDS: usize = 5;
const MAX_NODES: usize = 4;
/// The time limit of every operation, under any fault.
const TIME_LIMIT: Duration = Duration::from_secs(15);

/// An operator's request. Shards are named by their index.
#[derive(Debug)]
pub(super) enum Operation {
    FailOver { shard: usize, force: bool },
    Migrate(SlotRange, MigrationRequest),
    ChangeMigration(u64, JobAction),
    AddNode(usize, NodeAddr),
    DeleteNode(usize, NodeAddr),
    AddShard(Vec<NodeAddr>),
    DeleteShard(usize),
    Sync { force: bool },
    AcceptLoss(usize),
}

impl Driver {
    pub(super) fn operate(&mut self) {
        if let Some(operation) = self.choose(&self.stage.stored()) {
            self.request(operation);
        }
    }

    /// Sends a request to the leader.
    pub(super) fn request(&self, operation: Operation) {
        let (stage, cluster) = (self.stage.clone(), self.stage.stored());
        stage.trace.note(format!("{operation:?}"));
        self.stage.on_leader(async move {
            let answer = timeout(TIME_LIMIT, operation.send(&stage, &cluster)).await;
            match answer {
                Ok(Ok(())) => stage.trace.note(format!("{operation:?} is done")),
                Ok(Err(error)) => stage.trace.note(format!("{operation:?}: {error}")),
                Err(_) => stage.trace.fail(format!("{operation:?} takes too long")),
            }
        });
    }

    fn choose(&mut self, cluster: &Cluster) -> Option<Operation> {
        let (count, force) = (cluster.shards.len(), self.random.random_ratio(1, 3));
        let shard = self.below(count);
        let nodes = addrs(cluster, shard);
        Some(match self.below(13) {
            0..3 if self.kind == EngineKind::Kvrocks => {
                self.disturb(cluster.shards[shard].id, false);
                Operation::FailOver { shard, force }
            }
            3..7 if count > 1 => {
                let request = MigrationRequest {
                    target: (shard + 1 + self.below(count - 1)) % count,
                    slot_only: self.defect == Some(Defect::KeysStayBehind),
                    force,
                    ..MigrationRequest::default()
                };
                Operation::Migrate(self.some_slots(cluster, shard)?, request)
            }
            7 if nodes.len() < MAX_NODES => Operation::AddNode(shard, self.spare(cluster)),
            8 => {
                let node = nodes[self.below(nodes.len())].clone();
                self.is_dispensable(cluster, &node).then_some(())?;
                self.disturb(cluster.shards[shard].id, false);
                Operation::DeleteNode(shard, node)
            }
            9 if cluster.shards[shard].slots.is_empty() => {
                let is_free = nodes.iter().all(|it| self.is_dispensable(cluster, it));
                is_free.then_some(Operation::DeleteShard(shard))?
            }
            9 if count < MAX_SHARDS => {
                let nodes = 1 + self.below(2);
                Operation::AddShard(self.fresh(nodes))
            }
            10 => Operation::Sync { force },
            11 if cluster.shards[shard].loss.as_ref()?.kept_by.is_none() => {
                Operation::AcceptLoss(shard)
            }
            _ => {
                // Pick one of the two latest migrations, because older ones can no longer change.
                let jobs = self.stage.history.jobs();
                let job = jobs.iter().rev().nth(self.below(2))?;
                let actions = [JobAction::Cancel, JobAction::Pause, JobAction::Resume];
                Operation::ChangeMigration(job.id, actions[self.below(3)])
            }
        })
    }

    /// Whether the operator may remove a node: it must neither accept writes nor have writes that its master lacks.
    fn is_dispensable(&self, cluster: &Cluster, node: &NodeAddr) -> bool {
        let Stage { twin, history, .. } = &*self.stage;
        twin.serves(node).is_empty() && !history.ledger().is_needed(cluster, node)
    }

    /// A node that was removed from the cluster, or a new one.
    fn spare(&mut self, cluster: &Cluster) -> NodeAddr {
        let is_free = |addr: &NodeAddr| cluster.nodes().all(|(_, node)| node.addr != *addr);
        let removed = self.stage.twin.nodes().into_iter().rfind(is_free);
        let removed = removed.filter(|_| self.random.random());
        removed.unwrap_or_else(|| self.fresh(1).remove(0))
    }

    fn some_slots(&mut self, cluster: &Cluster, shard: usize) -> Option<SlotRange> {
        let ranges = cluster.shards[shard].slots.ranges();
        let range = *ranges.get(self.below(ranges.len().max(1)))?;
        // Sometimes all slots move, so that shards become empty and can be deleted.
        if self.below(3) == 0 {
            return Some(range);
        }
        let first = self.random.random_range(range.first()..=range.last());
        SlotRange::new(first, self.random.random_range(first..=range.last()))
    }
}

impl Operation {
    async fn send(&self, stage: &Arc<Stage>, cluster: &Cluster) -> Result<(), ShardsError> {
        let (shards, ns, name) = (&stage.shards, NAMESPACE, CLUSTER);
        match *self {
            Self::FailOver { shard, force } => {
                fail_over(stage, cluster.shards[shard].id, shard, force).await?;
            }
            Self::Migrate(slots, ref request) => {
                shards.migrator.migrate_slots(ns, name, &[slots], request.clone()).await?;
            }
            Self::ChangeMigration(id, action) => {
                shards.migrator.change_migration(ns, name, id, action).await?;
            }
            Self::AddNode(shard, ref node) => {
                let node = stage.new_nodes(std::slice::from_ref(node));
                shards.provisioner.create_node(ns, name, shard, node, Role::Slave).await?;
            }
            Self::DeleteNode(shard, ref addr) => {
                let (_, node) = cluster.nodes().find(|(_, it)| it.addr == *addr).unwrap();
                shards.provisioner.delete_node(ns, name, shard, node.id.as_str()).await?;
            }
            Self::AddShard(ref nodes) => {
                shards.provisioner.create_shard(ns, name, stage.new_nodes(nodes)).await?;
            }
            Self::DeleteShard(shard) => {
                drop(shards.provisioner.delete_shard(ns, name, shard).await?)
            }
            Self::Sync { force } => drop(shards.provisioner.sync(ns, name, force).await?),
            Self::AcceptLoss(shard) => shards.configurator.accept_loss(ns, name, shard).await?,
        }
        Ok(())
    }
}

/// Requests a failover of the shard with the id `id` and the index `shard`.
pub(crate) async fn fail_over(
    stage: &Stage,
    id: u64,
    shard: usize,
    force: bool,
) -> Result<(), ShardsError> {
    let reasons = &stage.history.reasons;
    let request = FailoverRequest { force, ..FailoverRequest::default() };
    reasons.lock().asked.push(id);
    let answer = stage.shards.failovers.fail_over(NAMESPACE, CLUSTER, shard, &request);
    let answer = answer.await;
    let asked = &mut reasons.lock().asked;
    if let Some(at) = asked.iter().position(|it| *it == id) {
        asked.remove(at);
    }
    answer.map(drop)
}
