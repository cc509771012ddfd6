//! Finds the keys that are out of clients' reach because a master has started from a snapshot that is older than a migration.

use portolan_engine::{Probe, SlotRange, SlotSet};
use portolan_types::{Message, message};

use super::Nodes;
use super::known_processes::Finding;
use crate::error::ShardsError;
use crate::model::{Cluster, Node};
use crate::moves::{Job, JobState, Migrations};
use crate::names::ClusterRef;

/// A migration counts as missing from a backup if its slots have less than this part of the keys that it has brought.
const FEW: u64 = 2;

impl Nodes {
    async fn keys_by_slot(
        &self,
        cluster: &Cluster,
        node: &Node,
        slots: &SlotSet,
    ) -> Result<Vec<(u16, u64)>, ShardsError> {
        let counted = async {
            let (engine, access) = self.reach(cluster, node)?;
            engine.keys_by_slot(&access, slots).await
        };
        counted.await.map_err(ShardsError::node(&node.addr))
    }

    /// The slots of other shards in which a master has keys, and the number of those keys. `None` while slots are moving or are
    /// half moved, because keys are then rightly at both ends.
    pub(crate) async fn hidden_keys(
        &self,
        (cluster_ref, cluster): (&ClusterRef, &Cluster),
        jobs: &[Job],
        master: &Node,
    ) -> Result<Option<(SlotSet, u64)>, ShardsError> {
        if jobs.iter().any(Job::is_running) {
            return Ok(None);
        }
        let own = cluster.shard_of(&master.id).map(|it| it.slots.clone()).unwrap_or_default();
        let counts = self.keys_by_slot(cluster, master, &SlotSet::all().without(&own)).await?;
        if !counts.is_empty() {
            let is_unchanged = self.store.jobs(cluster_ref).await? == jobs
                && self
                    .store
                    .here(cluster_ref)
                    .await?
                    .is_some_and(|it| it.document.version == cluster.version);
            if !is_unchanged || !self.half_moved_slots(cluster, jobs).await.is_empty() {
                return Ok(None);
            }
        }
        let slots = Vec::from_iter(counts.iter().filter_map(|(slot, _)| SlotRange::single(*slot)));
        Ok(Some((slots.into(), counts.iter().map(|(_, keys)| keys).sum())))
    }

    /// Says which keys the master of a shard hides, and what to do. A process that hides none is not asked again, because only a
    /// start brings such keys.
    pub(crate) async fn hidden_keys_advice(
        &self,
        place: (&ClusterRef, &Cluster),
        jobs: &[Job],
        index: usize,
        (master, probe): (&Node, &Probe),
    ) -> Option<Message> {
        if probe.is_empty()
            || probe.is_cluster_down
            || self.known_processes.has(&master.id, probe, Finding::HidesNoKeys)
        {
            return None;
        }
        let (slots, keys) = self.hidden_keys(place, jobs, master).await.ok()??;
        if keys == 0 {
            self.known_processes.note(&master.id, probe, Finding::HidesNoKeys);
            return None;
        }
        Some(message!(
            "cluster-master-hides-keys",
            "the master of shard {index} has {keys} keys in {count} slots of other shards, where no client finds them: it has \
             started from files that are older than a migration. If the other shards were restored too, give them the keys that they \
             lack with `portolan shard set NS/NAME {index} --hidden-keys return`. If they were not, that would bring deleted keys \
             back, so run `portolan shard set NS/NAME {index} --hidden-keys drop`",
            count = slots.iter().count()
        ))
    }

    /// The slots that have moved to a shard with keys, and in which its restored master has few or none.
    pub(crate) async fn slots_missing_from_backup(
        &self,
        cluster: &Cluster,
        master: &Node,
        queue: &Migrations,
    ) -> Result<SlotSet, ShardsError> {
        let Some(shard) = cluster.shard_of(&master.id).filter(|_| cluster.uses_gossip()) else {
            return Ok(SlotSet::default());
        };
        let has_arrived = |it: &&Job| {
            it.state() == JobState::Done && it.target == shard.id && shard.slots.contains(it.slots)
        };
        let arrived = Vec::from_iter(queue.jobs.iter().filter(has_arrived));
        let counts = self
            .keys_by_slot(
                cluster,
                master,
                &Vec::from_iter(arrived.iter().map(|it| it.slots)).into(),
            )
            .await?;
        let is_missing = |job: &&Job| {
            let within = counts
                .iter()
                .filter(|(slot, _)| (job.slots.first()..=job.slots.last()).contains(slot));
            within.map(|(_, keys)| keys).sum::<u64>() * FEW < job.keys_moved.unwrap_or(0)
        };
        Ok(Vec::from_iter(arrived.into_iter().filter(is_missing).map(|it| it.slots)).into())
    }
}
