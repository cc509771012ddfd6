//! Manual failover. Either the new master has all writes that the old one acknowledged, or nothing changes.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::documents::until_settled;
use portolan_engine::{EngineKind, NodeAddr, NodeError, NodeId, Peer, Probe, Role, Severity};
use portolan_types::{Message, message};
use tokio::time::{Instant, sleep};

use super::PushReport;
use crate::control::{
    DataReading, Readings, candidate, given_up, is_barred, note_versions, peers_object,
    taken_since_start,
};
use crate::error::ShardsError;
use crate::events::{EventKind, NewEvent};
use crate::model::{Cluster, Node};
use crate::moves::Migrations;
use crate::names::ClusterRef;
use crate::nodes::Nodes;
use crate::probed::{ProbeResult, ProbedShard};
use crate::store::ClusterStore;

/// How long the replica may take to catch up, unless the request sets another time.
const CATCH_UP: Duration = Duration::from_secs(1);
/// How long the master's writes are paused at most, unless the request sets another time.
const PAUSE: Duration = Duration::from_secs(5);
/// The longest timeout that a failover request can ask for, in milliseconds.
const MOST_MS: u64 = 60_000;
pub(super) const LOOK_AGAIN: Duration = Duration::from_millis(10);

/// The options of a manual failover.
#[derive(Debug, Clone, Default)]
pub struct FailoverRequest {
    /// The id or address of the replica that takes over, or `None` for the replica with the most data.
    pub preferred: Option<String>,
    /// Also replaces a master that does not answer, and gives up the writes that the replica lacks. A forced failover
    /// does not wait for migrations from or to the shard.
    pub force: bool,
    /// If the replica has not caught up after `sync_timeout_ms`, fails over anyway and gives up the missing writes.
    pub force_on_timeout: bool,
    /// How long the replica may take to catch up; 0 for one second.
    pub sync_timeout_ms: u64,
    /// The longest time for which a Kvrocks master that supports pausing keeps its clients waiting. 0 means five
    /// seconds.
    pub pause_timeout_ms: u64,
}

impl FailoverRequest {
    pub(super) fn check(&self) -> Result<(), ShardsError> {
        let times = [
            ("sync_timeout_ms", self.sync_timeout_ms),
            ("pause_timeout_ms", self.pause_timeout_ms),
        ];
        match times.into_iter().find(|(_, ms)| *ms > MOST_MS) {
            Some((name, ms)) => Err(ShardsError::invalid(
                format!("options.{name}"),
                message!("cluster-is-more-than", "{ms} is more than {MOST_MS}"),
            )),
            None => Ok(()),
        }
    }

    pub(super) fn sync_timeout(&self) -> Duration {
        or_default(self.sync_timeout_ms, CATCH_UP)
    }

    pub(super) fn pause_timeout(&self) -> Duration {
        or_default(self.pause_timeout_ms, PAUSE)
    }
}

fn or_default(ms: u64, default: Duration) -> Duration {
    if ms == 0 { default } else { Duration::from_millis(ms) }
}

/// A validated manual failover, with the state of the cluster that it is based on.
#[derive(Clone, Copy)]
pub(super) struct Failover<'a> {
    pub(super) failovers: &'a Failovers,
    pub(super) cluster_ref: &'a ClusterRef,
    pub(super) cluster: &'a Cluster,
    pub(super) index: usize,
    pub(super) master: &'a Node,
    pub(super) replica: &'a Node,
    pub(super) request: &'a FailoverRequest,
    /// Whether the master is down with a step of a migration that no replica has confirmed, and the request is forced.
    pub(super) gives_up_step: bool,
}

/// Replaces masters and drains nodes when an operator asks for it.
#[derive(Clone)]
pub struct Failovers {
    pub(crate) store: ClusterStore,
    pub(crate) nodes: Nodes,
}

impl Failovers {
    /// One attempt at [`Failovers::fail_over`], on the shard as it is now.
    pub(super) async fn fail_over_now(
        &self,
        namespace: &str,
        name: &str,
        index: usize,
        request: &FailoverRequest,
    ) -> Result<(NodeId, PushReport), ShardsError> {
        let (cluster_ref, stored) = self.store.find_managed(namespace, name).await?;
        let mut cluster = stored.document;
        cluster.shard(index)?;
        if cluster.is_left_to_sentinels {
            return Box::pin(self.fail_over_by_sentinels(&cluster_ref, &cluster, request)).await;
        }
        let mut seen = self.nodes.probe_all(&cluster).await;
        note_versions(&mut cluster, &seen);
        let blocker = self.pass_over_blocked(&cluster, &mut seen).await;
        let shard = cluster.probed(&seen).nth(index);
        let (shard, (master, here)) =
            shard.and_then(|shard| Some((shard, shard.master()?))).ok_or_else(|| {
                ShardsError::Conflict(message!(
                    "cluster-shard-has-no-master",
                    "shard {index} has no master"
                ))
            })?;
        let mut views = BTreeMap::new();
        for (node, _) in shard.answering() {
            views.insert(node.id.clone(), self.nodes.peers(&cluster, node).await);
        }
        let queue = self.store.queue(&cluster_ref).await?.1;
        // A replica that lacks only the last step of a migration does not count as a copy, unless the request gives that
        // step up. In a new shard, such a replica may have won an election and found itself without slots.
        let gives_up_step = request.force && here.is_err() && queue.is_unconfirmed_at(&master.id);
        let (replica, theirs) = match &request.preferred {
            Some(id) => preferred(shard, id)?,
            None => {
                let known = Readings::load(&self.store, &cluster_ref).await?.of(&master.id);
                chosen(shard, &views, known.as_ref(), gives_up_step)
                    .map_err(|error| blocker.map_or(error, ShardsError::Conflict))?
            }
        };
        let failover = Failover {
            failovers: self,
            cluster_ref: &cluster_ref,
            cluster: &cluster,
            index,
            master,
            replica,
            request,
            gives_up_step,
        };
        failover.check(&cluster, &queue)?;
        let was_elected = gives_up_step && cluster.uses_gossip() && !theirs.is_alone;
        if !was_elected && !shard.shard.is_followed_by(theirs) {
            return Err(failover.not_following());
        }
        let has_lost = shard.shard.loss.as_ref().is_some_and(|it| it.kept_by.is_some());
        let mut differences = vec![];
        if here.is_ok() {
            match self.nodes.objections(&cluster, master, replica).await {
                Ok(found) => differences = found,
                Err(error) if error.is_absence() && !request.force => {
                    return Err(ShardsError::Unavailable(message!(
                        "cluster-not-compared-with-master",
                        "{addr} was not compared with its master, because one of them {error}; nothing was changed",
                        addr = replica.addr
                    )));
                }
                Err(error) => {
                    tracing::warn!(addr = %replica.addr, %error, "could not compare a replica with its master")
                }
            }
        }
        if let Some(worst) = differences.first().filter(|it| it.severity == Severity::NoRoom) {
            return Err(ShardsError::Conflict(message!(
                "cluster-nothing-was-changed",
                "{addr} {text}; nothing was changed",
                addr = replica.addr,
                text = worst.text
            )));
        }
        let mut pushed = match here {
            Err(error) if !request.force => {
                return Err(ShardsError::Conflict(message!(
                    "cluster-master-unknown-whether-all-writes",
                    "the master {addr} {error}, so it is unknown whether {replica_addr} has all writes that it \
                     acknowledged: wait for the automatic failover, or add `--force` (`\"force\": true`)",
                    addr = master.addr,
                    replica_addr = replica.addr
                )));
            }
            Err(error) => {
                let engine = self.nodes.engine(&cluster);
                let has_ended = engine.has_ended(&master.addr).await;
                if let Some(objection) = peers_object(&cluster, shard, &views, has_ended) {
                    return Err(ShardsError::Conflict(message!(
                        "cluster-master-nothing-changed",
                        "the master {addr} {error}; but {objection}; nothing was changed: try again when the \
                         other nodes mark it as failed too",
                        addr = master.addr
                    )));
                }
                failover.replace(theirs, true).await?
            }
            Ok(_) if theirs.is_held && (has_lost || request.force) => {
                failover.replace(theirs, false).await?
            }
            Ok(ours) => {
                let held = theirs.is_held.then(|| {
                    message!(
                        "cluster-is-still-kept-from-its-master",
                        "{addr} is still kept from its master",
                        addr = replica.addr
                    )
                });
                if let Some(reason) = Readings::load(&self.store, &cluster_ref)
                    .await?
                    .unchecked(master, ours)
                    .or(held)
                {
                    return Err(ShardsError::Conflict(message!(
                        "cluster-nothing-changed",
                        "{reason}; nothing was changed: try again"
                    )));
                }
                let handed_over = match cluster.uses_gossip() {
                    true => failover.let_nodes_hand_over().await,
                    false => failover.hand_over(ours).await,
                };
                failover.free_paused_clients();
                handed_over?
            }
        };
        differences.retain(|it| it.severity == Severity::Differs);
        let warnings = differences.iter().map(|it| {
            message!(
                "cluster-new-master",
                "the new master {addr} {text}",
                addr = replica.addr,
                text = it.text
            )
        });
        pushed.warnings.extend(warnings);
        Ok((replica.id.clone(), pushed))
    }

    /// Keeps replicas that could not take over from being chosen as a replica set's new master. It does so by replacing
    /// their probe results in `seen` with errors. Returns why one of them was excluded.
    async fn pass_over_blocked(
        &self,
        cluster: &Cluster,
        seen: &mut [ProbeResult],
    ) -> Option<Message> {
        let mut asked = vec![];
        for ((_, node), seen) in cluster.nodes().zip(seen) {
            if !cluster.mode.is_sharded() && node.role == Role::Slave && seen.is_ok() {
                asked.push(async move {
                    let blocker = self.nodes.blocker(cluster, node).await?;
                    *seen = Err(NodeError::Unsupported(message!(
                        "cluster-cannot-take-over",
                        "cannot take over: {blocker}"
                    )));
                    Some(blocker)
                });
            }
        }
        join_all(asked).await.into_iter().flatten().next()
    }
}

impl Failover<'_> {
    /// Fails if a handover or a migration is under way in the shard, unless the request is forced.
    pub(super) fn check(self, cluster: &Cluster, queue: &Migrations) -> Result<(), ShardsError> {
        let index = self.index;
        if cluster.shard(index)?.handover.is_some() && !self.request.force {
            return Err(ShardsError::Conflict(message!(
                "cluster-shard-changing-master-already",
                "shard {index} is changing its master already"
            )));
        }
        let mut jobs = queue.jobs.iter().filter(|job| job.is_running());
        match jobs.find(|job| job.concerns(cluster, index)) {
            Some(job) if !self.request.force => Err(ShardsError::Conflict(message!(
                "cluster-migration-shard-under-way",
                "migration {id} from or to shard {index} is under way: wait for it, or interrupt the move of \
                 the slots {slots} with `--force` (`\"force\": true`)",
                id = job.id,
                slots = job.slots
            ))),
            _ => Ok(()),
        }
    }

    /// Frees the clients that the pause of a Valkey master's writes may have left hanging, whether or not the failover
    /// has succeeded.
    pub(super) fn free_paused_clients(self) {
        if self.cluster.engine == EngineKind::Redis {
            self.failovers.nodes.free_clients_soon(self.cluster_ref, &self.master.id);
        }
    }

    /// Commits a change of the shard, unless the shard's topology has changed since the failover was validated. Nothing
    /// is sent to the nodes.
    pub(super) async fn commit(
        self,
        change: impl Fn(&mut Cluster) -> Result<Vec<NewEvent>, ShardsError> + Send + Sync,
    ) -> Result<Cluster, ShardsError> {
        self.commit_with(&[], change).await
    }

    /// Commits one change that covers this failover and the failovers `others` in the same cluster, unless the topology
    /// of one of their shards has changed.
    pub(super) async fn commit_with(
        self,
        others: &[Self],
        change: impl Fn(&mut Cluster) -> Result<Vec<NewEvent>, ShardsError> + Send + Sync,
    ) -> Result<Cluster, ShardsError> {
        let (store, change) = (&self.failovers.store, &change);
        // Retry after a write conflict: the leader often updates the stored state of nodes, and that is no reason to
        // abort.
        until_settled(|| async move {
            let now = store.cluster(self.cluster_ref).await?;
            let mut after = now.document.clone();
            // Repeat the failover's checks, because a slot migration may have started since they first ran. If one
            // starts after this point, it changes the stored cluster, and so this commit fails.
            let (_, queue) = store.queue(self.cluster_ref).await?;
            for failover in others.iter().chain([&self]) {
                if !roles(&after, failover.index).eq(roles(self.cluster, failover.index)) {
                    return Err(failover.overtaken());
                }
                failover.check(&after, &queue)?;
            }
            for (_, node) in self.cluster.nodes() {
                after.change_node(&node.id, |now| now.version_ahead = node.version_ahead);
            }
            let events = change(&mut after)?;
            Ok(store.amend(self.cluster_ref, &now, after, &events).await?.document)
        })
        .await
    }

    /// Promotes the replica in `cluster`, and returns the resulting events. `sequence` is the replica's sequence
    /// number. `had` is `None` if the failover loses no writes. Otherwise it holds the old master's last sequence
    /// number, or `Some(None)` if that is unknown.
    pub(super) fn promote(
        self,
        cluster: &mut Cluster,
        sequence: u64,
        had: Option<Option<u64>>,
    ) -> Result<Vec<NewEvent>, ShardsError> {
        cluster.promote(self.index, &self.replica.id, Some(sequence))?;
        if had.is_none() && cluster.uses_gossip() {
            // Mark the old master as synced right away, so that it can be promoted again: after a lossless failover it
            // has all the data.
            cluster.change_node(&self.master.id, |node| node.has_synced = true);
        }
        let (given_up, lost) =
            had.map(|had| given_up(cluster.engine, self.index, had, sequence)).unwrap_or_default();
        let text = message!(
            "cluster-takes-over-shard-requested",
            "{addr} takes over shard {index} from {master_addr}, as requested{given_up}",
            addr = self.replica.addr,
            index = self.index,
            master_addr = self.master.addr
        );
        Ok([(EventKind::Failover, text)].into_iter().chain(lost).collect())
    }

    /// Replaces a master that is down, or has less data than the replica.
    async fn replace(self, theirs: &Probe, is_down: bool) -> Result<PushReport, ShardsError> {
        let Failovers { store, nodes } = self.failovers;
        let known = Readings::load(store, self.cluster_ref).await?.of(&self.master.id);
        let (sequence, had) = (theirs.sequence, known.and_then(|it| it.goal_for(theirs)));
        // The keys of an unconfirmed step may have reached the master after it was last read.
        let had = had.filter(|had| !self.gives_up_step || *had > sequence);
        let mut taken = None;
        if !is_down && self.cluster.uses_gossip() {
            // Block the master's writes before counting them, so that the count is final. If storing the failover
            // fails, the block is lifted when Portolan next sends the master its topology.
            let _ = nodes.door(self.cluster).fence(self.master).await;
            let writes = nodes.writes_since_start(self.cluster, self.master).await;
            taken = taken_since_start(self.index, self.master, writes.unwrap_or(0));
        }
        let process = match is_down {
            true => None,
            false => nodes.ask(self.cluster, self.master).await.ok().and_then(|it| it.process),
        };
        let after = self.commit(|cluster| {
            let loss = cluster.shards[self.index].loss.as_ref();
            let was_restarted = loss.is_some_and(|loss| loss.kept_by.is_some());
            if loss.is_some_and(|it| it.is_restore) && process.is_some() {
                // Failing over is the operator's consent to overwriting the restored data.
                cluster.change_node(&self.master.id, |it| it.adopted.clone_from(&process));
            }
            if was_restarted || taken.is_some() {
                cluster.doubt_history(&self.master.id, 0);
            } else if cluster.uses_gossip() {
                // The old master may be alive and still accepting writes, so record that its data may diverge after the
                // promoted replica's sequence number.
                cluster.doubt_history(&self.master.id, sequence);
            }
            let mut events = self.promote(cluster, sequence, Some(had))?;
            events.extend(taken.clone().filter(|_| was_restarted));
            Ok(events)
        });
        let after = after.await?;
        if is_down {
            nodes.order_early_fence(self.cluster_ref, &after, &self.master.id).await;
        }
        let pushed = nodes.push_to_all(self.cluster_ref, &after, false).await;
        self.has_taken_over(pushed).await
    }

    /// Lets Redis or Valkey nodes swap their roles themselves: the master pauses its writes until the replica has
    /// caught up.
    async fn let_nodes_hand_over(self) -> Result<PushReport, ShardsError> {
        let nodes = &self.failovers.nodes;
        let (ours, theirs) =
            self.wait_until(|ours, theirs| theirs.has_caught_up_with(ours)).await?;
        let is_behind = !theirs.has_caught_up_with(&ours);
        let had = is_behind.then_some(Some(ours.sequence));
        let after = self.commit(|cluster| self.promote(cluster, theirs.sequence, had)).await?;
        if is_behind {
            let desired = nodes.desired(self.cluster_ref, &after).await?;
            // Ignore a failure of the forced takeover. Sending the topology, which comes next, also tells the replica
            // to take over, and reports any error.
            let _ = nodes.door(&after).take_over(self.replica, &desired.topology).await;
        }
        self.has_taken_over(nodes.push_to_all(self.cluster_ref, &after, false).await).await
    }

    /// Checks that the chosen replica has become the master, and then returns the report `pushed` unchanged. Otherwise
    /// reverts the failover and returns an error. A sharded Kvrocks cluster needs no check, because a node takes over
    /// as soon as it gets its topology.
    pub(super) async fn has_taken_over(
        self,
        pushed: PushReport,
    ) -> Result<PushReport, ShardsError> {
        let Self { index, replica, .. } = self;
        let uses_gossip = self.cluster.uses_gossip();
        if !uses_gossip
            && (self.cluster.mode.is_sharded() || pushed.reached.contains(&replica.addr))
        {
            return Ok(pushed);
        }
        let probe = self.failovers.nodes.probe(self.cluster, replica).await;
        let has_switched = match probe {
            Ok(probe) => probe.is_unfenced_master(),
            // The replica does not answer, but it may have died after it became the master. So check whether the old
            // master has become a replica. If so, the switch has happened, and the leader later replaces the dead new
            // master.
            Err(_) => {
                uses_gossip
                    && self
                        .failovers
                        .nodes
                        .probe(self.cluster, self.master)
                        .await
                        .is_ok_and(|it| it.role == Role::Slave)
            }
        };
        if has_switched {
            if !uses_gossip {
                self.failovers.nodes.confirm_successor(self.cluster_ref, replica).await?;
            }
            return Ok(pushed);
        }
        let failed = pushed.failed.iter().find(|failed| failed.addr == replica.addr);
        let reason = failed
            .map_or(message!("cluster-it-is-still-replica", "it is still a replica"), |failed| {
                failed.reason.clone()
            });
        let text = message!(
            "cluster-not-taken-over-shard-still-master",
            "{addr} has not taken over shard {index}, and {master_addr} is still its master: {reason}",
            addr = replica.addr,
            master_addr = self.master.addr
        );
        let reverted = self.failovers.store.update(self.cluster_ref, |cluster| {
            // Do not revert the failover if the leader has confirmed the new master meanwhile: clients may already have
            // been sent to that master.
            if !uses_gossip && cluster.has_master(&replica.id) {
                return Ok(vec![]);
            }
            match cluster.revert_failover(index, &replica.id) {
                Some(_) => Ok(vec![(EventKind::FailoverRefused, text.clone())]),
                None => Err(ShardsError::Conflict(message!(
                    "cluster-not-taken-over",
                    "{addr} has not taken over: {reason}; check which node is the master now",
                    addr = replica.addr
                ))),
            }
        });
        let after = reverted.await?;
        if after.has_master(&replica.id) {
            return Ok(pushed);
        }
        if !uses_gossip {
            // The failover was reverted, so send the old master the topology that lets it accept writes again.
            self.failovers
                .nodes
                .push_to(self.cluster_ref, &after, false, |it| it.id == self.master.id)
                .await;
        }
        Err(ShardsError::Conflict(text))
    }

    /// Probes the master and then the replica until `is_done`, and returns the last probes. A timeout is an error,
    /// unless the request has `force_on_timeout`.
    pub(super) async fn wait_until(
        self,
        is_done: impl Fn(&Probe, &Probe) -> bool + Send,
    ) -> Result<(Probe, Probe), ShardsError> {
        let patience = self.request.sync_timeout();
        let deadline = Instant::now() + patience;
        let ask = async |node: &Node| {
            let seen = self.failovers.nodes.probe(self.cluster, node).await;
            seen.map_err(ShardsError::node(&node.addr))
        };
        loop {
            let (ours, theirs) = (ask(self.master).await?, ask(self.replica).await?);
            if is_done(&ours, &theirs) {
                return Ok((ours, theirs));
            }
            if Instant::now() > deadline && self.request.force_on_timeout {
                return Ok((ours, theirs));
            }
            if Instant::now() > deadline {
                if !theirs.shares_history_with(&ours) {
                    return Err(ShardsError::Conflict(message!(
                        "cluster-replica-lacks-first-copy",
                        "{addr} has not got a copy of the data of {master_addr} yet; nothing was changed",
                        addr = self.replica.addr,
                        master_addr = self.master.addr
                    )));
                }
                return Err(ShardsError::Conflict(message!(
                    "cluster-behind-not-catch-up-within",
                    "{addr} is {sequence} {unit_of_lag} behind {master_addr} and did not catch up within {ms} ms; nothing was changed",
                    addr = self.replica.addr,
                    sequence = ours.sequence.saturating_sub(theirs.sequence),
                    unit_of_lag = self.cluster.engine.unit_of_lag(),
                    master_addr = self.master.addr,
                    ms = patience.as_millis()
                )));
            }
            sleep(LOOK_AGAIN).await;
        }
    }

    pub(super) fn overtaken(self) -> ShardsError {
        ShardsError::Conflict(message!(
            "cluster-changed-meanwhile-shard-not-failed",
            "the cluster has changed meanwhile, and shard {index} was not failed over: try again",
            index = self.index
        ))
    }

    fn not_following(self) -> ShardsError {
        ShardsError::Conflict(message!(
            "cluster-not-know-yet-replica-data",
            "{addr} does not know yet that it is a replica of {master_addr}, so their data cannot be compared; nothing was \
             changed",
            addr = self.replica.addr,
            master_addr = self.master.addr
        ))
    }
}

fn roles(cluster: &Cluster, index: usize) -> impl Iterator<Item = (&NodeId, &NodeAddr, Role)> {
    let nodes = cluster.shards.get(index).into_iter().flat_map(|it| &it.nodes);
    nodes.map(|node| (&node.id, &node.addr, node.role))
}

/// The node with the requested id, if it can become the master.
pub(super) fn preferred<'a>(
    shard: ProbedShard<'a>,
    id: &str,
) -> Result<(&'a Node, &'a Probe), ShardsError> {
    let at = "preferred_node_id";
    let (node, seen) = shard.nodes().find(|(node, _)| node.is_named(id)).ok_or_else(|| {
        ShardsError::invalid(
            at,
            message!(
                "cluster-no-node-shard-id",
                "no node of shard {index} has the id or address {id}",
                index = shard.index
            ),
        )
    })?;
    if node.role == Role::Master {
        let text =
            message!("cluster-is-master-already", "{addr} is the master already", addr = node.addr);
        return Err(ShardsError::invalid(at, text));
    }
    if node.is_barred() {
        let text = message!(
            "cluster-drained-priority-resume-give-another",
            "{addr} is drained or has the priority 0: resume it, or give it another priority",
            addr = node.addr
        );
        return Err(ShardsError::invalid(at, text));
    }
    if node.needs_resync {
        let text = message!(
            "cluster-keeps-writes-master-not",
            "{addr} may not have the same data as its master: it has to be resynchronised first",
            addr = node.addr
        );
        return Err(ShardsError::invalid(at, text));
    }
    let probe = seen.as_ref().map_err(|error| ShardsError::node(&node.addr)(error.clone()))?;
    Ok((node, probe))
}

/// The replica to promote if the failover request names none. While the master answers, even a replica that was never
/// seen fully synced qualifies, because it has to catch up before its promotion anyway.
fn chosen<'a>(
    shard: ProbedShard<'a>,
    views: &BTreeMap<NodeId, Vec<Peer>>,
    known: Option<&DataReading>,
    gives_up_step: bool,
) -> Result<(&'a Node, &'a Probe), ShardsError> {
    let best = candidate(shard, views, known);
    let master_answers = shard.master().is_some_and(|(_, seen)| seen.is_ok());
    // While the master is alive, choose among its connected replicas by preference rather than by offset. The failover
    // waits for the chosen one to catch up anyway.
    let close = shard.copies().filter(|(node, probe)| {
        master_answers && probe.is_linked && node.outage.is_none() && !is_barred(node, probe, views)
    });
    if let Some(preferred) =
        close.min_by_key(|(node, probe)| (shard.preference(node, probe), Reverse(probe.sequence)))
    {
        return Ok(preferred);
    }
    let mut replicas = Vec::from_iter(
        shard.replicas().filter_map(|(node, seen)| Some((node, seen.as_ref().ok()?))),
    );
    replicas.sort_by_key(|(_, probe)| Reverse(probe.sequence));
    let found = replicas.into_iter().find(|(node, probe)| match &best {
        Ok((best, _)) => best.id == node.id,
        Err(_) => {
            (master_answers || gives_up_step)
                && !node.needs_resync
                && !is_barred(node, probe, views)
        }
    });
    found.ok_or_else(|| ShardsError::Conflict(best.err().unwrap_or_default()))
}
