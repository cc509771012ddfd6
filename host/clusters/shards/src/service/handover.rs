//! Manual failover from a master that answers, in Kvrocks and in replica sets: see
//! [`Handover`](crate::model::Handover).

use portolan_engine::{Arrival, ClusterMode, ClusterState, NodeError, Probe, Role};
use portolan_types::message;
use tokio::time::{Instant, sleep};

use super::PushReport;
use super::failover::{Failover, LOOK_AGAIN};
use crate::control::complete_handover;
use crate::error::ShardsError;
use crate::events::{EventKind, NewEvent};
use crate::model::{Cluster, Node};
use crate::moves::UnsettledSlots;

impl Failover<'_> {
    /// Hands the shard over from its master to the chosen replica. `before` is the master's probe result from before
    /// the handover. If the master supports pausing, it is paused, so that its clients wait instead of being redirected
    /// back and forth.
    pub(super) async fn hand_over(self, before: &Probe) -> Result<PushReport, ShardsError> {
        let Self { cluster_ref, master, replica, request, .. } = self;
        let nodes = &self.failovers.nodes;
        self.await_new_owners().await?;
        let door = nodes.door(self.cluster);
        let (is_paused, can_fence) = match self.cluster.mode {
            ClusterMode::Sharded => match door.pause(master, request.pause_timeout()).await {
                Ok(()) => (true, true),
                Err(NodeError::Unsupported(_)) => (false, true),
                Err(error) => return Err(ShardsError::node(&master.addr)(error)),
            },
            // In a replica set, send no pause command here. A later step blocks the master's writes instead. That block
            // must outlast this request, in case the command that demotes the master gets lost.
            ClusterMode::ReplicaSet => (false, self.prepare_fence().await?),
        };
        let switched = async {
            let after = match can_fence {
                true => self.fence_and_switch(before).await?,
                false => self.switch_unfenced().await?,
            };
            // Send the topology to the new master first, because the old master redirects its clients there.
            let first = nodes.push_to(cluster_ref, &after, false, |it| it.id == replica.id).await;
            let first = self.has_taken_over(first).await?;
            let second = nodes.push_to(cluster_ref, &after, false, |it| it.id == master.id).await;
            Ok::<_, ShardsError>((after, first.and(second)))
        };
        let switched = switched.await;
        if switched.is_err() {
            self.unmark_if_deleted().await;
        }
        if is_paused && let Err(error) = door.resume(master).await {
            tracing::warn!(addr = %master.addr, %error, "could not resume writes; the pause ends by itself");
        }
        let (after, pushed) = switched?;
        let is_other = |node: &Node| node.id != master.id && node.id != replica.id;
        Ok(pushed.and(nodes.push_to(cluster_ref, &after, false, is_other).await))
    }

    /// Cleans up if the replica set was deleted during this handover. Portolan marks the servers that it manages with
    /// an id tag, and the deletion removes that tag. The handover may have put the tag back on the master, so this
    /// removes it again.
    async fn unmark_if_deleted(self) {
        let (Self { cluster, master, .. }, nodes) = (self, &self.failovers.nodes);
        if !cluster.mode.is_sharded()
            && nodes.store.revision(self.cluster_ref).await == Ok(None)
            && nodes.ask(cluster, self.replica).await.is_ok_and(|it| it.role == Role::Slave)
            && let Err(error) = nodes.door(cluster).reset(master).await
        {
            tracing::warn!(addr = %master.addr, %error, "the master of a deleted cluster may keep its tag");
        }
    }

    /// Whether the writes of a replica set's master can be blocked for a failover. If so, also waits until the replica
    /// to be promoted is connected to the master. Otherwise writes might be blocked for a replica that cannot catch up.
    async fn prepare_fence(self) -> Result<bool, ShardsError> {
        let failed = || ShardsError::node(&self.master.addr);
        let (engine, access) =
            self.failovers.nodes.reach(self.cluster, self.master).map_err(failed())?;
        match engine.check_fence(&access).await {
            Ok(()) => self.wait_until(|_, theirs| theirs.is_linked).await.map(|_| true),
            Err(NodeError::Unsupported(_)) if self.request.force => Ok(false),
            Err(NodeError::Unsupported(reason)) => Err(ShardsError::Conflict(message!(
                "cluster-nothing-changed-force",
                "{addr} {reason}; nothing was changed: with `--force` (`\"force\": true`), writes that it acknowledges while {replica_addr} takes over \
                 can be lost",
                addr = self.master.addr,
                replica_addr = self.replica.addr
            ))),
            Err(error) => Err(failed()(error)),
        }
    }

    async fn switch_unfenced(self) -> Result<Cluster, ShardsError> {
        let (ours, theirs) =
            self.wait_until(|ours, theirs| theirs.has_caught_up_with(ours)).await?;
        let had = (theirs.sequence < ours.sequence).then_some(Some(ours.sequence));
        self.commit(|cluster| self.promote(cluster, theirs.sequence, had)).await
    }

    /// Blocks the master's writes, waits for the replica to catch up, and returns the cluster with the replica as the
    /// master. On an error, the old master accepts writes again.
    async fn fence_and_switch(self, before: &Probe) -> Result<Cluster, ShardsError> {
        let Self { cluster_ref, master, .. } = self;
        let fenced = self.commit(|cluster| {
            self.begin_handover(cluster);
            Ok(vec![])
        });
        let fenced = fenced.await?;
        let waited = self.fence_and_wait(&fenced, before).await;
        let ended = self
            .failovers
            .store
            .update(cluster_ref, |cluster| self.end_handover(cluster, &fenced, &waited));
        let after = ended.await?;
        if self.is_stored_in(&after) {
            return Ok(after);
        }
        self.failovers.nodes.push_to(cluster_ref, &after, false, |it| it.id == master.id).await;
        Err(waited.err().unwrap_or_else(|| self.overtaken()))
    }

    pub(super) fn begin_handover(self, cluster: &mut Cluster) {
        let timeout_ms = u64::try_from(self.request.sync_timeout().as_millis()).unwrap_or(u64::MAX);
        cluster.begin_handover(
            self.index,
            &self.replica.id,
            timeout_ms,
            message!("cluster-as-requested", "as requested"),
        );
    }

    /// Ends a planned failover. Promotes the replica if it has caught up, and otherwise aborts. `waited` is the result
    /// of waiting for the replica. `fenced` is the stored cluster from when the master's writes were blocked.
    pub(super) fn end_handover(
        self,
        cluster: &mut Cluster,
        fenced: &Cluster,
        waited: &Result<(Probe, Probe), ShardsError>,
    ) -> Result<Vec<NewEvent>, ShardsError> {
        let Self { index, master, .. } = self;
        let shard = fenced.shards[index].id;
        // Do nothing if the leader has already completed or aborted the handover.
        let is_open = |at: &usize| cluster.shards[*at].handover == fenced.shards[index].handover;
        let Some(index) = cluster.index_of(shard).filter(is_open) else {
            return Ok(vec![]);
        };
        let (ours, theirs) = match waited {
            Ok(probes) => probes,
            Err(error) => {
                cluster.abort_handover(index);
                let text = message!(
                    "cluster-gets-the-slots-of-shard-back",
                    "{addr} gets the slots of shard {index} back: {error}",
                    addr = master.addr
                );
                return Ok(vec![(EventKind::FailoverRefused, text)]);
            }
        };
        match complete_handover(cluster, index, ours, theirs) {
            Some(event) => Ok(vec![event]),
            None if self.request.force_on_timeout => {
                Self { index, ..self }.promote(cluster, theirs.sequence, Some(Some(ours.sequence)))
            }
            None => {
                cluster.abort_handover(index);
                Ok(vec![])
            }
        }
    }

    /// Whether `cluster` has this failover's replica as a master.
    pub(super) fn is_stored_in(self, cluster: &Cluster) -> bool {
        cluster.nodes().any(|(_, it)| it.id == self.replica.id && it.role == Role::Master)
    }

    /// Sends the master the topology that blocks its writes, and waits for the replica to catch up. Returns the last
    /// probes of the master and the replica.
    pub(super) async fn fence_and_wait(
        self,
        fenced: &Cluster,
        before: &Probe,
    ) -> Result<(Probe, Probe), ShardsError> {
        let nodes = &self.failovers.nodes;
        let desired = nodes.desired(self.cluster_ref, fenced).await?;
        // Send the topology that blocks the master's writes, and check the effect by probing. The reply is unreliable:
        // a master with a full disk applies the topology but may return an error.
        let pushed = nodes.push(self.cluster_ref, &desired, self.master, false).await;
        self.end_import(fenced).await?;
        let is_fenced = |ours: &Probe| {
            matches!(ours.cluster_state, ClusterState::At(at) if at >= fenced.version)
                && (ours.is_fenced || fenced.mode.is_sharded())
        };
        let waited = self.wait_until(|ours, theirs| {
            !is_fenced(ours) || theirs.is_linked && theirs.has_caught_up_with(ours)
        });
        let (ours, theirs) = waited.await?;
        if ours.process != before.process {
            return Err(self.overtaken());
        }
        if !is_fenced(&ours) {
            pushed?;
        }
        Ok((ours, theirs))
    }

    /// Fails if slots have just been migrated from or to the master and their new owner is not recorded yet. That state
    /// lasts only a moment.
    async fn await_new_owners(self) -> Result<(), ShardsError> {
        let (nodes, addr) = (&self.failovers.nodes, &self.master.addr);
        let refusal = match nodes
            .unsettled_slots(self.cluster_ref, self.cluster, self.master)
            .await?
        {
            None => return Ok(()),
            Some(UnsettledSlots::Sent(slots)) => message!(
                "cluster-just-sent-slots-nothing-changed",
                "{addr} has just sent the slots {slots}; nothing was changed: try again when they have their new owner"
            ),
            Some(UnsettledSlots::Arrived(slots)) => message!(
                "cluster-just-got-slots",
                "{addr} has just got the slots {slots}; nothing was changed: try again when they have their new owner"
            ),
        };
        Err(ShardsError::Conflict(refusal))
    }

    /// Aborts the master's running imports. A fenced master would still complete an import, and then accept writes to
    /// the imported slots.
    async fn end_import(self, cluster: &Cluster) -> Result<(), ShardsError> {
        let nodes = &self.failovers.nodes;
        let migrations =
            nodes.transfers_at(self.cluster_ref, cluster, self.master).await?.into_iter();
        for (_, transfer) in migrations.filter(|(_, it)| it.source_id != self.master.id) {
            let failed = || ShardsError::node(&self.master.addr);
            // Wait until the abort is complete: the master deletes the keys that have arrived, and its replica must get
            // those deletions too.
            let deadline = Instant::now() + self.request.sync_timeout();
            while nodes.arrival(cluster, &transfer).await.map_err(failed())? == Arrival::Open
                && Instant::now() < deadline
            {
                nodes.door(cluster).abort_import(&transfer).await.map_err(failed())?;
                sleep(2 * LOOK_AGAIN).await;
            }
        }
        Ok(())
    }
}
