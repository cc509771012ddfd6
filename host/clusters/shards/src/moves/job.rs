//! One migration: where its step stands, what its operator wants, and the state that users see of both.

use portolan_engine::{NodeId, SlotRange};
use portolan_types::{Message, age_ms};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Amount, Phase, Step, Terms};
use crate::model::Cluster;

/// After this many failures of one step, a migration waits for an operator.
const MAX_ATTEMPTS: u32 = 5;
/// After this many milliseconds, a step counts as slow.
const SLOW_MS: u64 = 300_000;
/// The pause after the first failure is twice this many milliseconds. It doubles with each further one.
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

/// What the operator, or the hours of a schedule, want of a migration. A wish never changes the [`Phase`]: the mover
/// brings the step in transit to an end.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Wish {
    #[default]
    Run,
    Pause,
    Cancel,
}

/// Why the mover begins no further step, whatever the wish.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Done,
    /// The mover has given up until an operator resumes the migration.
    Failed,
}

/// How a migration depends on the hours of the schedule that has made it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Scheduled {
    /// The migration is paused when the hours end.
    WithinHours,
    /// The end of the hours has paused the migration, and their beginning resumes it.
    AwaitingHours,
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
    /// How many attempts at the present step have failed.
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
    /// Whether the migration starts even if no replica in the target shard is replicating from its master.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
    /// The id of the plan that the migration belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<u64>,
    /// What the slots held when the migration was requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<Amount>,
    /// How many bytes have moved, as measured or estimated at the source before each step.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub bytes_moved: u64,
    #[serde(flatten)]
    pub terms: Terms,
    // The remaining fields are stored in the shape that `stored` gives them, and users see only the state that follows.
    #[serde(skip)]
    pub(crate) phase: Phase,
    #[serde(skip)]
    pub(crate) wish: Wish,
    #[serde(skip)]
    pub(crate) outcome: Option<Outcome>,
    /// Whether the migration keeps its shards between two steps, so that users see it as running.
    #[serde(skip)]
    pub(crate) has_turn: bool,
    /// How long the completed steps have taken, with the pauses of the rate limit, in milliseconds.
    #[serde(skip)]
    pub(crate) active_ms: u64,
    /// Set if a schedule has made the migration's plan.
    #[serde(skip)]
    pub(crate) schedule: Option<Scheduled>,
}

pub(super) fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl Job {
    pub(super) fn new(id: u64, slots: SlotRange, target: u64, slot_only: bool) -> Self {
        Self {
            id,
            slots,
            target,
            slot_only,
            attempts: 0,
            reason: None,
            slots_done: 0,
            keys_moved: None,
            bytes_left: None,
            created_at_ms: portolan_types::now_ms(),
            started_at_ms: None,
            ended_at_ms: None,
            not_before_ms: 0,
            source: None,
            force: false,
            plan: None,
            size: None,
            bytes_moved: 0,
            terms: Terms::default(),
            phase: Phase::Idle,
            wish: Wish::Run,
            outcome: None,
            has_turn: false,
            active_ms: 0,
            schedule: None,
        }
    }

    /// The state that follows from the phase, the wish and the outcome.
    pub(crate) fn state(&self) -> JobState {
        match (self.phase.is_in_transit(), self.wish, self.outcome) {
            (true, Wish::Cancel, _) => JobState::Cancelling,
            (true, Wish::Pause, _) => JobState::Pausing,
            (true, Wish::Run, _) if matches!(self.phase, Phase::Asked(_)) => JobState::Starting,
            (true, Wish::Run, _) => JobState::Running,
            (false, _, Some(Outcome::Done)) => JobState::Done,
            (false, Wish::Cancel, _) => JobState::Cancelled,
            (false, _, Some(Outcome::Failed)) => JobState::Failed,
            (false, Wish::Pause, None) => JobState::Paused,
            (false, Wish::Run, None) => JobState::Queued,
        }
    }

    /// Brings the turn and the time of the end in line with the state. Call it after each change.
    pub(crate) fn settle(&mut self, now_ms: u64) {
        let state = self.state();
        self.has_turn &= state == JobState::Queued;
        if state.is_over() {
            self.ended_at_ms.get_or_insert(now_ms);
            self.bytes_left = None;
        }
    }

    /// Whether the migration is in a step, or between two.
    pub(crate) fn is_running(&self) -> bool {
        self.phase.is_in_transit() || self.has_turn
    }

    /// Whether the migration will move slots without an operator's help.
    pub(crate) fn is_pending(&self) -> bool {
        self.phase.is_in_transit() || self.state() == JobState::Queued
    }

    /// Whether a half-moved slot can be neither finished nor undone at present.
    pub(crate) fn is_stuck(&self) -> bool {
        matches!(&self.phase, Phase::Stopping(step) | Phase::Undoing(step) if step.is_stuck)
    }

    pub(crate) fn step(&self) -> Option<&Step> {
        self.phase.step()
    }

    /// The slots of the step, or all slots between two steps.
    pub(crate) fn in_flight(&self) -> SlotRange {
        self.step().map_or(self.slots, |step| step.slots)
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
    pub(crate) fn is_slow(&self, now_ms: u64) -> bool {
        self.phase.is_in_transit() && self.step().is_some_and(|it| it.age_ms(now_ms) > SLOW_MS)
    }

    fn backoff_ms(&self) -> u64 {
        BACKOFF_MS << self.attempts.min(10)
    }

    /// Whether the pause after a failure is over. One that began before the clock was set back counts as over.
    pub(super) fn has_rested(&self, now_ms: u64) -> bool {
        let paused_ms = self.not_before_ms.saturating_sub(self.backoff_ms());
        age_ms(paused_ms, now_ms) >= self.not_before_ms - paused_ms
    }

    /// Counts a failed attempt, after which the migration pauses.
    pub(super) fn count_failure(&mut self, reason: Message, now_ms: u64) {
        (self.attempts, self.has_turn, self.reason) = (self.attempts + 1, false, Some(reason));
        self.not_before_ms = now_ms + self.backoff_ms();
    }

    pub(super) fn has_attempts_left(&self) -> bool {
        self.attempts < MAX_ATTEMPTS
    }

    /// The indexes of the shards between which the next slot moves. `None` once all slots have their new owner.
    pub(crate) fn ends(&self, cluster: &Cluster) -> Option<(usize, usize)> {
        let to = cluster.index_of(self.target)?;
        let next = cluster.remaining_slots(self.slots, to).iter().next()?;
        Some((cluster.owner(SlotRange::single(next)?)?, to))
    }

    /// Whether the shard at `index` is the migration's source or target.
    pub(crate) fn concerns(&self, cluster: &Cluster, index: usize) -> bool {
        let from = self.ends(cluster).map(|(from, _)| from);
        from == Some(index) || cluster.index_of(self.target) == Some(index)
    }

    /// Puts a migration into a state, with a step of all its slots if the state needs one.
    #[cfg(test)]
    pub(crate) fn enter(&mut self, state: JobState) {
        *self = super::stored::in_state(self.clone(), state);
        self.settle(portolan_types::now_ms());
    }
}
