//! The queue of a cluster's slot migrations: documents and pure functions.

mod actions;
mod fit;
mod risks;
mod step;
mod view;

use std::collections::{BTreeMap, VecDeque};

use portolan_consensus::documents::Document;
use portolan_engine::{Arrival, NodeId, SlotRange};
use portolan_types::{Message, age_ms, message, now_ms};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) use self::actions::Circumstances;
pub use self::actions::JobAction;
pub(crate) use self::fit::{FillRule, Incoming, ShardFill};
pub(crate) use self::risks::stall;
pub use self::risks::{Risk, Terms};
pub use self::step::Amount;
pub(crate) use self::step::{Scheduled, Step, Steps, Unconfirmed, step_depth};
pub use self::view::JobView;
pub(crate) use self::view::time_left;
use crate::model::Cluster;
use crate::plans::KEPT_PLANS;

/// How many finished migrations are kept.
const KEPT: usize = 100;
/// After this many failures, a migration waits for an operator.
pub(crate) const MAX_ATTEMPTS: u32 = 5;
/// After this many milliseconds a step of a migration counts as slow, and migrations between other shards may run beside
/// it.
const SLOW_MS: u64 = 300_000;
/// The pause after the first failure, in milliseconds. It doubles with each further one.
const BACKOFF_MS: u64 = 1_000;

/// The state of a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum JobState {
    /// The migration waits for its turn, or for its next attempt.
    Queued,
    /// The source is being asked to start. After a crash of the leader, it is unknown whether the source got the
    /// request.
    Starting,
    /// Keys are being moved.
    Running,
    /// The migration will be paused once the slots in transit have arrived.
    Pausing,
    /// The migration is stopped until it is resumed.
    Paused,
    /// The migration will be cancelled once the slots in transit have arrived.
    Cancelling,
    /// The slots have their new owner.
    Done,
    /// The migration was given up until an operator resumes it. `reason` says why.
    Failed,
    /// Cancelled. Slots that had already moved stay where they are.
    Cancelled,
}

impl JobState {
    /// Whether the source master, which gives up the slots, may currently be working on the slot migration.
    pub fn is_under_way(self) -> bool {
        matches!(self, Self::Starting | Self::Running | Self::Pausing | Self::Cancelling)
    }

    /// Whether the migration is done or cancelled. A failed one is not over, because it can be resumed.
    pub fn is_over(self) -> bool {
        matches!(self, Self::Done | Self::Cancelled)
    }
}

/// One migration, which moves a range of slots to one shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Job {
    /// The number of the migration within its cluster. Numbers ascend.
    pub id: u64,
    /// The slots to move.
    pub slots: SlotRange,
    /// The id of the target shard, not its index in the list, which can change.
    pub target: u64,
    /// Whether only the ownership moves, and the keys stay where they are.
    pub slot_only: bool,
    /// The state of the migration.
    pub state: JobState,
    /// How many attempts have failed.
    pub attempts: u32,
    /// Why the migration has failed or is waiting.
    pub reason: Option<Message>,
    /// How many of the slots have moved.
    #[serde(default)]
    pub slots_done: u16,
    /// How many keys have moved, if the engine reports it.
    #[serde(default)]
    pub keys_moved: Option<u64>,
    /// How many bytes are left, if the engine reports it.
    #[serde(default)]
    pub bytes_left: Option<u64>,
    /// When the migration was created, in milliseconds since 1970.
    pub created_at_ms: u64,
    /// When keys began to move.
    pub started_at_ms: Option<u64>,
    /// When the migration ended.
    pub ended_at_ms: Option<u64>,
    /// The earliest time of the next attempt.
    pub not_before_ms: u64,
    /// The master that was last asked to send the migration's slots.
    #[serde(default)]
    pub source: Option<NodeId>,
    /// Whether, before the last attempt began, the source or target node already remembered an earlier migration of
    /// these slots. If so, a node's report of such a migration does not prove that this attempt succeeded.
    #[serde(default)]
    pub was_there: bool,
    /// Whether the migration starts even if no replica in the target shard is replicating from its master.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
    /// The master that receives the migrated keys: its node id, process id and sequence number when the last attempt
    /// started. They reveal a restart of that master. They are kept until the attempt's outcome is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    pub receiver: Option<ImportProcess>,
    /// The id of the plan that the migration belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<u64>,
    /// What the slots held when the migration was requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<Amount>,
    /// How many bytes have moved, as measured at the source before each step.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub bytes_moved: u64,
    #[serde(flatten)]
    pub terms: Terms,
    #[serde(default, skip_serializing_if = "Steps::are_unused")]
    #[schemars(skip)]
    pub steps: Steps,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// The server process to which a migration sends its keys. Only that process knows whether all keys have arrived.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportProcess {
    /// The node's id.
    pub id: NodeId,
    pub process: Option<String>,
    /// The sequence number of the migration's target master before the first key arrived.
    pub sequence: u64,
}

impl Job {
    /// Whether `arrival`, the target shard's report about the slots, proves that this migration job has moved them
    /// there.
    pub(crate) fn is_proven_by(&self, arrival: Arrival) -> bool {
        arrival == Arrival::Served || arrival == Arrival::Remembered && !self.was_there
    }

    /// Sets the job's state, and records the end time if the state is final.
    pub fn enter(&mut self, state: JobState) {
        (self.state, self.steps.goes_on) = (state, false);
        if state.is_over() {
            self.ended_at_ms = Some(now_ms());
            self.bytes_left = None;
        }
    }

    /// Whether the migration is in a step, or between two.
    pub fn is_running(&self) -> bool {
        self.state.is_under_way() || self.state == JobState::Queued && self.steps.goes_on
    }

    /// Whether a pause or a cancel waits, because the slots in transit cannot be completed.
    pub(crate) fn cannot_stop(&self) -> bool {
        self.reason.as_ref().is_some_and(|it| it.id() == Some("cluster-cannot-stop-yet"))
    }

    /// The slots that the source was last asked to send.
    pub(crate) fn in_flight(&self) -> SlotRange {
        self.steps.current.map_or(self.slots, |step| step.slots)
    }

    /// When the last attempt at [`Job::in_flight`] began.
    pub(crate) fn attempted_at_ms(&self) -> Option<u64> {
        self.steps.current.map(|step| step.started_at_ms).or(self.started_at_ms)
    }

    pub(crate) fn step_age_ms(&self, now_ms: u64) -> u64 {
        self.attempted_at_ms().map_or(0, |since| now_ms.saturating_sub(since))
    }

    /// The state of a migration whose step is under way, apart from any request to stop.
    pub(crate) fn state_of_step(&self) -> JobState {
        match self.steps.current {
            Some(Step { is_accepted: false, .. }) => JobState::Starting,
            _ => JobState::Running,
        }
    }

    /// What has moved so far.
    pub(crate) fn moved(&self) -> Amount {
        Amount {
            slots: self.slots_done.into(),
            keys: self.keys_moved.unwrap_or(0),
            bytes: self.bytes_moved,
        }
    }

    /// Whether a step has run so long that other migrations should not wait for it.
    pub fn is_slow(&self, now_ms: u64) -> bool {
        self.state.is_under_way() && self.step_age_ms(now_ms) > SLOW_MS
    }

    fn backoff_ms(&self) -> u64 {
        BACKOFF_MS << self.attempts.min(10)
    }

    /// Whether the job is queued and its backoff is over. A backoff that began before the clock was set back counts as
    /// over.
    fn is_due(&self, now_ms: u64) -> bool {
        let paused_ms = self.not_before_ms.saturating_sub(self.backoff_ms());
        self.state == JobState::Queued
            && age_ms(paused_ms, now_ms) >= self.not_before_ms - paused_ms
    }

    /// The indexes of the migration's source and target shards. `None` once the slots have their new owner.
    pub fn ends(&self, cluster: &Cluster) -> Option<(usize, usize)> {
        let to = cluster.index_of(self.target)?;
        let rest = cluster.remaining_slots(self.slots, to);
        Some((cluster.owner(*rest.ranges().first()?)?, to))
    }

    /// Whether the shard at `index` is the migration's source or target.
    pub fn concerns(&self, cluster: &Cluster, index: usize) -> bool {
        let from = self.ends(cluster).map(|(from, _)| from);
        from == Some(index) || cluster.index_of(self.target) == Some(index)
    }

    /// Adds `keys` to the count of moved keys, and records the bytes that are left.
    pub fn progressed(&mut self, keys: Option<u64>, bytes_left: Option<u64>) {
        if let Some(keys) = keys {
            self.keys_moved = Some(self.keys_moved.unwrap_or(0) + keys);
            self.steps.current.iter_mut().for_each(|step| step.keys_ahead += keys);
        }
        self.bytes_left = bytes_left;
    }

    /// Counts slots that have changed their owner, by what they were measured to hold. The engine's count of their keys
    /// can fall short: Kvrocks gives none, and one is lost whenever the store has changed during a look.
    pub(crate) fn count_arrived(&mut self, arrived: Amount) {
        let ahead = self.steps.current.map_or(0, |it| it.keys_ahead);
        self.progressed(Some(arrived.keys.saturating_sub(ahead)), None);
        self.steps.current.iter_mut().for_each(|step| step.keys_ahead -= arrived.keys);
        self.bytes_moved += arrived.bytes;
    }

    /// Records a failed attempt. The job is queued again with backoff, or marked as failed after the last attempt.
    pub fn failed(&mut self, reason: Message, now_ms: u64) {
        (self.attempts, self.steps.goes_on) = (self.attempts + 1, false);
        self.reason = Some(reason);
        if self.attempts < MAX_ATTEMPTS {
            self.state = JobState::Queued;
            self.not_before_ms = now_ms + self.backoff_ms();
        } else {
            self.state = JobState::Failed;
        }
    }
}

/// A cluster's migrations, oldest first. One runs at a time.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Migrations {
    next: u64,
    /// The migrations, oldest first.
    pub jobs: VecDeque<Job>,
    /// For each recent plan, what became of those of its migrations that are no longer in `jobs`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub dropped: BTreeMap<u64, DroppedJobs>,
}

/// The sum of some ended migrations of one plan.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DroppedJobs {
    pub moved: Amount,
    pub has_cancelled: bool,
}

impl Document for Migrations {}

impl Migrations {
    /// The migration with this id.
    pub(crate) fn get_mut(&mut self, id: u64) -> Option<&mut Job> {
        self.jobs.iter_mut().find(|job| job.id == id)
    }

    /// The migrations that the leader should advance: all long-running ones, plus one other. A queued migration may
    /// start only if it shares no shard with a long-running one.
    pub(crate) fn due(&self, cluster: &Cluster, now_ms: u64) -> Vec<&Job> {
        let slow = self.jobs.iter().filter(|job| job.is_slow(now_ms));
        let mut due: Vec<&Job> = slow.collect();
        let shards =
            |job: &Job| [job.ends(cluster).map(|(from, _)| from), cluster.index_of(job.target)];
        let busy: Vec<usize> = due.iter().flat_map(|job| shards(job)).flatten().collect();
        let is_free = |job: &Job| !shards(job).iter().flatten().any(|shard| busy.contains(shard));
        let mut jobs = self.jobs.iter().filter(|job| !job.is_slow(now_ms));
        let current = jobs.clone().find(|job| job.state.is_under_way());
        let current = current.or_else(|| jobs.clone().find(|job| job.is_running() && is_free(job)));
        // Migrations of the same slots keep their order, even while the first one is postponed.
        let is_first = |job: &Job| self.about(job.slots).is_none_or(|first| first.id == job.id);
        let current = current
            .or_else(|| jobs.find(|job| job.is_due(now_ms) && is_free(job) && is_first(job)));
        due.extend(current);
        due
    }

    /// An unfinished migration whose slots overlap `slots`, if there is one.
    pub(crate) fn about(&self, slots: SlotRange) -> Option<&Job> {
        let mut jobs = self.jobs.iter();
        jobs.find(|job| !job.state.is_over() && job.slots.overlaps(slots))
    }

    /// Whether this master has received a step that none of its replicas has confirmed.
    pub(crate) fn is_unconfirmed_at(&self, master: &NodeId) -> bool {
        self.jobs
            .iter()
            .filter_map(|job| job.steps.unconfirmed.as_ref())
            .any(|it| it.master == *master)
    }

    /// An unfinished slot migration that moves slots to this shard.
    pub(crate) fn towards(&self, shard: u64) -> Option<&Job> {
        let mut jobs = self.jobs.iter();
        jobs.find(|job| !job.state.is_over() && job.target == shard)
    }

    fn job(&mut self, slots: SlotRange, target: u64, slot_only: bool) -> Job {
        let id = self.next;
        self.next += 1;
        Job {
            id,
            slots,
            target,
            slot_only,
            state: JobState::Queued,
            attempts: 0,
            reason: None,
            slots_done: 0,
            keys_moved: None,
            bytes_left: None,
            created_at_ms: now_ms(),
            started_at_ms: None,
            ended_at_ms: None,
            not_before_ms: 0,
            source: None,
            was_there: false,
            force: false,
            receiver: None,
            plan: None,
            size: None,
            bytes_moved: 0,
            terms: Terms::default(),
            steps: Steps::default(),
        }
    }

    /// Adds a migration in front of all others.
    pub(crate) fn add_first(&mut self, slots: SlotRange, target: u64) {
        let job = self.job(slots, target, false);
        self.jobs.push_front(job);
    }

    /// Adds a migration and returns its id.
    pub(crate) fn add(&mut self, slots: SlotRange, target: u64, slot_only: bool) -> u64 {
        let job = self.job(slots, target, slot_only);
        let id = job.id;
        self.jobs.push_back(job);
        let over = self.jobs.iter().filter(|job| job.state.is_over()).count();
        if over > KEPT
            && let Some(oldest) = self.jobs.iter().position(|job| job.state.is_over())
            && let Some(job) = self.jobs.remove(oldest)
            && let Some(plan) = job.plan
        {
            let dropped = self.dropped.entry(plan).or_default();
            dropped.moved = dropped.moved + job.moved();
            dropped.has_cancelled |= job.state == JobState::Cancelled;
            if self.dropped.len() > KEPT_PLANS {
                self.dropped.pop_first();
            }
        }
        id
    }
}

/// Splits slot ranges so that each part has a single owner. No part may already belong to the shard at `target`.
///
/// # Errors
/// A sentence for the user if a part has no owner to move from.
pub(crate) fn parts(
    cluster: &Cluster,
    ranges: &[SlotRange],
    target: usize,
) -> Result<Vec<SlotRange>, Message> {
    let mut parts = Vec::new();
    for range in ranges {
        let mut covered = 0;
        for (index, shard) in cluster.shards.iter().enumerate() {
            for part in shard.slots.ranges() {
                let Some(part) = part.common(*range) else {
                    continue;
                };
                if index == target {
                    return Err(message!(
                        "cluster-shard-serves-slots-already",
                        "shard {target} serves the slots {part} already"
                    ));
                }
                covered += part.count();
                parts.push(part);
            }
        }
        if covered != range.count() {
            return Err(message!(
                "cluster-some-slots-no-owner",
                "some of the slots {range} have no owner"
            ));
        }
    }
    parts.sort_unstable();
    match parts.windows(2).find(|pair| pair[0].overlaps(pair[1])) {
        Some(pair) => Err(message!(
            "cluster-slots-named-twice",
            "the slots {pair} are named twice",
            pair = pair[1]
        )),
        None => Ok(parts),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::samples::cluster;

    fn range(text: &str) -> SlotRange {
        text.parse().unwrap()
    }

    fn current(queue: &Migrations, now_ms: u64) -> Option<u64> {
        queue.due(&cluster(3, 1), now_ms).last().map(|job| job.id)
    }

    #[test]
    fn a_slot_is_not_called_back_before_it_has_left() {
        let mut queue = Migrations::default();
        let (there, _back) = (queue.add(range("5"), 1, false), queue.add(range("5"), 0, false));
        queue.get_mut(there).unwrap().not_before_ms = 1_000;
        assert_eq!((current(&queue, 0), current(&queue, 1_000)), (None, Some(there)));
    }

    #[test]
    fn moved_keys_are_counted_once_whether_or_not_the_engine_has_counted_them() {
        let mut queue = Migrations::default();
        let id = queue.add(range("0-1"), 1, false);
        let job = queue.get_mut(id).unwrap();
        let (slots, slot) = (job.slots, Amount { slots: 1, keys: 10, bytes: 100 });
        job.steps.current = Some(Step {
            slots,
            size: slot + slot,
            started_at_ms: 0,
            version: 1,
            is_accepted: true,
            keys_ahead: 0,
            has_collections: false,
        });
        job.progressed(Some(14), None);
        job.count_arrived(slot);
        assert_eq!(job.keys_moved, Some(14));
        job.count_arrived(slot);
        assert_eq!((job.keys_moved, job.bytes_moved), (Some(20), 200));
    }

    #[test]
    fn ranges_are_cut_at_their_owners() {
        let texts = |ranges: &[&str], target| {
            let ranges: Vec<_> = ranges.iter().map(|text| range(text)).collect();
            parts(&cluster(3, 1), &ranges, target)
                .map(|parts| parts.iter().map(SlotRange::to_string).collect::<Vec<_>>())
        };
        assert_eq!(texts(&["0-5", "9"], 2).unwrap(), ["0-5", "9"]);
        assert_eq!(texts(&["5000-6000"], 2).unwrap(), ["5000-5460", "5461-6000"]);
        assert!(texts(&["5000-6000"], 1).unwrap_err().contains("5461-6000 already"));
        assert!(texts(&["1-5", "3"], 2).unwrap_err().contains("twice"));
    }

    #[test]
    fn the_end_of_a_migration_is_estimated_from_its_rate() {
        let mut queue = Migrations::default();
        let id = queue.add(range("0-99"), 1, false);
        let job = queue.get_mut(id).unwrap();
        let waiting = JobView::of(job.clone(), 5_000);
        assert_eq!((waiting.slots_total, waiting.rate_slots_per_s), (100, None));
        assert_eq!(waiting.expected_end_ms, None);

        job.started_at_ms = Some(1_000);
        job.slots_done = 40;
        job.enter(JobState::Running);
        let running = JobView::of(job.clone(), 5_000);
        assert_eq!(running.elapsed_ms, Some(4_000));
        assert_eq!(running.rate_slots_per_s, Some(10.0));
        assert_eq!(running.expected_end_ms, Some(11_000));

        job.slots_done = 100;
        job.enter(JobState::Done);
        let done = JobView::of(job.clone(), 9_000_000_000_000);
        assert_eq!(done.expected_end_ms, None);
    }

    #[test]
    fn one_migration_runs_at_a_time_and_repeated_failures_park_it() {
        let mut queue = Migrations::default();
        let first = queue.add(range("1"), 1, false);
        let second = queue.add(range("2"), 1, false);
        assert_eq!(current(&queue, now_ms()), Some(first));
        queue.get_mut(second).unwrap().state = JobState::Running;
        assert_eq!(current(&queue, now_ms()), Some(second), "it is under way");
        let job = queue.get_mut(second).unwrap();
        (job.state, job.steps.goes_on) = (JobState::Queued, true);
        assert_eq!(current(&queue, now_ms()), Some(second), "it is between two steps");
        queue.get_mut(second).unwrap().state = JobState::Done;

        for attempt in 1..=MAX_ATTEMPTS {
            assert!(current(&queue, u64::MAX).is_some());
            let job = queue.get_mut(first).unwrap();
            job.failed("no luck".into(), now_ms());
            assert_eq!(job.attempts, attempt);
            assert!(current(&queue, now_ms()).is_none(), "not at once");
        }
        assert_eq!(queue.get_mut(first).unwrap().state, JobState::Failed);
        assert!(current(&queue, u64::MAX).is_none());
        assert!(queue.about(range("0-5")).is_some(), "it may be resumed");
        assert!(queue.towards(1).is_some() && queue.towards(2).is_none());
    }

    #[test]
    fn a_slow_migration_lets_migrations_between_other_shards_run() {
        let cluster = cluster(4, 1);
        let mut queue = Migrations::default();
        let slow = queue.add(range("0"), 1, false);
        let waits = queue.add(range("5000"), 0, false);
        let passes = queue.add(range("9000"), 3, false);
        let job = queue.get_mut(slow).unwrap();
        job.state = JobState::Running;
        job.started_at_ms = Some(now_ms());
        let due = |queue: &Migrations, now_ms| -> Vec<u64> {
            queue.due(&cluster, now_ms).iter().map(|job| job.id).collect()
        };
        assert_eq!(due(&queue, now_ms()), [slow]);
        let later = now_ms() + SLOW_MS + 1;
        assert_eq!(due(&queue, later), [slow, passes]);
        queue.get_mut(passes).unwrap().state = JobState::Done;
        assert_eq!(due(&queue, later), [slow]);
        queue.get_mut(slow).unwrap().state = JobState::Done;
        assert_eq!(due(&queue, later), [waits]);
    }
}
