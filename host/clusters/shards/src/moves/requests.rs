//! The operations on a cluster's migrations.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use portolan_consensus::documents::{PutDocument as _, until_settled};
use portolan_consensus::{Space, Txn};
use portolan_engine::{EngineKind, Role, SlotRange};
use portolan_types::{Message, message, now_ms};

use crate::error::ShardsError;
use crate::keys;
use crate::model::{Cluster, no_shard};
use crate::moves::plans::Assessor;
use crate::moves::{Circumstances, Job, JobAction, JobView, Migrations, Terms, parts};
use crate::nodes::Nodes;
use crate::store::ClusterStore;

/// How long a request measures its slots. What is left after that is estimated.
const MEASURE: Duration = Duration::from_secs(5);

/// The target and the options of a slot migration.
#[derive(Debug, Clone, Default)]
pub struct MigrationRequest {
    /// The index of the shard that gets the slots.
    pub target: usize,
    /// Moves only the ownership, and leaves the keys where they are.
    pub slot_only: bool,
    /// Whether to migrate even if no replica in the target shard is replicating from its master.
    pub force: bool,
    /// Whether the request has no list of accepted risks, like those of the contract. The loss of the second copy is then
    /// only a warning.
    pub is_of_contract: bool,
    pub terms: Terms,
}

/// The migrations that a request has queued.
#[derive(Debug, Clone)]
pub struct QueuedMigrations {
    pub ids: Vec<u64>,
    /// What clients will notice of the migrations.
    pub warnings: Vec<Message>,
}

/// Queues, pauses, resumes and cancels slot migrations.
#[derive(Clone)]
pub struct Migrator {
    pub(crate) store: ClusterStore,
    pub(crate) nodes: Nodes,
}

impl Migrator {
    /// Queues the migration of slots to a shard. If the slots belong to several shards, they are split into parts that
    /// each have a single source shard, with one migration for each part. If this fails, nothing is queued.
    pub async fn migrate_slots(
        &self,
        namespace: &str,
        name: &str,
        ranges: &[SlotRange],
        request: MigrationRequest,
    ) -> Result<QueuedMigrations, ShardsError> {
        let MigrationRequest { target, slot_only, force, is_of_contract, ref terms } = request;
        terms.check()?;
        terms.check_storable(&*self.store.group)?;
        let (cluster_ref, stored) = self.store.find_managed(namespace, name).await?;
        let cluster = &stored.document;
        match slot_only {
            true => cluster.check_sharded()?,
            false => cluster.check_migrates()?,
        }
        let target_id = cluster.shard(target)?.id;
        if slot_only && cluster.engine == EngineKind::Redis {
            return Err(ShardsError::invalid(
                "slot_only",
                message!(
                    "cluster-redis-valkey-node-cannot-give",
                    "a Redis or Valkey node cannot give a slot away without its keys: leave this out"
                ),
            ));
        }
        let split = |cluster: &Cluster, target| {
            parts(cluster, ranges, target).map_err(|message| ShardsError::invalid("slot", message))
        };
        let measured = split(cluster, target)?;
        let (mut sizes, mut warnings) = (BTreeMap::new(), vec![]);
        if !slot_only {
            if !force {
                self.has_spare(cluster, target).await?;
            }
            let mut sources = measured.iter().filter_map(|part| cluster.owner(*part));
            let single = sources
                .find_map(|from| terms.loses_copy(cluster, (from, target)))
                .filter(|_| !force);
            if let Some(refusal) = single.clone().filter(|_| !is_of_contract) {
                return Err(ShardsError::Conflict(refusal));
            }
            self.check_suitable(cluster, &measured, target).await?;
            let queue = self.store.queue(&cluster_ref).await?.1;
            check_free(&queue, &measured)?;
            let mut assessor =
                Assessor::new(&self.nodes, cluster, &queue, terms, (MEASURE, measured.len())).await;
            for part in measured {
                let size = assessor.whole(part, target).await.map_err(ShardsError::Conflict)?;
                sizes.extend(size.map(|size| (part, size)));
            }
            warnings = assessor.warnings();
            warnings.extend(single.map(|_| {
                message!(
                    "cluster-keys-get-single-copy",
                    "shard {target} has no replica, so the keys lose their second copy"
                )
            }));
        }
        let ids = until_settled(|| async {
            let cluster = self.store.find_managed(namespace, name).await?.1;
            let target = cluster
                .document
                .index_of(target_id)
                .ok_or_else(|| no_shard(target, cluster.document.shards.len()))?;
            let parts = split(&cluster.document, target)?;
            let (revision, mut queue) = self.store.queue(&cluster_ref).await?;
            check_free(&queue, &parts)?;
            let mut ids = Vec::new();
            for part in parts {
                let id = queue.add(part, target_id, slot_only);
                if let Some(job) = queue.get_mut(id) {
                    (job.force, job.size, job.terms) =
                        (force, sizes.get(&part).copied(), terms.clone());
                }
                ids.push(id);
            }
            let txn = Txn::new()
                .guard(Space::Shards, keys::cluster(&cluster_ref), cluster.modified)
                .put_if(Space::Shards, &keys::migrations(&cluster_ref), revision, &queue);
            self.store.commit(txn).await?;
            Ok::<_, ShardsError>(ids)
        });
        Ok(QueuedMigrations { ids: ids.await?, warnings })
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
             add `--force` (`\"force\": true`)",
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

    /// Cancels, pauses or resumes a migration, and with it its plan if the migration has the plan's turn.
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
            let around = Circumstances::of(&cluster.document, self.store.group.now_ms());
            let whole_plan = queue.acted_on_with(id);
            let missing = || ShardsError::NotFound(message!("cluster-migration", "migration {id}"));
            match whole_plan {
                Some(ids) => queue.obey_all(&ids, action, &around),
                None => queue.get_mut(id).ok_or_else(missing)?.obey(action, &around),
            }
            .map_err(ShardsError::Conflict)?;
            let job = queue.get_mut(id).ok_or_else(missing)?.clone();
            let key = keys::migrations(&cluster_ref);
            let txn = Txn::new().put_if(Space::Shards, &key, revision, &queue);
            self.store.commit(txn).await?;
            Ok(JobView::of(job, now_ms()))
        })
        .await
    }
}

/// Fails if another migration is to move some of these slots. One that has moved them all only keeps the next one waiting.
fn check_free(queue: &Migrations, parts: &[SlotRange]) -> Result<(), ShardsError> {
    let has_arrived = |job: &Job| job.is_pending() && job.slots_done >= job.slots.count();
    let mut open = queue.jobs.iter().filter(|job| !job.state().is_over() && !has_arrived(job));
    match open.find(|job| parts.iter().any(|part| job.slots.overlaps(*part))) {
        Some(job) => Err(ShardsError::Conflict(message!(
            "cluster-migration-slots-not-over",
            "migration {id} of the slots {slots} is not over: wait for it or cancel it",
            id = job.id,
            slots = job.slots
        ))),
        None => Ok(()),
    }
}
