//! Moves the master role to a replica in many shards of one cluster, without losing writes.
//!
//! Each handover follows the steps of a manual failover, but all shards of a batch share their Raft commits. Separate
//! failovers would compete to update the cluster's stored document while their masters accept no writes.

use std::time::Duration;

use futures_util::future::join_all;
use portolan_engine::{EngineKind, NodeId, Probe, Role};
use portolan_types::{ToMessage, message};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::Failovers;
use super::failover::{Failover, FailoverRequest};
use crate::control::Readings;
use crate::error::ShardsError;
use crate::model::{Cluster, Node, Outage};
use crate::moves::Migrations;
use crate::names::ClusterRef;
use crate::nodes::{PushReport, Unreached};

/// How many shards' handovers share one commit to the store. Their masters accept no writes until the slowest replica
/// among them has caught up.
const BATCH: usize = 10;
/// A master's writes are blocked for a handover only if its replica has just shown a replication delay within this
/// limit, in milliseconds.
const MAX_DELAY_MS: u64 = 500;

/// The result of an attempt to hand several masters over to replicas. Shards are named by their index.
#[derive(Debug, Default)]
pub struct HandoverReport {
    /// For how long each master blocked its clients' writes during its handover.
    pub stalls: Vec<(usize, Duration)>,
    /// Why the handovers of some shards are not done. Waiting does not resolve a [`ShardsError::Conflict`].
    pub errors: Vec<(usize, ShardsError)>,
}

impl HandoverReport {
    fn retry(&mut self, index: usize, reason: impl ToMessage) {
        self.errors.push((index, ShardsError::Unavailable(reason.to_message())));
    }
}

/// Makes the `successors` the masters of their shards, in batches. No batch begins after `stop` is cancelled.
pub(super) async fn hand_over_all(
    failovers: &Failovers,
    cluster_ref: &ClusterRef,
    successors: &[NodeId],
    stop: &CancellationToken,
    report: &mut HandoverReport,
) -> Result<(), ShardsError> {
    let request = &FailoverRequest::default();
    for successors in successors.chunks(BATCH) {
        let store = &failovers.store;
        let (stored, (_, queue)) =
            tokio::try_join!(store.cluster(cluster_ref), store.queue(cluster_ref))?;
        let (cluster, mut planned) = (&stored.document, vec![]);
        cluster.check_managed()?;
        for (index, replica) in cluster.nodes() {
            if successors.contains(&replica.id)
                && replica.role == Role::Slave
                && !replica.is_barred()
                && let Some(master) = cluster.shards[index].master()
            {
                planned.push(Failover {
                    failovers,
                    cluster_ref,
                    cluster,
                    index,
                    master,
                    replica,
                    request,
                    gives_up_step: false,
                });
            }
        }
        if cluster.is_left_to_sentinels {
            for failover in planned {
                let preferred = Some(failover.replica.id.to_string());
                let request = FailoverRequest { preferred, ..request.clone() };
                let moved =
                    Box::pin(failovers.fail_over_by_sentinels(cluster_ref, cluster, &request))
                        .await;
                report.errors.extend(moved.err().map(|error| (failover.index, error)));
            }
            continue;
        }
        let checked = join_all(planned.iter().map(|it| check_ready(*it, &queue))).await;
        let (mut batch, mut before) = (vec![], vec![]);
        for (failover, checked) in planned.into_iter().zip(checked) {
            match checked {
                Ok(probes) => {
                    batch.push(failover);
                    before.push(probes);
                }
                Err(error) => report.retry(failover.index, error),
            }
        }
        if stop.is_cancelled() {
            break;
        }
        let ids: Vec<NodeId> =
            batch.iter().flat_map(|it| [it.master.id.clone(), it.replica.id.clone()]).collect();
        let _reserved = failovers.nodes.reserved.reserve(ids);
        let switched = match cluster.uses_gossip() {
            true => switch_roles(&batch, &before, report).await,
            false => fence_and_switch(&batch, &before, report).await,
        };
        batch.iter().for_each(|it| it.free_paused_clients());
        switched?;
    }
    Ok(())
}

/// Checks that a handover is safe and will be short, and returns the probes of the master and the replica.
async fn check_ready(
    failover: Failover<'_>,
    queue: &Migrations,
) -> Result<(Probe, Probe), ShardsError> {
    let Failover { failovers, cluster_ref, cluster, master, replica, .. } = failover;
    failover.check(cluster, queue)?;
    if !cluster.mode.is_sharded()
        && let Some(blocker) = failovers.nodes.blocker(cluster, replica).await
    {
        return Err(ShardsError::Unavailable(blocker));
    }
    let keeps_up = async {
        let first = failovers.nodes.probe(cluster, master).await;
        let goal = first.map_err(ShardsError::node(&master.addr))?.sequence;
        let request =
            &FailoverRequest { sync_timeout_ms: MAX_DELAY_MS, ..FailoverRequest::default() };
        let briefly = Failover { request, ..failover };
        briefly.wait_until(|_, theirs| !theirs.is_linked || theirs.sequence >= goal).await
    };
    let ((ours, theirs), ()) = tokio::try_join!(keeps_up, check_epochs(failover))?;
    let follows = theirs.is_linked && cluster.shards[failover.index].is_followed_by(&theirs);
    if !follows || replica.needs_resync || ours.role != Role::Master {
        return Err(ShardsError::Unavailable(message!(
            "cluster-not-caught-up-master-yet",
            "{addr} has not caught up with its master yet",
            addr = replica.addr
        )));
    }
    // Wait until the leader has probed the replica's current process, so that it does not mistake the new master for a
    // restarted one.
    let last = failovers.nodes.last_answers.get(cluster_ref);
    if !last.is_some_and(
        |last| matches!(last.of(&replica.id), Some(Ok(it)) if it.process == theirs.process),
    ) {
        return Err(ShardsError::Unavailable(message!(
            "cluster-leader-not-probed-yet",
            "the leader has not probed {addr} yet",
            addr = replica.addr
        )));
    }
    match Readings::load(&failovers.store, cluster_ref).await?.unchecked(master, &ours) {
        Some(reason) => Err(ShardsError::Unavailable(reason)),
        None => Ok((ours, theirs)),
    }
}

/// Fails until the master and the replica agree on Redis Cluster's config epochs, which decide who owns a slot. A
/// promoted Redis or Valkey replica takes the highest epoch that it knows, plus one. The old master would win the slots
/// back with a higher epoch. It can also get one by resolving an epoch collision with another master.
async fn check_epochs(failover: Failover<'_>) -> Result<(), ShardsError> {
    let Failover { failovers, cluster, master, replica, .. } = failover;
    if !cluster.uses_gossip() {
        return Ok(());
    }
    let peers = |node| failovers.nodes.peers(cluster, node);
    let (ours, theirs) = tokio::join!(peers(master), peers(replica));
    let is_agreed = ours.iter().find(|it| it.id == master.id).is_some_and(|own| {
        let mut others =
            ours.iter().filter(|it| it.id != own.id && !it.is_failing && !it.slots.is_empty());
        others.all(|it| it.epoch != own.epoch) && theirs.iter().any(|it| it.epoch >= own.epoch)
    });
    match is_agreed {
        true => Ok(()),
        false => Err(ShardsError::Unavailable(message!(
            "cluster-nodes-not-agree-epoch-yet",
            "the nodes do not agree on the epoch of {addr} yet",
            addr = master.addr
        ))),
    }
}

/// Runs planned failovers for a batch of Redis or Valkey cluster masters. The servers carry out the swap of master and
/// replica themselves. Once the new masters are committed to the store, any Raft leader can complete the swaps.
async fn switch_roles(
    batch: &[Failover<'_>],
    before: &[(Probe, Probe)],
    report: &mut HandoverReport,
) -> Result<(), ShardsError> {
    let [first, others @ ..] = batch else {
        return Ok(());
    };
    let appointed = first.commit_with(others, |cluster| {
        let mut events = vec![];
        for (failover, (_, theirs)) in batch.iter().zip(before) {
            events.extend(failover.promote(cluster, theirs.sequence, None)?);
        }
        Ok(events)
    });
    let (nodes, after) = (&first.failovers.nodes, &appointed.await?);
    let switches = batch.iter().map(|it| nodes.door(after).switch_roles(it.replica, it.master));
    for (failover, switch) in batch.iter().zip(join_all(switches).await) {
        report.stalls.extend(switch.stall.map(|it| (failover.index, it)));
        if let Some(error) = switch.error {
            let error = ShardsError::node(&failover.replica.addr)(error);
            let pushed = PushReport {
                failed: vec![Unreached::new(failover.replica, error)],
                ..PushReport::default()
            };
            if let Err(error) = failover.has_taken_over(pushed).await {
                report.retry(failover.index, error);
            }
        }
    }
    Ok(())
}

/// Runs a batch of planned failovers. It first blocks writes on the masters, and then sends the nodes a topology with
/// the new roles. The start of the batch is stored, so that any leader can complete or abort it from then on.
async fn fence_and_switch(
    batch: &[Failover<'_>],
    before: &[(Probe, Probe)],
    report: &mut HandoverReport,
) -> Result<(), ShardsError> {
    let [first, others @ ..] = batch else {
        return Ok(());
    };
    let (Failovers { store, nodes }, cluster_ref) = (first.failovers, first.cluster_ref);
    let fenced = first.commit_with(others, |cluster| {
        batch.iter().for_each(|it| it.begin_handover(cluster));
        Ok(vec![])
    });
    let (fenced, began) = (&fenced.await?, Instant::now());
    let stopped = batch.iter().zip(before).map(|(failover, (ours, _))| async move {
        (pause(*failover).await, failover.fence_and_wait(fenced, ours).await)
    });
    let stopped = join_all(stopped).await;
    let ended = store.update(cluster_ref, |cluster| {
        let mut events = vec![];
        for (failover, (_, waited)) in batch.iter().zip(&stopped) {
            events.extend(failover.end_handover(cluster, fenced, waited)?);
        }
        Ok(events)
    });
    let after = &ended.await?;
    let reopened = batch
        .iter()
        .zip(&stopped)
        .map(|(failover, (is_paused, _))| reopen(*failover, after, *is_paused));
    let reopened = join_all(reopened).await;
    for ((failover, (_, waited)), at) in batch.iter().zip(stopped).zip(reopened) {
        report.stalls.push((failover.index, at - began));
        if !failover.is_stored_in(after) {
            report.retry(failover.index, waited.err().unwrap_or_else(|| failover.overtaken()));
        }
    }
    let is_other = |node: &Node| {
        node.outage != Some(Outage::Down)
            && batch.iter().all(|it| node.id != it.master.id && node.id != it.replica.id)
    };
    nodes.push_to(cluster_ref, after, false, is_other).await;
    Ok(())
}

/// Pauses the master of a sharded cluster, so that its clients wait instead of being redirected back and forth. Returns
/// whether the pause worked.
async fn pause(failover: Failover<'_>) -> bool {
    let Failover { failovers, cluster, master, request, .. } = failover;
    let door = failovers.nodes.door(cluster);
    cluster.mode.is_sharded() && door.pause(master, request.pause_timeout()).await.is_ok()
}

/// Ends a handover by sending the new topology to the old master and to the replica that replaces it. Returns the time
/// from which clients can write again.
async fn reopen(failover: Failover<'_>, after: &Cluster, is_paused: bool) -> Instant {
    let Failover { failovers, cluster_ref, master, replica, .. } = failover;
    let nodes = &failovers.nodes;
    if after.engine == EngineKind::Redis {
        // On Redis and Valkey, send the new topology to the old master too. Its writes are paused, so its clients wait
        // until it gets that topology.
        let is_either = |it: &Node| it.id == replica.id || it.id == master.id;
        nodes.push_to(cluster_ref, after, false, is_either).await;
        return Instant::now();
    }
    let mut taken_over = None;
    if failover.is_stored_in(after) {
        // Send the topology to the new master first, because the old master redirects its clients there.
        nodes.push_to(cluster_ref, after, false, |it| it.id == replica.id).await;
        taken_over = Some(Instant::now());
    }
    nodes.push_to(cluster_ref, after, false, |it| it.id == master.id).await;
    if is_paused {
        // A failure is ignored, because the pause also expires by itself.
        let _ = nodes.door(after).resume(master).await;
    }
    taken_over.filter(|_| !is_paused).unwrap_or_else(Instant::now)
}
