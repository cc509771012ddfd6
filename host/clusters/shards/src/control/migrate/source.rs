//! Keeps the Kvrocks master that is the source of a migration from accepting writes to slots whose keys it has sent
//! away.
//!
//! Only the source's running process knows that the keys have left. So the source does not save its topology to disk
//! during a migration, and serves nothing if it restarts. Portolan then withholds the topology until the target has
//! reported whether the slots arrived (`DesiredTopology::sent_by`). The same holds for a replica that replaces the
//! source.

use std::time::Duration;

use portolan_consensus::documents::Stored;
use portolan_engine::{Arrival, ClusterState, NodeError, NodeId, Role, Transfer};
use portolan_types::{Message, message};
use tokio::time::Instant;

use super::Migrator;
use super::next::NextStep;
use crate::error::ShardsError;
use crate::events::{EventKind, NewEvent};
use crate::migration::{Job, Migrations};
use crate::model::{Cluster, Node};

/// How long to wait for a slot migration's target to say whether the slots have arrived. Meanwhile a restarted or
/// replaced source node is sent no topology, so that source and target never both serve the slots.
const PATIENCE: Duration = Duration::from_secs(30);

impl Migrator<'_> {
    /// Returns the reason to wait before declaring a slot migration attempt failed, or `None` if there is none. A
    /// failed attempt gives the slots back to the source shard.
    pub(super) async fn unsettled(
        &self,
        cluster: &Cluster,
        job: &Job,
        transfer: &Transfer,
    ) -> Option<Message> {
        let engine = self.nodes.engine(cluster);
        let target = &transfer.target.addr;
        let reason = match engine.arrival(transfer).await {
            Ok(Arrival::Open) => {
                // A source master that was replaced during the migration may still be sending keys, so abort the import
                // at the target. The migration's next check shows whether that worked.
                let _ = self.nodes.door(cluster).abort_import(transfer).await;
                message!("cluster-target-still-importing", "its target {target} is still importing")
            }
            // The migration's target does not answer. Keep waiting for it to report whether the slots have arrived. Do
            // not wait if its process has exited, because a restarted target no longer knows.
            Err(error)
                if self.is_withheld(cluster, job).await && !engine.has_ended(target).await =>
            {
                message!(
                    "cluster-source-restarted-replaced-target",
                    "its source was restarted or replaced, and its target {target} {error}"
                )
            }
            Ok(arrival) if job.is_proven_by(arrival) => {
                message!(
                    "cluster-target-just-got-slots",
                    "its target {target} has just got the slots"
                )
            }
            _ => return None,
        };
        let mut unanswered = self.unanswered.lock();
        let key = (job.id, job.attempted_at_ms());
        let since =
            unanswered.filter(|(of, _)| *of == key).map_or_else(Instant::now, |(_, since)| since);
        *unanswered = Some((key, since));
        (since.elapsed() < PATIENCE).then_some(reason)
    }

    /// Whether a migration's source master was restarted or replaced. Portolan then sends it no topology until it knows
    /// whether the slots have reached the target.
    async fn is_withheld(&self, cluster: &Cluster, job: &Job) -> bool {
        let Some(source) = source(cluster, job) else {
            return false;
        };
        if job.source.as_ref().is_some_and(|sender| *sender != source.id) {
            return true;
        }
        match self.nodes.probe(cluster, source).await {
            Ok(probe) => probe.cluster_state == ClusterState::Outside,
            Err(_) => source.is_volatile,
        }
    }

    /// Builds an event that warns of lost writes if the slots have reached the target but the source does not remember
    /// sending them. The source may then have kept accepting writes to those slots.
    pub(super) async fn was_forgotten(
        &self,
        cluster: &Cluster,
        job: &Job,
        next: &NextStep,
    ) -> Option<NewEvent> {
        if !matches!(next, NextStep::Move { .. }) || job.slot_only || cluster.uses_gossip() {
            return None;
        }
        let (_, transfer) = self.transfer_of(cluster, job)?;
        let was_sent = self.nodes.engine(cluster).was_sent(&transfer);
        if self.nodes.in_time(cluster, was_sent).await == Ok(true)
            || self.is_withheld(cluster, job).await
        {
            return None;
        }
        let text = message!(
            "cluster-not-confirm-sent-slots-writes",
            "{addr} does not confirm that it has sent the slots {slots}: writes to them that it has accepted since their \
             keys left are missing at {target_addr}",
            addr = transfer.source.addr,
            slots = transfer.slots,
            target_addr = transfer.target.addr
        );
        Some((EventKind::Conflict, text))
    }

    /// Finds the master that sent the slots of a migration that has just finished. Returns it only if it has since
    /// become a replica.
    ///
    /// Such a Kvrocks node needs a full copy. It deletes the migrated keys locally when it gets its next topology.
    /// Those deletions advance its sequence number, so replication would skip as many of its master's writes.
    pub(super) async fn demoted_sender<'a>(
        &self,
        cluster: &'a Cluster,
        job: &Job,
        next: &NextStep,
    ) -> Option<&'a NodeId> {
        if !matches!(next, NextStep::Move { .. }) || cluster.uses_gossip() {
            return None;
        }
        let mut nodes = cluster.nodes().map(|(_, node)| node);
        let sender =
            nodes.find(|it| Some(&it.id) == job.source.as_ref() && it.role == Role::Slave)?;
        let engine = self.nodes.engine(cluster);
        let may_be_replica = match self.nodes.probe(cluster, sender).await {
            Ok(probe) => probe.role == Role::Slave,
            Err(_) => !engine.has_ended(&sender.addr).await,
        };
        may_be_replica.then_some(&sender.id)
    }

    /// A master stops saving its topology to disk while it is the source of a migration. This turns saving back on for
    /// each such master once it has the current topology. Returns whether the stored cluster has changed.
    pub(super) async fn restore_persistence(
        &self,
        stored: &Stored<Cluster>,
        queue: &Migrations,
    ) -> Result<bool, ShardsError> {
        let cluster = &stored.document;
        let under_way = || queue.jobs.iter().filter(|job| job.is_running());
        let volatile = cluster.nodes().map(|(_, node)| node).filter(|node| node.is_volatile);
        let volatile: Vec<&Node> = volatile.collect();
        *self.restored_at.lock() = volatile.is_empty().then_some(stored.modified);
        let mut after = None;
        for node in volatile {
            let is_sending = under_way().any(|job| job.source.as_ref() == Some(&node.id));
            if !is_sending && self.restore(cluster, node).await == Ok(true) {
                let after = after.get_or_insert_with(|| cluster.clone());
                after.change_node(&node.id, |node| node.is_volatile = false);
            }
        }
        match after {
            Some(after) => {
                self.store.amend(self.cluster_ref, stored, after, &[]).await.map(|_| true)
            }
            None => Ok(false),
        }
    }

    async fn restore(&self, cluster: &Cluster, node: &Node) -> Result<bool, NodeError> {
        if self.nodes.probe(cluster, node).await?.cluster_state != ClusterState::At(cluster.version)
        {
            return Ok(false);
        }
        self.nodes.door(cluster).persist_topology(node, true).await.map(|()| true)
    }
}

fn source<'a>(cluster: &'a Cluster, job: &Job) -> Option<&'a Node> {
    cluster.shards[job.ends(cluster)?.0].master()
}
