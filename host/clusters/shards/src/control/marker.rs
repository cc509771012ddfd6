//! Keeps the mark in a replica set's data where nothing else would prove whose data it is: an append-only file has no
//! replication id, nor has the snapshot of a master without replicas, and the log of Kvrocks expires.

use std::time::Duration;

use portolan_engine::{DataMark, Durability, Probe, SetTag};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::files::FileTracker;
use super::health::ProbeHistory;
use crate::model::Cluster;
use crate::names::ClusterRef;
use crate::nodes::Nodes;
use crate::probed::{ProbeResult, ProbedShard};

/// The least time between two generations of the mark.
const GENERATION: Duration = Duration::from_secs(60);
/// The least time between two attempts to write a mark that a master keeps refusing.
const TRY_AGAIN: Duration = Duration::from_secs(5);

/// The figures of a probe that change with each write.
type DataState = (u64, Option<u64>);

#[derive(Default)]
pub(super) struct Marker {
    task: Option<AbortOnDropHandle<()>>,
    tried_at: Option<Instant>,
    /// The master's mark, when it was first seen, and the master's data at that time.
    current: Option<(DataMark, Instant, DataState)>,
}

impl Marker {
    /// Starts writing, renewing or removing the mark, if that is due and the master is at rest.
    pub(super) fn tend(
        &mut self,
        (nodes, cluster_ref): (&Nodes, &ClusterRef),
        (cluster, seen): (&Cluster, &[ProbeResult]),
        health: &ProbeHistory,
        files: &mut FileTracker,
    ) -> Option<()> {
        let shard = markable(cluster, seen)?;
        let (master, seen) = shard.master()?;
        if self.task.is_some() {
            drop(self.task.take_if(|it| it.is_finished())?);
            files.doubt(&master.id);
            return None;
        }
        let is_at_rest = health.stability(&master.id) > 0
            && shard.shard.loss.as_ref().is_none_or(|it| it.kept_by.is_none())
            && !cluster.is_failing_over();
        let probe = seen.as_ref().ok().filter(|it| is_at_rest && it.is_unfenced_master())?;
        let durability = files.durability(&master.id).filter(|it| it.can_be_marked);
        let change = match cluster.tag {
            Some(set) => Some(self.change(shard, set, probe, durability?)?),
            None => None,
        };
        if self.tried_at.is_some_and(|at| at.elapsed() < TRY_AGAIN) {
            return None;
        }
        self.tried_at = change.map(|_| Instant::now());
        let (nodes, cluster_ref) = (nodes.clone(), cluster_ref.clone());
        let (cluster, master) = (cluster.clone(), master.clone());
        self.task = Some(AbortOnDropHandle::new(tokio::spawn(async move {
            let Some(mark) = change else {
                // The replica set was stored without a tag. The next round tries again if this fails.
                let tagged = nodes.store.update(&cluster_ref, |cluster| {
                    cluster.tag = cluster.tag.or(Some(SetTag::of(&master.id)));
                    Ok(vec![])
                });
                return drop(tagged.await);
            };
            if !nodes.store.is_let_go(&cluster_ref).await
                && let Err(error) = nodes.door(&cluster).mark_data(&master, mark).await
            {
                tracing::info!(addr = %master.addr, %error, "the mark in a master's data was not changed");
            }
        })));
        None
    }

    /// The mark that the master should have in place of its present one. `None` if it needs no change.
    fn change(
        &mut self,
        shard: ProbedShard<'_>,
        set: SetTag,
        probe: &Probe,
        durability: Durability,
    ) -> Option<Option<DataMark>> {
        let is_wanted = shard.cluster.settings.mark_data != Some(false);
        let Some(mark) = durability.mark.filter(|it| is_wanted && it.set == set) else {
            let generation = self.current.map_or(0, |(it, ..)| it.generation) + 1;
            return first_change(shard, DataMark { set, generation }, probe, durability);
        };
        let state = (probe.written(), probe.lineage.as_ref().and_then(|it| it.log_bytes));
        self.current.take_if(|(it, ..)| *it != mark);
        let (_, since, then) = *self.current.get_or_insert((mark, Instant::now(), state));
        // A snapshot is not renewed for the mark's sake.
        let has_log = probe.lineage.as_ref().is_none_or(|it| it.is_logged);
        (has_log && then != state && since.elapsed() >= GENERATION)
            .then_some(Some(DataMark { set, generation: mark.generation.saturating_add(1) }))
    }
}

impl Nodes {
    /// Writes the first mark of a replica set that has just come under management, so that its data has the mark
    /// when the request is answered. The probe rounds try again if this fails.
    pub(crate) async fn mark_first(&self, cluster: &Cluster) -> Option<()> {
        let set = cluster.tag.filter(|_| !cluster.mode.is_sharded())?;
        let seen = self.probe_all(cluster).await;
        let shard = markable(cluster, &seen)?;
        let (master, seen) = shard.master()?;
        let probe = seen.as_ref().ok().filter(|it| it.is_unfenced_master())?;
        let (engine, access) = self.reach(cluster, master).ok()?;
        let durability = self.in_time(cluster, engine.durability(&access)).await.ok();
        let durability = durability.filter(|it| it.can_be_marked)?;
        let mark = first_change(shard, DataMark { set, generation: 1 }, probe, durability)?;
        self.in_time(cluster, self.door(cluster).mark_data(master, mark)).await.ok()
    }
}

/// The one shard of a replica set that Portolan manages.
fn markable<'a>(cluster: &'a Cluster, seen: &'a [ProbeResult]) -> Option<ProbedShard<'a>> {
    cluster.probed(seen).next().filter(|_| !cluster.mode.is_sharded() && !cluster.is_watched)
}

/// Like [`Marker::change`], except that a mark of this replica set is not renewed. `mark` is the one to write.
fn first_change(
    shard: ProbedShard<'_>,
    mark: DataMark,
    probe: &Probe,
    durability: Durability,
) -> Option<Option<DataMark>> {
    let is_due = match durability.mark {
        present if shard.cluster.settings.mark_data == Some(false) => return present.map(|_| None),
        // Another set's mark is always replaced, because it would make these servers foreign.
        Some(present) => present.set != mark.set,
        None => is_needed(shard, mark.set, probe, durability),
    };
    is_due.then_some(Some(mark))
}

fn is_needed(shard: ProbedShard<'_>, set: SetTag, probe: &Probe, durability: Durability) -> bool {
    let is_alone = shard.shard.nodes.len() == 1;
    let mut answers = shard.nodes().filter_map(|(_, seen)| seen.as_ref().ok());
    match &probe.lineage {
        _ if answers.all(|it| it.set_tag == Some(set)) => false,
        None => !probe.is_empty(),
        // While a new set is empty and its replicas wait for their first copy, any of them can take over. The mark would
        // make them look behind.
        Some(lineage) if lineage.is_logged => {
            // Without a backlog, the master has no replication offset that the mark could advance.
            let is_unfollowed = probe.storage.is_some_and(|it| !it.has_backlog);
            is_alone
                || lineage.keys > 0
                || is_unfollowed
                || shard.answering().any(|(_, it)| it.is_linked)
        }
        Some(lineage) => is_alone && lineage.keys > 0 && !durability.never_saves,
    }
}
