//! Carries out slot migrations step by step. The result of each step is stored before the next one begins.

mod copies;
mod next;
mod restarts;
mod source;
mod write_forbidden;

use std::time::Duration;

use parking_lot::Mutex;
use portolan_consensus::documents::{PutDocument as _, Stored, until_settled};
use portolan_consensus::{Consistency, Revision, Space, Txn, Worker};
use portolan_engine::{CONFLICT_PREFIX, EngineKind};
use portolan_types::{Message, message};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use self::next::NextStep;
use self::write_forbidden::{Detour, detour, write_forbidden_text};
use crate::error::ShardsError;
use crate::events::{EventKind, NewEvent, writes_lost};
use crate::keys;
use crate::migration::{Job, JobState, Migrations};
use crate::model::{Cluster, Node};
use crate::names::ClusterRef;
use crate::nodes::Nodes;
use crate::store::ClusterStore;

/// The pause before looking again at a running migration or at the queue.
const LOOK_AGAIN: Duration = Duration::from_millis(300);
/// How long a slot migration that cannot start is postponed, so that other queued migrations go first, in milliseconds.
const POSTPONE_MS: u64 = 1_000;
/// The message for a migration that takes very long. It names the Kvrocks settings that can make it finish.
fn slow() -> Message {
    message!(
        "cluster-source-still-sending",
        "its source is still sending: with `migrate-type redis-command` that never ends if \
                    clients write more to these slots than `migrate-speed` allows; raise that, or set \
                    `migrate-type raw-key-value`. Migrations between other shards continue meanwhile"
    )
}

/// Identifies an attempt by the id of its migration and its start time.
type AttemptId = (u64, Option<u64>);

/// The result of one step of a migration.
#[derive(Default)]
struct StepResult {
    events: Vec<NewEvent>,
    /// The updated cluster, if this step of the slot migration has changed anything that must be stored.
    cluster: Option<Cluster>,
    /// Whether the nodes need the new topology. If slots move one by one, the nodes already know it.
    needs_push: bool,
    detour: Option<Detour>,
}

/// Carries out the migrations of one cluster.
pub(super) struct Migrator<'a> {
    store: &'a ClusterStore,
    nodes: &'a Nodes,
    cluster_ref: &'a ClusterRef,
    /// A migration attempt, and the time since which the leader has waited for its target shard to report whether the
    /// slots arrived.
    unanswered: Mutex<Option<(AttemptId, Instant)>>,
    /// A cluster revision at which every node was saving its topology to disk. Portolan may turn that saving off during
    /// a slot migration. While the revision stays the same, no node needs it turned back on.
    restored_at: Mutex<Option<Revision>>,
}

impl<'a> Migrator<'a> {
    pub(super) fn new(
        store: &'a ClusterStore,
        nodes: &'a Nodes,
        cluster_ref: &'a ClusterRef,
    ) -> Self {
        Self {
            store,
            nodes,
            cluster_ref,
            unanswered: Mutex::default(),
            restored_at: Mutex::default(),
        }
    }

    /// Runs a cluster's migrations until `ended` is cancelled.
    pub(super) async fn run(&self, ended: &CancellationToken, worker: Worker) {
        let mut turn = 0;
        while !ended.is_cancelled() {
            // Retry at once after a write conflict in the store: migrated slots may have reached their target and be
            // waiting for the topology that names their new owner.
            let stepped = until_settled(|| Box::pin(self.step(turn, &worker))).await;
            worker.report(&stepped);
            if let Ok(true) = stepped {
                continue;
            }
            turn += 1;
            ended.run_until_cancelled(sleep(LOOK_AGAIN)).await;
        }
    }

    /// Runs one step of a migration, and returns whether the next step may follow at once. If several migrations are
    /// due, `turn` picks one in rotation.
    async fn step(&self, turn: usize, worker: &Worker) -> Result<bool, ShardsError> {
        let (cluster_ref, now_ms) = (self.cluster_ref, self.store.group.now_ms());
        let key = keys::migrations(cluster_ref);
        let queue: Option<Stored<Migrations>> = self.store.load(&key, Consistency::Stale).await?;
        let Some(mut queue) = queue else {
            return Ok(false);
        };
        self.store.metrics.queue(cluster_ref, &queue.document);
        let jobs = queue.document.jobs.iter().map(|job| job.state);
        let under_way = jobs.clone().filter(|state| state.is_under_way()).count();
        let open = jobs.filter(|state| !state.is_over()).count();
        worker.progress(under_way, open);
        let revision = self.store.revision(cluster_ref).await?;
        let has_doubts = queue.document.jobs.iter().any(|job| job.receiver.is_some());
        if open == 0 && !has_doubts && *self.restored_at.lock() == revision {
            return Ok(false);
        }
        let Some(cluster) = self.store.here(cluster_ref).await? else {
            return Ok(false);
        };
        // Run no migration in a cluster that Portolan only watches. Such a cluster can still list open migrations if it
        // was restored from another group's backup.
        if cluster.document.is_watched {
            *self.restored_at.lock() = revision;
            return Ok(false);
        }
        if self.restore_persistence(&cluster, &queue.document).await?
            || self.settle_attempts(&cluster.document, &queue).await?
        {
            return Ok(true);
        }
        let due = queue.document.due(&cluster.document, now_ms);
        let Some(job) = due.get(turn % due.len().max(1)).copied().cloned() else {
            return Ok(false);
        };
        let next = self.next(&cluster.document, &job).await;
        let (next, copies) = self.count_copies(&cluster.document, &job, next).await;
        let forgotten = self.was_forgotten(&cluster.document, &job, &next).await;
        let demoted = self.demoted_sender(&cluster.document, &job, &next).await;
        let is_known = self.has_known_end(&cluster.document, &job, &next).await;
        // Raise the topology version if a slot migration attempt ends with an unknown outcome. The Kvrocks source node
        // may already have sent the slots. It then treats them as gone, and may delete their keys. A newer topology
        // tells it that it still owns them.
        let is_abandoned = !is_known
            && !cluster.document.uses_gossip()
            && matches!(
                (&next, job.state),
                (NextStep::Retry(_) | NextStep::RetryAfter(..), JobState::Running)
                    | (NextStep::GiveUp(_), JobState::Starting)
            );
        let Some(entry) = queue.document.get_mut(job.id) else {
            return Ok(false);
        };
        entry.receiver.take_if(|_| is_known);
        let mut outcome = apply(next, entry, &cluster.document, now_ms);
        outcome.events.extend(forgotten);
        if is_abandoned {
            outcome.cluster.insert(cluster.document.clone()).bump_version();
            outcome.needs_push = true;
        }
        if let Some(after) = &mut outcome.cluster {
            for (id, has_slots) in copies {
                after.change_node(&id, |node| node.has_synced = has_slots);
            }
            if let Some(id) = demoted {
                after.change_node(id, Node::require_resync);
            }
        }
        let is_changed = *entry != job;
        if !is_changed && outcome.cluster.is_none() && outcome.events.is_empty() {
            return Ok(false);
        }
        let again = entry.state != job.state || outcome.cluster.is_some();
        if let Some(Detour { slot, there, back }) = outcome.detour {
            queue.document.add_first(slot, back);
            queue.document.add_first(slot, there);
        }
        let mut txn = Txn::new().put_if(Space::Shards, &key, queue.modified, &queue.document);
        if let Some(after) = &outcome.cluster {
            txn = txn.put_if(Space::Shards, &keys::cluster(cluster_ref), cluster.modified, after);
        }
        self.store.commit_with(cluster_ref, txn, &outcome.events).await?;
        if let Some(after) = outcome.cluster.filter(|_| outcome.needs_push) {
            self.nodes.push_to_all(cluster_ref, &after, false).await;
        }
        Ok(again)
    }
}

/// Applies the next step of a slot migration to its stored state.
fn apply(next: NextStep, entry: &mut Job, cluster: &Cluster, now_ms: u64) -> StepResult {
    let mut outcome = StepResult::default();
    let mut add_event = |kind, text| outcome.events.push((kind, text));
    match next {
        NextStep::Wait(reason) => entry.reason = Some(reason),
        NextStep::Postpone(reason) => {
            entry.reason = Some(reason);
            entry.not_before_ms = now_ms + POSTPONE_MS;
        }
        NextStep::Start { source, was_there, persists, receiver } => {
            let mut started = cluster.clone();
            started.change_node(&source, |node| node.is_volatile |= persists);
            // Write the cluster's document even if it is unchanged. That causes a write conflict with a concurrently
            // requested failover, so that the failover and the start of this migration cannot both commit.
            outcome.cluster = Some(started);
            (entry.started_at_ms, entry.reason) =
                (Some(now_ms), entry.reason.take().filter(|_| entry.attempts > 0));
            (entry.source, entry.was_there) = (Some(source), was_there);
            entry.receiver = receiver;
            entry.enter(JobState::Starting);
            let text = message!(
                "cluster-slots-are-moving",
                "slots {slots} are moving",
                slots = entry.slots
            );
            add_event(EventKind::MigrationStarted, text);
        }
        NextStep::State(state) => {
            if state == JobState::Cancelled {
                add_event(EventKind::MigrationFailed, cancelled(entry));
            }
            if state == JobState::Done {
                entry.reason = None;
            }
            entry.enter(state);
        }
        NextStep::WriteForbidden(slots) => {
            let detour =
                cluster.index_of(entry.target).and_then(|to| detour(cluster, entry, to, slots));
            let text = write_forbidden_text(entry, detour.as_ref());
            entry.reason = detour.is_none().then(|| text.clone());
            entry.enter(JobState::Done);
            add_event(EventKind::MigrationFailed, text);
            outcome.detour = detour;
        }
        NextStep::Progress(migration) => {
            entry.progressed(migration.keys, migration.bytes_left);
            entry.reason = entry.is_slow(now_ms).then(slow);
        }
        NextStep::Move { slots, from, to, keys } => {
            let mut moved = cluster.clone();
            moved.move_slots(&slots, from, to);
            entry.progressed(keys, None);
            let is_target = moved.shards[to].id == entry.target;
            outcome.needs_push = true;
            if is_target {
                entry.slots_done += slots.count();
            }
            if is_target && moved.remaining_slots(entry.slots, to).is_empty() {
                entry.reason = None;
                // On Kvrocks, do not mark the migration as done yet. The new owner may still refuse writes to the slots
                // if it once sent them away, and a later step fixes that.
                let is_over = cluster.engine == EngineKind::Redis || entry.slot_only;
                let state = [JobState::Running, JobState::Done][usize::from(is_over)];
                entry.enter(state);
                let text = message!(
                    "cluster-slots-moved-shard-shard",
                    "slots {slots} moved from shard {from} to shard {to}",
                    slots = entry.slots
                );
                add_event(EventKind::MigrationDone, text);
            } else if !is_target {
                // The slots turned out to be at a third shard, neither the source nor the target. Queue the migration
                // again, so that it moves them on from there.
                entry.state = JobState::Queued;
                let text = message!(
                    "cluster-slots-moved-shard-shard",
                    "slots {slots} moved from shard {from} to shard {to}"
                );
                add_event(EventKind::MigrationDone, text);
            } else {
                outcome.needs_push = false;
            }
            outcome.cluster = Some(moved);
        }
        NextStep::Conflicts(keys) => {
            let cause = message!(
                "cluster-clients-wrote-anew-source-migration",
                "clients wrote them anew at the source of migration {id} after they had moved; the moved ones stay, and \
                 the others are at the target under names that match `*{CONFLICT_PREFIX}*`",
                id = entry.id
            );
            let from = entry.ends(cluster).map_or(0, |(from, _)| from);
            let (kind, text) =
                writes_lost(from, &message!("cluster-up-to-keys", "up to {keys} keys"), &cause);
            add_event(kind, text);
        }
        NextStep::Retry(reason) => {
            entry.failed(reason, now_ms);
            add_event(EventKind::MigrationFailed, failure(entry));
        }
        NextStep::RetryAfter(detour, reason) => {
            entry.failed(reason, now_ms);
            add_event(EventKind::MigrationFailed, failure(entry));
            outcome.detour = Some(detour);
        }
        NextStep::GiveUp(reason) => {
            entry.enter(JobState::Failed);
            entry.reason = Some(reason);
            add_event(EventKind::MigrationFailed, failure(entry));
        }
    }
    outcome
}

fn cancelled(job: &Job) -> Message {
    match job.slots_done {
        0 => message!(
            "cluster-migration-slots-cancelled",
            "the migration of slots {slots} was cancelled",
            slots = job.slots
        ),
        done => message!(
            "cluster-migration-slots-cancelled-after-moved",
            "the migration of slots {slots} was cancelled after {done} of them had moved; those stay where \
             they are",
            slots = job.slots
        ),
    }
}

fn failure(job: &Job) -> Message {
    let reason = job
        .reason
        .clone()
        .unwrap_or_else(|| message!("cluster-reason-is-unknown", "the reason is unknown"));
    match job.state {
        JobState::Failed => message!(
            "cluster-slots-not-moved",
            "slots {slots} are not moved: {reason}",
            slots = job.slots
        ),
        _ => message!(
            "cluster-slots-not-moved-attempt",
            "slots {slots} were not moved in attempt {attempts}: {reason}",
            slots = job.slots,
            attempts = job.attempts
        ),
    }
}

#[cfg(test)]
mod tests {
    use portolan_engine::{Migration, MigrationState};
    use portolan_types::now_ms;

    use super::*;
    use crate::model::samples::cluster;

    #[test]
    fn a_migration_that_takes_very_long_says_why_and_what_to_do() {
        const HOUR_MS: u64 = 3_600_000;
        let (cluster, mut queue) = (cluster(2, 1), Migrations::default());
        let id = queue.add("0-9".parse().unwrap(), 1, false);
        let job = queue.get_mut(id).unwrap();
        job.enter(JobState::Running);
        let target = cluster.shards[1].nodes[0].id.clone();
        let mut goes_on = |started_at_ms| {
            job.started_at_ms = Some(started_at_ms);
            let sends = Migration::new(job.slots, target.clone(), MigrationState::Running);
            apply(NextStep::Progress(sends), job, &cluster, now_ms());
            job.reason.clone()
        };
        assert_eq!(goes_on(now_ms()), None);
        let reason = goes_on(now_ms() - HOUR_MS).unwrap();
        assert!(reason.contains("raise that"), "{reason}");
    }
}
