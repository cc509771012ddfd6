//! The operations on a cluster's migrations.

use std::collections::BTreeSet;

use portolan_consensus::documents::{PutDocument as _, until_settled};
use portolan_consensus::{Space, Txn};
use portolan_engine::{EngineKind, Role, SlotRange};
use portolan_types::{Message, message, now_ms};

use crate::error::ShardsError;
use crate::keys;
use crate::migration::{JobState, JobView, parts};
use crate::model::Cluster;
use crate::nodes::Nodes;
use crate::store::ClusterStore;

/// An operator's change to a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobAction {
    /// Cancels the migration.
    Cancel,
    /// Pauses the migration.
    Pause,
    /// Resumes a migration that was paused or has failed.
    Resume,
}

/// The target and the options of a slot migration.
#[derive(Debug, Clone, Copy, Default)]
pub struct MigrationRequest {
    /// The index of the shard that gets the slots.
    pub target: usize,
    /// Moves only the ownership, and leaves the keys where they are.
    pub slot_only: bool,
    /// Whether to migrate even if no replica in the target shard is replicating from its master.
    pub force: bool,
}

/// Queues, pauses, resumes and cancels slot migrations.
#[derive(Clone)]
pub struct Migrator {
    pub(crate) store: ClusterStore,
    pub(crate) nodes: Nodes,
}

impl Migrator {
    /// Queues the migration of slots to a shard. If the slots belong to several shards, they are split into parts that
    /// each have a single source shard, with one migration for each part. Returns the ids of the migrations. If this
    /// fails, nothing is queued.
    pub async fn migrate_slots(
        &self,
        namespace: &str,
        name: &str,
        ranges: &[SlotRange],
        request: MigrationRequest,
    ) -> Result<Vec<u64>, ShardsError> {
        let MigrationRequest { target, slot_only, force } = request;
        if force && !self.store.is_upgraded() {
            return Err(ShardsError::invalid(
                "force",
                message!(
                    "cluster-needs-all-members-upgraded",
                    "this needs all members to be upgraded"
                ),
            ));
        }
        until_settled(|| async {
            let (cluster_ref, cluster) = self.store.find_managed(namespace, name).await?;
match slot_only { true => cluster.document.check_sharded()?, false => cluster.document.check_migrates()? }
            let target_id = cluster.document.shard(target)?.id;
            if slot_only && cluster.document.engine == EngineKind::Redis {
                return Err(ShardsError::invalid(
                    "slot_only",
                    message!("cluster-redis-valkey-node-cannot-give", "a Redis or Valkey node cannot give a slot away without its keys: leave this out"),
                ));
            }
            let parts = parts(&cluster.document, ranges, target)
                .map_err(|message| ShardsError::invalid("slot", message))?;
            if !force && !slot_only {
                self.has_spare(&cluster.document, target).await?;
            }
            if !slot_only {
                self.check_suitable(&cluster.document, &parts, target).await?;
            }
            let (revision, mut queue) = self.store.queue(&cluster_ref).await?;
            let mut ids = Vec::new();
            for part in parts {
                if let Some(job) = queue.about(part) {
                    return Err(ShardsError::Conflict(message!("cluster-migration-slots-not-over", "migration {id} of the slots {slots} is not over: wait for it or cancel it", id = job.id, slots = job.slots)));
                }
                let id = queue.add(part, target_id, slot_only);
                queue.get_mut(id).into_iter().for_each(|job| job.force = force);
                ids.push(id);
            }
            let key = keys::migrations(&cluster_ref);
            let cluster_key = keys::cluster(&cluster_ref);
            let txn = Txn::new()
                .guard(Space::Shards, cluster_key, cluster.modified)
                .put_if(Space::Shards, &key, revision, &queue);
            self.store.commit(txn).await?;
            Ok::<_, ShardsError>(ids)
        })
        .await
    }

    /// Fails if clients of these slots would not work at the target. Nodes that do not answer are skipped, because the
    /// migration checks again before it starts.
    async fn check_suitable(
        &self,
        cluster: &Cluster,
        parts: &[SlotRange],
        target: usize,
    ) -> Result<(), ShardsError> {
        let sources = BTreeSet::from_iter(parts.iter().filter_map(|part| cluster.owner(*part)));
        for source in sources {
            if let Some((source, target)) =
                cluster.shards[source].master().zip(cluster.shards[target].master())
                && let Ok(found) = self.nodes.suitability(cluster, source, target).await
                && let Some(refusal) = found.refusal
            {
                return Err(ShardsError::Conflict(refusal));
            }
        }
        Ok(())
    }

    /// Fails if a shard has replicas and all of them are down.
    async fn has_spare(&self, cluster: &Cluster, index: usize) -> Result<(), ShardsError> {
        let mut down = vec![];
        for node in &cluster.shards[index].nodes {
            if node.role == Role::Slave {
                match self.nodes.probe(cluster, node).await {
                    Err(error) if error.is_absence() => down.push(node.addr.as_str()),
                    _ => return Ok(()),
                }
            }
        }
        if down.is_empty() {
            return Ok(());
        }
        Err(ShardsError::Conflict(message!(
            "cluster-all-replicas-shard-down-keys",
            "all replicas of shard {index} are down ({down}), so the keys would have one copy: bring one back, or \
             set \"force\": true",
            down = down.join(", ")
        )))
    }

    /// A cluster's migrations, oldest first.
    pub async fn migrations(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<Vec<JobView>, ShardsError> {
        let (cluster_ref, _) = self.store.find(namespace, name).await?;
        let jobs = self.store.queue(&cluster_ref).await?.1.jobs;
        let now_ms = now_ms();
        Ok(jobs.into_iter().map(|job| JobView::of(job, now_ms)).collect())
    }

    /// Cancels, pauses or resumes a migration.
    ///
    /// # Errors
    /// [`ShardsError::Conflict`] if the migration has gone too far for `action`.
    pub async fn change_migration(
        &self,
        namespace: &str,
        name: &str,
        id: u64,
        action: JobAction,
    ) -> Result<JobView, ShardsError> {
        until_settled(|| async {
            let (cluster_ref, cluster) = self.store.find(namespace, name).await?;
            if matches!(action, JobAction::Resume) {
                cluster.document.check_managed()?;
            }
            let (revision, mut queue) = self.store.queue(&cluster_ref).await?;
            let job = queue.get_mut(id).ok_or_else(|| {
                ShardsError::NotFound(message!("cluster-migration", "migration {id}"))
            })?;
            // In a watch-only cluster, change only the stored migration and contact no node. Such a cluster can have
            // migrations only from a restored backup. This Portolan installation never ran them.
            let is_watched = cluster.document.is_watched;
            if job.state.is_under_way()
                && !is_watched
                && !cluster.document.engine.can_stop_migrations()
            {
                return Err(ShardsError::Conflict(message!(
                    "cluster-migration-under-way-kvrocks-cannot",
                    "migration {id} is under way, and Kvrocks cannot stop one: it ends by itself"
                )));
            }
            let state = match (action, job.state) {
                (JobAction::Cancel, JobState::Queued | JobState::Paused | JobState::Failed) => {
                    JobState::Cancelled
                }
                (JobAction::Pause, JobState::Queued | JobState::Paused) => JobState::Paused,
                (JobAction::Cancel, state) if state.is_under_way() && is_watched => {
                    JobState::Cancelled
                }
                (JobAction::Pause, state) if state.is_under_way() && is_watched => JobState::Paused,
                (JobAction::Cancel, state) if state.is_under_way() => JobState::Cancelling,
                (JobAction::Pause, state) if state.is_under_way() => JobState::Pausing,
                (JobAction::Resume, JobState::Paused | JobState::Failed | JobState::Queued) => {
                    job.attempts = 0;
                    job.not_before_ms = 0;
                    JobState::Queued
                }
                (_, state) => {
                    return Err(ShardsError::Conflict(message!(
                        "cluster-migration-cannot-changed-any-more",
                        "migration {id} is {value}: that cannot be changed any more",
                        value = Message::word(format!("{state:?}").to_lowercase())
                    )));
                }
            };
            job.enter(state);
            let job = job.clone();
            let key = keys::migrations(&cluster_ref);
            let txn = Txn::new().put_if(Space::Shards, &key, revision, &queue);
            self.store.commit(txn).await?;
            Ok(JobView::of(job, now_ms()))
        })
        .await
    }
}
